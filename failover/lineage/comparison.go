package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Comparison describes how the data of an instance relates to the data of the committed master,
// based on replication IDs and offsets.
type Comparison struct {
	location
	outcome outcome
	// successor is the branch with which the master left the history of the instance, and predecessor is the
	// branch before it. Both are zero if the master is still in that history.
	successor, predecessor raftfsm.Branch
	// baseline is the amount of data to compare the instance with. It is normally what the master had
	// when it left the history of the instance, so that later deletions and writes do not matter.
	baseline detector.Baseline
}

// location is the place of an instance's data in the histories of the group.
type location struct {
	// base is the last position that the instance reached. Its offset is -1 if it is unknown, and EndOfHistory
	// if the instance was that history's master.
	base      raftfsm.Position
	precision precision
	own       ownWrites
	// baseKeys is the key count of the instance at base, or 0 if it is unknown.
	baseKeys int64
}

// precision is how well the base of a [location] is known.
type precision uint8

const (
	// recorded means that no reading places the instance, so that the state's last record of it applies.
	recorded precision = iota
	// uncertain means that a reading shows the history, but not how much of it the instance still has.
	uncertain
	// lastRead means that the base is the last reading before a restart.
	lastRead
	// pastLastRead is lastRead for an instance that seems to have received more writes after that reading.
	pastLastRead
	// exact means that the instance reports the base.
	exact
)

// ownWrites classifies the writes that an instance may have after its base, in a history that the master never had.
// A later value is more serious.
type ownWrites uint8

const (
	noWrites ownWrites = iota
	// strayWrites were not made on a committed master, or on one that the restart guard replaced.
	strayWrites
	// announcedWrites were made on a committed master.
	announcedWrites
)

func strayWritesIf(mayHaveAny bool) ownWrites {
	if mayHaveAny {
		return strayWrites
	}
	return noWrites
}

// outcome is how the master's data relates to the base of an instance.
type outcome uint8

const (
	// undetermined means that offsets do not show which data the master began with.
	undetermined outcome = iota
	// sameHistory means that the master is still in the history of the base.
	sameHistory
	// included means that the master left that history at or after the base.
	included
	// includedByEstimate means that the master is only estimated to have left it exactly at the base. The data of
	// the instance is then better evidence than the estimate.
	includedByEstimate
	// diverged means that the master left that history before the base, or never had it.
	diverged
	// rejectedByGuard means that a restarted master began that history, and the restart guard replaced it.
	rejectedByGuard
)

// includesBase reports whether the master has, or once had, every write up to the base.
func (o outcome) includesBase() bool {
	return o == sameHistory || o == included || o == includedByEstimate
}

// decide is the decision table of a comparison. The first row that matches applies.
func decide(o outcome, p precision, own ownWrites) discard.Position {
	mayBeAhead := o == diverged || own == announcedWrites
	switch {
	case o == undetermined, mayBeAhead && p < lastRead:
		return discard.Unknown
	case mayBeAhead:
		return discard.Ahead
	case o == includedByEstimate, p == pastLastRead && o != sameHistory:
		return discard.Unknown
	case o == rejectedByGuard, own == strayWrites:
		return discard.Stray
	}
	return discard.Behind
}

// position summarizes the comparison of an instance with the INFO i.
func (c Comparison) position(i *detector.Info) discard.Position {
	// The master is only estimated to have all data up to its last reading, which did not count libraries.
	estimated := c.successor.Estimated && !c.wasReplaced()
	if estimated && (!c.outcome.includesBase() || c.baseline.IsMissingLibraries(i.Dataset())) {
		return discard.Unknown
	}
	return decide(c.outcome, c.precision, c.own)
}

// Contains reports whether offsets prove that the instance of c has every write of the instance of d.
func (c Comparison) Contains(d Comparison) bool {
	return c.precision == exact && d.precision == exact && d.own == noWrites &&
		c.base.ReplID == d.base.ReplID && c.base.Offset >= d.base.Offset
}

// wasReplaced reports whether the successor began with a failover or an adoption.
func (c Comparison) wasReplaced() bool {
	return c.successor.Failover || c.predecessor.ReplID != "" && c.predecessor.Master != c.successor.Master
}
