package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Compare determines whether an instance may have writes that the committed master never had, and
// which amount of data to compare the instance with. The master's INFO must have been read.
func Compare(v observed.View, in raftfsm.Instance, i *detector.Info) Comparison {
	l := masterBranches(v)
	o, _ := v.Observe(in.Addr)
	c := compareProcess(v, l, in, i, o.WithInfo(i, o.InfoAt).Start)
	if c.precision == recorded {
		if source, ok := compareResyncSource(v, l, i); ok {
			return source
		}
	}
	return c
}

// compareResyncSource compares the replica with the INFO i through the instance that it has resynced from, if that
// instance had restarted as a master. This happens to a replica that still points to the old master after a failover.
// It then has the replication ID of its source, but only the source reports where that history began. The same applies
// to the source itself once it is demoted, if Redis changed its replication ID for that replica.
//
// A source with an AOF does not count. An operator may have repaired that file, which offsets cannot show.
func compareResyncSource(v observed.View, l branches, i *detector.Info) (Comparison, bool) {
	for _, in := range v.Master.Replicas() {
		o, _ := v.Observe(in.Addr)
		source := o.LastMasterInfo
		if source == nil || !source.History().SameHistory(i.History()) {
			continue
		}
		if source.AOF || o.Start.Promoted {
			break
		}
		c := compareProcess(v, l, in, source, o.Start)
		mayHaveMore := i.Offset > source.Offset || i.HasNoPosition() || i.Writable
		c.own = max(c.own, strayWritesIf(mayHaveMore))
		return c, c.precision != recorded
	}
	return Comparison{}, false
}

// compareProcess is [Compare] for a process with the start s, without evidence from other instances.
func compareProcess(v observed.View, l branches, in raftfsm.Instance, i *detector.Info, s *detector.Start) Comparison {
	if mayHaveObsoleteFile(v, l, s, i) {
		c := compareWithAncestry(v, l, s, lastReadLocation(v, in, i, s))
		if c.outcome.includesBase() || c.successor.Failover && c.successor.Dropped.None() {
			c.outcome, c.precision = included, uncertain
			c.baseline.Keys.Total = max(c.baseline.Keys.Total, s.LeastKeys)
			return c
		}
	}
	return compareWithAncestry(v, l, s, locate(v, l, in, i, s))
}

// compareWithAncestry compares the location of an instance with the start s. It walks back through
// abandoned histories until it reaches a history that the master's data descends from.
func compareWithAncestry(v observed.View, l branches, s *detector.Start, at location) Comparison {
	for end := len(l); ; {
		if len(l) > 0 && at.base.ReplID == l[len(l)-1].ReplID {
			return compareInSameHistory(v, l, at)
		}
		if n := l.departure(at.base.ReplID); n >= 0 {
			return newComparison(at, outcomeAtDeparture(l[n], at), l, n)
		}
		n := l.index(at.base.ReplID, end)
		if n < 0 || l[n].Estimated || l[n].Parent.ReplID == "" {
			return newComparison(at, outcomeWithoutAncestor(v, l, at, n, end), l, l.successor(n))
		}
		at, end = at.inParentOf(v, l[n], s), n
	}
}

func compareInSameHistory(v observed.View, l branches, at location) Comparison {
	if at.own == announcedWrites { // A failover has returned to a master that was never demoted.
		return newComparison(at, sameHistory, l, len(l)-1)
	}
	master, _ := v.Observe(v.Master.Address)
	keys := raftfsm.KeyCount{Total: max(master.Info.Keys, at.baseKeys), Expiring: master.Info.Expiring}
	return Comparison{location: at, outcome: sameHistory, baseline: detector.Baseline{Keys: keys}}
}

// outcomeAtDeparture returns the outcome if the master has left the history of the location with the branch b.
func outcomeAtDeparture(b raftfsm.Branch, at location) outcome {
	switch {
	case !branchIncludes(b, at.base):
		return diverged
	case b.Estimated && at.precision == exact && at.base == b.Parent:
		return includedByEstimate
	}
	return included
}

