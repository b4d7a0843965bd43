// Package inventory filters and summarizes Redis instances for ListInstances.
package inventory

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/release"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxReadingAgeMs is the age above which a reading is not current. It allows for a node that is short of CPU time.
const maxReadingAgeMs = 2 * int64(detector.MaxInfoAge/1e6)

// These are the values of InstanceSummary.state that code compares with.
const (
	StateOK       = "ok"
	StateUnknown  = "unknown"
	stateLinkDown = "link-down"
)

// Status returns the status of an instance as the queried node sees it, in one word such as "ok", "sdown" or
// "quarantined". It returns "" if the node has no observation, unless the instance is quarantined.
func Status(in *sentinelv1.Instance) string {
	o := in.GetObservation()
	switch {
	case in.GetQuarantine() != nil && !o.GetDown():
		return "quarantined"
	case o == nil:
		return ""
	case o.GetTlsError() != "":
		return "tls-rejected"
	case o.GetAuthRejected():
		return "auth-rejected"
	case o.GetDown():
		return "sdown"
	case !o.GetConnected():
		return "disconnected"
	case o.GetLoading():
		return "loading"
	case in.GetUnconfirmed():
		return "unconfirmed"
	case in.GetDetached():
		return "detached"
	}
	return StateOK
}

// Summarize returns the summary of an instance of the named master. master is the observation of that master, and
// info is the instance's last INFO. Either may be nil.
func Summarize(
	name string,
	in *sentinelv1.Instance,
	master *sentinelv1.Observation,
	info *detector.Info,
) *sentinelv1.InstanceSummary {
	s := &sentinelv1.InstanceSummary{
		Master: name, Address: in.GetAddress(), Zone: in.GetZone(), Role: in.GetRole(), State: state(in),
		Maintenance: in.GetMaintenance() != nil,
	}
	o := in.GetObservation()
	if !isCurrent(o) {
		return s
	}
	s.Keys, s.InfoAgeMs = o.Keys, new(o.GetInfoAgeMs())
	if r := (release.Release{Redis: o.GetVersion(), Valkey: o.GetValkeyVersion()}); r.IsKnown() {
		s.Release = new(r.String())
	}
	if in.GetRole() == sentinelv1.Role_ROLE_REPLICA && o.GetLinkUp() && o.GetLagBytes() >= 0 && isCurrent(master) {
		s.LagBytes = new(o.GetLagBytes())
	}
	if info == nil {
		return s
	}
	if info.UsedMemory > 0 {
		s.UsedMemoryBytes, s.MaxMemoryBytes = new(info.UsedMemory), new(info.MaxMemory)
	}
	if info.Clients.Connected > 0 { // The node itself is a client, so 0 means that the field is missing.
		s.Clients = new(info.Clients.Connected)
	}
	if s.GetState() == stateLinkDown && info.SyncInProgress {
		s.State = "syncing"
	}
	return s
}

// state refines [Status] with the conditions that other tables show in columns of their own.
func state(in *sentinelv1.Instance) string {
	o, status := in.GetObservation(), Status(in)
	isReplica := in.GetRole() == sentinelv1.Role_ROLE_REPLICA
	switch {
	case o == nil && slices.ContainsFunc(in.GetVotes(), (*sentinelv1.Vote).GetCounts):
		return "sdown" // An observer knows only the votes of the other nodes.
	case status == "":
		return StateUnknown
	case isSilent(o) && (status == StateOK || status == "loading"):
		return "silent"
	case status != StateOK:
		return status
	case o.GetLastError() != "":
		return "error"
	case !isCurrent(o):
		return StateUnknown
	case isReplica != (o.GetFollows() != nil):
		return "wrong-role"
	case isReplica && !o.GetLinkUp():
		return stateLinkDown
	}
	return StateOK
}

func isSilent(o *sentinelv1.Observation) bool {
	return o.GetPingPendingMs() > detector.UnresponsiveAfter.Milliseconds()
}

// isCurrent reports whether the instance responds, and its last INFO is recent.
func isCurrent(o *sentinelv1.Observation) bool {
	responds := o.GetConnected() && !o.GetDown() && !o.GetAuthRejected() && !isSilent(o)
	return responds && o.GetInfoAgeMs() >= 0 && o.GetInfoAgeMs() <= maxReadingAgeMs
}
