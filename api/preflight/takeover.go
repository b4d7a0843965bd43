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
	// helloTimeout limits how long a node listens for the addresses of Redis Sentinels. Each Sentinel
	// publishes its address every two seconds.
	helloTimeout = 2200 * time.Millisecond
	// maxSentinels limits the number of Redis Sentinels to listen for.
	maxSentinels = 64
)

// CheckFailover refuses a failover or switchover of a paused master that Sentinels watch, as its resume is refused: they would answer with a
// failover of their own. An instance that does not answer this node is not asked, because the order may be urgent then.
func (c *Checker) CheckFailover(ctx context.Context, m *raftfsm.Master) *apierror.Error {
	if m.Pause == nil || c.Inspector == nil {
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(m.Instances), func(in raftfsm.Instance) bool { return c.Observe(in.Addr).Down })
	ctx, cancel := WithTimeout(ctx)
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
	return sentinelsActiveError(m.Name, IdentifySentinels(ctx, c.Inspector, sentinels.at, m.Options, sentinels.list), "stop them first, or both they and sentineld could start a failover")
}

// SentinelsPauseReason is why a new master is paused: Sentinels and this cluster would both fail it over.
func SentinelsPauseReason(list []ActiveSentinel) string {
	return text.Shorten("Redis Sentinels are still monitoring this master: "+DescribeSentinels(list)+"; stop them, then resume", MaxReason)
}

// distinctSentinels returns the Sentinels of a list with one entry for each of their connections.
func distinctSentinels(list []ActiveSentinel) []ActiveSentinel {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b ActiveSentinel) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port), strings.Compare(a.ID, b.ID))
	})
	return slices.Compact(list)
}

// DescribeSentinels names Sentinels; "" for none.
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

// IdentifySentinels completes the Sentinels that were seen on an instance by their addresses, as far as they publish these while it listens.
func IdentifySentinels(ctx context.Context, i Inspector, a raftfsm.Addr, o raftfsm.Options, seen []ActiveSentinel) []ActiveSentinel {
	seen = distinctSentinels(seen)
	limit := helloTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	count := len(seen)
	if slices.Contains(seen, ActiveSentinel{}) {
		count = maxSentinels // one without an address may stand for several
	}
	heard := i.Hear(ctx, a, o, count)
	for _, s := range seen {
		if !slices.ContainsFunc(heard, s.matches) {
			heard = append(heard, s)
		}
	}
	return distinctSentinels(heard)
}

// matches reports whether a Sentinel that was seen can be one that has published its address.
func (s ActiveSentinel) matches(announced ActiveSentinel) bool {
	if s.ID != "" {
		return strings.HasPrefix(announced.ID, s.ID)
	}
	return s.Host == "" || s.Host == announced.Host
}

// foundSentinels is which Sentinels were found, and on which instance first.
type foundSentinels struct {
	at   raftfsm.Addr
	list []ActiveSentinel
}

func (m *foundSentinels) add(at raftfsm.Addr, list []ActiveSentinel) {
	if len(m.list) == 0 {
		m.at = at
	}
	m.list = append(m.list, list...)
}

func sentinelsActiveError(name string, active []ActiveSentinel, then string) *apierror.Error {
	e := apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
		"Redis Sentinels are still monitoring %s: %s; %s", name, DescribeSentinels(active), then)
	e.Meta = map[string]string{"sentinels": sentinelAddresses(active)}
	return e
}
