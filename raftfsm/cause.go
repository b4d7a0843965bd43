package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// Cause is the reason why a node considers an instance down.
type Cause = raftlogv1.Cause

// These are the possible causes. raftlog.proto describes them.
const (
	CauseTimeout     = raftlogv1.Cause_CAUSE_TIMEOUT
	CauseRefused     = raftlogv1.Cause_CAUSE_REFUSED
	CauseReset       = raftlogv1.Cause_CAUSE_RESET
	CauseUnreachable = raftlogv1.Cause_CAUSE_UNREACHABLE
	CauseAuth        = raftlogv1.Cause_CAUSE_AUTH
	CauseError       = raftlogv1.Cause_CAUSE_ERROR
	CauseReboot      = raftlogv1.Cause_CAUSE_REBOOT
)

// CauseName returns the lower-case name of c, such as "timeout" or "refused".
func CauseName(c Cause) string {
	switch c {
	case CauseTimeout:
		return "timeout"
	case CauseRefused:
		return "refused"
	case CauseReset:
		return "reset"
	case CauseUnreachable:
		return "unreachable"
	case CauseAuth:
		return "auth"
	case CauseError:
		return "error"
	case CauseReboot:
		return "reboot"
	case raftlogv1.Cause_CAUSE_UNSPECIFIED:
	}
	return "unspecified"
}

// CountsAsDown reports whether a vote with this cause counts towards ODOWN. A rejected password
// does not count, because it proves that the instance is running.
func CountsAsDown(c Cause) bool {
	return c != CauseAuth && c != raftlogv1.Cause_CAUSE_UNSPECIFIED
}

// Role is the replication role that an instance reports.
type Role = raftlogv1.InstanceRole

// These are the possible roles.
const (
	RoleUnknown = raftlogv1.InstanceRole_INSTANCE_ROLE_UNSPECIFIED
	RoleMaster  = raftlogv1.InstanceRole_INSTANCE_ROLE_MASTER
	RoleReplica = raftlogv1.InstanceRole_INSTANCE_ROLE_REPLICA
)
