package preflight

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// helloTimeout limits how long a node listens for the addresses of Redis Sentinels. Each
	// Sentinel publishes its address every two seconds.
	helloTimeout = 2200 * time.Millisecond
	// maxSentinels limits the number of Redis Sentinels to listen for.
	maxSentinels = 64
)

// CheckFailover refuses a failover or switchover of a paused master that Redis Sentinels monitor,
// because they would react with a failover of their own. A master that is not paused always passes.
// Instances that this node considers down are skipped, because the request may be urgent.
func (c *Checker) CheckFailover(ctx context.Context, m *raftfsm.Master) *apierror.Error {
	if m.Pause == nil || c.Inspector == nil {
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(m.Instances), func(in raftfsm.Instance) bool {
		return c.Observe(in.Addr).Down
	})
	ctx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	var sentinels foundSentinels
	for i, f := range c.inspectAll(ctx, asked, m.Options) {
		if f.err == nil {
			sentinels.add(asked[i].Addr, f.inspection.Sentinels)
		}
	}
	if len(sentinels.list) == 0 {
		return nil
	}
	return sentinelsActiveError(m.Name, IdentifySentinels(ctx, c.Inspector, sentinels.at, m.Options, sentinels.list),
		"stop them first, or both they and sentineld could start a failover")
}

// SentinelsPauseReason returns the reason for pausing a new master that these Sentinels monitor.
func SentinelsPauseReason(list []ActiveSentinel) string {
	return text.Shorten(
		"Redis Sentinels are still monitoring this master: "+DescribeSentinels(list)+"; stop them, then resume",
		MaxReason,
	)
}

// distinctSentinels returns a sorted copy of list without duplicates. list may have a Sentinel once
// for each of its connections.
func distinctSentinels(list []ActiveSentinel) []ActiveSentinel {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b ActiveSentinel) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port), strings.Compare(a.ID, b.ID))
	})
	return slices.Compact(list)
}

// DescribeSentinels lists Sentinels for a message. It returns "" for an empty list.
func DescribeSentinels(list []ActiveSentinel) string {
	var out []string
	for _, s := range distinctSentinels(list) {
		switch {
		case s.Host == "":
			out = append(out, "one at an unknown address")
		case s.Port != 0:
			out = append(out, raftfsm.Addr{Host: s.Host, Port: s.Port}.String())
		case s.ID == "":
			out = append(out, s.Host)
		default:
			out = append(out, fmt.Sprintf("%s (%s)", s.Host, text.Shorten(s.ID, 40)))
		}
	}
	return strings.Join(out, ", ")
}

// sentinelAddresses returns the known addresses of the Sentinels, separated by commas, for the
// metadata of an error.
func sentinelAddresses(list []ActiveSentinel) string {
	var out []string
	for _, s := range distinctSentinels(list) {
		switch {
		case s.Port != 0:
			out = append(out, raftfsm.Addr{Host: s.Host, Port: s.Port}.String())
		case s.Host != "":
			out = append(out, s.Host)
		}
	}
	return strings.Join(slices.Compact(out), ",")
}

// IdentifySentinels listens for hello messages on the instance a to learn the addresses of the
// Sentinels that were seen connected to it. It returns the Sentinels that announced themselves,
// plus those in seen that match none of them. It waits at most helloTimeout or half of the time
// until the deadline of ctx.
func IdentifySentinels(
	ctx context.Context,
	i Inspector,
	a raftfsm.Addr,
	o raftfsm.Options,
	seen []ActiveSentinel,
) []ActiveSentinel {
	seen = distinctSentinels(seen)
	ctx, cancel := WithTimeout(ctx, helloTimeout)
	defer cancel()
	count := len(seen)
	if slices.Contains(seen, ActiveSentinel{}) {
		count = maxSentinels // An entry without an address may represent several Sentinels.
	}
	heard := i.ListenForSentinels(ctx, a, o, count)
	for _, s := range seen {
		if !slices.ContainsFunc(heard, s.matches) {
			heard = append(heard, s)
		}
	}
	return distinctSentinels(heard)
}

// matches reports whether s, which was seen by its connection, could be the Sentinel that sent a
// hello message.
func (s ActiveSentinel) matches(announced ActiveSentinel) bool {
	if s.ID != "" {
		return strings.HasPrefix(announced.ID, s.ID)
	}
	return s.Host == "" || s.Host == announced.Host
}

// foundSentinels collects the Sentinels of a group. at is the first instance on which any were
// found.
type foundSentinels struct {
	at   raftfsm.Addr
	list []ActiveSentinel
}

// add appends the Sentinels that were found on the instance at, and keeps duplicates. It remembers
// the first instance that had any, where [IdentifySentinels] can listen for them.
func (m *foundSentinels) add(at raftfsm.Addr, list []ActiveSentinel) {
	if len(m.list) == 0 {
		m.at = at
	}
	m.list = append(m.list, list...)
}

// sentinelsActiveError is the error for a master that Redis Sentinels still monitor. then is the
// advice that ends the message.
func sentinelsActiveError(name string, active []ActiveSentinel, then string) *apierror.Error {
	e := apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
		"Redis Sentinels are still monitoring %s: %s; %s", name, DescribeSentinels(active), then)
	e.Meta = map[string]string{"sentinels": sentinelAddresses(active)}
	return e
}