// outcomeWithoutAncestor returns the outcome if the walk cannot continue. n is the index of the branch that began
// the location's history, or -1, and end is the index of the branch from which the walk came.
func outcomeWithoutAncestor(v observed.View, l branches, at location, n, end int) outcome {
	if n < 0 && at.own == announcedWrites { // That branch began with imported data, as after a data restore.
		n = end
	}
	switch {
	case n < 0:
	case at.own != announcedWrites && wasRejectedByGuard(v, l[n]):
		return rejectedByGuard
	case l.hasKnownStart(l.successor(n)):
		return diverged
	}
	return undetermined
}

// inParentOf moves a location from the abandoned branch b to the parent of b. The writes in b become the
// instance's own.
func (at location) inParentOf(v observed.View, b raftfsm.Branch, s *detector.Start) location {
	switch {
	case at.base.Offset >= 0 && at.base.Offset <= b.Parent.Offset:
	case wasRejectedByGuard(v, b):
		at.own = max(at.own, strayWrites)
	default:
		at.own = announcedWrites
	}
	at.base, at.baseKeys = b.Parent, b.Keys.Total
	if s.RunID == b.RunID && s.Witnessed() {
		at.baseKeys = min(at.baseKeys, s.LeastKeys)
		if s.PredatesPreviousHistory() {
			at.base.Offset = 0
		}
	}
	return at
}

// wasRejectedByGuard reports whether the branch b began with a restart, after which the restart guard replaced the
// master. A later failover may have promoted the same process, whose writes then count as usual.
func wasRejectedByGuard(v observed.View, b raftfsm.Branch) bool {
	return !b.Failover && wasReplacedByGuard(v, b.RunID)
}

// wasReplacedByGuard reports whether the restart guard has replaced the process with the given run ID.
func wasReplacedByGuard(v observed.View, runID string) bool {
	return slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.Switched && f.LostRunID == runID
	})
}

// newComparison returns a comparison with the branch at index n as its successor and baseline. If the master had
// the base, only the keys that the instance has gained since then count as extra.
func newComparison(at location, o outcome, l branches, n int) Comparison {
	b := l.at(n)
	baseline := detector.Baseline{Keys: b.Keys, Size: b.Size, Libraries: b.Libraries}
	if o.includesBase() {
		baseline.Keys.Total = max(b.Keys.Total, at.baseKeys)
	}
	return Comparison{location: at, outcome: o, successor: b, predecessor: l.at(n - 1), baseline: baseline}
}

// mayHaveObsoleteFile reports whether the instance has the data of an RDB file that its previous process did
// not maintain, such as the file of a full resync long ago. If the file belongs to a history in the lineage, its
// offset is better evidence.
func mayHaveObsoleteFile(v observed.View, l branches, s *detector.Start, i *detector.Info) bool {
	loadedFile := !i.AOF && s.Source != detector.SourceNothing && !s.Loaded.Linked
	// A master that the restart guard replaced has begun a history, but that does not place its file.
	placed := l.includesID(i.ReplID2) || l.includesID(i.ReplID) && !(s.Loaded.Master && wasReplacedByGuard(v, s.RunID))
	return s.Volatile && loadedFile && !placed && isUnsynced(s, i) && l.includesID(s.Before.ReplID)
}

// isUnsynced reports whether the instance has not resynced since its restart or promotion.
func isUnsynced(s *detector.Start, i *detector.Info) bool {
	// Redis changes the replication ID of a master for its first replica, so a demoted master may have a new one.
	wasOnlyDemoted := s.Loaded.Master && i.MasterLinkDown < 0
	return i.Role != raftfsm.RoleReplica || i.ReplID == s.Loaded.ReplID || wasOnlyDemoted
}

