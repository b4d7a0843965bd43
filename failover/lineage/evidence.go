package lineage

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// EvidenceOf gathers what replication histories and key counts show about the data of an instance with the
// INFO i, for a resync from the committed master, whose INFO must have been read. It leaves out the decisions of
// operators, and the copies that other instances have.
func EvidenceOf(v observed.View, in raftfsm.Instance, i *detector.Info) discard.Evidence {
	master, _ := v.Observe(v.Master.Address)
	c := Compare(v, in, i)
	if c.outcome == undetermined && promotedFromUnknownHistory(v, c) {
		c.outcome = diverged
	}
	if c.outcome == diverged && restartedWithMasterFromAOF(v, c, i) {
		c.outcome = undetermined
	}
	e := discard.Evidence{
		Data: i.Dataset(), Position: c.position(i), Baseline: c.baseline, Replaced: c.wasReplaced(),
		MasterEmpty: WouldEmpty(v, i, master.Info), Guessed: v.Master.PredatesGuess(in),
		InSyncSet: IsIntactMember(v, in.Addr, i),
	}
	if HasReplacedData(v, in, i) {
		e.PredatesRestore, e.MasterRestored = true, masterHasRestoredData(v)
	}
	if e.Replaced {
		e.Dropped = c.successor.Dropped
	}
	if !e.PredatesRestore && undidRestore(v, c) {
		e.Position, e.Dropped = discard.Ahead, raftfsm.Dropped{}
	}
	reloaded, inherited := c.successor.Estimated && !e.Replaced, c.outcome.includesBase() && c.own == noWrites
	o, _ := v.Observe(in.Addr)
	s := o.WithInfo(i, o.InfoAt).Start
	repointed := mayHaveBeenRepointed(v, in, i, s, c.successor)
	if c.successor.Keys.Total > 0 && (reloaded || inherited || e.Replaced && repointed) {
		e.MasterEmpty = false // The master began with the group's keys, so clients have deleted them since.
	}
	if reloaded && loadedOnlyExpiredKeys(master) {
		e.Baseline.Keys = raftfsm.KeyCount{Total: master.Info.Keys, Expiring: master.Info.Expiring}
	}
	restarted := c.predecessor.RunID != i.RunID || wasReplacedByGuard(v, i.RunID)
	formerMasterWithAOF := i.AOF && restarted && !s.Promoted && e.Replaced && c.predecessor.Master == in.Addr
	if formerMasterWithAOF {
		e.KeysFromAOF, e.SuccessorKeys = min(i.Keys, s.Keys.Total), c.successor.Keys.Total
	}
	// The leader that has repointed it may have had a reading from before the restart.
	hasNoOffsets := c.precision == recorded || c.outcome == undetermined
	unplaced := hasNoOffsets && !c.successor.Dropped.Known && !reloaded && !repointed
	mayHaveLongTail := formerMasterWithAOF && c.successor.Failover && !promotedFromCurrentAOF(v, c) &&
		!aofEndsAtSuccessor(c.successor.Tail, i)
	if unplaced && (mayHaveLongTail || mayBeAheadOfSuccessor(v, c)) {
		e.Position = discard.Ahead // Equal key counts would hide lost updates.
	}
	if !i.AOF && s.Estimated && s.MayHaveServedUnseen(detector.LongestTail) && wasReplacedByGuard(v, i.RunID) {
		e.Position, e.Dropped = discard.Ahead, raftfsm.Dropped{} // Its RDB file may have the writes of a partition.
	}
	return e
}

// mayHaveBeenRepointed reports whether a leader may already have let the instance with the INFO i and the start s
// resync from the branch b.
func mayHaveBeenRepointed(
	v observed.View,
	in raftfsm.Instance,
	i *detector.Info,
	s *detector.Start,
	b raftfsm.Branch,
) bool {
	committed := branches(v.Master.Lineage).includesID(b.ReplID)
	return committed && TargetsMaster(v.Master, i) && (s.Loaded.Master || !RestartedAsReplica(in, i))
}

// EvidenceForResync is [EvidenceOf] with the extra writes of the instance: their amount, and whether a file has them.
// They decide about a resync, but not about the choice of a master.
func EvidenceForResync(v observed.View, in raftfsm.Instance, i *detector.Info) discard.Evidence {
	e := EvidenceOf(v, in, i)
	e.LongTail, e.SavedElsewhere = hasLongTail(v, in, i), IsSavedInFile(v, in, i)
	return e
}

// WaiverOf returns the waiver of an instance for a resync from the master with the given INFO. A waiver does not
// extend to a later process of the master, which may have lost its data, even before that start is committed.
func WaiverOf(v observed.View, in raftfsm.Instance, master *detector.Info) raftfsm.Waiver {
	if master.Restarted(v.MasterRecord().RunID) {
		return raftfsm.WaiverNone
	}
	return in.Waiver
}

