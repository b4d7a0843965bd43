package probe

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A process that is gone says so: its port refuses connections. Where crash-after-milliseconds is set, a master counts as down after that time, and not after
// down-after. A firewall that rejects connections looks the same, so the replicas have a say: one that has its link to the master keeps it up.
//
// If an in-sync replica can take over, that time keeps running while a new process loads its data.

// linksEvery is how often the replicas of a master whose port refuses are asked at most.
const linksEvery = 50 * time.Millisecond

// limits are those by which the instance is judged now. A verdict that was reached stands until the port takes connections again: by then a replica may
// have taken the master's place. The caller holds mu.
func (w *watch) limits() detector.Limits {
	l := w.plan.limits
	if w.track.Down() {
		l.Crash = w.plan.group.Options.CrashAfter // also where it is the master no more
	}
	if since, gone := w.track.Gone(); l.Crash > 0 && !w.track.Down() && (!gone || !w.f.unlinked(w.plan.group, since)) {
		l.Crash = 0
	}
	if since, crashed := w.track.Crashed(); crashed && w.f.hasSuccessor(w.plan.group, w.track.Outage().Since) && w.f.unlinked(w.plan.group, since) {
		l.Restart = w.plan.limits.Crash
	}
	return l
}

// hasSuccessor reports whether an in-sync replica can take over from a master that exited at the given time, or is taking over already.
func (f *Fleet) hasSuccessor(m *raftfsm.Master, exited time.Time) bool {
	if m.Failover != nil && !m.Failover.Switched {
		return true
	}
	return slices.ContainsFunc(m.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := f.Observe(in.Addr)
		return o.Connected && !o.Down && in.Maintenance == nil && in.Quarantine == nil && o.InSyncUntil(exited) && o.Info.Priority > 0
	})
}

// unlinked reports whether every replica that answers, and one at least, says that it has no link to the master, as read since a moment: it is down, or the
// replica is a master itself by now, or follows another member.
func (f *Fleet) unlinked(m *raftfsm.Master, since time.Time) bool {
	said := false
	for _, in := range m.Replicas() {
		o, _ := f.Observe(in.Addr)
		switch {
		case !o.Connected || o.Down || o.Info == nil || in.Quarantine != nil:
		case o.InfoAt.Before(since), o.Info.Role == raftfsm.RoleReplica && o.Info.MasterLinkUp && !followsAnother(m, o.Info):
			return false
		default:
			said = true
		}
	}
	return said
}

// followsAnother reports whether a replica follows a member of the group that is not the master.
func followsAnother(m *raftfsm.Master, i *detector.Info) bool {
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	if err != nil || at == m.Address {
		return false
	}
	_, member := m.Instance(at)
	return member
}

// askLinks refreshes the replicas of a master that has crashed, because they have a say in whether it is down.
func (w *watch) askLinks() {
	w.mu.Lock()
	since, crashed := w.track.Crashed()
	if gone, ok := w.track.Gone(); ok {
		since = gone
	}
	m, asks := w.plan.group, crashed && w.plan.limits.Crash > 0
	w.mu.Unlock()
	if !asks {
		return
	}
	for _, in := range m.Replicas() {
		o, _ := w.f.Observe(in.Addr)
		if o.Info == nil || o.InfoAt.Before(since) || o.Info.MasterLinkUp && time.Since(o.InfoAt) >= linksEvery {
			w.f.Refresh(in.Addr)
		}
	}
}
