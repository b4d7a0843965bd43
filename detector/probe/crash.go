package probe

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file implements crash-after-milliseconds. The port of a process that has exited refuses
// connections, so a master can be considered down after that shorter time instead of down-after. A
// firewall that rejects connections looks the same, so the replicas must confirm the crash: the
// shorter time does not apply while a replica is still connected to the master.
//
// If an in-sync replica can take over, the timer keeps running while a new process loads its data.

// linkCheckInterval is the minimum interval between INFO requests to the replicas of a crashed
// master.
const linkCheckInterval = 50 * time.Millisecond

// limits returns the timeouts that currently apply to the instance. The crash timeouts apply only
// if the replicas confirm the crash. Once the instance is down, it stays down until its port
// accepts connections again, even if a replica has replaced it as master. The caller holds mu.
func (pr *prober) limits() detector.Limits {
	l := pr.plan.limits
	l.BadTLS = pr.isDownByTLS()
	switch since, gone := pr.track.RefusingSince(); {
	case pr.track.Down(), pr.replacedDuringCrash():
		l.Crash = pr.plan.group.Options.CrashAfter
	case l.Crash > 0 && (!gone || !detector.ReplicasConfirmCrash(pr.plan.group, pr.f.Observe, since)):
		l.Crash = 0
	}
	if pr.plan.limits.Crash == 0 { // This includes every replica, so that dead replicas do not all check each other.
		return l
	}
	if since, crashed := pr.track.CrashedAt(); crashed && pr.f.hasSuccessor(pr.plan.group, pr.track.Outage().Since) &&
		detector.ReplicasConfirmCrash(pr.plan.group, pr.f.Observe, since) {
		l.Restart = pr.plan.limits.Crash
	}
	return l
}

// replacedDuringCrash reports whether the instance crashed as the master, and the other nodes failed
// it over before this node considered it down. This node then still reports it down after
// crash-after-milliseconds, as it would a master. The replicas need not confirm that crash, because
// no failover depends on it. The caller holds mu.
func (pr *prober) replacedDuringCrash() bool {
	since, gone := pr.track.RefusingSince()
	return gone && !pr.track.Down() && !pr.plan.isMaster && since.Before(pr.replacedAt)
}

// hasSuccessor reports whether an in-sync replica can take over from a master that exited at the
// given time. It also returns true if a failover is in progress and has not yet switched the
// master.
func (f *Fleet) hasSuccessor(m *raftfsm.Master, exited time.Time) bool {
	if m.Failover != nil && !m.Failover.Switched {
		return true
	}
	return slices.ContainsFunc(m.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := f.Observe(in.Addr)
		available := o.Connected && !o.Down && in.Maintenance == nil && in.Quarantine == nil
		return available && o.InSyncUntil(exited) && m.MayEverPromote(in.Addr, o.Info.ReplicaPriority())
	})
}

// refreshReplicasAfterCrash requests a fresh INFO from the replicas of a crashed master, because
// they must confirm the crash. It does nothing if crash-after is disabled.
func (pr *prober) refreshReplicasAfterCrash() {
	pr.mu.Lock()
	since, crashed := pr.track.CrashedAt()
	if gone, ok := pr.track.RefusingSince(); ok {
		since = gone
	}
	m, needed := pr.plan.group, crashed && pr.plan.limits.Crash > 0
	pr.mu.Unlock()
	if !needed {
		return
	}
	for _, in := range m.Replicas() {
		o, _ := pr.f.Observe(in.Addr)
		if o.Info == nil || o.InfoAt.Before(since) || o.Info.MasterLinkUp && time.Since(o.InfoAt) >= linkCheckInterval {
			pr.f.Refresh(in.Addr)
		}
	}
}
