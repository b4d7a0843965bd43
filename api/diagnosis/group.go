package diagnosis

import (
	"context"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// observation is what this node's probes last saw of an instance.
func (s *Service) observation(a raftfsm.Addr) (o api.Observation) {
	if s.fleet != nil {
		o, _ = s.fleet.Observe(a)
	}
	return o
}

// examineGroup makes a visit, and returns the examination that holds after it.
func (s *Service) examineGroup(ctx context.Context, st *raftfsm.State, t groupCheck) examination {
	m, facts := t.master, s.baseFacts(st)
	refused := map[raftfsm.Addr]redisconn.Refused{}
	full := t.changed || t.symptoms || t.last.incomplete || facts.Now.Sub(t.last.at) >= fullCheckInterval || doctor.Urgent(t.last.findings) || !t.last.copies.Since.IsZero()
	for _, in := range m.Instances {
		refused[in.Addr] = t.last.refusedCommands(m, in.Addr)
		o := s.observation(in.Addr)
		unlinked := o.Info != nil && o.Info.Role == raftfsm.RoleReplica && !o.Info.MasterLinkUp && in.Quarantine == nil
		full = full || unlinked || o.Symptoms.Unsettled()
	}
	look := func(scope Scope) doctor.Group {
		return checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
			o := s.observation(a)
			switch {
			case o.AuthRejected && o.Handshake == "": // the probes try the login often enough
				return doctor.Instance{Addr: a, Unvisited: true}
			case o.Down && !o.AuthRejected && o.CurrentCause() != raftfsm.CauseError:
				return doctor.Instance{Addr: a, Silent: o.Why()}
			case o.Connected && o.Silence(facts.Now) > detector.SilentFor: // waiting for it would delay the other findings
				return doctor.Instance{Addr: a, Silent: raftfsm.CauseWord(raftfsm.CauseTimeout)}
			}
			v := Visit{Scope: scope, Slowlog: doctor.Repeated(m, facts.Now) != nil, Refused: refused[a], Seen: o}
			if t.last.holders == nil && mayBorrow(st, m, a) {
				v.Borrow = s.borrow
			}
			return s.inspector.CheckUp(ctx, m, a, v)
		})
	}
	amiss := func(in doctor.Instance) bool {
		return len(in.Sentinels) > 0 || in.Silent != "" || in.Rejected != "" || in.AtMaxClients
	}
	if !full && !slices.ContainsFunc(look(SentinelsOnly).Instances, amiss) {
		t.last.refused = refused
		return t.last
	}
	g := look(Everything)
	limits := s.fillUnresponsive(&g, t.last)
	holders := carryOverHolders(&g, t.last)
	if t.last.appliesTo(m) {
		g.Copies = t.last.copies
	}
	g.Copies = g.Copies.Next(g, facts.Now)
	facts.Groups = []doctor.Group{g}
	_, who := g.Sentinels()
	return examination{
		at: facts.Now, master: m, findings: doctor.Lasting(doctor.JudgeGroups(facts)), copies: g.Copies, refused: refused, memoryLimits: limits,
		holders:           holders,
		incomplete:        slices.ContainsFunc(g.Instances, func(in doctor.Instance) bool { return in.Unvisited }),
		sentinelsRecorded: who != "" && (t.last.sentinelsRecorded || s.recordSentinels(ctx, st, m, who)),
	}
}

// mayBorrow reports whether a visit may risk the probe's connection to an instance at maxclients. If
// the instance stalls, the connection is lost, and this node votes that the instance is down. That
// vote must not complete a quorum. A replica's connection is needed to promote it.
func mayBorrow(st *raftfsm.State, m *raftfsm.Master, a raftfsm.Addr) bool {
	return a == m.Address && m.Options.Quorum > 1 && st.DownVotes(m, a) == 0
}

// carryOverHolders returns the clients of a master at maxclients. They are listed once per incident, so it
// takes them from the last examination if this visit has not listed them.
func carryOverHolders(g *doctor.Group, last examination) []doctor.Holder {
	for i := range g.Instances {
		if in := &g.Instances[i]; in.Addr == g.Master.Address && in.AtMaxClients {
			if in.Holders == nil && last.appliesTo(g.Master) {
				in.Holders = last.holders
			}
			return in.Holders
		}
	}
	return nil
}

// fillUnresponsive gives an instance that does not answer the limit of memory that it had, as a former master that was stopped, and returns the limits of all.
// A master of whose silence the probes know counts as unvisited: they also know when it ends.
func (s *Service) fillUnresponsive(g *doctor.Group, last examination) map[raftfsm.Addr]memoryLimit {
	limits := map[raftfsm.Addr]memoryLimit{}
	for i := range g.Instances {
		in := &g.Instances[i]
		if l, known := last.memoryLimits[in.Addr]; known && in.Settings == nil {
			in.Settings = map[string]string{"maxmemory": l.bytes, "maxmemory-policy": l.policy}
		}
		if bytes, known := in.Settings["maxmemory"]; known {
			limits[in.Addr] = memoryLimit{strings.Clone(bytes), strings.Clone(in.Settings["maxmemory-policy"])}
		}
		if o := s.observation(in.Addr); in.Addr == g.Master.Address && in.Silent != "" && !in.Expired && (o.Down || !o.Connected || !o.LastPingSent.IsZero()) {
			in.Unvisited = true
		}
	}
	return limits
}

// recordSentinels has an event say that Sentinels are active on a group, and reports whether that is done.
func (s *Service) recordSentinels(ctx context.Context, st *raftfsm.State, m *raftfsm.Master, who string) bool {
	s.log.Error("a master managed by this cluster is also monitored by Redis Sentinel", "master", m.Name, "sentinels", who)
	if st.FeatureLevel() < sentinelsLevel {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	res, err := s.node.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Correct{Correct: &raftlogv1.Correct{
		Master: m.Name, Generation: m.Generation, Instance: m.Address.Proto(), Kind: raftfsm.CorrectionSentinels, Detail: strings.ToValidUTF8(api.Shorten(who), "?"),
	}}})
	return err == nil && res.Err() == nil
}
