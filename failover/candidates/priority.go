package candidates

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// PriorityOf returns the replica-priority of an instance with the INFO i, which may be nil. A master reports none,
// so a replica that has restarted as a master keeps a recorded priority of 0.
func PriorityOf(in raftfsm.Instance, i *detector.Info) int {
	if in.ZeroPriority && IsMasterByRestart(in, i) {
		return 0
	}
	return i.ReplicaPriority()
}

// IsMasterByRestart reports whether an instance with the INFO i, which may be nil, may have the master role because
// of a restart, as opposed to a promotion.
func IsMasterByRestart(in raftfsm.Instance, i *detector.Info) bool {
	return i != nil && i.Role == raftfsm.RoleMaster && (in.RoleBefore == raftfsm.RoleReplica || i.Restarted(in.RunID))
}
