package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

// lossyOutageLimit is the longest time without a master if the leader's links lose packets.
const lossyOutageLimit = 8 * time.Second

// A master crashes at the moment at which the leader's links begin to lose 40% of their packets.
// Another node takes over and remains the leader.
// It runs one seed, unless -schedules is given.
func TestLossyLeader(t *testing.T) {
	seeds := 1
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "schedules" {
			seeds = *schedules
		}
	})
	runSeeds(t, "TestLossyLeader", *firstSeed, seeds, new(stats), func(t *testing.T, seed int, brief bool, _ *stats) {
		t.Helper()
		for _, size := range []int{3, 5} {
			t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) { runLossyLeader(t, size, seed, brief) })
		}
	})
}

func runLossyLeader(t *testing.T, size, seed int, brief bool) {
	t.Helper()
	simulate(t, size, func(t *testing.T, w *harness) {
		w.brief = brief
		w.start()
		w.addRedis(2)
		w.monitorDefaultGroup(size/2 + 1)
		lossy := w.leader()
		w.breakLinks(&linkFault{
			directions: directionsBetween([]string{lossy.host}, w.allHosts()), loss: 0.4, rng: newRNG(uint64(seed)),
		})
		began := time.Now()
		w.instances[0].Crash()
		w.awaitNewMaster(w.groups[0], w.instances[0], 1, lossyOutageLimit)
		t.Logf("%v without a master", time.Since(began))
		w.leader(w.others(lossy)...)
		for range 20 {
			w.advanceCoarsely(time.Second)
			if w.leader() == lossy {
				t.Fatalf("%v is the leader again despite its lossy links", lossy)
			}
		}
	})
}

// Responses to the leader are as late as if they had been lost. The followers need not wait for their heartbeat timeout.
func TestLeaderThatGivesUpStartsTheElection(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		leader, toLeader := w.leader(), map[direction]bool{}
		for _, n := range w.others(leader) {
			toLeader[direction{n.host, leader.host}] = true
		}
		term := leader.Status().Term
		w.breakLinks(&linkFault{directions: toLeader, latency: 340 * time.Millisecond})
		w.until("an election", 490*time.Millisecond, func() bool { return w.others(leader)[0].Status().Term > term })
	})
}

// If all links between the nodes lose packets, every leader soon loses its lease. The cluster must
// keep electing leaders, and complete a failover.
func TestFailoverCompletesIfAllNodeLinksAreLossy(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		w.breakLinks(&linkFault{
			directions: directionsBetween(w.nodeHosts(), w.nodeHosts()), loss: 0.25, rng: newRNG(uint64(*firstSeed)),
		})
		w.advanceCoarsely(10 * time.Second)
		began, term := time.Now(), w.nodes[0].Status().Term
		w.instances[0].Crash()
		w.awaitNewMaster(w.groups[0], w.instances[0], 1, healLimit)
		t.Logf("%v without a master, %d elections", time.Since(began), w.nodes[0].Status().Term-term)
	})
}
