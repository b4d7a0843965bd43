// Package observed describes a group as one node sees it at one moment: the replicated state, the
// latest probe results, and the memory of the current leadership. It only provides facts. The other
// packages under failover make the decisions.
package observed

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Memory is what the leader remembers about a group between two decisions. It is not replicated and
// may be lost at any time. A new leader starts with the zero value and reaches the same result,
// only more slowly.
type Memory struct {
	// Master and Open record when the current conditions began. Every rule may read them.
	Master Master
	Open   OpenFailover
	// Reach holds the last reachability check of each instance.
	Reach map[raftfsm.Addr]Reach
	// UnreachedAt holds the last time at which no voter was known to reach an instance.
	UnreachedAt map[raftfsm.Addr]time.Time
	// Counts holds the last count of each quarantined instance's live keys. The executor records it.
	Counts map[raftfsm.Addr]Count

	// Each remaining field belongs to the rules named next to it. Package procedure records the results
	// of those rules' steps in the field.
	Search       Search       // findMaster
	Attempts     Attempts     // beginIfDue, and continueFailover when it replaces the candidate
	WritePause   WritePause   // pauseUntilChecked
	Roles        Roles        // compareRoles and confirmState
	Fence        Fence        // fence.LimitWrites
	Sync         Sync         // fence.MaintainSyncSet and fence.DropLostReplicas
	Stalls       Stalls       // no rule, only Ready
	Move         Move         // moveClients
	Follow       Follow       // reconcileReplicas
	LastFailover LastFailover // recheckAfterAbort

	Failback map[raftfsm.Addr]InSyncPeriod // failBack
}

// InSyncPeriod records since when a process has been in sync with the master without interruption.
type InSyncPeriod struct {
	RunID string
	Since time.Time
}

// Master is what the leader has observed of the committed master over time.
type Master struct {
	// Addr is the committed master, and Since is when this leader first saw it as the master.
	Addr  raftfsm.Addr
	Since time.Time
	// DownSince is when the master was first seen to be objectively down. ReplicaSince is when it
	// was first seen to report the replica role. MinoritySince is when this node was first seen to
	// consider it down while the majority did not. Each is zero if its condition does not apply.
	DownSince     time.Time
	ReplicaSince  time.Time
	MinoritySince time.Time
	Absence       Absence
	// FailoverCommandSince is when the master was first seen to run Redis's own FAILOVER command, or zero.
	FailoverCommandSince time.Time
	// VotedDownRivalSince is when, with the master reporting the replica role, another master was first seen to
	// respond although a quorum has voted it down. It is zero if there is no such instance.
	VotedDownRivalSince time.Time
	// RunIDWithKeys is the run ID of the master's last process that was seen as a master with keys.
	RunIDWithKeys string
}

// OpenFailover records when the leader observed the stages of the open failover.
type OpenFailover struct {
	// Epoch identifies the failover that was seen last. Since is when this leader first saw it, and
	// SwitchedSince is when this leader first saw it switched. If failovers replaced each other,
	// ChainSince is when this leader saw the first failover of that chain.
	Epoch         uint64
	Since         time.Time
	SwitchedSince time.Time
	ChainSince    time.Time
}

// Roles is what the leader remembers about the roles of the instances.
type Roles struct {
	// SuspendedAt is when the group was last seen paused or held. An operator may have changed
	// roles until then, so older readings prove nothing.
	SuspendedAt time.Time
	// SoleMaster is set if the committed master was seen to be the only master, in this leadership
	// and since the master's last absence.
	SoleMaster bool
	// EmptyMasterRunID is the run ID of the empty master that caused the current hold. It is kept
	// until the command that ends the hold has been carried out.
	EmptyMasterRunID string
}

// WritePause records which restarted process last had its writes paused, and when.
type WritePause struct {
	RunID    string
	PausedAt time.Time
}

// Move identifies the failover whose old master has had its clients disconnected. Early is set if
// some nodes were still sending clients to the old master at that time.
type Move struct {
	Epoch uint64
	Early bool
	// Failures counts the failed attempts since the last pass that finished, and RetryAt is the earliest
	// time for the next attempt. Both belong to the open failover.
	Failures int
	RetryAt  time.Time
}

// Follow tracks the reconfiguration of the instances since the last switch.
type Follow struct {
	// RepointedAt is when each instance was last repointed to the committed master.
	RepointedAt map[raftfsm.Addr]time.Time
	// RetryAt is the earliest time for another command to an instance whose last command failed.
	RetryAt map[raftfsm.Addr]time.Time
	// SavedEpoch is the epoch of the failover whose new master has replied to CONFIG REWRITE.
	// SaveFailures counts the attempts that got no reply from that master.
	SavedEpoch   uint64
	SaveFailures int
	// OldMaster is the old master's INFO from just before its demotion. It is nil until the old
	// master has been seen again.
	OldMaster *detector.Info
}

// InBackoff reports whether an instance must not be sent a command yet, because the last command to
// it failed.
func (f Follow) InBackoff(a raftfsm.Addr, now time.Time) bool { return now.Before(f.RetryAt[a]) }

