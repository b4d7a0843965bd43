// Package steps is what can be done next about a group. The packages beside it decide which, and failover/executor does it.
package steps

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Step is what is to be done next about a group: one of the types below. It is derived anew from the state and fresh
// observations each time, so that whoever leads goes on from wherever things stand.
type Step interface{ step() }

// Rest does nothing until something changes, or until For has passed where that is not 0.
type Rest struct {
	Reason string
	For    time.Duration
}

func (Rest) step() {}

// Measure asks the instances for INFO again. The group is looked at again when that is there, at the latest after For.
type Measure struct {
	Instances []raftfsm.Addr
	Reason    string
	For       time.Duration
	// Urgent says that the last reading does not count, however young it is.
	Urgent bool
	// AwaitsData says that a replica could be promoted, and an instance that may have more data is waited for.
	AwaitsData bool
}

func (Measure) step() {}

// Prepare gets ready for a failover that may be near. It may open a named connection to the candidate ahead, and changes nothing.
type Prepare struct {
	Candidate raftfsm.Addr
	// Instances are asked for INFO meanwhile, once every For.
	Instances []raftfsm.Addr
	For       time.Duration
}

func (Prepare) step() {}

// Begin opens a failover. Where Replaces is not 0, that takes over from the open one.
type Begin struct {
	Kind       raftfsm.FailoverKind
	Generation uint64
	From, To   raftfsm.Addr
	Candidates []raftfsm.Candidate
	Replaces   uint64
	Reason     string
	// MaxWait is how long a switchover may take until the candidate is promoted; 0 for the other kinds.
	MaxWait time.Duration
	// OldOffset and OldReplID are the old master's as last seen, OldOffsetAgeMs how long ago; -1 for never.
	OldOffset      int64
	OldOffsetAgeMs int64
	OldReplID      string
	// LostRunID is the master's process that came back without its data; "" where the failover has another reason.
	LostRunID string
	// Dropped is the period of writes that the candidate is missing.
	Dropped raftfsm.Dropped
	// NoData is set if the candidate is empty, and was selected because no instance is known to have data.
	NoData bool
	// FirstReason is the reason of the first failover in the chain, if this one replaces another.
	FirstReason string
}

func (Begin) step() {}

// Promote makes the failover's candidate a master, where it is not one already, and then the committed one.
type Promote struct {
	Failover *raftfsm.Failover
	// AlreadyPromoted says that the candidate was seen to be promoted; only the commit is missing.
	AlreadyPromoted bool
}

func (Promote) step() {}

// HandOver has the old master of a switchover give way to the candidate, from wherever that stands. It pauses writes, waits until the
// candidate is level, demotes the old master, checks the level once more, promotes the candidate, and commits that.
type HandOver struct{ Failover *raftfsm.Failover }

func (HandOver) step() {}

// RollBack gives a switchover up, and makes its old master the master as before.
type RollBack struct {
	Failover *raftfsm.Failover
	Reason   string
}

func (RollBack) step() {}

// Move lets the clients of the open failover's old master go, so that they find the new one.
type Move struct{ Failover *raftfsm.Failover }

func (Move) step() {}

// Save has the new master of the open failover keep its role in its configuration file.
type Save struct{ Failover *raftfsm.Failover }

func (Save) step() {}

// Repoint tells instances to follow the committed master. There are never more of them than parallel-syncs leaves room
// for, the masters that are to be demoted apart: an old master must not keep taking writes for want of room.
type Repoint struct{ Actions []Follow }

func (Repoint) step() {}

// Follow is one instance that is to follow the committed master. If its data must be kept, the executor quarantines it instead.
type Follow struct {
	Addr raftfsm.Addr
	// Demote is set where the instance says that it is a master. Its offsets are recorded first and its clients disconnected.
	Demote bool
	Reason string
}

// Isolate makes a quarantined instance replicate from [raftfsm.Nowhere] again.
type Isolate struct{ Instance raftfsm.Addr }

func (Isolate) step() {}

