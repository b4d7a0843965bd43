package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/inventory"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// describedBlockers lists the blocker codes that [MasterNote] skips, because it describes those
// states itself.
var describedBlockers = []string{"paused", "held", "in_progress"}

// MasterStatus returns the status to display for a master. If the API reports ok, a problem or a
// failover blocker changes the status to sdown, silent, unknown, no-failover or problem. Having no
// replica does not count as a blocker, because it may be intentional. check and problem may be nil.
func MasterStatus(m *sentinelv1.Master, check *sentinelv1.FailoverCheck, problem *sentinelv1.Finding) string {
	switch code := problem.GetCode(); {
	case m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_OK:
	case code == "master_down", code == "master_sdown":
		return "sdown"
	case code == "master_silent":
		return "silent"
	case problem != nil && !problem.IsProblem():
		return "unknown"
	case slices.ContainsFunc(check.GetBlockers(), func(b *sentinelv1.Blocker) bool {
		return b.GetCode() != "no_replica"
	}):
		return "no-failover"
	case problem != nil:
		return "problem"
	}
	return Enum(m.GetStatus())
}

// MasterNote summarizes anything unusual about a master on one line, or returns "". check and
// problem, the master's worst problem, may be nil. If the problem determines the displayed status,
// the problem's text replaces the blockers and warnings of check.
func MasterNote(m *sentinelv1.Master, check *sentinelv1.FailoverCheck, problem *sentinelv1.Finding) string {
	var notes []string
	shown := MasterStatus(m, check, problem) != MasterStatus(m, check, nil)
	if shown {
		notes, check = []string{problem.GetText()}, nil
	}
	if f := m.GetFailover(); f != nil {
		notes = append(notes, "failover to "+client.HostPort(f.GetTo()))
	}
	// The problem may already quote the reason.
	if h := m.GetHold(); h != nil && (!shown || !strings.Contains(problem.GetText(), h.GetReason())) {
		notes = append(notes, "held: "+h.GetReason())
	}
	if p := m.GetPause(); p != nil {
		notes = append(notes, strings.TrimSuffix("paused: "+p.GetReason(), ": "))
	}
	if m.GetDownVotes() > 0 {
		notes = append(notes, fmt.Sprintf("%d of %d nodes consider it down", m.GetDownVotes(), m.GetVoters()))
	}
	notes = append(notes, nodeErrorNotes(m)...)
	notes = append(notes, maintenanceNotes(m)...)
	for _, in := range m.GetInstances() {
		at := client.HostPort(in.GetAddress())
		if in.GetQuarantine() != nil &&
			(!shown || problem.GetCode() != "quarantined" || !proto.Equal(problem.GetInstance(), in.GetAddress())) {
			notes = append(notes, at+" quarantined "+Quarantine(in.GetQuarantine()))
		}
	}
	for _, c := range m.GetConflicts() {
		notes = append(notes, fmt.Sprintf("%s belongs to %s", client.HostPort(c.GetAddress()), c.GetOwner()))
	}
	for _, b := range slices.Concat(check.GetBlockers(), check.GetWarnings()) {
		if !slices.Contains(describedBlockers, b.GetCode()) {
			notes = append(notes, b.GetDetail())
		}
	}
	return strings.Join(notes, "; ")
}

// nodeErrorNotes returns notes on the queried node's errors in reaching the master, and on any
// node's authentication or TLS failures.
func nodeErrorNotes(m *sentinelv1.Master) []string {
	var notes []string
	in := InstanceAt(m, m.GetAddress())
	o := in.GetObservation()
	if m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN {
		notes = append(notes, "never reached")
	}
	switch {
	case o.GetAuthRejected():
	case o.GetDown() && m.GetDownVotes() == 0:
		notes = append(notes,
			fmt.Sprintf("the queried node considers it down (%s)", cmp.Or(o.GetLastError(), Enum(o.GetCause()))))
	case o.GetLastError() != "":
		notes = append(notes, "last error: "+o.GetLastError())
	}
	var by []string
	for _, v := range in.GetVotes() {
		if v.GetCause() == sentinelv1.Cause_CAUSE_AUTH {
			by = append(by, v.GetNodeId())
		}
	}
	if len(by) == 0 && o.GetAuthRejected() {
		by = append(by, "the queried node")
	}
	if len(by) > 0 {
		what := "authentication or TLS handshake failed"
		switch {
		case o.GetTlsError() != "":
			what = "TLS handshake failed: " + o.GetTlsError()
		case o.GetAuthRejected() && m.GetOptions().GetAuthPassSet():
			what = "authentication failed: password rejected"
		case o.GetAuthRejected():
			what = "requires a password, but auth-pass is not set"
		}
		notes = append(notes, fmt.Sprintf("%s (%s)", what, strings.Join(by, ", ")))
	}
	return notes
}

