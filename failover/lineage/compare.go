package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Comparison describes how the data of an instance relates to the data of the committed master,
// based on replication IDs and offsets.
type Comparison struct {
	// Base is the last position that the instance reached in a history of the group. Its offset is
	// exact if Exact is set, -1 if it is unknown, and EndOfHistory if the instance was that
	// history's master.
	Base  raftfsm.Position
	Exact bool
	// Ahead is set unless the master is known to have everything up to Base.
	Ahead bool
	// OwnWrites is set if the instance may have writes after Base, in a history that the master
	// never had.
	OwnWrites bool
	// LaterWrites is set if the instance may have more writes of Base's history, which arrived
	// after its last reading.
	LaterWrites bool
	// Baseline is the amount of data to compare the instance with. It is normally what the master had
	// when it left the history of the instance, so that later deletions and writes do not matter.
	Baseline detector.Baseline

	// successor is the branch with which the master left the history of the instance, and predecessor is the
	// branch before it. Both are zero if the master is still in that history.
	successor, predecessor raftfsm.Branch
	// reached is set if the instance is known to have all data up to Base, and masterPlaced if the
	// position at which the successor began is known.
	reached, masterPlaced bool
	// announcedWrites is set if OwnWrites include those of a committed master. stray is set instead if the
	// restart guard replaced that master.
	announcedWrites, stray bool
	// baseKeys is the key count of the instance at Base, or 0 if it is unknown.
	baseKeys int64
	// fromState is set if no reading places the instance, so that Base is only the state's last record of it.
	fromState bool
}

// OnlyBehind reports whether the master has, or once had, every write that the instance has.
func (c Comparison) OnlyBehind() bool { return !c.Ahead && !c.OwnWrites && !c.LaterWrites }

// Contains reports whether offsets prove that the instance of c has every write of the instance of d.
func (c Comparison) Contains(d Comparison) bool {
	return c.Exact && d.Exact && !d.OwnWrites && c.Base.ReplID == d.Base.ReplID && c.Base.Offset >= d.Base.Offset
}

// Compare determines whether an instance may have writes that the committed master never had, and
// which amount of data to compare the instance with. The master's INFO must have been read.
func Compare(v observed.View, in raftfsm.Instance, i *detector.Info) Comparison {
	l := masterBranches(v)
	o, _ := v.Observe(in.Addr)
	c := compareProcess(v, l, in, i, o.WithInfo(i, o.InfoAt).Start)
	if c.fromState {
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
		mayHaveMore := i.Offset > source.Offset || hidesOffset(v, i) || i.Writable
		c.OwnWrites = c.OwnWrites || mayHaveMore
		return c, !c.fromState
	}
	return Comparison{}, false
}

// compareProcess is [Compare] for a process with the start s, without evidence from other instances.
func compareProcess(v observed.View, l branches, in raftfsm.Instance, i *detector.Info, s *detector.Start) Comparison {
	if mayHaveObsoleteFile(v, l, s, i) {
		c := compareWithAncestry(v, l, s, lastReadPosition(v, in, i, s))
		if !c.Ahead || c.successor.Failover && c.successor.Dropped.None() {
			c.Ahead, c.Baseline.Keys.Total = false, max(c.Baseline.Keys.Total, s.LeastKeys)
			return c
		}
	}
	c := locatePosition(v, l, in, i, s)
	c.reached = c.Exact || s.Estimated && c.Base == s.Parent
	return compareWithAncestry(v, l, s, c)
}

// compareWithAncestry completes c, the position of an instance with the start s. It walks back through
// abandoned histories until it reaches a history that the master's data descends from.
func compareWithAncestry(v observed.View, l branches, s *detector.Start, c Comparison) Comparison {
	for end := len(l); ; {
		if len(l) > 0 && c.Base.ReplID == l[len(l)-1].ReplID {
			c.LaterWrites = false
			if c.announcedWrites { // A failover has returned to a master that was never demoted.
				c.masterPlaced = true
				return c.withSuccessor(l, len(l)-1)
			}
			master, _ := v.Observe(v.Master.Address)
			c.Baseline.Keys = raftfsm.KeyCount{Total: max(master.Info.Keys, c.baseKeys), Expiring: master.Info.Expiring}
			return c
		}
		if n := l.departure(c.Base.ReplID); n >= 0 {
			c.Ahead, c.stray, c.masterPlaced = !branchIncludes(l[n], c.Base), false, true
			// At exactly the estimated position, the data of the instance is better evidence than the estimate.
			c.LaterWrites = c.LaterWrites || l[n].Estimated && c.Exact && c.Base == l[n].Parent
			return c.withSuccessor(l, n)
		}
		// The history was abandoned. Its writes are the instance's own, on top of its parent.
		n := l.index(c.Base.ReplID, end)
		c.stray = n >= 0 && wasReplacedByGuard(v, l[n].RunID)
		if n < 0 || l[n].Estimated || l[n].Parent.ReplID == "" {
			abandoned := n
			if n < 0 && c.announcedWrites { // The branch at end began with imported data, as after a data restore.
				abandoned = end
			}
			c.Ahead, c.masterPlaced = true, abandoned >= 0 && l.hasKnownStart(l.successor(abandoned))
			return c.withSuccessor(l, l.successor(n))
		}
		if c.Base.Offset < 0 || c.Base.Offset > l[n].Parent.Offset {
			c.OwnWrites, c.announcedWrites = true, c.announcedWrites || !c.stray
		}
		c.Base, c.baseKeys, end = l[n].Parent, l[n].Keys.Total, n
		if s.RunID == l[n].RunID && s.Witnessed() {
			c.baseKeys = min(c.baseKeys, s.LeastKeys)
		}
	}
}

