// Package steps is what can be done next about a group. The packages beside it decide which, and failover/executor does it.
package steps

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Step is what is to be done next about a group: one of the types below. It is derived anew from the state and fresh
// observations each time, so that whoever leads goes on from wherever things stand.
type Step interface{ step() }

// Rest: nothing is to be done until something changes, or until For has passed where that is not 0.
type Rest struct {
	Reason string
	For    time.Duration
}

func (Rest) step() {}

// Measure: the instances are to be asked for INFO again; look again when it is there, at the latest after For.
type Measure struct {
	Instances []raftfsm.Addr
	Reason    string
	For       time.Duration
	// Urgent: the last reading does not count, however young it is.
	Urgent bool
}

func (Measure) step() {}

// Prepare: a failover may be near. A named connection to the candidate may be opened ahead; nothing may be changed.
type Prepare struct {
	Candidate raftfsm.Addr
	// Instances whose INFO is kept fresh meanwhile, once every For.
	Instances []raftfsm.Addr
	For       time.Duration
}

func (Prepare) step() {}

// Begin: a failover is to be opened, or, where Replaces is not 0, to take over from the open one.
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
}

func (Begin) step() {}

// Promote: the failover's candidate is to become a master, where it is not one already, and then the committed one.
type Promote struct {
	Failover *raftfsm.Failover
	// Already: the candidate was seen to be promoted; only the commit is missing.
	Already bool
}

func (Promote) step() {}

// HandOver: the old master of a switchover is to give way to the candidate, from wherever that stands: writes paused, the
// candidate level, the old one demoted, level once more, the candidate promoted, and the commit.
type HandOver struct{ Failover *raftfsm.Failover }

func (HandOver) step() {}

// RollBack: a switchover is to be given up, and its old master to be the master as before.
type RollBack struct {
	Failover *raftfsm.Failover
	Reason   string
}

func (RollBack) step() {}

// Move: the clients of the open failover's old master are to be let go, so that they find the new one.
type Move struct{ Failover *raftfsm.Failover }

func (Move) step() {}

// Save: the new master of the open failover is to keep its role in its configuration file.
type Save struct{ Failover *raftfsm.Failover }

func (Save) step() {}

// Repoint: the instances are to follow the committed master. There are never more of them than parallel-syncs leaves room
// for, the masters that are to be demoted apart: an old master must not keep taking writes for want of room.
type Repoint struct{ Actions []Follow }

func (Repoint) step() {}

// Follow is one instance that is to follow the committed master.
type Follow struct {
	Addr raftfsm.Addr
	// Demote: it says that it is a master. Its offsets are recorded first and its clients disconnected.
	Demote bool
	Reason string
}

// ReadLimits: the settings of instances are to be committed before anything changes them.
type ReadLimits struct{ Instances []raftfsm.Addr }

func (ReadLimits) step() {}

// LimitWrites: the writes of the master are to depend on the replicas of the fence; nil for none, until one is in sync. Limits are the master's settings then.
type LimitWrites struct {
	Fence  *raftfsm.Fence
	Limits raftfsm.WriteLimits
}

func (LimitWrites) step() {}

// LiftFence: every replica may be promoted again.
type LiftFence struct{}

func (LiftFence) step() {}

// PutBackLimits: instances are to have their own settings again.
type PutBackLimits struct{ Instances []raftfsm.Addr }

func (PutBackLimits) step() {}

// Record: the instances follow, and the open failover does not say it yet.
type Record struct{ Following []raftfsm.Addr }

func (Record) step() {}

// End: the failover is to be closed.
type End struct {
	Epoch   uint64
	Outcome raftfsm.FailoverOutcome
	Reason  string
	Loss    raftfsm.Loss
	// Late: failover-timeout has passed; nothing is waited for any more.
	Late bool
}

func (End) step() {}

// Adopt: another member is the master already, and was promoted from this group.
type Adopt struct {
	Address raftfsm.Addr
	Reason  string
}

func (Adopt) step() {}

// Hold: the instances contradict the state in a way that only an operator can settle.
type Hold struct{ Reason string }

func (Hold) step() {}

// Reappoint: the committed master calls itself a replica and has all that its siblings have; it is to be a master again.
type Reappoint struct{ Reason string }

func (Reappoint) step() {}

// EndPause: the pause that ends at UntilMs has run out.
type EndPause struct{ UntilMs int64 }

func (EndPause) step() {}

// BeginMaintenance: the Redis at the address is none of the group's, and is to be left alone. Revision is the group's that this was judged by.
type BeginMaintenance struct {
	Instance raftfsm.Addr
	Revision uint64
	Reason   string
}

func (BeginMaintenance) step() {}

// EndMaintenance: the maintenance of the instance that ends at UntilMs is over: it has run out, or the cluster itself began it and, by the group's
// Revision, its reason is gone.
type EndMaintenance struct {
	Instance raftfsm.Addr
	UntilMs  int64
	Revision uint64 // 0 for any
}

func (EndMaintenance) step() {}

// Await: until when the master is waited for, instead of a failover, is to be committed; nil where it serves again.
type Await struct {
	Await  *raftfsm.Await
	Reason string
}

func (Await) step() {}

// Confirm: the instances of a group that was enforced or restored are as committed.
type Confirm struct{}

func (Confirm) step() {}

// Transfer: this node cannot reach what the group needs and another voter can; it is to lead.
type Transfer struct {
	To     string
	Reason string
}

func (Transfer) step() {}

// A group may be known before its instance was seen, as by the configuration file of a new cluster. That may not be up yet, be a replica or be watched by Redis
// Sentinels. So nobody gets an order until the leader has found the master. Where there is none, the instance at the group's address becomes it.

// Verify: the master of an unverified group is to be looked for, from its address on.
type Verify struct{}

func (Verify) step() {}
