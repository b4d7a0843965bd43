package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// After a data restore, the other instances have the replaced data until they have resynced, and their files may
// have it for much longer. Promoting such an instance would undo the restore.

// ReplacedDataReason explains why an instance for which [MayHaveReplacedData] is true is not promoted.
const ReplacedDataReason = "it has the data that a restore replaced"

// HasReplacedData reports whether the instance with the INFO i has data from before the last restore. It is false
// for an instance that has been promoted since, because only an operator can have chosen that data.
func HasReplacedData(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	restore := v.Master.LastRestore
	if restore == (raftfsm.DataRestore{}) || i == nil {
		return false
	}
	l := masterBranches(v)
	earlier := l.before(restore)
	o, _ := v.Observe(in.Addr)
	s := o.WithInfo(i, o.InfoAt).Start
	if s.Promoted && s.Loaded.ReplID == i.ReplID && !l.includesID(i.ReplID) {
		return false
	}
	for _, id := range []string{i.ReplID, i.ReplID2} {
		switch {
		case restore.Began(id), l.index(id, len(l)) >= len(earlier):
			return false
		case earlier.includesID(id):
			return true
		}
	}
	wasMaster := slices.ContainsFunc(earlier, func(b raftfsm.Branch) bool { return b.RunID == i.RunID })
	return in.PredatesRestore && (wasMaster || !hasOnlyOwnWrites(s, i))
}

// hasOnlyOwnWrites reports whether a process has started empty, and has received no data from a master since.
func hasOnlyOwnWrites(s *detector.Start, i *detector.Info) bool {
	return s.Source == detector.SourceNothing && isUnsynced(s, i) && (s.Loaded.Master || !i.HasData())
}

// MayHaveReplacedData is [HasReplacedData], and is also true for a replica that has resynced from the restored master,
// but restarted before it was seen to have rewritten its AOF.
func MayHaveReplacedData(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	restore := v.Master.LastRestore
	if i != nil && i.AOF && in.Addr != v.Master.Address && restore.Began(in.SyncedReplID) &&
		in.KeptReplID != in.SyncedReplID {
		o, _ := v.Observe(in.Addr)
		return !o.WithInfo(i, o.InfoAt).Start.Promoted && !masterBranches(v).includesID(i.ReplID)
	}
	return HasReplacedData(v, in, i)
}

// before returns the branches from before a restore.
func (l branches) before(restore raftfsm.DataRestore) branches {
	return l[:l.index(restore.ReplacedReplID, len(l))+1]
}

// undidRestore reports whether the instance of c has the restored data, and the master has gone back to the replaced
// data.
func undidRestore(v observed.View, c Comparison) bool {
	restore := v.Master.LastRestore
	return restore.Began(c.base.ReplID) && masterBranches(v).before(restore).includesID(c.successor.Parent.ReplID)
}

// masterHasRestoredData reports whether the master's data descends from the file of the last restore. If offsets do
// not show that for a restart, the master must have loaded at least half as many keys as it began with before.
func masterHasRestoredData(v observed.View) bool {
	restore, l := v.Master.LastRestore, masterBranches(v)
	for _, n := range l.ancestry() {
		switch b := l[n]; {
		case b.Estimated && 2*b.Keys.Total < l.at(l.index(b.Parent.ReplID, n)).Keys.Total:
			return false
		case restore.Began(b.ReplID), restore.Began(b.Parent.ReplID) && b.Parent.Offset >= 0:
			return true
		}
	}
	return false
}

// WouldUndoRestore is [MayHaveReplacedData] for the last INFO of the instance at a.
func WouldUndoRestore(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	o, _ := v.Observe(a)
	return MayHaveReplacedData(v, in, o.Info)
}