// loadedOnlyExpiredKeys reports whether nine tenths of the keys in the master's AOF have expired just after its start.
// Their number then does not show that the file was current.
func loadedOnlyExpiredKeys(master *detector.Observation) bool {
	i, s := master.Info, master.Start
	return i.AOF && master.InfoAt.Sub(s.At) <= GuardWindow && isNearlyAll(i.Expired, s.Keys.Total) &&
		s.Loaded.HasSignificantlyMore(raftfsm.KeyCount{Total: i.Keys})
}

// MayStillExpireAllKeys reports whether the master has just loaded an AOF in which nearly all keys have a TTL, and
// [loadedOnlyExpiredKeys] may soon become true. Its key count is no evidence until then.
func MayStillExpireAllKeys(v observed.View) bool {
	master, _ := v.Observe(v.Master.Address)
	s := master.Start
	if s == nil || !s.Loaded.AOF || s.Loaded.Backlog || s.Keys.Expiring == 0 ||
		!isNearlyAll(s.Keys.Expiring, s.Keys.Total) {
		return false
	}
	age := master.InfoAt.Sub(s.At)
	// If half of the keys have expired, the others may follow within the window.
	isClose := 2*master.Info.Expired >= s.Keys.Total && !isNearlyAll(master.Info.Expired, s.Keys.Total)
	return age < ExpiryDelay || isClose && age <= GuardWindow
}

// isNearlyAll reports whether part is at least nine tenths of total.
func isNearlyAll(part, total int64) bool { return 10*part >= 9*total }

// ExpiryDelay is how long a master needs to delete the expired keys that it has loaded from an AOF.
const ExpiryDelay = time.Second

// promotedFromUnknownHistory reports whether the successor of c is a replica that was promoted from a history that
// the group never had. That happens after a canceled data restore, and with an AOF whose position is unknown. The key
// count of such a master does not show that it has the group's writes.
func promotedFromUnknownHistory(v observed.View, c Comparison) bool {
	successor, _ := v.Observe(c.successor.Master)
	s, b, l := successor.Start, c.successor, masterBranches(v)
	promoted := s != nil && s.Promoted && s.Parent == b.Parent
	return promoted && c.wasReplaced() && l[:l.index(b.ReplID, len(l))].hasUnknownParent(b)
}

// WouldEmpty reports whether a resync from an empty master would erase keys that no client has
// deleted. That is the case if the instance's data belongs to an unrelated history, or was written
// after the two diverged.
//
// A master that was seen with keys was emptied by its clients, for example a cache that was flushed
// while its old master was away. Its offset cannot show that, because PINGs and PUBLISH also raise
// the offset.
func WouldEmpty(v observed.View, i, master *detector.Info) bool {
	if master.Keys != 0 || i.Keys <= 0 {
		return false
	}
	its, own := i.History(), master.History()
	parted, known := its.DivergenceOffset(own)
	unused := v.Memory.Master.RunIDWithKeys != master.RunID
	hasOwnWrites := known && i.Offset >= parted
	return !its.Related(own) || hasOwnWrites && (its.PromotedFrom(master.ReplID) || unused)
}

// AfterPromotion returns the view as it would be just after the promotion of the instance at a, whose INFO must
// have been read. Unless that instance is the committed master, the promotion is a failover that drops the
// given period of writes.
func AfterPromotion(v observed.View, a raftfsm.Addr, dropped raftfsm.Dropped) observed.View {
	o, _ := v.Observe(a)
	i := *o.Info
	i.Role, i.ReplID, i.ReplID2, i.SecondOffset = raftfsm.RoleMaster, "promoted", i.ReplID, i.Offset+1
	i.MasterLinkUp, i.SyncInProgress = false, false
	o = new(o.WithInfo(&i, o.InfoAt))

	m := *v.Master
	m.Lineage = raftfsm.Lineage(masterBranches(v))
	if b, missing := o.Branch(m.Lineage); missing && a != m.Address {
		b.Failover, b.Dropped = true, dropped
		m.Lineage = append(slices.Clip(m.Lineage), b)
	}
	m.Address = a
	v.Master = &m
	return v.WithObservation(a, *o)
}

// WithMasterInfo returns the view with another reading of the committed master, such as one from a control
// connection.
func WithMasterInfo(v observed.View, master *detector.Info) observed.View {
	o, _ := v.Observe(v.Master.Address)
	if o.Info == master {
		return v
	}
	return v.WithObservation(v.Master.Address, o.WithInfo(master, v.Now))
}
