// Package observed is a group as one node sees it at one moment: what the state holds of it, what was read of its instances, and what the present leadership
// remembers. It only tells what is there; the packages beside it decide.
package observed

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Memory is what one leadership remembers of a group between two decisions. All of it may be lost: a new leader begins with
// the zero value and comes to the same end, only more slowly.
type Memory struct {
	// Master and Open say since when things are as they are. Every rule may read them.
	Master Master
	Open   OpenFailover

	// Each further part belongs to the rule that stands beside it. The executor notes there what came of that rule's steps.
	Search       Search       // findMaster
	Attempts     Attempts     // begin, and beforeSwitch where it begins another failover
	WritePause   WritePause   // pauseUntilChecked
	Roles        Roles        // compareRoles, and confirm, which ends its doubt
	Fence        Fence        // limitWrites
	Move         Move         // moveClients
	Follow       Follow       // follow
	LastFailover LastFailover // readPending
}

// Master is what was seen of the committed master over time.
type Master struct {
	// Addr is the committed master, as it has been since Since.
	Addr  raftfsm.Addr
	Since time.Time
	// DownSince is when it was first seen objectively down, ReplicaSince when it was first seen to call itself a
	// replica, MinoritySince when this node was first seen to hold it down against the majority.
	DownSince     time.Time
	ReplicaSince  time.Time
	MinoritySince time.Time
	Absence       Absence
	// RunIDWithKeys is the run id of its last process that was read as a master with keys.
	RunIDWithKeys string
}

// OpenFailover is what was seen of the open failover over time.
type OpenFailover struct {
	// Epoch is that of the failover last seen, Since when this leadership first saw it and SwitchedSince when it first saw it switched. ChainSince is when it first
	// saw the failover at the beginning of the chain that replaced each other.
	Epoch         uint64
	Since         time.Time
	SwitchedSince time.Time
	ChainSince    time.Time
}

// Roles is what is remembered of the roles of the instances.
type Roles struct {
	// SuspendedAt is when the group was last seen at rest. Somebody may have changed its roles until then.
	SuspendedAt time.Time
	// SoleMaster: in this leadership, and since it was away last, the committed master was seen to be the only one.
	SoleMaster bool
	// EmptyMasterRunID is the run id of the empty master because of which the group is held. It stays until the order that ends the hold is carried out.
	EmptyMasterRunID string
}

// WritePause is the restarted process whose writes were last paused, and when.
type WritePause struct {
	RunID    string
	PausedAt time.Time
}

// Move names the failover whose old master's clients were let go. Early: some members still sent clients to it.
type Move struct {
	Epoch uint64
	Early bool
}

// Follow is what the instances were told since the switch.
type Follow struct {
	// RepointedAt is when each instance was last told to follow the committed master.
	RepointedAt map[raftfsm.Addr]time.Time
	// RetryAt is until when an instance is told nothing, because the last attempt failed.
	RetryAt map[raftfsm.Addr]time.Time
	// SavedEpoch is the epoch of the failover whose new master was told to save its configuration; Unsaved counts the attempts at that which never came to it.
	SavedEpoch   uint64
	SaveFailures int
	// OldMaster is what the old master said of itself before it was demoted; nil while it was not seen.
	OldMaster *detector.Info
}

// InBackoff reports whether an instance is to be left alone for now.
func (f Follow) InBackoff(a raftfsm.Addr, now time.Time) bool { return now.Before(f.RetryAt[a]) }

// Attempts are those that failed since the master was last well.
type Attempts struct {
	// Failed counts them on each candidate. The last one failed At, and Why.
	Failed       map[raftfsm.Addr]int
	LastFailedAt time.Time
	LastError    string
	// Aborted counts the automatic failovers that were given up. The next one begins at Again.
	Aborted int
	RetryAt time.Time
}

// LastFailover is what is remembered of the failover that ended last.
type LastFailover struct {
	// Since is when it ended, or when this leadership began. Each instance that it gave up was first read after that at Reread.
	Since       time.Time
	FirstReadAt map[raftfsm.Addr]time.Time
}

// Fence is what is remembered of the settings by which a master's writes depend on its replicas.
type Fence struct {
	// Applied are what the master was last given, and Own the instances that were seen to have their own settings since they were master last.
	Applied      AppliedLimits
	HasOwnLimits map[raftfsm.Addr]bool
	// RetryAt is when an instance whose settings could not be read or changed is tried once more.
	RetryAt map[raftfsm.Addr]time.Time
	// Disconnected: this node has no connection to a replica on which the master's writes depend, the last time since CutAt.
	Disconnected  bool
	ConnChangedAt time.Time
	// LagSince is when the master was first seen to have heard nothing of such a replica for a while.
	LagSince time.Time
}

// Search is what the last search for the master of an unverified group came to.
type Search struct {
	// NotFoundReason says why it was not found, at the moment At.
	NotFoundReason string
	At             time.Time
	// NoMasterSince is since when that was because nobody answered who could be it; zero for another reason.
	NoMasterSince time.Time
}

// Absence is what this leadership remembers of the committed master's last absence: it gave no answer, or another process took its place. Somebody may
// have promoted a replica meanwhile.
type Absence struct {
	// Ongoing: it is absent, and gave its last reply at Heard.
	Ongoing   bool
	LastReply time.Time
	// RunID is of the process that was read last.
	RunID string
	// FirstInfo is what it said first after its return, which was read at Ended; nil where it was never away.
	FirstInfo *detector.Info
	EndedAt   time.Time
}

// AppliedLimits are the settings that a process was given, and when.
type AppliedLimits struct {
	RunID string
	raftfsm.WriteLimits
	At time.Time
}

// TrueSince returns when a condition began to hold: its former value, now, or never.
func TrueSince(holds bool, began, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case began.IsZero():
		return now
	}
	return began
}
