package detector

import (
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ChangedLinks returns the replicas of m whose [raftfsm.Instance.Disconnected] the observations contradict. Nothing
// changes while the master does not serve, because its failure disconnects every replica.
func ChangedLinks(m *raftfsm.Master, observe func(raftfsm.Addr) (Observation, bool)) (links []*raftlogv1.ReplicaLink) {
	master, _ := observe(m.Address)
	if !master.isServing() || master.Info.Role != raftfsm.RoleMaster {
		return nil
	}
	for _, in := range m.Instances {
		if in.Addr == m.Address || !continuesHistory(master.Info, m.Lineage, in.SyncedReplID) {
			continue
		}
		replica, _ := observe(in.Addr)
		disconnected, known := isDisconnected(in.Addr, master.Info, &replica)
		if known && disconnected != in.Disconnected {
			links = append(links, &raftlogv1.ReplicaLink{Address: in.Addr.Proto(), Disconnected: disconnected})
		}
	}
	return links
}

// isServing reports whether the instance responds, and the last INFO is from its running process.
func (o *Observation) isServing() bool {
	return o.Connected && !o.Outage.Ongoing && o.Info != nil && !o.InfoAt.Before(o.Outage.Last) && !o.Info.Loading
}

// continuesHistory reports whether the master's process has begun the history replID. Redis changes its replication ID
// if it has had no replica for repl-backlog-ttl.
func continuesHistory(master *Info, l raftfsm.Lineage, replID string) bool {
	return master.ReplID == replID || slices.ContainsFunc(l, func(b raftfsm.Branch) bool {
		return b.ReplID == replID && b.RunID == master.RunID
	})
}

// isDisconnected reports whether the replica at a does not receive the master's writes. Either reading may be several
// seconds old, so the result is unknown if they disagree. The exception is a stalled link, which only the master reports.
func isDisconnected(a raftfsm.Addr, master *Info, replica *Observation) (disconnected, known bool) {
	n := slices.IndexFunc(master.Replicas, func(l ReplicaLine) bool { return l.Addr == a && l.State == "online" })
	switch i := replica.Info; {
	case n >= 0 && master.Replicas[n].IsLagging():
		return true, true
	case replica.isServing() && i.InSync() && !i.IsLinkSilent() && i.ReplID == master.ReplID:
		return false, true
	}
	return true, n < 0
}