// Attempts records the failover attempts that have failed since the master was last healthy.
type Attempts struct {
	// Failed counts the failed promotions of each candidate. LastFailedAt and LastError describe
	// the most recent failure.
	Failed       map[raftfsm.Addr]int
	LastFailedAt time.Time
	LastError    string
	// Aborted counts the aborted automatic failovers. The next one may begin at RetryAt.
	Aborted int
	RetryAt time.Time
}

// LastFailover is what the leader remembers about the failover that ended most recently.
type LastFailover struct {
	// Since is when the failover ended, or when this leadership began if that is later. FirstReadAt
	// is when each instance that the failover may have changed was first read after Since.
	Since       time.Time
	FirstReadAt map[raftfsm.Addr]time.Time
}

// Fence is what the leader remembers about the min-replicas settings of the instances.
type Fence struct {
	// Applied holds the settings that were last sent to the master. HasOwnLimits holds the
	// instances that are known to have their original settings again since they were last a master.
	Applied      AppliedLimits
	HasOwnLimits map[raftfsm.Addr]bool
	// PromotedRunID is the process that this leader saw become the master, until any replica is in sync
	// with it. The rules suspend the operator's min-replicas-to-write on no other process.
	PromotedRunID string
	// RetryAt is when to retry an instance whose settings could not be read or changed.
	RetryAt map[raftfsm.Addr]time.Time
	// Disconnected is set while this node has no connection to a replica that the master's writes
	// depend on. ConnChangedAt is when Disconnected last changed.
	Disconnected  bool
	ConnChangedAt time.Time
	// LagSince is when the master was first seen to report a high lag for such a replica.
	LagSince time.Time
}

// Sync is what the leader remembers about a master in synchronous mode.
type Sync struct {
	// Since is when this leader first saw the given version of the in-sync set.
	Version uint64
	Since   time.Time
	// Acks tracks each replica's acknowledgements to the process MasterRunID, as of the reading at
	// ReadAt.
	Acks        map[raftfsm.Addr]Ack
	MasterRunID string
	ReadAt      time.Time
	// RetryAt is the earliest time for another change of the set, and AdmitAt for another attempt to
	// admit joining replicas.
	RetryAt, AdmitAt time.Time
	// Resyncs has the last full resync that this leader has forced on each replica. ResyncAt is the earliest
	// time for another attempt.
	Resyncs  map[raftfsm.Addr]ForcedResync
	ResyncAt time.Time
}

// ForcedResync is a full resync that the process RunID has accepted at the time At.
type ForcedResync struct {
	RunID string
	At    time.Time
	// ErrorReplies is the process's count of rejected commands before the resync.
	ErrorReplies int64
}

// Ack is the offset that a replica must acknowledge next.
type Ack struct {
	// Target is the offset that the master had at Since.
	Target int64
	Since  time.Time
	// Timely is set if the replica acknowledged the previous target in time.
	Timely bool
	// OnlineRunID is the replica's run ID if the master has listed it as online in every reading since
	// the target was set. Otherwise it is empty.
	OnlineRunID string
	// SilentSince is the first of the consecutive readings in which the master reported a long time
	// without any acknowledgement from the replica. It is zero if the last reading did not.
	SilentSince time.Time
}

// Stalls is what the leader remembers about members of the in-sync set that acknowledged late.
type Stalls struct {
	// SteadySince is when the master's readings began to arrive without a gap.
	SteadySince time.Time
	Replicas    map[raftfsm.Addr]ReplicaStalls
}

// ReplicaStalls records the recent stalls of one replica.
type ReplicaStalls struct {
	// Began has the [Ack.Since] of each acknowledgement that was late, oldest first.
	Began []time.Time
	// Slow is set once the stalls have been frequent, until none is recent.
	Slow bool
}

// Search is the result of the last search for the master of an unverified group.
type Search struct {
	// NotFoundReason explains why the search, which ran at At, found no master.
	NotFoundReason string
	At             time.Time
	// NoMasterSince is when searches began to fail because no possible master responded. It is zero
	// if the last search failed for another reason.
	NoMasterSince time.Time
}

// Absence describes the last period in which the committed master did not respond, or was
// restarted. An operator or another tool may have promoted a replica during that period.
type Absence struct {
	// Ongoing is set while the master is absent. LastReply is its last reply before the absence.
	Ongoing   bool
	LastReply time.Time
	// RunID identifies the master's process that was read last.
	RunID string
	// FirstInfo is the master's first INFO after the absence, and EndedAt is when it was read.
	// FirstInfo is nil if the master has not been absent.
	FirstInfo *detector.Info
	EndedAt   time.Time
}

// AppliedLimits records which min-replicas settings were sent to a process, and when.
type AppliedLimits struct {
	RunID string
	raftfsm.WriteLimits
	At time.Time
}

// TrueSince updates the time at which a condition became true. It returns zero if the condition is
// false, now if it has just become true, and began otherwise.
func TrueSince(holds bool, began, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case began.IsZero():
		return now
	}
	return began
}
