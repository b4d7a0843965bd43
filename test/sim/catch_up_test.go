package sim

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// fsyncTimes returns the durations of an fsync to sweep. The last one is the longest that is supported.
func fsyncTimes() []time.Duration {
	const ms = time.Millisecond
	return tier.Pick([]time.Duration{500 * ms}, []time.Duration{50 * ms, 100 * ms, 200 * ms, 350 * ms, 500 * ms})
}

// slowDownDisks makes each fsync of the given nodes take some time.
func slowDownDisks(fsync time.Duration, nodes ...*simNode) {
	for _, n := range nodes {
		// A write also takes time besides its fsyncs. A snapshot needs one for its data, two for its metadata and
		// one for its directory.
		breakDisk(n, &diskFault{before: fsync + time.Millisecond, after: fsync, snapshot: 4 * fsync})
	}
}

// snapshotSize returns the size in bytes of the node's largest snapshot, or 0 if it has none.
func (n *simNode) snapshotSize() (size int64) {
	for _, path := range n.glob("snapshots", "*", "state.bin") {
		if info, err := os.Stat(path); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}

// runCatchUp lets a follower miss so many entries that it needs a snapshot, calls slowDown, and starts the follower
// again. It must catch up without an election, and then form a majority with the leader.
func runCatchUp(t *testing.T, slowDown func(w *harness, behind *simNode)) {
	t.Helper()
	t.Parallel()
	threeNodes(t, func(t *testing.T, w *harness) {
		leader := w.leader()
		followers := w.others(leader)
		behind, other := followers[1], followers[0] // fillLog needs the first node.
		behind.halt()
		w.fillLog(entriesForCompaction)
		w.advanceCoarsely(snapshotDelay)
		slowDown(w, behind)
		began, term := time.Now(), leader.Status().Term
		behind.start()
		// The commit index belongs to the node's own log, whereas its state may be a copy of the leader's.
		w.until("the node catches up", time.Minute, func() bool {
			return behind.snapshotSize() > 0 && behind.Status().CommitIndex >= leader.Status().CommitIndex
		})
		caughtUp := time.Since(began)
		w.advanceCoarsely(5 * time.Second)
		other.crash()
		failover := w.timeFailover(w.groups[0], time.Minute)
		if now := leader.Status().Term; now != term {
			t.Errorf("the term went from %d to %d; want no election", term, now)
		}
		t.Logf("caught up after %v with a snapshot of %d bytes; a failover took %v", caughtUp, behind.snapshotSize(),
			failover)
	})
}

func TestNodeWithSlowDiskCatchesUp(t *testing.T) {
	tier.Extended(t)
	for _, fsync := range fsyncTimes() {
		t.Run(fmt.Sprint(fsync, " on one node"), func(t *testing.T) {
			runCatchUp(t, func(_ *harness, behind *simNode) { slowDownDisks(fsync, behind) })
		})
		t.Run(fmt.Sprint(fsync, " on all nodes"), func(t *testing.T) {
			runCatchUp(t, func(w *harness, _ *simNode) { slowDownDisks(fsync, w.nodes...) })
		})
	}
}

func TestNodeOnSlowLinkCatchesUp(t *testing.T) {
	tier.Extended(t)
	for _, megabits := range tier.Pick([]int{1}, []int{1, 2, 10}) {
		t.Run(fmt.Sprint(megabits, " Mbit per s"), func(t *testing.T) {
			runCatchUp(t, func(w *harness, _ *simNode) { w.net.SetBandwidth(megabits * 1_000_000) })
		})
	}
}

// If all disks are slow, a vote takes several election timeouts. The nodes must still form a cluster, accept changes,
// and replace their leader.
func TestElectionWithSlowDisks(t *testing.T) {
	tier.Extended(t)
	for _, fsync := range fsyncTimes() {
		for _, size := range tier.Pick([]int{3}, []int{3, 5}) {
			t.Run(fmt.Sprint(fsync, " on ", size, " nodes"), func(t *testing.T) {
				t.Parallel()
				simulate(t, size, func(t *testing.T, w *harness) {
					slowDownDisks(fsync, w.nodes...)
					w.start()
					w.advanceCoarsely(10 * time.Second)
					w.addRedis(2)
					w.monitorDefaultGroup(size/2 + 1)
					w.leader().crash()
					t.Logf("a failover took %v", w.timeFailover(w.groups[0], healLimit))
				})
			})
		}
	}
}

// The leader commits a quarantine before it demotes an old master. The writes must stop first, and must not resume.
func TestSlowCommitDoesNotDelayStoppingAnOldMaster(t *testing.T) {
	tier.LongOnly(t)
	for _, keep := range []string{"off", "on"} {
		t.Run("keep-lost-writes "+keep, func(t *testing.T) {
			simulate(t, 3, func(t *testing.T, w *harness) {
				w.start()
				w.addRedis(2)
				w.monitorDefaultGroup(2, "keep-lost-writes", keep)
				leader, old := w.leader(), w.instances[0]
				slowDownDisks(timing.Fsync, w.nodes...)
				old.Drop()
				w.awaitNewMaster(w.groups[0], old, 1, healLimit)
				w.advanceCoarsely(time.Minute)
				old.Write(10 << 20)
				old.Deny("psync") // The writes cannot be saved to a file.
				old.Heal()

				w.until("the old master stops its writes", healLimit, func() bool { return !old.State().TakesWrites })
				if w.master(leader).Quarantined(old.Addr()) {
					t.Error("the writes stopped only after the commit of the quarantine")
				}
				w.until("the old master is demoted", healLimit, func() bool {
					if old.State().TakesWrites {
						t.Fatal("the old master accepts writes again")
					}
					return !old.State().Master
				})
				w.until("the pause is lifted", time.Second, func() bool { return !old.State().Paused })
				if !w.master(leader).Quarantined(old.Addr()) {
					t.Error("the old master is not quarantined")
				}
			})
		})
	}
}

// Redis 7 begins a resync 5 s after its master has restarted. That leaves no time for a second slow commit.
func TestRestartGuardWinsWithSlowDisks(t *testing.T) {
	tier.Extended(t)
	for _, phase := range []time.Duration{0, 300 * time.Millisecond, 700 * time.Millisecond} {
		t.Run(phase.String(), func(t *testing.T) {
			threeNodes(t, func(t *testing.T, w *harness) {
				slowDownDisks(timing.Fsync, w.nodes...)
				w.fillLog(2) // The nodes measure their disks.
				w.advanceCoarsely(15*time.Second + phase)
				for _, in := range w.instances {
					in.SetLinkDelay(0, 5*time.Second)
				}
				old := w.instances[0]
				old.SetWriteRate(0)
				old.Restart(true)
				w.until("a replica is promoted", 4500*time.Millisecond, func() bool {
					return slices.ContainsFunc(w.instances[1:], func(in *fakeredis.Instance) bool {
						return in.State().Master
					})
				})
				w.awaitNewMaster(w.groups[0], old, 1, healLimit)
			})
		})
	}
}
