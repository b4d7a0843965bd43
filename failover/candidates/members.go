package candidates

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CrossZoneAdvice is the fix for a strict group without a possible member in the master's zone.
const CrossZoneAdvice = "Add replicas in that zone, or set " + raftfsm.CrossZoneOption + "=" + raftfsm.CrossZoneAuto

// MayJoinSyncSet reports whether a replica of m with the observation o can join the in-sync set without an
// operator's help. It ignores zones.
func MayJoinSyncSet(m *raftfsm.Master, in raftfsm.Instance, o *detector.Observation) bool {
	return !o.Down && in.Maintenance == nil && in.Quarantine == nil &&
		m.MayEverPromote(in.Addr, o.Info.ReplicaPriority())
}

// PossibleMembers returns how many instances could join the in-sync set if the instance at master
// were the master of m. It counts only the instances that usable accepts. A former master counts like
// any replica.
//
// A member that cross-zone-failover manual excludes does not count. It may stay in the set, but it
// cannot rejoin after a restart.
func PossibleMembers(m *raftfsm.Master, master raftfsm.Addr, usable func(raftfsm.Instance) bool) (n int) {
	after := *m
	after.Address = master
	for _, in := range m.Instances {
		if in.Addr != master && !after.NeedsManualFailover(in.Addr) && usable(in) {
			n++
		}
	}
	return n
}

// MembersWantedInZone returns how many possible members another zone must have, besides the new master,
// before the cluster prefers to move the master there. In strict mode, one of them is a spare.
func MembersWantedInZone(o raftfsm.Options) int {
	switch {
	case !o.Synchronous() || o.CrossZoneFailover != raftfsm.CrossZoneManual:
		return 0
	case o.SyncReplication == raftfsm.SyncStrict:
		return 2
	}
	return 1
}

// noMemberReason returns why strict mode forbids a switchover to the replica at address to, or "" if it
// does not. The old master counts even while it is down, because that is a blocker of its own.
func noMemberReason(v observed.View, to raftfsm.Addr) string {
	m := v.Master
	mayJoin := func(in raftfsm.Instance) bool {
		o, _ := v.Observe(in.Addr)
		return in.Addr == m.Address || MayJoinSyncSet(m, in, o) && o.CurrentCause() != raftfsm.CauseRefused
	}
	if m.Options.SyncReplication != raftfsm.SyncStrict || PossibleMembers(m, to, mayJoin) > 0 {
		return ""
	}
	zone := "its zone is unknown, so no instance"
	if name := m.ZoneOf(to); name != "" {
		zone = "no other instance in zone " + name
	}
	return zone + " could join its in-sync set (sync-replication strict, cross-zone-failover manual)"
}
