package inventory

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxReadingAgeMs is the age above which a reading is not current. It allows for a node that is short of CPU time.
const maxReadingAgeMs = 2 * int64(detector.MaxInfoAge/1e6)

// These are the states that code compares with.
const (
	StateOK        = "ok"
	StateUnknown   = "unknown"
	StateDown      = "sdown"
	StateDetached  = "detached"
	StateLinkDown  = "link-down"
	StateWrongRole = "wrong-role"
)

// State returns the state of an instance in one word. Every display of an instance's health shows this result.
//
// seen is the source of the instance's observation, and switchedAt is the time of its group's last change of master.
// Both may be zero.
func State(in *sentinelv1.Instance, seen detector.Observation, switchedAt time.Time) string {
	o := in.GetObservation()
	switch {
	case o == nil && slices.ContainsFunc(in.GetVotes(), (*sentinelv1.Vote).GetCounts):
		return StateDown // Observers and watches know only the votes.
	case in.GetQuarantine() != nil && !o.GetDown():
		return "quarantined"
	case o == nil:
		return StateUnknown
	case o.GetTlsError() != "":
		return "tls-rejected"
	case o.GetAuthRejected():
		return "auth-rejected"
	case o.GetDown():
		return StateDown
	case !o.GetConnected():
		return "disconnected"
	case isSilent(o):
		return "silent"
	case o.GetLoading():
		return "loading"
	case in.GetUnconfirmed():
		return "unconfirmed"
	case in.GetDetached():
		return StateDetached
	case o.GetLastError() != "":
		return "error"
	case !isCurrent(o):
		return StateUnknown
	}
	return replicationState(in, seen, switchedAt)
}

// replicationState is [State] for an instance that responds, and has a current reading.
func replicationState(in *sentinelv1.Instance, seen detector.Observation, switchedAt time.Time) string {
	o, isReplica := in.GetObservation(), in.GetRole() == sentinelv1.Role_ROLE_REPLICA
	hasWrongRole := isReplica != (o.GetFollows() != nil)
	switch {
	case hasWrongRole && seen.InfoAt.Before(switchedAt):
		return StateUnknown // The switch may have changed its role since the reading.
	case hasWrongRole:
		return StateWrongRole
	case !isReplica || o.GetLinkUp():
		return StateOK
	case seen.Info != nil && seen.Info.SyncInProgress:
		return "syncing"
	}
	return StateLinkDown
}

// HasFault reports whether an instance with the given state is known not to work.
func HasFault(state string) bool { return state != StateOK && state != StateUnknown }

func isSilent(o *sentinelv1.Observation) bool {
	return o.GetPingPendingMs() > detector.UnresponsiveAfter.Milliseconds()
}

// isCurrent reports whether the instance responds, and its last INFO is recent.
func isCurrent(o *sentinelv1.Observation) bool {
	responds := o.GetConnected() && !o.GetDown() && !o.GetAuthRejected() && !isSilent(o)
	return responds && o.GetInfoAgeMs() >= 0 && o.GetInfoAgeMs() <= maxReadingAgeMs
}
