package sim

import (
	"testing"
	"time"
)

// A leader stores an entry, but its fsync is so slow that the entry is never sent. It adopts the
// next leader's state, and is killed. After the restart, it must not apply that entry.
func TestRestartAfterAdoptionAppliesNoUncommittedEntry(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		old := w.leader()
		quorum := w.master(old).Options.Quorum
		endFault := breakDisk(old, &diskFault{before: 5 * time.Second, after: 5 * time.Second})
		if _, err := w.sendCommand(old, "SENTINEL", "SET", "m", "quorum", "3"); err == nil {
			t.Fatal("a leader with a stalled disk acknowledged a change")
		}
		next := w.leader(w.others(old)...)
		w.mustSendCommand(next, "SENTINEL", "SET", "m", "parallel-syncs", "5")
		w.until("the old leader adopts the new state", time.Minute, func() bool {
			return w.master(old).Options.ParallelSyncs == 5
		})
		old.crash()
		endFault()
		old.start()
		w.mustSendCommand(next, "SENTINEL", "SET", "m", "parallel-syncs", "6")
		w.until("the old leader serves the latest change", 20*time.Second, func() bool {
			return !old.Status().Loading && w.master(old).Options.ParallelSyncs == 6
		})
		if got := w.master(old).Options.Quorum; got != quorum {
			t.Errorf("%v has quorum %d, which was never committed; want %d", old, got, quorum)
		}
	})
}

// A node is killed before it has synced its applied index. Once it has restarted and served that
// state for several seconds, a power failure must not undo the state.
func TestPowerFailureKeepsStateFromBeforeARestart(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		n := w.others(w.leader())[0]
		serves := func() bool { return !n.Status().Loading }
		w.instances[0].Crash()
		w.until("a failover", 5*time.Second, func() bool { return w.master(n).Address != address(1) })
		n.crash()
		w.separate([]*simNode{n}, w.others(n))
		n.start()
		w.until("the node serves after the crash", 10*time.Second, serves)
		want := w.master(n).Address
		w.advance(5 * appliedSyncInterval)
		failPower(w, target{node: n})()
		w.until("the node serves after the power failure", 10*time.Second, serves)
		if got := w.master(n).Address; got != want {
			t.Errorf("%v has master %s after the power failure; want %s, as before", n, got, want)
		}
	})
}
