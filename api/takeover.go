package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// SentinelsReason is why a new master is paused: Sentinels and this cluster would both fail it over.
func SentinelsReason(list []ActiveSentinel) string {
	return text.Shorten("Redis Sentinels are still monitoring this master: "+SentinelWords(list)+"; stop them, then resume", maxReason)
}

// pauseNew pauses a new master that Sentinels watch. A pause that the caller asked for stays, but without an end, because nothing is
// checked when a pause runs out.
func (s *Server) pauseNew(ctx context.Context, st *raftfsm.State, v *visit, m *raftlogv1.Monitor, o raftfsm.Options) {
	if len(v.sentinels) > 0 && m.GetPausedReason() == "" {
		m.PausedReason = SentinelsReason(Introduce(ctx, s.inspector, raftfsm.AddrOf(m.GetAddress()), o, v.sentinels))
		v.warn("%s was added in the paused state: %s", m.GetName(), m.GetPausedReason())
	}
	switch {
	case m.GetPausedUntilMs() == 0:
	case len(v.sentinels) > 0:
		m.PausedUntilMs = 0
		v.warn("%s is paused indefinitely, not for the requested duration, because Redis Sentinels are still monitoring it", m.GetName())
	case st.FeatureLevel() < 2:
		m.PausedUntilMs = 0
		v.warn("%s is paused indefinitely, not for the requested duration, because some nodes do not support adding a master with a timed pause", m.GetName())
	}
}

const (
	// maxPause bounds the time of a pause.
	maxPause = 10 * 365 * 24 * time.Hour
	// maxReason bounds the reason of a pause, in bytes.
	maxReason = 512
	// maxHeard bounds how many Sentinels are listened to.
	maxHeard = 64
)

// distinct returns the Sentinels of a list with one entry for each of their connections.
func distinct(list []ActiveSentinel) []ActiveSentinel {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b ActiveSentinel) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port), strings.Compare(a.ID, b.ID))
	})
	return slices.Compact(list)
}

// SentinelWords names Sentinels; "" for none.
func SentinelWords(list []ActiveSentinel) string {
	var out []string
	for _, s := range distinct(list) {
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
	for _, s := range distinct(list) {
		switch {
		case s.Port != 0:
			out = append(out, raftfsm.Addr{Host: s.Host, Port: s.Port}.String())
		case s.Host != "":
			out = append(out, s.Host)
		}
	}
	return strings.Join(slices.Compact(out), ",")
}

// Introduce completes the Sentinels that were seen on an instance by their addresses, as far as they publish these while it listens.
func Introduce(ctx context.Context, i Inspector, a raftfsm.Addr, o raftfsm.Options, seen []ActiveSentinel) []ActiveSentinel {
	seen = distinct(seen)
	limit := hearLimit
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	many := len(seen)
	if slices.Contains(seen, ActiveSentinel{}) {
		many = maxHeard // one without an address may stand for several
	}
	heard := i.Hear(ctx, a, o, many)
	for _, s := range seen {
		if !slices.ContainsFunc(heard, s.is) {
			heard = append(heard, s)
		}
	}
	return distinct(heard)
}

// is reports whether a Sentinel that was seen can be one that has published its address.
func (s ActiveSentinel) is(spoke ActiveSentinel) bool {
	if s.ID != "" {
		return strings.HasPrefix(spoke.ID, s.ID)
	}
	return s.Host == "" || s.Host == spoke.Host
}

// visitResume checks a master that the cluster is to act on again: that no Sentinels watch it, that its instances accept the login, and
// that they know the commands of a failover. An instance that does not answer is no objection, because it may be the reason for the
// resume. It is one that no instance at all says whether Sentinels watch.
func (s *Server) visitResume(ctx context.Context, v *visit, m *raftfsm.Master) error {
	if !m.Resting() || s.inspector == nil {
		return nil
	}
	bound, cancel := visitBound(ctx)
	defer cancel()
	var met meeting
	var no, lacking []string
	silent, answered := 0, 0
	for i, f := range s.visitAll(bound, m.Instances, m.Options) {
		a := m.Instances[i].Addr
		switch {
		case f.err != nil:
			silent++
			v.masterUnresponsive = v.masterUnresponsive || a == m.Address
			v.warn("%s", frozen.UnresponsiveWarning(a.String(), f.err))
			continue
		case f.seen.AuthRejected != "":
			no = append(no, fmt.Sprintf("%s (%s)", a, f.seen.AuthRejected))
			continue
		}
		met.add(a, f.seen.Sentinels)
		v.unknown(a, f.seen)
		if f.seen.SentinelsUnknown == "" {
			answered++
		}
		if len(f.seen.Lacks) > 0 {
			lacking = append(lacking, fmt.Sprintf("%s (%s)", a, strings.Join(f.seen.Lacks, ", ")))
		}
	}
	if len(met.sentinels) > 0 {
		active := Introduce(ctx, s.inspector, met.at, m.Options, met.sentinels)
		v.objections = append(v.objections, overridable(v.force, ForceHint,
			stillActive(m.Name, active, "stop them first, or both they and sentineld could start a failover")))
	}
	if answered == 0 && len(no) == 0 {
		v.objections = append(v.objections, overridable(v.force, ForceHint,
			fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
				"could not check on any instance of %s whether Redis Sentinels are still monitoring it (%s); make sure that at least one instance can be queried",
				m.Name, text.Few(v.warnings, "; "))))
	}
	if len(no) > 0 {
		e := rejected(no)
		e.Text += "; set the password first: sentinelctl set " + text.Args(m.Name) + " auth-pass=-"
		o := overridable(v.incomplete, incompleteHint, e)
		if len(no) == len(m.Instances)-silent {
			o = objection{Error: e} // nothing could be done on any of them
		}
		v.objections = append(v.objections, o)
	}
	if len(lacking) > 0 {
		v.objections = append(v.objections, overridable(v.incomplete, incompleteHint,
			fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING,
				"commands required for failover are missing or renamed on %s; configure their new names: sentinelctl set %s rename-command='COMMAND NEWNAME'", text.Few(lacking, ", "), text.Args(m.Name))))
	}
	return v.refusal()
}

