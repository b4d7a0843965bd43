package lineage

import (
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
	// Baseline is the key count to compare the instance with. It is normally what the master had
	// when it left the history of the instance, so that later deletions and writes do not matter.
	Baseline raftfsm.KeyCount
	// Departure is the branch at which the master left Base's history; zero if there is none.
	Departure raftfsm.Branch

	// baseKeys is the key count of the instance at Base, or 0 if it is unknown.
	baseKeys int64
}

// OnlyBehind reports whether the master has, or once had, every write that the instance has.
func (c Comparison) OnlyBehind() bool { return !c.Ahead && !c.OwnWrites && !c.LaterWrites }

// Compare determines whether an instance may have writes that the committed master never had, and
// which key count to compare the instance with. The master's INFO must have been read.
func Compare(v observed.View, in raftfsm.Instance, i *detector.Info) Comparison {
	c := compareWithAncestry(v, in, i)
	if i.Role == raftfsm.RoleMaster { // unlike a replica, a master deletes its expired keys
		c.Baseline.ExpiredPercent = 0
	}
	return c
}

// compareWithAncestry locates the instance, and walks back through abandoned histories until it
// reaches a history that the master's data descends from.
func compareWithAncestry(v observed.View, in raftfsm.Instance, i *detector.Info) Comparison {
	l := masterBranches(v)
	c := locatePosition(v, l, in, i)
	for end := len(l); ; {
		if len(l) > 0 && c.Base.ReplID == l[len(l)-1].ReplID {
			master, _ := v.Observe(v.Master.Address)
			c.LaterWrites = false
			return c.withBaseline(raftfsm.KeyCount{Total: master.Info.Keys, Expiring: master.Info.Expiring})
		}
		if b, ok := l.departure(c.Base.ReplID); ok {
			c.Ahead, c.Departure = !branchIncludes(b, c.Base), b
			return c.withBaseline(b.Keys)
		}
		// The history was abandoned. Its writes are the instance's own, on top of its parent.
		n := l.index(c.Base.ReplID, end)
		if n < 0 || l[n].Estimated || l[n].Parent.ReplID == "" {
			c.Ahead = true
			return c.withBaseline(l.successor(n).Keys)
		}
		c.OwnWrites = c.OwnWrites || c.Base.Offset < 0 || c.Base.Offset > l[n].Parent.Offset
		c.Base, c.baseKeys, end = l[n].Parent, l[n].Keys.Total, n
		if o, _ := v.Observe(in.Addr); o.Start != nil && o.Start.RunID == l[n].RunID && o.Start.Witnessed() {
			c.baseKeys = min(c.baseKeys, o.Start.LeastKeys)
		}
	}
}

// withBaseline returns c with its baseline set to the master's key count. Unless c is Ahead, the
// baseline is at least c.baseKeys, so that only the keys that the instance has gained since Base
// count as extra.
func (c Comparison) withBaseline(master raftfsm.KeyCount) Comparison {
	c.Baseline = master
	if !c.Ahead {
		c.Baseline.Total = max(master.Total, c.baseKeys)
	}
	return c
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

// locatePosition returns a partial [Comparison], without Ahead, Baseline or Departure, that locates
// an instance in the histories of the group. It uses the best available evidence: the instance's
// replication IDs, then this node's last reading before a restart, then the state.
func locatePosition(v observed.View, l branches, in raftfsm.Instance, i *detector.Info) Comparison {
	o, _ := v.Observe(in.Addr)
	s := o.WithInfo(i, o.InfoAt).Start
	replica := i.Role == raftfsm.RoleReplica
	unsynced := !replica || i.ReplID == s.Loaded.ReplID // no resync since the restart or promotion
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
		c := Comparison{
			Base: s.Before.Position, OwnWrites: !replica && !v.NoWritesSinceStart(in.Addr, i), baseKeys: ownStart,
		}
		switch {
		case s.Source == detector.SourceOffsets && s.Parent.ReplID == s.Before.ReplID: // the file is known to be older
			c.Base.Offset = 0
		case s.Loaded.Keys <= s.Before.Keys:
		case s.Crashed && !i.AOF: // the RDB file may be from before the extra keys were deleted
			c.Base.Offset = -1
		default:
			c.LaterWrites, c.baseKeys = true, s.Before.Keys
		}
		return c
	}
	// A replica that was only restarted has no more than it had when it was last in sync.
	neverMaster := in.RoleBefore != raftfsm.RoleMaster && (!s.Witnessed() || !s.Promoted && !s.Before.Master)
	restarted := replica && i.MasterLinkDown < 0 && neverMaster
	return Comparison{Base: l.lastRecorded(in), OwnWrites: !restarted}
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
