package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// PromotedOutsideCluster reports whether the instance at a was a replica of the master until a command
// from outside this cluster promoted it. i and master are current readings of the two. A restart from
// an RDB file leaves the same replication IDs, so the instance must not have restarted.
func PromotedOutsideCluster(v observed.View, a raftfsm.Addr, i, master *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	restarted := in.RoleBefore != raftfsm.RoleUnknown || i.Restarted(in.RunID)
	return i.Role == raftfsm.RoleMaster && i.History().PromotedFrom(master.ReplID) && !restarted &&
		!isAbandonedCandidate(v, a)
}
