package probe

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// plan is how one instance is to be probed, as the state has it. It is immutable.
type plan struct {
	// group is what this plan was made of, nobody's to change.
	group  *raftfsm.Master
	target redisconn.Target
	limits detector.Limits
	// known is the instance in the state, nobody else's to change.
	known *raftfsm.Instance
	// primary: it is the committed master; head is that one, as the state has it.
	primary bool
	head    *raftfsm.Instance
	// hot: a verdict stands against the group's master, or a failover is open.
	hot bool
	// members counts changes of the group that took instances away, so that an older list of replicas does not bring them back.
	members uint64
	// keeps: the state takes in what an append-only file keeps.
	keeps bool
	// lineage: the state records the lineage of the master.
	lineage bool
	// guarded: it is the master, and is to be replaced if it comes back from a restart without its data.
	guarded bool
}

// keptLevel is the feature level from which it does.
const keptLevel = 5

// guardLevel is the feature level from which a master is replaced that lost its data.
const guardLevel = 6

func (f *Fleet) planFor(m *raftfsm.Master, a raftfsm.Addr, members uint64) *plan {
	p := &plan{
		group:   m,
		target:  redisconn.TargetOf(m, a),
		limits:  detector.Limits{DownAfter: m.Options.DownAfter},
		primary: a == m.Address,
		hot:     m.Failover != nil || contested(m),
		keeps:   f.level >= keptLevel,
		lineage: f.level >= raftfsm.QuarantineLevel,
	}
	p.known, p.head = m.Record(a), m.Record(m.Address) // both are the group's, or it would not be probed
	if p.primary {
		p.members = members
		p.limits.Reboot, p.limits.Crash = m.Options.MasterRebootDownAfter, m.Options.CrashAfter
		p.guarded = m.Options.RestartGuard && !m.Resting() && f.level >= guardLevel
	}
	return p
}

// contested reports whether any verdict stands that can lead to a failover. A replica that is down for a week leads to none.
func contested(m *raftfsm.Master) bool {
	return slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool { return raftfsm.Counts(v.Cause) && v.Instance == m.Address })
}

// sameWay reports whether connections made under q serve p too.
func (p *plan) sameWay(q *plan) bool {
	a, b := p.target, q.target
	moved := a.IP != b.IP && a.IP != "" && b.IP != ""
	return !moved && a.User == b.User && a.Pass == b.Pass && a.FormerUser == b.FormerUser && a.FormerPass == b.FormerPass && a.TLS == b.TLS &&
		maps.Equal(a.Rename, b.Rename)
}

// sameFacts reports whether an INFO that was asked for under q may be compared with the state that p came from. One from
// before a change could only undo it.
func (p *plan) sameFacts(q *plan) bool {
	return p.group.Generation == q.group.Generation && *p.known == *q.known && p.members == q.members
}

// dialTimeout is how long an attempt to connect may take: a lost first packet is sent again by the kernel after 1 s.
func (p *plan) dialTimeout() time.Duration {
	return min(max(p.limits.DownAfter/2, gridStep), 2*time.Second)
}
