package probe

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// plan describes how to probe one instance. It is derived from the replicated state and is
// immutable.
type plan struct {
	// group is the state from which the plan was made. It must not be modified.
	group  *raftfsm.Master
	target redisconn.Target
	limits detector.Limits
	// record is the instance's record in the state. It must not be modified.
	record *raftfsm.Instance
	// masterRecord is the record of the group's master.
	masterRecord *raftfsm.Instance
	// removals counts the removals from the group, so that an older replica list cannot add a
	// removed instance again. It is set only for the master.
	removals uint64
	// isMaster is true if the instance is the recorded master.
	isMaster bool
	// failoverLikely is true if the group's master has a down vote, or a failover or a data restore is in progress.
	failoverLikely bool
	// restartGuarded is true if the instance is the master and the restart guard would replace it
	// after a restart without data.
	restartGuarded bool
}

// planFor returns the plan for the instance a, which must belong to group m. members is the number
// of removals from the group; see [plan.removals].
func planFor(m *raftfsm.Master, a raftfsm.Addr, members uint64) *plan {
	p := &plan{
		group:          m,
		target:         redisconn.TargetOf(m, a),
		limits:         detector.Limits{DownAfter: m.Options.DownAfter},
		isMaster:       a == m.Address,
		failoverLikely: m.Failover != nil || masterHasDownVote(m) || m.IsPausedForRestore(),
	}
	// Both exist, because only members of a group are probed.
	p.record, p.masterRecord = m.InstanceRef(a), m.InstanceRef(m.Address)
	if p.isMaster {
		p.removals = members
		p.limits.Reboot, p.limits.Crash = m.Options.MasterRebootDownAfter, m.Options.CrashAfter
		p.restartGuarded = m.Options.RestartGuard && !m.PausedOrHeld()
	}
	return p
}

// masterHasDownVote reports whether the master has a vote that counts toward a failover. Votes on
// replicas are ignored, because a replica may be down for weeks without causing one.
func masterHasDownVote(m *raftfsm.Master) bool {
	return slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool {
		return raftfsm.CountsAsDown(v.Cause) && v.Instance == m.Address
	})
}

// sameConnSettings reports whether connections opened under q are still valid under p: the IP
// address, credentials, TLS setting and renamed commands have not changed.
func (p *plan) sameConnSettings(q *plan) bool {
	a, b := p.target, q.target
	moved := a.IP != b.IP && a.IP != "" && b.IP != ""
	sameLogins := a.User == b.User && a.Pass == b.Pass && a.FormerUser == b.FormerUser && a.FormerPass == b.FormerPass
	return !moved && sameLogins && a.TLS == b.TLS && maps.Equal(a.Rename, b.Rename)
}

// sameRecordedFacts reports whether the group's generation, the instance's record and the removal
// count are the same in both plans. Only then may an INFO requested under q be compared with the
// state behind p, because a reading from before a state change could only undo that change.
func (p *plan) sameRecordedFacts(q *plan) bool {
	return p.group.Generation == q.group.Generation && *p.record == *q.record && p.removals == q.removals
}

// targetWithin returns the target, with a time limit for each stage of the dial and for each exchange.
func (p *plan) targetWithin(exchangeTimeout time.Duration) redisconn.Target {
	t := p.target
	t.ExchangeTimeout = exchangeTimeout
	return t
}

// dialTimeout returns the time limit for each stage of a connection attempt. The maximum of 2 s allows for a lost
// SYN, which the kernel retransmits after 1 s.
func (p *plan) dialTimeout() time.Duration {
	return min(max(p.limits.DownAfter/2, gridStep), 2*time.Second)
}
