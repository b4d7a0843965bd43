package diagnosis

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// observation returns this node's latest probe result for an instance, or the zero value if there
// is none.
func (s *Service) observation(a raftfsm.Addr) (o api.Observation) {
	if s.fleet != nil {
		o, _ = s.fleet.Observe(a)
	}
	return o
}

// examineGroup checks the instances of a group and returns the examination to cache. If no full
// examination is due, it runs a cheap check for Sentinels first, and keeps the previous examination
// if that check finds nothing wrong. When it first finds Sentinels, it commits an event; see
// [Service.recordSentinels].
func (s *Service) examineGroup(ctx context.Context, st *raftfsm.State, t groupCheck) examination {
	m, facts := t.master, s.baseFacts(st)
	last := t.state.last // It does not change while the group is busy.
	facts.SyncErrors = s.syncErrorsFor(m)
	refused := map[raftfsm.Addr]redisconn.Refused{}
	for _, in := range m.Instances {
		refused[in.Addr] = last.refusedCommands(m, in.Addr)
	}
	reuseUsers := last.hasCurrentUsers(m, facts.Now)
	check := func(scope Scope) doctor.Group {
		return checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
			o := s.observation(a)
			switch {
			case o.AuthRejected && o.TLSError == "": // the probes already retry the credentials
				return doctor.Instance{Addr: a, Unvisited: true}
			case o.Down && !o.AuthRejected && o.CurrentCause() != raftfsm.CauseError:
				return doctor.Instance{Addr: a, ConnectError: o.DownReason()}
			case o.Connected && o.UnresponsiveFor(facts.Now) > detector.UnresponsiveAfter:
				// waiting for it would delay the other findings
				return doctor.Instance{Addr: a, ConnectError: raftfsm.CauseName(raftfsm.CauseTimeout)}
			}
			v := CheckOptions{
				Scope: scope, Slowlog: doctor.NeedsSlowlog(m, o.Stalls, facts.Now), Refused: refused[a],
				Users: !reuseUsers && doctor.NeedsUserComparison(m), Observation: o,
			}
			if last.holders == nil && mayBorrow(st, m, a) {
				v.Borrow = s.borrow
			}
			return s.inspector.CheckUp(ctx, m, a, v)
		})
	}
	hasProblem := func(in doctor.Instance) bool {
		return len(in.Sentinels) > 0 || in.ConnectError != "" || in.AuthError != "" || in.AtMaxClients
	}
	if !t.reason.needsFullCheck() && !slices.ContainsFunc(check(SentinelsOnly).Instances, hasProblem) {
		last.refused = refused
		return last
	}
	g := check(Everything)
	limits := s.fillUnresponsive(&g, last)
	s.addProbeResults(&g)
	holders, slow := carryOverClientHosts(&g, last), carryOverSlowCalls(&g, last, facts.Now)
	if last.appliesTo(m) {
		g.Resyncs = last.copies
	}
	g.Resyncs = g.Resyncs.Next(g, facts.Now)
	usersComparedAt := facts.Now
	if reuseUsers {
		g.MissingUsers, usersComparedAt = last.missingUsers, last.usersComparedAt
	} else {
		g.CompareUsers()
	}
	facts.Groups = []doctor.Group{g}
	_, sentinels := g.Sentinels()
	return examination{
		at: facts.Now, master: m, findings: doctor.FindingsToRemember(doctor.CheckGroups(facts)), copies: g.Resyncs,
		refused: refused, memoryLimits: limits, missingUsers: g.MissingUsers, usersComparedAt: usersComparedAt,
		holders: holders, slow: slow,
		incomplete:        slices.ContainsFunc(g.Instances, func(in doctor.Instance) bool { return in.Unvisited }),
		sentinelsRecorded: sentinels != "" && (last.sentinelsRecorded || s.recordSentinels(ctx, m, sentinels)),
	}
}

// mayBorrow reports whether a check may risk the probe's connection to an instance at maxclients.
// If the instance stalls, the connection is lost, and this node votes that the instance is down.
// That vote must not complete a quorum. A replica's connection is never borrowed, because it is
// needed to promote the replica.
func mayBorrow(st *raftfsm.State, m *raftfsm.Master, a raftfsm.Addr) bool {
	return a == m.Address && m.Options.Quorum > 1 && st.DownVotes(m, a) == 0
}

