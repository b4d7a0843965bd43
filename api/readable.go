package api

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckReadable returns nil if clients can read from the instance in, which must belong to m.
// Otherwise it returns an error with the reason. The master itself is never readable. The check
// uses this node's latest observations and sends no query.
//
// maxLag is the maximum replication lag in bytes, or -1 for no limit. f is nil on an observer,
// which considers no replica readable.
func CheckReadable(
	f Fleet,
	st *raftfsm.State,
	m *raftfsm.Master,
	in raftfsm.Instance,
	maxLag int64,
	now time.Time,
) error {
	switch {
	case in.Addr == m.Address:
		return errors.New("is the master")
	case in.Maintenance != nil:
		return errors.New("is in maintenance mode")
	case in.Quarantine != nil:
		return errors.New("is quarantined")
	case f == nil:
		return errors.New("this node is an observer and does not probe instances; query another node")
	}
	o, ok := f.Observe(in.Addr)
	switch {
	case !ok || o.Info == nil:
		return errors.New("has not been reached by this node yet")
	case o.Down, !o.Connected:
		return errors.New("is down or unreachable from this node")
	case o.AuthRejected:
		return errors.New(o.RejectionReason())
	case o.Info.Role != raftfsm.RoleReplica:
		return errors.New("reports that it is not a replica")
	case !o.Info.MasterLinkUp:
		return errors.New("its link to the master is down")
	case o.Info.Loading, o.Info.AsyncLoading:
		return errors.New("is loading")
	}
	follows := raftfsm.Addr{Host: o.Info.MasterHost, Port: uint16(o.Info.MasterPort)}
	if owner, ours := st.Owner(follows); ours && owner.Name != m.Name {
		return fmt.Errorf("replicates from %s, which belongs to %s", follows, owner.Name)
	}
	master, _ := f.Observe(m.Address)
	if !SameHistory(master, o) {
		return errors.New("does not share the master's replication history, as seen from this node")
	}
	return checkLag(in.Addr, master, o, maxLag, now)
}

// checkLag returns an error if the replication lag of the replica a is unknown or exceeds maxLag
// bytes. master and o are the observations of the master and the replica. If maxLag is negative,
// the check always passes.
func checkLag(a raftfsm.Addr, master, o Observation, maxLag int64, now time.Time) error {
	if maxLag < 0 {
		return nil
	}
	bytes, known := RecentLag(a, master, o, now)
	age := max(now.Sub(master.InfoAt), now.Sub(o.InfoAt)).Milliseconds()
	switch {
	case !known:
		return fmt.Errorf("replication lag is unknown (measurements are up to %d ms old); the limit is %d bytes", age,
			maxLag)
	case bytes > maxLag:
		return fmt.Errorf("replication lag is %d bytes, measured %d ms ago; the limit is %d bytes", bytes, age, maxLag)
	}
	return nil
}

// SameHistory reports whether an instance and its master had the same replication ID in their
// latest INFO replies.
func SameHistory(master, o Observation) bool {
	return master.Info != nil && o.Info != nil && o.Info.ReplID != "" && o.Info.ReplID == master.Info.ReplID
}

// RecentLag returns the replication lag of the replica a in bytes. The lag is unknown if the
// observation of the replica or its master is older than [MaxLagAge].
func RecentLag(a raftfsm.Addr, master, o Observation, now time.Time) (bytes int64, known bool) {
	if now.Sub(master.InfoAt) > MaxLagAge || now.Sub(o.InfoAt) > MaxLagAge {
		return 0, false
	}
	bytes = Lag(a, master, o, now)
	return bytes, bytes >= 0
}
