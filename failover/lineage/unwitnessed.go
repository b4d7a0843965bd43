package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// If all nodes restart together with the master, no reading shows how far its successor lagged. The functions here
// judge that successor by the facts in the state, and by the checkpoint that the leader has kept.

// successorWasConnected reports whether the successor of c was receiving the writes of the master that it replaced, when
// the nodes last saw that master. It is false if the successor is a restart of that master.
func successorWasConnected(v observed.View, c Comparison) bool {
	promoted, _ := v.Master.Instance(c.successor.Master)
	return promoted.WasConnectedTo(c.predecessor.ReplID)
}

// mayBeAheadOfSuccessor reports whether the instance of c was in sync in a history that the master has abandoned, or
// has left at a point that nothing shows to be its end. A master that has restarted from its own AOF is trusted.
func mayBeAheadOfSuccessor(v observed.View, c Comparison) bool {
	l := masterBranches(v)
	knownParent := l.index(c.successor.Parent.ReplID, len(l)) >= 0
	// Offsets can show that the successor's master had itself left the instance's history behind.
	inAbandonedHistory := knownParent && c.own == announcedWrites
	if c.outcome == undetermined || !c.wasReplaced() && !knownParent ||
		successorWasConnected(v, c) && !inAbandonedHistory {
		return false
	}
	return c.base.ReplID != "" && c.outcome == diverged || c.own == announcedWrites
}

// restartedWithMasterFromAOF reports whether the master has restarted from its AOF, and the replica with the INFO
// i has restarted too. Redis 8 continues at the offset of that AOF, which must not pass for the position of an old RDB file.
func restartedWithMasterFromAOF(v observed.View, c Comparison, i *detector.Info) bool {
	master, _ := v.Observe(v.Master.Address)
	l, b := masterBranches(v), c.successor
	madeUpParent := l.index(b.Parent.ReplID, len(l)) < 0
	reloaded := b.RunID == master.Info.RunID && master.Start.Loaded.AOF && madeUpParent && !c.wasReplaced()
	return reloaded && i.Role == raftfsm.RoleReplica && i.MasterLinkDown < 0
}

// promotedFromCurrentAOF reports whether the successor of c began with an AOF, and was connected to the master that it
// replaced. That is the usual result of a power failure, after which both have about the same writes.
func promotedFromCurrentAOF(v observed.View, c Comparison) bool {
	l := masterBranches(v)
	madeUpParent := l.index(c.successor.Parent.ReplID, len(l)) < 0
	return madeUpParent && successorWasConnected(v, c)
}

// withCheckpoint completes the tail of a master that this node has not read since its own restart. The result is t
// unless the successor began near the checkpoint, because the mix of writes and published messages may have changed.
func withCheckpoint(t raftfsm.Tail, c *detector.Checkpoint, parent raftfsm.Position) raftfsm.Tail {
	if c == nil || c.Data.ReplID != parent.ReplID {
		return t
	}
	unread := parent.Offset - c.Data.Offset
	if -unread > c.TailBytes || exceedsTail(unread, 2*c.TailBytes, mostPings) {
		return t
	}
	t.Bytes, t.AOFBytes = c.TailBytes, c.Share.Of(c.TailBytes)
	t.AOFSize = max(c.Data.AOFSize+c.Share.Of(unread)+emptyBaseSize, 1)
	t.MinAOFSize, t.AOFBaseSize = c.Data.MinAOFSize(t.AOFBytes), c.Data.AOFBaseSize
	return t
}