// carryOverClientHosts returns the hosts whose clients hold the connections of a master at maxclients,
// or nil if the master is below that limit. The hosts are listed once per incident, so if this
// check has not listed them, they are copied into g from the last examination.
func carryOverClientHosts(g *doctor.Group, last examination) []doctor.ClientHost {
	for i := range g.Instances {
		if in := &g.Instances[i]; in.Addr == g.Master.Address && in.AtMaxClients {
			if in.ClientHosts == nil && last.appliesTo(g.Master) {
				in.ClientHosts = last.holders
			}
			return in.ClientHosts
		}
	}
	return nil
}

// addProbeResults adds the stalls and round trips that the probes have measured, also to the instances that did not
// respond to the check.
func (s *Service) addProbeResults(g *doctor.Group) {
	for i := range g.Instances {
		in := &g.Instances[i]
		o := s.observation(in.Addr)
		if in.Stalls = o.Stalls; !o.Down {
			in.RoundTrip = o.RoundTrip
		}
	}
}

// carryOverSlowCalls returns the SLOWLOG entries of the instances with recent stalls. A check that coincides with a
// stall cannot read the entries, so they are then copied into g from the last examination.
func carryOverSlowCalls(g *doctor.Group, last examination, now time.Time) (slow map[raftfsm.Addr][]doctor.Call) {
	for i := range g.Instances {
		in := &g.Instances[i]
		if len(in.Stalls.Recent(now)) == 0 {
			continue
		}
		if in.Slow == nil {
			in.Slow = last.slow[in.Addr]
		}
		if slow == nil {
			slow = map[raftfsm.Addr][]doctor.Call{}
		}
		slow[in.Addr] = in.Slow
	}
	return slow
}

// fillUnresponsive adjusts the results of instances that did not respond, and returns the memory
// limits of all instances for the next examination.
//
// An instance without settings, such as a stopped former master, gets its last known memory limit.
// A new leader has no earlier examination, so it uses the limit that its probes have read.
//
// An unresponsive master is marked as unvisited if the probes have noticed it too, because they
// also notice when it recovers.
func (s *Service) fillUnresponsive(g *doctor.Group, last examination) map[raftfsm.Addr]*detector.MemoryLimit {
	limits := map[raftfsm.Addr]*detector.MemoryLimit{}
	for i := range g.Instances {
		in := &g.Instances[i]
		o := s.observation(in.Addr)
		if l := cmp.Or(last.memoryLimits[in.Addr], o.MemoryLimit); l != nil && in.Settings == nil {
			in.Settings = map[string]string{"maxmemory": l.Bytes, "maxmemory-policy": l.Policy}
		}
		if bytes, known := in.Settings["maxmemory"]; known {
			limits[in.Addr] = &detector.MemoryLimit{
				Bytes: strings.Clone(bytes), Policy: strings.Clone(in.Settings["maxmemory-policy"]),
			}
		}
		unresponsive := in.ConnectError != "" && !in.Expired
		noticedByProbes := o.Down || !o.Connected || !o.LastPingSent.IsZero()
		if in.Addr == g.Master.Address && unresponsive && noticedByProbes {
			in.Unvisited = true
		}
	}
	return limits
}

// recordSentinels logs that Sentinels are active on a group and commits an event. It
// returns false if the proposal failed and should be retried.
func (s *Service) recordSentinels(ctx context.Context, m *raftfsm.Master, sentinels string) bool {
	s.log.Error("a master managed by this cluster is also monitored by Redis Sentinel", "master", m.Name,
		"sentinels", sentinels)
	res, err := s.node.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Correct{Correct: &raftlogv1.Correct{
		Master: m.Name, Generation: m.Generation, Instance: m.Address.Proto(), Kind: raftfsm.CorrectionSentinels,
		Detail: strings.ToValidUTF8(api.ShortenReason(sentinels), "?"),
	}}})
	return err == nil && res.Err() == nil
}