// EndQuarantine ends a quarantine that no longer protects anything.
type EndQuarantine struct {
	Instance raftfsm.Addr
	Reason   raftfsm.QuarantineEnd
}

func (EndQuarantine) step() {}

// PauseWrites keeps the master's process, which is loading its data, from acknowledging writes for a while.
type PauseWrites struct {
	RunID string
	For   time.Duration
}

func (PauseWrites) step() {}

// UnpauseWrites lifts that pause.
type UnpauseWrites struct{}

func (UnpauseWrites) step() {}

// Guess records that the first master of a group is about to be chosen by its key count.
type Guess struct {
	Chosen raftfsm.Addr
	Keys   int64
}

func (Guess) step() {}

// ReadLimits commits the settings of instances before anything changes them.
type ReadLimits struct{ Instances []raftfsm.Addr }

func (ReadLimits) step() {}

// LimitWrites makes the writes of the master depend on the replicas of Fence, which is nil for none, until one is in sync. Limits are the master's settings then.
type LimitWrites struct {
	Fence  *raftfsm.Fence
	Limits raftfsm.WriteLimits
}

func (LimitWrites) step() {}

// LiftFence lets every replica be promoted again.
type LiftFence struct{}

func (LiftFence) step() {}

// PutBackLimits gives instances their own settings again.
type PutBackLimits struct{ Instances []raftfsm.Addr }

func (PutBackLimits) step() {}

// Record notes in the open failover that the instances follow.
type Record struct{ Following []raftfsm.Addr }

func (Record) step() {}

// End closes the failover.
type End struct {
	Epoch   uint64
	Outcome raftfsm.FailoverOutcome
	Reason  string
	Loss    raftfsm.Loss
	// TimedOut says that failover-timeout has passed; nothing is waited for any more.
	TimedOut bool
}

func (End) step() {}

// Adopt commits as the master another member that is one already, and was promoted from this group.
type Adopt struct {
	Address raftfsm.Addr
	Reason  string
}

func (Adopt) step() {}

// Hold holds a group whose instances contradict the state in a way that only an operator can settle.
type Hold struct {
	Reason string
	// EmptyMaster is set if the master is empty and another instance has data.
	EmptyMaster bool
}

func (Hold) step() {}

// Reappoint makes the committed master a master again, where it calls itself a replica and has all that its siblings have.
type Reappoint struct{ Reason string }

func (Reappoint) step() {}

// EndPause ends the pause that has run out at UntilMs.
type EndPause struct{ UntilMs int64 }

func (EndPause) step() {}

// BeginMaintenance has the Redis at the address left alone, because it is none of the group's. Revision is the group's that this was judged by.
type BeginMaintenance struct {
	Instance raftfsm.Addr
	Revision uint64
	Reason   string
}

func (BeginMaintenance) step() {}

// EndMaintenance ends the instance's maintenance that lasts until UntilMs. It has run out, or the cluster itself began it and, by the group's
// Revision, its reason is gone.
type EndMaintenance struct {
	Instance raftfsm.Addr
	UntilMs  int64
	Revision uint64 // 0 for any
}

func (EndMaintenance) step() {}

// Await commits until when the master is waited for instead of a failover. Its Await is nil where the master serves again.
type Await struct {
	Await  *raftfsm.Await
	Reason string
}

func (Await) step() {}

// Confirm commits that the instances of a group that was enforced or restored are as committed.
type Confirm struct{}

func (Confirm) step() {}

// Transfer gives leadership to a voter that reaches what the group needs, where this node cannot.
type Transfer struct {
	To     string
	Reason string
}

func (Transfer) step() {}

// A group may be known before its instance was seen, as by the configuration file of a new cluster. That may not be up yet, be a replica or be watched by Redis
// Sentinels. So nobody gets an order until the leader has found the master. Where there is none, the instance at the group's address becomes it.

// Verify looks for the master of an unverified group, from its address on.
type Verify struct{}

func (Verify) step() {}
