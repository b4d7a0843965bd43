package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// detectionLimit is how long a node may serve a state that differs from the majority's.
const detectionLimit = 90 * time.Second

// alterCommand is the deliberate fault in a node's Apply. See simNode.misapplies.
func (n *simNode) alterCommand(c *raftlogv1.Command) {
	for _, o := range c.GetSet().GetOptions() {
		if value := n.misapplies.Load(); value != 0 && o.GetName() == "parallel-syncs" {
			o.Value = strconv.FormatInt(value, 10)
		}
	}
}

// diverge raises parallel-syncs by one, and makes each of the given nodes apply another wrong value.
func (w *harness) diverge(nodes ...*simNode) {
	w.t.Helper()
	w.expectsDivergence = true
	for i, n := range nodes {
		n.misapplies.Store(int64(100 + i))
	}
	leader := w.leader()
	w.mustSendCommand(
		leader,
		"SENTINEL",
		"SET",
		"m",
		"parallel-syncs",
		strconv.Itoa(w.master(leader).Options.ParallelSyncs+1),
	)
	for _, n := range nodes {
		w.until("the fault is applied", time.Second, func() bool { return w.master(n).Options.ParallelSyncs >= 100 })
		n.misapplies.Store(0)
	}
}

// awaitRepair waits until a node is a verified voter with a new Raft ID.
func (w *harness) awaitRepair(n *simNode, formerID string, limit time.Duration) {
	w.t.Helper()
	w.until(fmt.Sprint(n, " is repaired"), limit, func() bool {
		st := n.Status()
		return st.RaftID != formerID && w.isVoter(n) && !st.Loading && !st.Integrity.VerifiedAt.IsZero()
	})
}

// divergeTwice returns a follower that has diverged again after a repair, and therefore stays diverged.
func (w *harness) divergeTwice() *simNode {
	w.t.Helper()
	n := w.others(w.leader())[0]
	id := n.Status().RaftID
	w.diverge(n)
	w.awaitRepair(n, id, detectionLimit)
	disconnected := w.subscribe(n)
	w.diverge(n)
	w.until("no further repair", detectionLimit, func() bool { return n.Status().Integrity.RepairNeedsOperator })
	w.until("the subscriber is disconnected", time.Second, func() bool { return isClosed(disconnected) })
	return n
}

// subscribe waits for failovers on a node's Sentinel port. The channel is closed with the connection.
func (w *harness) subscribe(n *simNode) chan struct{} {
	w.t.Helper()
	conn, err := w.net.From("10.2.0.1")(w.t.Context(), "tcp", n.host+":26379")
	if err == nil {
		_, err = io.WriteString(conn, "SUBSCRIBE +switch-master\r\n")
	}
	if err != nil {
		w.t.Fatal(err)
	}
	closed := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		_ = conn.Close()
		close(closed)
	}()
	return closed
}

// wantFindings checks the codes of the findings about the nodes' states in a node's status.
func (w *harness) wantFindings(via *simNode, healthy bool, want ...string) {
	w.t.Helper()
	status, err := sentinelv1.NewClusterServiceClient(via.API()).
		GetStatus(w.t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	var got []string
	for _, f := range status.GetVerdict().GetFindings() {
		if strings.HasPrefix(f.GetCode(), "node_") || strings.HasPrefix(f.GetCode(), "state_") {
			got = append(got, f.GetCode())
		}
	}
	if !slices.Equal(got, want) || status.GetHealthy() != healthy {
		w.t.Errorf("%v: got healthy %t with %v and problems %q; want %t with %v", via, status.GetHealthy(), got,
			status.GetProblems(), healthy, want)
	}
}

func TestDivergedNodeRepairsItself(t *testing.T) {
	for _, role := range []string{"leader", "drained follower"} {
		t.Run(role, func(t *testing.T) {
			threeNodes(t, func(t *testing.T, w *harness) {
				n := w.leader()
				if role != "leader" {
					n = w.others(n)[0]
					_, err := sentinelv1.NewClusterServiceClient(n.API()).DrainNode(t.Context(),
						&sentinelv1.DrainNodeRequest{Node: n.String(), Reason: "new disk"})
					if err != nil {
						t.Fatal(err)
					}
				}
				id := n.Status().RaftID
				w.diverge(n)
				wrongAt := w.master(n).Revision
				w.awaitRepair(n, id, detectionLimit)

				if got := w.master(n).Options.ParallelSyncs; got != 2 {
					t.Errorf("the repaired node has parallel-syncs %d; want 2", got)
				}
				if drained := n.State().Drained(n.Status().RaftID); drained != (role != "leader") {
					t.Errorf("got drained %t after the repair; want it unchanged", drained)
				}
				if m := w.master(n); m.Revision <= wrongAt {
					t.Errorf(
						"the master still has revision %d; want a new one, so that watches are corrected",
						m.Revision,
					)
				}
				aside := n.Status().Integrity.SetAside
				if _, err := os.Stat(filepath.Join(aside, logFile)); err != nil {
					t.Errorf("the former log was not kept: %v", err)
				}
				if events := w.events(n, raftfsm.EventNodeRepaired); len(events) != 1 ||
					!strings.Contains(events[0].Detail, aside) {
					t.Errorf("got the events %+v; want one that names %s", events, aside)
				}
				if role == "leader" {
					w.advanceCoarsely(15 * time.Second) // Let the new leader probe and examine the instances.
					w.wantFindings(w.others(n)[0], true, "node_repaired")
				}
			})
		})
	}
}

// The log is never quiet, so the nodes can only agree on the index of a Mark.
func TestDivergenceIsFoundInABusyCluster(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(_ *testing.T, w *harness) {
		leader := w.leader()
		n := w.others(leader)[0]
		id := n.Status().RaftID
		w.diverge(n)
		changes := 0
		w.until("the node is removed", detectionLimit, func() bool {
			changes++
			w.mustSendCommand(leader, "SENTINEL", "SET", "m", "failover-timeout", strconv.Itoa(60000+changes))
			w.advanceCoarsely(300 * time.Millisecond)
			return !leader.State().IsVoter(id)
		})
		w.awaitRepair(n, id, 15*time.Second)
	})
}

