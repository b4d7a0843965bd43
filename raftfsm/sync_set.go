package raftfsm

import (
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// SyncOption is the name of the option that enables synchronous mode.
const SyncOption = "sync-replication"

// These are the values of [SyncOption].
const (
	SyncOff = "off"
	// SyncOn lets the master continue alone if the in-sync set has no member.
	SyncOn = "on"
	// SyncStrict stops all replies if the in-sync set has no member.
	SyncStrict = "strict"
)

// Synchronous reports whether the master is in synchronous mode.
func (o Options) Synchronous() bool {
	return o.SyncReplication == SyncOn || o.SyncReplication == SyncStrict
}

// SyncSet is the in-sync set of a master in synchronous mode. A proxy releases a reply only after
// every replica in the set has acknowledged it. A member therefore has every write that a client
// has seen, and its promotion stops the old master from releasing any more replies. The
// exception is a member that skips commands: see [Unsuitability].
type SyncSet struct {
	// Version is the index of the last entry that added a replica, or changed the master or its
	// process. A proxy that knows this version waits for every replica in the set.
	Version uint64
	// MasterRunID identifies the only process whose replies may be released. It is empty until the
	// master has been read.
	MasterRunID string
	// Replicas are in address order.
	Replicas []SyncReplica
	// ResetAtMs is when the master last continued after a restart that no member survived with its
	// data, or an instance outside the set was adopted as the master. It is 0 if neither has happened.
	// Acknowledged writes may have been lost then.
	ResetAtMs int64
	// NoMemberSinceMs is when the set began to have no member under this master, or 0 if it has one.
	NoMemberSinceMs int64
}

// SyncReplica is a replica in a [SyncSet].
type SyncReplica struct {
	Addr Addr
	// Listed is the address under which the master lists the replica.
	Listed Addr
	// RunID and ReplID identify the process and the replication history that have the data.
	RunID, ReplID string
	// Joining is set while a proxy may still release replies without this replica. It is not a
	// member until then.
	Joining bool
}

// Durability records whether synchronous mode protected the acknowledged writes in a failover.
type Durability = raftlogv1.Durability

// These are the values of [Durability]. It is unspecified outside synchronous mode.
const (
	DurabilityUnspecified   = raftlogv1.Durability_DURABILITY_UNSPECIFIED
	DurabilityGuaranteed    = raftlogv1.Durability_DURABILITY_GUARANTEED
	DurabilityNotGuaranteed = raftlogv1.Durability_DURABILITY_NOT_GUARANTEED
)

// Replica returns the set's entry for the replica at a. s may be nil.
func (s *SyncSet) Replica(a Addr) (r SyncReplica, ok bool) {
	if s == nil {
		return r, false
	}
	i := slices.IndexFunc(s.Replicas, func(r SyncReplica) bool { return r.Addr == a })
	if i < 0 {
		return r, false
	}
	return s.Replicas[i], true
}

// HasMember reports whether the replica at a is in the set and has finished joining. s may be nil.
func (s *SyncSet) HasMember(a Addr) bool {
	r, ok := s.Replica(a)
	return ok && !r.Joining
}

// Members returns the replicas that have finished joining. s may be nil.
func (s *SyncSet) Members() []SyncReplica {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(r SyncReplica) bool { return r.Joining })
}

// HasMemberOutside reports whether s has a member that is not a member of other.
func (s *SyncSet) HasMemberOutside(other *SyncSet) bool {
	return slices.ContainsFunc(s.Members(), func(r SyncReplica) bool { return !other.HasMember(r.Addr) })
}

// allowsPromotion reports whether the set permits an automatic failover to the replica at a. That
// is the case for a member. It is also the case if no member is left and the master has restarted
// or become a replica (masterGone), because no instance is then known to have every write. s may be
// nil.
func (s *SyncSet) allowsPromotion(a Addr, masterGone bool) bool {
	return s == nil || s.HasMember(a) || masterGone && len(s.Members()) == 0
}

// record returns s as a snapshot stores it, or nil for nil.
func (s *SyncSet) record() *raftlogv1.SyncSet {
	if s == nil {
		return nil
	}
	return &raftlogv1.SyncSet{
		Version: s.Version, MasterRunId: s.MasterRunID, Replicas: mapSlice(s.Replicas, SyncReplica.Proto),
		ResetAtMs: s.ResetAtMs, NoMemberSinceMs: s.NoMemberSinceMs,
	}
}

// syncSetOf is the inverse of [SyncSet.record].
func syncSetOf(r *raftlogv1.SyncSet) *SyncSet {
	if r == nil {
		return nil
	}
	return &SyncSet{
		Version: r.GetVersion(), MasterRunID: r.GetMasterRunId(), Replicas: mapSlice(r.GetReplicas(), syncReplicaOf),
		ResetAtMs: r.GetResetAtMs(), NoMemberSinceMs: r.GetNoMemberSinceMs(),
	}
}

// Proto returns r as the log stores it.
func (r SyncReplica) Proto() *raftlogv1.SyncReplica {
	return &raftlogv1.SyncReplica{
		Address: r.Addr.Proto(), Listed: r.Listed.Proto(), RunId: r.RunID, ReplId: r.ReplID, Joining: r.Joining,
	}
}

func syncReplicaOf(r *raftlogv1.SyncReplica) SyncReplica {
	return SyncReplica{
		Addr: AddrOf(r.GetAddress()), Listed: AddrOf(r.GetListed()), RunID: truncateText(r.GetRunId()),
		ReplID: truncateText(r.GetReplId()), Joining: r.GetJoining(),
	}
}
