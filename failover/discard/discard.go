// Package discard decides whether an instance may lose its data in a resync from the master. A full
// resync cannot be undone, and the choice of a master can be wrong, so the data is kept unless a [Reason]
// to discard it applies. Package lineage gathers the evidence.
package discard

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Evidence is everything that the decision depends on. The instance's zone, priority and maintenance mode
// are deliberately not part of it.
type Evidence struct {
	Data     detector.Dataset
	Position Position
	// Baseline is what the master had when its data diverged from the instance's.
	Baseline detector.Baseline
	// Replaced is set if the two diverged in a failover or an adoption, as opposed to a restart of the master.
	// Dropped is then the period of writes that the new master is missing.
	Replaced bool
	Dropped  raftfsm.Dropped

	// LongTail is set if the instance has more extra writes than [detector.LongestTail] explains at its earlier write rate.
	LongTail bool
	// MasterEmpty is set if the master has no keys now, and no client has deleted those of the instance.
	MasterEmpty bool
	// Guessed is set if the master was chosen by key count, and the instance has not synced since.
	Guessed bool
	// PredatesRestore is set if the instance has the data that a restore replaced. MasterRestored is then set if the
	// master still has the restored data.
	PredatesRestore, MasterRestored bool
	// InSyncSet is set if the instance has every write that synchronous mode has acknowledged.
	InSyncSet bool
	// KeysFromAOF counts the keys that the instance has loaded from its AOF, if it is the master that a
	// failover or an adoption replaced. SuccessorKeys is then the key count at its successor's promotion.
	KeysFromAOF, SuccessorKeys int64
	// SavedElsewhere is set if a file, a quarantined instance, or a live server outside the group has the data.
	SavedElsewhere bool
	// Waiver is the operator's decision about the instance. Writes that keep-lost-writes has saved count as
	// discarded.
	Waiver raftfsm.Waiver
}

// Position is what replication offsets show about the writes of an instance.
type Position uint8

const (
	// Unknown means that the position of the instance or of the master is unknown.
	Unknown Position = iota
	// Behind means that the master's data descends from all writes of the instance.
	Behind
	// Stray means that the instance may have extra writes, but only such as were made on an instance that was
	// not announced as the master, or on a restarted master that the restart guard then replaced.
	Stray
	// Ahead means that the instance has writes of an announced master, which the present master never had.
	Ahead
)

// Reason is why the data of an instance may be discarded.
type Reason uint8

// The reasons. docs/concepts/data-safety.md#when-a-resync-may-overwrite-data explains them to operators.
const (
	// None means that the data must be kept.
	None Reason = iota
	NothingToLose
	AcceptedTail
	SavedElsewhere
	NoSignOfDifference
	OperatorDecided
)

// Decide returns the first reason that allows a resync to discard the data of an instance, or [None].
func Decide(e Evidence) Reason {
	switch {
	case IsWaived(e.Waiver, e.MasterEmpty), e.PredatesRestore && e.MasterRestored && !e.MasterEmpty:
		return OperatorDecided
	case e.wasRepaired():
		return None
	case !e.Data.HasData() || e.Position == Behind && !e.LongTail: // The position may be from before a partition.
		return NothingToLose
	case e.SavedElsewhere:
		return SavedElsewhere
	case e.Guessed || e.MasterEmpty || e.PredatesRestore || e.LongTail: // only proof counts
		return None
	case e.isAcceptedTail():
		return AcceptedTail
	case e.showsNoDifference():
		return NoSignOfDifference
	}
	return None
}

// IsWaived reports whether an operator has given up the data of an instance with the waiver w. The choice of a master
// does not count if that master is empty.
func IsWaived(w raftfsm.Waiver, masterEmpty bool) bool {
	return w == raftfsm.WaiverDiscarded || w == raftfsm.WaiverMasterChosen && !masterEmpty
}

// A former master's AOF counts as repaired if it has at least repairedKeys keys, and repairedFactor times as
// many as the successor had.
const repairedKeys, repairedFactor = 100, 10

// wasRepaired reports whether an operator has probably removed a command such as FLUSHALL from the AOF.
// Offsets cannot show that, because the master descends from all the writes that are left in the file.
func (e Evidence) wasRepaired() bool {
	return e.KeysFromAOF >= repairedKeys && e.KeysFromAOF >= repairedFactor*e.SuccessorKeys
}

// isAcceptedTail reports whether the extra writes are those that asynchronous replication is expected to lose.
func (e Evidence) isAcceptedTail() bool {
	shortTail := e.Replaced && IsShortTail(e.Dropped)
	return (e.Position == Stray || shortTail) && !e.Data.HasSignificantlyMore(e.Baseline.Keys)
}

// showsNoDifference reports whether no offsets are available, and nothing else suggests that the master is
// missing data.
func (e Evidence) showsNoDifference() bool {
	return e.Position == Unknown && !e.InSyncSet && !e.hasDroppedWrites() && !e.Data.Exceeds(e.Baseline)
}

// IsShortTail reports whether a period of dropped writes is known to be at most [detector.LongestTail].
func IsShortTail(d raftfsm.Dropped) bool { return d.Known && d.Period <= detector.LongestTail }

func (e Evidence) droppedLongPeriod() bool {
	return e.Dropped.Known && e.Dropped.Period > detector.LongestTail
}

// hasDroppedWrites reports whether the instance may have writes from more than [detector.LongestTail] before a failure.
// The period is unknown if the leader did not see how long the promoted replica had been disconnected, as after a
// power failure.
func (e Evidence) hasDroppedWrites() bool {
	hasExtra := e.Position == Ahead || e.Data.Keys > e.Baseline.Keys.Total
	return e.droppedLongPeriod() || e.Replaced && !e.Dropped.Known && hasExtra
}