func TestNodesAreRepairedOneAtATime(t *testing.T) {
	tier.Extended(t)
	simulate(t, 5, func(t *testing.T, w *harness) {
		w.start()
		w.addRedis(2)
		w.monitorDefaultGroup(3)
		leader := w.leader()
		nodes := w.others(leader)[:2]
		ids := []string{nodes[0].Status().RaftID, nodes[1].Status().RaftID}
		w.diverge(nodes...)
		for i, n := range nodes {
			w.awaitRepair(n, ids[i], detectionLimit)
		}
		for _, s := range w.checker.oracle.states[w.master(leader).Revision:] {
			if s.Voters() < 4 {
				t.Fatalf("index %d has %d voters; want at least 4", s.Index(), s.Voters())
			}
		}
	})
}

// The node stays out of service, also after a restart, but the cluster still needs its vote.
func TestDivergedNodeKeepsVoting(t *testing.T) {
	tier.LongOnly(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		n := w.divergeTwice()
		id, leader := n.Status().RaftID, w.leader()
		third := w.others(n, leader)[0]
		w.wantFindings(leader, false, "node_not_repaired", "node_repaired")
		w.fillLog(entriesForSnapshot) // A snapshot makes the wrong state survive a restart.
		w.advanceCoarsely(snapshotDelay)

		// Only the diverged node gets the leader's last entry, so no other node can win the election.
		third.halt()
		w.mustSendCommand(leader, "SENTINEL", "SET", "m", "failover-timeout", "12345")
		leader.crash()
		n.restart()
		third.start()
		w.until("the correct node leads", 15*time.Second, func() bool { return third.Status().Role == "leader" })
		w.mustSendCommand(third, "SENTINEL", "SET", "m", "down-after-milliseconds", "900")
		if o := w.master(third).Options; o.FailoverTimeout != 12345*time.Millisecond {
			t.Errorf("the new leader has failover-timeout %v; want the acknowledged change", o.FailoverTimeout)
		}

		w.instances[0].Crash()
		w.until("a failover", 15*time.Second, func() bool { return w.master(third).Address != address(1) })
		leader.start()
		w.advanceCoarsely(2 * time.Minute)
		if _, err := w.lookup(n); err == nil || !strings.HasPrefix(err.Error(), "LOADING") || n.Status().RaftID != id {
			t.Errorf("got the lookup error %v and Raft ID %s; want LOADING and %s", err, n.Status().RaftID, id)
		}
		_, err := sentinelv1.NewClusterServiceClient(third.API()).TransferLeadership(t.Context(),
			&sentinelv1.TransferLeadershipRequest{Node: n.String()})
		if err == nil || !strings.Contains(err.Error(), "has diverged") {
			t.Errorf("a transfer to the diverged node: got %v; want a refusal", err)
		}
	})
}

// A fault in Apply changes only the memory, so a restart rebuilds the correct state from the log.
func TestNodeServesAgainIfItsStateIsCorrectAfterARestart(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(_ *testing.T, w *harness) {
		n := w.divergeTwice()
		n.restart()
		w.until("the node serves", 10*time.Second, func() bool { return !n.Status().Loading })
	})
}

// expectDispute waits for a dispute, and checks that it costs no availability and writes nothing more.
func (w *harness) expectDispute(states int, warnings ...string) {
	w.t.Helper()
	w.until("a dispute", detectionLimit, func() bool {
		return !slices.ContainsFunc(
			w.nodes,
			func(n *simNode) bool { return len(n.Status().Integrity.Disputed) != states },
		)
	})
	index := w.state().Index()
	w.advanceCoarsely(2 * time.Minute)
	for _, n := range w.nodes {
		if _, err := w.lookup(n); err != nil || n.State().Index() != index {
			w.t.Errorf("%v: got %v at index %d; want an address at index %d", n, err, n.State().Index(), index)
		}
		w.wantFindings(n, false, append([]string{"state_disputed"}, warnings...)...)
	}
}

