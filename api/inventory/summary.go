// Package inventory gives each Redis instance its state, and filters and summarizes instances for ListInstances.
package inventory

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/release"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Summarize returns the summary of an instance of the named master. master is the observation of that master, and
// info is the instance's last INFO. Either may be nil.
func Summarize(
	name string,
	in *sentinelv1.Instance,
	master *sentinelv1.Observation,
	info *detector.Info,
) *sentinelv1.InstanceSummary {
	s := &sentinelv1.InstanceSummary{
		Master: name, Address: in.GetAddress(), Zone: in.GetZone(), Role: in.GetRole(), State: in.GetState(),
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
	return s
}