// maintenanceNotes returns a note for each instance of the group that is in maintenance mode.
func maintenanceNotes(m *sentinelv1.Master) []string {
	var notes []string
	for _, in := range m.GetInstances() {
		if p := in.GetMaintenance(); p != nil {
			notes = append(notes, client.HostPort(in.GetAddress())+" in maintenance "+Maintenance(p))
		}
	}
	return notes
}

// Maintenance describes who put an instance into maintenance mode, until when and why. It returns
// "" for nil.
func Maintenance(p *sentinelv1.Pause) string {
	if p == nil {
		return ""
	}
	text := "by " + cmp.Or(p.GetActor(), "the cluster")
	if p.GetUntil() != nil {
		text += " until " + Time(p.GetUntil())
	}
	if p.GetReason() != "" {
		text += ": " + p.GetReason()
	}
	return text
}

// Quarantine formats the start of a quarantine and the key counts at that time.
func Quarantine(q *sentinelv1.Quarantine) string {
	return fmt.Sprintf("since %s (key count %d, master %d)", Time(q.GetSince()), q.GetKeys(), q.GetMasterKeys())
}

// ZoneWithSource returns the zone of an instance and its source, or "" if the zone is unknown.
func ZoneWithSource(in *sentinelv1.Instance) string {
	switch in.GetZoneSource() {
	case sentinelv1.ZoneSource_ZONE_SOURCE_MAP:
		return in.GetZone() + " (from the zone map)"
	case sentinelv1.ZoneSource_ZONE_SOURCE_INSTANCE:
		return in.GetZone() + " (reported by the instance)"
	case sentinelv1.ZoneSource_ZONE_SOURCE_NODE:
		return in.GetZone() + " (from a node on the same host)"
	default:
		return in.GetZone()
	}
}

// InstanceAt returns the instance of m with address a, or nil.
func InstanceAt(m *sentinelv1.Master, a *sentinelv1.Address) *sentinelv1.Instance {
	for _, in := range m.GetInstances() {
		if proto.Equal(in.GetAddress(), a) {
			return in
		}
	}
	return nil
}

// InstanceState returns the state that the node has given an instance. It is unknown if the node has sent none.
func InstanceState(in *sentinelv1.Instance) string {
	return cmp.Or(in.GetState(), inventory.StateUnknown)
}

// AvailableReplicas counts the replicas of m that are neither in maintenance mode nor known to have a fault.
func AvailableReplicas(m *sentinelv1.Master) uint32 {
	masterIsDown := m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_SDOWN ||
		m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_ODOWN
	available := m.GetReplicaCount()
	for _, in := range m.GetInstances() {
		if in.GetRole() == sentinelv1.Role_ROLE_REPLICA && !isAvailable(in, masterIsDown) {
			available--
		}
	}
	return available
}

func isAvailable(replica *sentinelv1.Instance, masterIsDown bool) bool {
	state := InstanceState(replica)
	switch {
	case replica.GetMaintenance() != nil:
		return false
	case masterIsDown && (state == inventory.StateLinkDown || state == inventory.StateDetached):
		return true // No replica can have a replication link now.
	}
	return !inventory.HasFault(state)
}

// Link returns the state of a replica's replication link: "up", "never up", or "down" with a
// duration. It returns "" for a master or if o is nil.
func Link(o *sentinelv1.Observation) string {
	switch {
	case o.GetFollows() == nil: // The instance was a master at the last contact.
		return ""
	case o.GetLinkUp():
		return "up"
	case o.GetLinkDownMs() < 0:
		return "never up"
	}
	return "down " + Age(time.Duration(o.GetLinkDownMs())*time.Millisecond)
}

// RejectionReason returns why a candidate was rejected, or "" for the chosen candidate.
func RejectionReason(c *sentinelv1.Candidate) string {
	if c.GetDetail() == "" {
		return c.GetRejection()
	}
	return c.GetDetail()
}
