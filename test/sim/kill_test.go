package sim

import (
	"sync/atomic"
	"testing/synctest"
	"time"
)

// killPoint kills a node just before or just after a call to one of its stores.
type killPoint struct {
	store store
	after bool
	// onlyIf selects the calls that count. If it is nil, all calls to the store count.
	onlyIf func() bool
	// remaining is the number of calls up to and including the fatal one.
	remaining atomic.Int64
	// losesPower makes the kill a power failure.
	losesPower bool
	// victim is the killed process, or nil if the kill point has not been reached.
	victim atomic.Pointer[process]
}

// randomKillPoint returns a kill point at one of the next calls to s.
func randomKillPoint(r rng, s store, calls int) *killPoint {
	k := &killPoint{store: s, after: r.IntN(2) == 0, losesPower: r.IntN(4) == 0}
	k.remaining.Store(int64(1 + r.IntN(calls)))
	return k
}

// countCall counts a call to s, and reports whether it is the fatal one.
func (k *killPoint) countCall(s store) bool {
	return s == k.store && (k.onlyIf == nil || k.onlyIf()) && k.remaining.Add(-1) == 0
}

// setKillPoint sets the kill point of a running node. It returns nil if the node already has one.
// The returned function removes the kill point and restarts the node if it was killed.
func (w *harness) setKillPoint(n *simNode, k *killPoint) func() bool {
	if !n.running() || !n.disk.killPoint.CompareAndSwap(nil, k) {
		return nil
	}
	return func() bool {
		n.disk.killPoint.Store(nil)
		synctest.Wait() // A call may have reached the kill point at this very moment.
		victim := k.victim.Load()
		if n.up && n.process == victim { // Otherwise, any restart is up to the fault that halted the node.
			n.halt()
			if k.losesPower {
				w.loseUnsynced(n)
			}
			w.revive(n)
		}
		return victim != nil
	}
}

// combine returns a function that ends a kill fault, and then the fault that accompanies it. Only
// the kill determines whether the combination took effect. other may be nil.
func combine(kill, other func() bool) func() bool {
	return func() bool {
		if other != nil {
			defer other()
		}
		return kill()
	}
}

func killAtLogCall(w *harness, at target) func() bool {
	return w.setKillPoint(at.node, randomKillPoint(at.rng, logStore, 6))
}

func killAtAppliedCall(w *harness, at target) func() bool {
	return w.setKillPoint(at.node, randomKillPoint(at.rng, appliedStore, 6))
}

// killAtStableCall kills a follower during an election, which it causes by partitioning the leader.
func killAtStableCall(w *harness, at target) func() bool {
	nodes := w.nodesLeaderFirst()
	kill := w.setKillPoint(nodes[1+at.rng.IntN(len(nodes)-1)], randomKillPoint(at.rng, stableStore, 8))
	if kill == nil {
		return nil
	}
	return combine(kill, w.cut(directionsBetween([]string{nodes[0].host}, w.nodeHosts())))
}

// killAtSnapshotCall kills a node while it writes or receives its first snapshot. A node that has a
// snapshot is restarted instead, and killed when it opens that snapshot.
func killAtSnapshotCall(w *harness, at target) func() bool {
	if len(at.node.snapshotFiles()) == 0 {
		return w.setKillPoint(at.node, randomKillPoint(at.rng, snapshotStore, 3))
	}
	kill := w.setKillPoint(at.node, randomKillPoint(at.rng, snapshotStore, 1))
	if kill != nil {
		at.node.restart()
	}
	return kill
}

// killWhileSlow slows a disk down, and kills its node at a call to the log or the applied index.
func killWhileSlow(w *harness, at target) func() bool {
	writes := pick(at.rng, slowWrites, verySlowWrites)(at.rng)
	kill := w.setKillPoint(at.node, randomKillPoint(at.rng, pick(at.rng, logStore, appliedStore), 3))
	if kill == nil {
		return nil
	}
	return combine(kill, breakDisk(at.node, writes))
}

// killWhileAdopting stalls a disk, and kills its node when it stores the index of a state that it
// has adopted from the leader. That state is ahead of the node's log.
func killWhileAdopting(w *harness, at target) func() bool {
	writes := pick(at.rng, verySlowWrites, hungWrites)(at.rng)
	k := randomKillPoint(at.rng, appliedStore, 2)
	// Raft applies nothing while it waits for the disk. The previous index is synced within a second.
	k.onlyIf = func() bool {
		since := writes.delayedSince.Load()
		return since != nil && time.Since(*since) > appliedSyncInterval
	}
	kill := w.setKillPoint(at.node, k)
	if kill == nil {
		return nil
	}
	return combine(kill, breakDisk(at.node, writes))
}
