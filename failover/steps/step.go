// Package steps defines the actions that the leader can take on a group. Package failover chooses
// the next step, and failover/procedure performs it. A step is logged by its type name.
package steps

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Step is the next action for a group, and is one of the types in this package. It is always
// derived from the state and fresh observations, so any leader can continue from the current
// situation.
type Step interface{ step() }

// OnlyWaits reports whether a step changes neither an instance nor the state.
func OnlyWaits(s Step) bool {
	switch s.(type) {
	case Rest, Measure, Prepare:
		return true
	}
	return false
}

// Rest does nothing until something changes. If For is not 0, the group is evaluated again after
// that time at the latest.
type Rest struct {
	Reason string
	For    time.Duration
}

func (Rest) step() {}

// Measure requests a new INFO from the instances. The group is evaluated again when the INFO
// arrives, or after For at the latest.
type Measure struct {
	Instances []raftfsm.Addr
	Reason    string
	For       time.Duration
	// Profiles are the instances whose profile is requested too.
	Profiles []raftfsm.Addr
	// Urgent requests a new INFO even if the last one is recent.
	Urgent bool
	// AwaitsData is set if a replica could be promoted, but the failover waits for an instance that
	// may have more data.
	AwaitsData bool
}

func (Measure) step() {}

// Prepare gets ready for a failover that may be imminent. It may open a control connection to the
// likely candidate in advance, but changes nothing.
type Prepare struct {
	Candidate raftfsm.Addr
	// Instances are asked for INFO in the meantime, at the interval For.
	Instances []raftfsm.Addr
	For       time.Duration
}

func (Prepare) step() {}

// Begin opens a failover. If Replaces is not 0, the new failover replaces the open one with that
// epoch.
type Begin struct {
	Kind       raftfsm.FailoverKind
	Generation uint64
	From, To   raftfsm.Addr
	Candidates []raftfsm.Candidate
	Replaces   uint64
	Reason     string
	// MaxWait limits the time until a switchover has promoted its candidate. It is 0 for other
	// kinds of failover.
	MaxWait time.Duration
	// OldOffset and OldReplID are the old master's last known position, and OldOffsetAgeMs is the
	// age of that reading. The offset and the age are -1 if there is no reading.
	OldOffset      int64
	OldOffsetAgeMs int64
	OldReplID      string
	// LostRunID is the run ID of the master's process that restarted without its data. It is "" if
	// the failover has another reason.
	LostRunID string
	// Dropped is the period of writes that the candidate is missing.
	Dropped raftfsm.Dropped
	// NoData is set if the candidate is empty, and was selected because no instance is known to
	// have data.
	NoData bool
	// FirstReason is the reason of the first failover in the chain, if this one replaces another.
	FirstReason string
	// InSync is set if the candidate is a member of the in-sync set and still has its data.
	InSync bool
	// Failback is set in a switchover that returns the master to its home zone.
	Failback bool
}

func (Begin) step() {}

// Promote makes the failover's candidate a master, unless it already is one, and then commits the
// switch.
type Promote struct {
	Failover *raftfsm.Failover
	// AlreadyPromoted is set if the candidate was seen to be promoted, so that only the commit is
	// missing.
	AlreadyPromoted bool
}

func (Promote) step() {}

// HandOver performs a switchover, starting from whichever stage it has reached. It pauses writes,
// waits for the candidate to catch up, demotes the old master, compares the offsets again, promotes
// the candidate and commits the switch.
type HandOver struct{ Failover *raftfsm.Failover }

func (HandOver) step() {}

// RollBack aborts a switchover and makes the old master the master again.
type RollBack struct {
	Failover *raftfsm.Failover
	Reason   string
}

func (RollBack) step() {}

// Move disconnects the clients of the open failover's old master, so that they find the new master.
type Move struct{ Failover *raftfsm.Failover }

func (Move) step() {}

// Save makes the new master of the open failover write its role to its configuration file.
type Save struct{ Failover *raftfsm.Failover }

func (Save) step() {}

// Repoint makes instances replicate from the committed master. The number of replicas respects
// parallel-syncs. Demotions are exempt from that limit, because an old master must not keep
// accepting writes while it waits for a slot.
type Repoint struct{ Actions []Follow }

func (Repoint) step() {}

// Follow names one instance that must replicate from the committed master. If its data must be
// kept, the step quarantines it instead.
type Follow struct {
	Addr raftfsm.Addr
	// Demote is set if the instance reports the master role. The step then records its offset
	// first, and disconnects its clients.
	Demote bool
	Reason string
}

// Isolate makes a quarantined or detached instance replicate from [raftfsm.QuarantineAddr].
type Isolate struct {
	Instance raftfsm.Addr
	// Detach is set if the instance must first be recorded as detached.
	Detach bool
}

func (Isolate) step() {}

// EndDetachment records that a replica is no longer detached.
type EndDetachment struct{ Instance raftfsm.Addr }

func (EndDetachment) step() {}

// EndQuarantine ends a quarantine that no longer protects anything.
type EndQuarantine struct {
	Instance raftfsm.Addr
	Reason   raftfsm.QuarantineEnd
}

func (EndQuarantine) step() {}

// PauseWrites keeps the master's process, which is loading its data, from acknowledging writes for
// a while.
type PauseWrites struct {
	RunID string
	For   time.Duration
}

func (PauseWrites) step() {}

// UnpauseWrites lifts the pause that [PauseWrites] has set.
type UnpauseWrites struct{}

