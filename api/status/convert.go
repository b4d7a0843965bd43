package status

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These are values of [doctor.NodeStatus.Role].
const (
	roleLeader  = "leader"
	roleRemoved = "removed"
)

// RoleMessage converts the role of a node to the protobuf enum.
func RoleMessage(s doctor.NodeStatus) sentinelv1.NodeRole { return nodeRoles[s.Role] }

var nodeRoles = map[string]sentinelv1.NodeRole{
	roleLeader: sentinelv1.NodeRole_NODE_ROLE_LEADER, "follower": sentinelv1.NodeRole_NODE_ROLE_FOLLOWER,
	"candidate": sentinelv1.NodeRole_NODE_ROLE_CANDIDATE, "none": sentinelv1.NodeRole_NODE_ROLE_NONE,
	"joining": sentinelv1.NodeRole_NODE_ROLE_JOINING, "observer": sentinelv1.NodeRole_NODE_ROLE_OBSERVER,
	roleRemoved: sentinelv1.NodeRole_NODE_ROLE_REMOVED,
}

// ContactAgeMs converts the time since the last leader contact to milliseconds. It returns -1 if
// there has been no contact.
func ContactAgeMs(d time.Duration) int64 {
	if d < 0 {
		return -1
	}
	return d.Milliseconds()
}

// OfMaster returns the most severe status of the recorded master, according to the replicated votes
// and seen, which is this node's observation of the master.
func OfMaster(st *raftfsm.State, m *raftfsm.Master, seen detector.Observation) sentinelv1.MasterStatus {
	in, _ := m.Instance(m.Address)
	switch {
	case m.IsODown():
		return sentinelv1.MasterStatus_MASTER_STATUS_ODOWN
	case st.DownVotes(m, m.Address) > 0, seen.Down && raftfsm.CountsAsDown(seen.Cause):
		return sentinelv1.MasterStatus_MASTER_STATUS_SDOWN
	case seen.AuthRejected, hasAuthVote(m, m.Address):
		return sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED
	case in.Role == raftfsm.RoleUnknown && (seen.Info == nil || seen.Info.Role == raftfsm.RoleUnknown):
		return sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN
	}
	return sentinelv1.MasterStatus_MASTER_STATUS_OK
}

// hasAuthVote reports whether any node has reported an authentication failure on the instance.
func hasAuthVote(m *raftfsm.Master, a raftfsm.Addr) bool {
	return slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool {
		return v.Instance == a && v.Cause == raftfsm.CauseAuth
	})
}