// mayOrder refuses a failover or switchover of a paused master that Sentinels watch, as its resume is refused: they would answer with a
// failover of their own. An instance that does not answer this node is not asked, because the order may be urgent then.
func (s *Server) mayOrder(ctx context.Context, m *raftfsm.Master) *Error {
	if m.Pause == nil || s.inspector == nil {
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(m.Instances), func(in raftfsm.Instance) bool {
		if s.fleet == nil {
			return false
		}
		o, _ := s.fleet.Observe(in.Addr)
		return o.Down
	})
	ctx, cancel := visitBound(ctx)
	defer cancel()
	var met meeting
	for i, f := range s.visitAll(ctx, asked, m.Options) {
		if f.err == nil {
			met.add(asked[i].Addr, f.seen.Sentinels)
		}
	}
	if len(met.sentinels) == 0 {
		return nil
	}
	return stillActive(m.Name, Introduce(ctx, s.inspector, met.at, m.Options, met.sentinels), "stop them first, or both they and sentineld could start a failover")
}

// mayAdopt refuses to adopt an instance that is no master: clients would be sent to it and could not write.
func (s *Server) mayAdopt(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	if s.inspector == nil {
		return nil
	}
	ctx, cancel := visitBound(ctx)
	defer cancel()
	why := ""
	switch seen, err := s.inspector.Inspect(ctx, a, m.Options); {
	case err != nil:
		why = fmt.Sprintf("does not respond: %v", err)
	case seen.AuthRejected != "":
		why = fmt.Sprintf("rejects the credentials (%s)", seen.AuthRejected)
	case seen.Info == nil || seen.Info.Role == raftfsm.RoleMaster:
		return nil
	default:
		why = fmt.Sprintf("is a replica of %s:%d", seen.Info.MasterHost, seen.Info.MasterPort)
	}
	return fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
		"%s %s; only a master can be adopted, so nothing was changed. Adopt the current master and then switch over, or first make this instance a master by running "+
			"REPLICAOF NO ONE on it", a, why)
}

// meeting is which Sentinels were found, and on which instance first.
type meeting struct {
	at        raftfsm.Addr
	sentinels []ActiveSentinel
}

func (m *meeting) add(at raftfsm.Addr, list []ActiveSentinel) {
	if len(m.sentinels) == 0 {
		m.at = at
	}
	m.sentinels = append(m.sentinels, list...)
}

func stillActive(name string, active []ActiveSentinel, then string) *Error {
	e := fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
		"Redis Sentinels are still monitoring %s: %s; %s", name, SentinelWords(active), then)
	e.Meta = map[string]string{"sentinels": sentinelAddresses(active)}
	return e
}