func (UnpauseWrites) step() {}

// AbortFailoverCommand sends FAILOVER ABORT to the committed master, which then accepts writes again.
type AbortFailoverCommand struct{}

func (AbortFailoverCommand) step() {}

// Guess records that the first master of a group is about to be chosen by its key count.
type Guess struct {
	Chosen raftfsm.Addr
	Keys   int64
}

func (Guess) step() {}

// ReadLimits commits the original min-replicas settings of instances, before anything changes them.
type ReadLimits struct{ Instances []raftfsm.Addr }

func (ReadLimits) step() {}

// LimitWrites sends the min-replicas settings in Limits to the master, so that its writes depend on
// the replicas in Fence. Fence is nil until a promotable replica is in sync with a new master.
type LimitWrites struct {
	Fence  *raftfsm.Fence
	Limits raftfsm.WriteLimits
	// SaveOriginal is set if the original settings must then be written to the configuration file.
	SaveOriginal bool
}

func (LimitWrites) step() {}

// LiftFence removes the fence from the state, so that every replica may be promoted again.
type LiftFence struct{}

func (LiftFence) step() {}

// PutBackLimits restores the original min-replicas settings of instances.
type PutBackLimits struct{ Instances []raftfsm.Addr }

func (PutBackLimits) step() {}

// ChangeSyncSet replaces the in-sync set Base. It may remove replicas, add joining ones, or accept a
// new process of the master.
type ChangeSyncSet struct {
	Base        *raftfsm.SyncSet
	MasterRunID string
	Replicas    []raftfsm.SyncReplica
}

func (ChangeSyncSet) step() {}

// Admit makes joining replicas members of the in-sync set, once no proxy can release a reply
// without them and they have everything that was released before.
type Admit struct {
	Set      *raftfsm.SyncSet
	Replicas []raftfsm.SyncReplica
	// LockOut is set if the barrier connections of proxies with an earlier version of the set must be
	// closed. Otherwise the step waits for those proxies.
	LockOut bool
}

func (Admit) step() {}

// SetCompatibility commits which commands the instances can execute, and whether they have skipped any.
type SetCompatibility struct {
	Generation uint64
	Instances  []InstanceCompatibility
}

func (SetCompatibility) step() {}

// InstanceCompatibility is the new record of one instance.
type InstanceCompatibility struct {
	Addr raftfsm.Addr
	raftfsm.Compatibility
}

// Resync forces a full resync of a replica that may have skipped writes.
type Resync struct{ Instance raftfsm.Addr }

func (Resync) step() {}

// Record notes in the open failover that the instances now replicate from the new master.
type Record struct{ Following []raftfsm.Addr }

func (Record) step() {}

// End closes the failover.
type End struct {
	Epoch   uint64
	Outcome raftfsm.FailoverOutcome
	Reason  string
	Loss    raftfsm.Loss
	// TimedOut is set if failover-timeout has expired. The failover is then closed even if former
	// leaders are not locked out of the candidate.
	TimedOut bool
}

func (End) step() {}

// Adopt commits another instance of the group as the master. The instance already has the master
// role.
type Adopt struct {
	Address raftfsm.Addr
	Reason  string
}

func (Adopt) step() {}

// Hold puts a group on hold, because its instances contradict the state in a way that only an
// operator can resolve.
type Hold struct {
	Reason string
	// EmptyMaster is set if the master is empty and another instance has data.
	EmptyMaster bool
}

func (Hold) step() {}

// Reappoint promotes the committed master again, after it was found to have the replica role.
type Reappoint struct{ Reason string }

func (Reappoint) step() {}

// EndPause ends the pause that expired at UntilMs.
type EndPause struct{ UntilMs int64 }

func (EndPause) step() {}

// BeginMaintenance puts an instance into maintenance mode, because the Redis at its address does
// not belong to the group. Revision is the revision of the group that the decision was based on.
type BeginMaintenance struct {
	Instance raftfsm.Addr
	Revision uint64
	Reason   string
}

func (BeginMaintenance) step() {}

// EndMaintenance ends the maintenance that lasts until UntilMs. Either it has expired, or the
// cluster began it and its reason no longer applies at the group's Revision.
type EndMaintenance struct {
	Instance raftfsm.Addr
	UntilMs  int64
	Revision uint64 // 0 matches any revision
}

func (EndMaintenance) step() {}

// Await commits how long the failover waits for the master to return. A nil Await field ends the
// wait, because the master is available again.
type Await struct {
	Await  *raftfsm.Await
	Reason string
}

func (Await) step() {}

// Confirm commits that the instances of an enforced or restored group match the state.
type Confirm struct{}

func (Confirm) step() {}

// CheckReach asks the voters whether they get replies from an instance, and records the result in the
// leader's memory.
type CheckReach struct{ Instance raftfsm.Addr }

func (CheckReach) step() {}

// Transfer hands leadership to a voter that can reach an instance which this node needs but cannot
// reach.
type Transfer struct {
	To     string
	Reason string
}

func (Transfer) step() {}

// Verify searches for the master of an unverified group, starting at the group's address.
//
// A group can be known before any of its instances was seen, for example from the configuration
// file of a new cluster. The instance at its address may not be running yet, may be a replica, or
// may still be monitored by Redis Sentinel. No instance is therefore reconfigured until the leader
// has found the master. If there is no master, the leader appoints one.
type Verify struct{}

func (Verify) step() {}