// lastReadLocation locates a restarted instance at this node's last reading of its previous process.
func lastReadLocation(v observed.View, in raftfsm.Instance, i *detector.Info, s *detector.Start) location {
	wasMaster := i.Role != raftfsm.RoleReplica || s.Loaded.Master // It may just have been demoted.
	hasWritten := wasMaster && !v.NoWritesSinceStart(in.Addr, i)
	base := s.Before.Position
	if s.Before.Master && !s.Before.Backlog { // Without a backlog, its writes did not advance its offset.
		base.Offset = raftfsm.EndOfHistory
	}
	return location{base: base, precision: lastRead, own: strayWritesIf(hasWritten), baseKeys: s.LeastKeys}
}

// branchIncludes reports whether a branch began with all data up to a position in its parent
// history.
func branchIncludes(b raftfsm.Branch, p raftfsm.Position) bool {
	switch {
	case b.Parent.Offset == raftfsm.EndOfHistory:
		return true
	case p.Offset < 0:
		return b.Dropped.None()
	}
	return p.Offset <= b.Parent.Offset
}

// hasServedSinceLastReading reports whether an instance has been the committed master since this node last read its
// previous process, and another instance has continued its history. That reading then no longer shows where its data is.
func hasServedSinceLastReading(l branches, in raftfsm.Instance, s *detector.Start) bool {
	n, served := l.lastServed(in)
	if !served || l.departure(l[n].ReplID) < 0 {
		return false
	}
	readBeforePromotion := s.Before.ReplID != l[n].ReplID && l[:n+1].includesID(s.Before.ReplID) && !s.Before.Master
	return l[n].RunID == s.RunID || l[n].RunID == s.BeforeRunID && readBeforePromotion
}

// locate returns the location of an instance with the start s. It uses the best available evidence: the instance's
// replication IDs, then this node's last reading before a restart, then the state.
func locate(v observed.View, l branches, in raftfsm.Instance, i *detector.Info, s *detector.Start) location {
	replica, unsynced := i.Role == raftfsm.RoleReplica, isUnsynced(s, i)
	var ownStart int64
	if s.Witnessed() && unsynced {
		ownStart = s.LeastKeys
	}
	switch {
	case l.includesID(i.ReplID) && i.HasNoPosition():
		return location{base: raftfsm.Position{ReplID: i.ReplID, Offset: -1}, precision: uncertain}
	case l.includesID(i.ReplID):
		return location{base: raftfsm.Position{ReplID: i.ReplID, Offset: i.Offset}, precision: exact}
	case l.includesID(i.ReplID2) && (!i.AOF || s.Source == detector.SourceOffsets || !s.Witnessed()):
		base := raftfsm.Position{ReplID: i.ReplID2, Offset: i.SecondOffset - 1}
		return location{base: base, precision: exact, own: strayWritesIf(i.Offset > base.Offset), baseKeys: ownStart}
	case l.includesID(s.Before.ReplID) && unsynced && !hasServedSinceLastReading(l, in, s):
		at := lastReadLocation(v, in, i, s)
		switch {
		case s.Source == detector.SourceOffsets && s.Parent.ReplID == s.Before.ReplID: // the file is known to be older
			at.base.Offset, at.precision = 0, uncertain
		case s.Loaded.Keys <= s.Before.Keys && !s.Loaded.Exceeds(s.Before.Baseline()):
		case s.Crashed && !i.AOF: // the RDB file may be from before the extra keys were deleted
			at.base.Offset, at.precision = -1, uncertain
		default:
			at.precision, at.baseKeys = pastLastRead, s.Before.Keys
			// A replica that came back as a master may have taken writes in a run that no node saw.
			at.own = max(at.own, strayWritesIf(!replica && !s.Before.Master))
		}
		return at
	}
	// A replica that was only restarted has no more than it had when it was last in sync.
	neverMaster := in.RoleBefore != raftfsm.RoleMaster && (!s.Witnessed() || !s.Promoted && !s.Before.Master)
	hadOutsideData := s.Before.ReplID == i.ReplID // It resynced elsewhere before the restart, as in a data restore.
	restarted := replica && i.MasterLinkDown < 0 && neverMaster && !hadOutsideData
	return location{base: l.lastRecorded(in), precision: recorded, own: strayWritesIf(!restarted)}
}