// wasReplacedByGuard reports whether the restart guard has replaced the process with the given run ID.
func wasReplacedByGuard(v observed.View, runID string) bool {
	return slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.Switched && f.LostRunID == runID
	})
}

// withSuccessor returns c with the branch at index n as its successor and baseline. Unless c is Ahead, the
// baseline is at least c.baseKeys, so that only the keys that the instance has gained since Base
// count as extra.
func (c Comparison) withSuccessor(l branches, n int) Comparison {
	b := l.at(n)
	c.successor, c.predecessor = b, l.at(n-1)
	c.Baseline = detector.Baseline{Keys: b.Keys, Size: b.Size, Libraries: b.Libraries}
	if !c.Ahead {
		c.Baseline.Keys.Total = max(b.Keys.Total, c.baseKeys)
	}
	return c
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
	return i.Role != raftfsm.RoleReplica || i.ReplID == s.Loaded.ReplID
}

// lastReadPosition locates a restarted instance at this node's last reading of its previous process.
func lastReadPosition(v observed.View, in raftfsm.Instance, i *detector.Info, s *detector.Start) Comparison {
	wasMaster := i.Role != raftfsm.RoleReplica || s.Loaded.Master // It may just have been demoted.
	hasWritten := wasMaster && !v.NoWritesSinceStart(in.Addr, i)
	return Comparison{Base: s.Before.Position, OwnWrites: hasWritten, baseKeys: s.LeastKeys}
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

// locatePosition returns a partial [Comparison], without Ahead or Baseline, that locates an instance
// with the start s in the histories of the group. It uses the best available evidence: the instance's
// replication IDs, then this node's last reading before a restart, then the state.
func locatePosition(v observed.View, l branches, in raftfsm.Instance, i *detector.Info, s *detector.Start) Comparison {
	replica, unsynced := i.Role == raftfsm.RoleReplica, isUnsynced(s, i)
	var ownStart int64
	if s.Witnessed() && unsynced {
		ownStart = s.LeastKeys
	}
	switch {
	case l.includesID(i.ReplID) && hidesOffset(v, i):
		return Comparison{Base: raftfsm.Position{ReplID: i.ReplID, Offset: -1}}
	case l.includesID(i.ReplID):
		return Comparison{Base: raftfsm.Position{ReplID: i.ReplID, Offset: i.Offset}, Exact: true}
	case l.includesID(i.ReplID2) && (!i.AOF || s.Promoted || !s.Witnessed()):
		base := raftfsm.Position{ReplID: i.ReplID2, Offset: i.SecondOffset - 1}
		return Comparison{Base: base, Exact: true, OwnWrites: i.Offset > base.Offset, baseKeys: ownStart}
	case l.includesID(s.Before.ReplID) && unsynced:
		c := lastReadPosition(v, in, i, s)
		switch {
		case s.Source == detector.SourceOffsets && s.Parent.ReplID == s.Before.ReplID: // the file is known to be older
			c.Base.Offset = 0
		case s.Loaded.Keys <= s.Before.Keys && !s.Loaded.Exceeds(s.Before.Baseline()):
		case s.Crashed && !i.AOF: // the RDB file may be from before the extra keys were deleted
			c.Base.Offset = -1
		default:
			c.LaterWrites, c.baseKeys = true, s.Before.Keys
			// A replica that came back as a master may have taken writes in a run that no node saw.
			c.OwnWrites = c.OwnWrites || !replica && !s.Before.Master
		}
		return c
	}
	// A replica that was only restarted has no more than it had when it was last in sync.
	neverMaster := in.RoleBefore != raftfsm.RoleMaster && (!s.Witnessed() || !s.Promoted && !s.Before.Master)
	hadOutsideData := s.Before.ReplID == i.ReplID // It resynced elsewhere before the restart, as in a data restore.
	restarted := replica && i.MasterLinkDown < 0 && neverMaster && !hadOutsideData
	return Comparison{Base: l.lastRecorded(in), OwnWrites: !restarted, fromState: true}
}

// hidesOffset reports whether the offset of a replica, if it is 0 or 1, may understate its data.
// Redis before 7.0 resets the offset when a full resync begins, and does not restore it if the
// resync is aborted.
func hidesOffset(v observed.View, i *detector.Info) bool {
	if i.Role != raftfsm.RoleReplica || i.Offset > 1 {
		return false
	}
	master, _ := v.Observe(v.Master.Address)
	unwritten := master.Start != nil && master.Start.Before.ReplID == i.ReplID && master.Start.Before.Offset <= 1
	return i.SyncInProgress || !unwritten
}