func TestAllNodesKeepServingWithoutAMajority(t *testing.T) {
	tier.LongOnly(t)
	threeNodes(t, func(_ *testing.T, w *harness) {
		wrong := w.others(w.leader())
		w.diverge(wrong...)
		w.expectDispute(3)

		// With a correct state on one more node, the remaining node is repaired.
		id := wrong[1].Status().RaftID
		wrong[0].restart()
		w.awaitRepair(wrong[1], id, 20*time.Second)
		for _, n := range w.nodes {
			w.until("the dispute ends", time.Second, func() bool { return n.Status().Integrity.Disputed == nil })
		}
	})
}

// A diverged leader must not outvote a correct node by passing its state on.
func TestCopiedStateIsNoSecondVoice(t *testing.T) {
	tier.LongOnly(t)
	for name, pass := range map[string]func(w *harness, to *simNode){
		"adoption": func(w *harness, to *simNode) {
			defer failDisk(errKilled)(w, target{node: to})()
			w.mustSendCommand(w.leader(), "SENTINEL", "SET", "m", "failover-timeout", "12345")
			w.advance(3 * time.Second)
		},
		"snapshot and restart": func(w *harness, to *simNode) {
			to.halt()
			w.fillLog(entriesForCompaction)
			w.advanceCoarsely(snapshotDelay)
			to.start()
			w.until("the snapshot arrives", 10*time.Second, func() bool { return to.State().Index() == w.state().Index() })
			to.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeNodes(t, func(_ *testing.T, w *harness) {
				leader := w.leader()
				w.diverge(leader)
				pass(w, w.others(leader)[0])
				w.expectDispute(2)
			})
		})
	}
}

// rewriteOption changes the value of an option in the log of a stopped node. The entries then have no
// checksum, like those of a release before v0.16.0.
func (n *simNode) rewriteOption(option, old, wrong string) error {
	store, err := raftboltdb.NewBoltStore(filepath.Join(n.dir, logFile))
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	for index := uint64(1); index <= last && err == nil; index++ {
		var entry raft.Log
		if err = store.GetLog(index, &entry); err == nil {
			// Other entries can have the same digits by chance, for example in the cluster ID.
			if bytes.Contains(entry.Data, []byte(option)) {
				entry.Data = bytes.ReplaceAll(entry.Data, []byte(old), []byte(wrong))
			}
			entry.Extensions = nil
			err = store.StoreLog(&entry)
		}
	}
	return errors.Join(err, store.Close())
}

// A new member replays the leader's log, and gets its wrong entries too if they have no checksum.
func TestCopiedLogOfAnOlderReleaseIsNoSecondVoice(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		w.expectsDivergence = true
		wrong := w.leader()
		correct, repaired := w.others(wrong)[0], w.others(wrong)[1]
		correct.halt()
		// The longer log makes the node with the wrong entry win the next election.
		w.mustSendCommand(wrong, "SENTINEL", "SET", "m", "parallel-syncs", "2")
		wrong.crash()
		repaired.crash()
		err := errors.Join(
			wrong.rewriteOption("failover-timeout", "60000", "70000"),
			os.Remove(filepath.Join(repaired.dir, logFile)),
		)
		if err != nil {
			t.Fatal(err)
		}
		w.revive(w.nodes...)
		w.until("the repair", 15*time.Second, func() bool { return !repaired.Status().Integrity.RepairedAt.IsZero() })
		w.expectDispute(2, "node_repaired")
	})
}

func TestDamagedNodeWaitsForAMajority(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		leader := w.leader()
		n, third := w.others(leader)[0], w.others(leader)[1]
		id := n.Status().RaftID
		n.halt()
		third.halt()
		if _, err := flipStable(termKey)(n, newRNG(1)); err != nil {
			t.Fatal(err)
		}
		n.damaged = true
		n.start()
		w.advanceCoarsely(time.Minute)
		st := n.Status()
		if in := st.Integrity; in.DamagedFile != filepath.Join(n.dir, logFile) || in.RepairObstacle == "" ||
			!st.Loading || st.RaftID != id {
			t.Errorf("got %+v; want a damaged log, an obstacle and no repair", st)
		}
		if id := leader.Status().LeaderID; id != "" {
			t.Errorf("%s was elected with the vote of a damaged node", id)
		}
		third.start()
		w.awaitRepair(n, id, 15*time.Second)
	})
}

func TestIdleClusterIsVerifiedWithoutWriting(t *testing.T) {
	tier.LongOnly(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		w.advanceCoarsely(time.Minute)
		index, n := w.state().Index(), w.others(w.leader())[0]
		n.restart()
		w.until(
			"the node is verified",
			5*time.Second,
			func() bool { return n.Status().Integrity.VerifiedIndex >= index },
		)
		w.advanceCoarsely(time.Minute)
		index, began := w.state().Index(), time.Now()
		w.advanceCoarsely(11 * time.Minute)
		for _, n := range w.nodes {
			if st := n.Status(); st.CommitIndex != index || st.Integrity.VerifiedAt.Before(began) {
				t.Errorf("%v: got index %d, verified at %v; want %d, and a time after %v", n, st.CommitIndex,
					st.Integrity.VerifiedAt, index, began)
			}
		}
	})
}
