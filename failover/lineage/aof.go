package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// An AOF has no replication position, so its size stands for one. That works only until the file is rewritten, which
// hides any number of updates.

// autoRewriteSize is the default of auto-aof-rewrite-min-size.
const autoRewriteSize = 64 << 20

// isRewriteDue reports whether Redis may rewrite an AOF with its default settings, in the writes between the reading
// last and the failure, or in a tail of the given size.
func isRewriteDue(last detector.Dataset, tail int64) bool {
	return last.AOFSize+2*tail >= max(autoRewriteSize, 2*last.AOFBaseSize)
}

const (
	// emptyBaseSize is a limit on the size of an AOF's base file without data.
	emptyBaseSize = 128
	// smallestBaseWithData is the least that a base file with a key takes.
	smallestBaseWithData = 96
)

// aofSizeAt estimates how large a master's AOF was at the given offset, from the last reading of its data.
// emptyBase is the size of a base file without data.
func aofSizeAt(offset int64, last detector.Dataset, share detector.AOFShare, version string, emptyBase int64) int64 {
	unread := share.Of(offset - last.Offset)
	switch {
	case !detector.IsRedis7OrLater(version):
		unread += max(unread, 0) // The AOF has a second command for each write that sets a TTL.
	case last.AOFBaseSize == 0:
		unread += emptyBase // The process that has created the base file does not count it, but the next one does.
	}
	// A rewrite may have made the file smaller than the writes that the successor is missing.
	return max(last.AOFSize+unread, 1)
}

// mayHaveRewrittenAOF reports whether the AOF of a former master may have been rewritten since the reading that t
// describes. Since Redis 7.0, an empty base file shows that a smaller AOF has only lost its end.
func mayHaveRewrittenAOF(t raftfsm.Tail, i *detector.Info) bool {
	hasEmptyBase := detector.IsRedis7OrLater(i.Version) && i.AOFBaseSize < smallestBaseWithData
	if t.MinAOFSize == 0 || i.AOFSize == 0 || hasEmptyBase {
		return false
	}
	// After an upgrade from Redis 6, the whole file becomes the base file.
	wasUpgraded := t.AOFBaseSize == 0 && i.AOFBaseSize >= t.MinAOFSize
	return i.AOFSize < t.MinAOFSize || i.AOFBaseSize > t.AOFBaseSize && !wasUpgraded
}

// aofEndsAtSuccessor reports whether the size of a former master's AOF shows that its successor has all of its writes.
func aofEndsAtSuccessor(t raftfsm.Tail, i *detector.Info) bool {
	return t.MinAOFSize > 0 && i.AOFSize > 0 && i.AOFSize <= t.AOFSize && !mayHaveRewrittenAOF(t, i)
}

// secondMasterAOFHasGrown is [exceedsShortTail] for a replica that has restarted from its AOF, and has become a master
// before it resynced. It has no backlog, so its writes do not advance its offset.
func secondMasterAOFHasGrown(v observed.View, in raftfsm.Instance, i *detector.Info, s *detector.Start) bool {
	master, _ := v.Observe(v.Master.Address)
	share := master.Writes.AOFShare()
	tail := share.Of(master.Writes.TailBytes(master.Info.Dataset().Position, master.InfoAt))
	// The first reading after a promotion may already include writes, so an earlier one is better.
	was, unread := s.Loaded, int64(0)
	switch replica := s.AsReplica; {
	case replica != nil && i.ClientChanges() <= replica.ClientChanges() && i.LastSave == replica.LastSave:
		return false
	case replica != nil:
		was = replica.Dataset()
	case observed.IsKnownID(i.ReplID2) && s.Before.AOFSize > 0: // It was promoted before this node read it again.
		tail = share.Of(master.Writes.TailBytes(s.Before.Position, s.BeforeAt))
		was, unread = s.Before, tail+emptyBaseSize
	case v.NoWritesSinceStart(in.Addr, i):
		return false
	}
	rewritten := i.AOFSize < was.MinAOFSize(tail) || i.AOFBaseSize > max(was.AOFBaseSize, smallestBaseWithData)
	return was.AOFSize > 0 && (rewritten || i.AOFSize-was.AOFSize-unread-i.Removed*deletionSize > tail)
}
