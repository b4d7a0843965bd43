package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// A master is partitioned together with one node, and possibly a replica. With a fence, it stops
// accepting writes soon after it loses its replicas. Without a fence, the split-brain lasts until
// the partition ends.
func TestFenceLimitsSplitBrainInAPartition(t *testing.T) {
	tier.Extended(t)
	for _, option := range []string{"on", "off"} {
		for _, replicas := range []int{1, 2, 3, 4} {
			if option == "off" && replicas != 2 && !tier.Long() {
				continue // one group size is enough to show the split-brain that the fence prevents
			}
			for _, leads := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %d replicas, with the leader %t", option, replicas, leads), func(t *testing.T) {
					simulate(t, 3, func(t *testing.T, w *harness) {
						w.start()
						w.addRedis(replicas)
						// The replica that stays with the master keeps acknowledging it, and is
						// never promoted.
						if replicas == 4 {
							w.instances[1].SetPriority(0)
						}
						w.monitorDefaultGroup(2, "fence", option)
						with := w.leader()
						if !leads {
							with = w.others(with)[0]
						}
						beside := w.instances[:1+(replicas-1)/2]
						w.partition(with, beside, true)
						began, both := time.Now(), time.Duration(0)
						for time.Since(began) < 20*time.Second {
							w.advance(20 * time.Millisecond)
							if w.countWritable() > 1 {
								both += 20 * time.Millisecond
							}
						}
						if w.master(w.others(with)[0]).Address == address(1) {
							t.Fatalf("the majority has no master of its own\n%s", w.describe())
						}
						most := fence.MaxLag(raftfsm.Options{DownAfter: downAfter}) + fence.Slack
						if option == "on" && both > most || option == "off" && both < 10*time.Second {
							t.Errorf(
								"the split-brain lasted %v; want at most %v with a fence, "+
									"and the whole partition without one\n%s",
								both,
								most,
								w.describe(),
							)
						}
						w.partition(with, beside, false)
						if option == "off" {
							w.discardOldMaster(beside[0], beside[1:]...)
						}
						w.converge(time.Minute)
					})
				})
			}
		}
	}
}

// When a partition ends, the nodes may reach a replica of the old master first. They quarantine
// that replica, and later the old master too, because it has accepted more writes since.
func TestReplicaOfOldMasterIsQuarantinedIfItReturnsFirst(t *testing.T) {
	tier.Extended(t)
	simulate(t, 3, func(t *testing.T, w *harness) {
		w.start()
		w.addRedis(3)
		w.monitorDefaultGroup(2)
		with, beside := w.leader(), w.instances[:2]
		old, replica := beside[0], beside[1]
		w.partition(with, beside, true)
		w.advance(20 * time.Second)

		w.partition(with, beside, false)
		for _, n := range w.nodes {
			w.redis.Drop(n.host, old.Addr())
		}
		w.until("the replica is quarantined", time.Minute, func() bool {
			return replica.State().Follows == raftfsm.QuarantineAddr
		})
		w.until("the old master is ahead of the replica", time.Minute, func() bool {
			return old.State().Offset > replica.State().Offset
		})
		for _, n := range w.nodes {
			w.redis.Heal(n.host, old.Addr())
		}
		w.discardOldMaster(old, replica)
		w.converge(time.Minute)
	})
}

// countWritable returns the number of instances that accept writes.
func (w *harness) countWritable() int {
	n := 0
	for _, in := range w.instances {
		if in.State().TakesWrites {
			n++
		}
	}
	return n
}

// partition isolates a node and some instances from all others if on is true, and reconnects them
// otherwise.
func (w *harness) partition(n *simNode, some []*fakeredis.Instance, on bool) {
	inside := map[raftfsm.Addr]bool{}
	for _, in := range some {
		inside[in.Addr()] = true
	}
	cut := w.redis.Heal
	if on {
		cut = w.redis.Drop
		w.separate([]*simNode{n}, w.others(n))
	} else {
		w.rejoin([]*simNode{n}, w.others(n))
	}
	for _, in := range w.instances {
		for _, o := range w.nodes {
			if (o == n) != inside[in.Addr()] {
				cut(o.host, in.Addr())
			}
		}
		for _, other := range w.instances {
			if inside[in.Addr()] != inside[other.Addr()] {
				cut(in.Addr().Host, other.Addr())
			}
		}
	}
}
