package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// aheadLimit is how long a node may serve lost changes after it has returned to the cluster.
const aheadLimit = 5 * time.Second

// awaitFinding waits until the status of every running node has a finding with a code and a text.
func (w *harness) awaitFinding(code, text string) {
	w.t.Helper()
	for _, n := range w.alive() {
		w.until(fmt.Sprint(n, " reports ", code), 20*time.Second, func() bool {
			w.advance(100 * time.Millisecond)
			status, _ := sentinelv1.NewClusterServiceClient(n.API()).
				GetStatus(w.t.Context(), &sentinelv1.GetStatusRequest{})
			return slices.ContainsFunc(status.GetVerdict().GetFindings(), func(f *sentinelv1.Finding) bool {
				return f.GetCode() == code && strings.Contains(f.GetText(), text)
			})
		})
	}
}

// changeOptions commits a number of changes.
func (w *harness) changeOptions(changes int) {
	w.t.Helper()
	for range changes {
		w.mustSendCommand(w.leader(), "SENTINEL", "SET", "m", "failover-timeout",
			strconv.FormatUint(60000+w.state().Index(), 10))
	}
}

// restartLeader causes a number of elections.
func (w *harness) restartLeader(times int) {
	w.t.Helper()
	for range times {
		w.leader().restart()
		w.advance(3 * time.Second)
	}
}

// loseChanges lets two of three nodes commit the changes that commit makes. It then crashes one of
// them, and rolls the other back, which elects a leader together with the third node. It returns the
// crashed node. beforeElection runs while all nodes are down.
func (w *harness) loseChanges(commit, beforeElection func()) (ahead *simNode) {
	w.t.Helper()
	nodes := w.nodesLeaderFirst()
	ahead, old, down := nodes[0], nodes[1], nodes[2]
	down.crash()
	im := w.takeImage(old)
	commit()
	w.advance(2 * time.Second)
	ahead.crash()
	restored := w.restore(old, im)
	beforeElection()
	w.revive(restored, down)
	w.until("a leader without the changes", 10*time.Second, func() bool { return w.losses.count == 1 })
	return ahead
}

// bringBack starts a node that is ahead of the log. It checks that no node keeps serving lost changes,
// that all nodes reach the same state, and that the cluster reports the loss.
func (w *harness) bringBack(ahead *simNode) {
	w.t.Helper()
	ahead.start()
	w.advance(aheadLimit)
	w.until("all nodes are intact voters", detectionLimit, func() bool {
		w.advance(100 * time.Millisecond)
		for _, n := range w.nodes {
			master, err := w.lookup(n)
			if w.checkInvariants(); err == nil && n.ahead {
				w.t.Fatalf("%v has lost changes, and returns the master %s\n%s", n, master, w.describe())
			}
		}
		return w.membershipProblem() == ""
	})
	w.checkFinalState()
	w.awaitFinding("committed_changes_lost", "")
}

// The new leader's log may be shorter or longer than the state of the returning node. Its term may
// be the same as that of the lost entries. If it is lower, the returning node can be elected, and the
// two other nodes are then ahead of the log.
func TestNodeAheadOfARolledBackMajorityRepairsItself(t *testing.T) {
	tier.LongOnly(t)
	for name, tt := range map[string]struct{ lostElections, lostChanges, laterChanges, laterElections int }{
		"shorter log":                       {0, 100, 0, 0},
		"longer log":                        {0, 3, 50, 0},
		"same term, shorter log":            {1, 100, 0, 0},
		"same term, longer log":             {1, 3, 50, 0},
		"same term, longer log, new leader": {1, 3, 50, 1},
		"lower term":                        {3, 100, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			threeNodes(t, func(_ *testing.T, w *harness) {
				ahead := w.loseChanges(func() {
					w.restartLeader(tt.lostElections)
					w.changeOptions(tt.lostChanges)
				}, func() {})
				w.instances[0].Crash()
				w.awaitNewMaster(w.groups[0], w.instances[0], 0, 20*time.Second)
				w.changeOptions(tt.laterChanges)
				w.restartLeader(tt.laterElections)
				w.bringBack(ahead)
				w.instances[0].Restart(false)
				w.converge(30 * time.Second)
			})
		})
	}
}

// Both majorities have used the same term, and the returning node wins the election with its longer log.
// Raft then appends that node's last entries to the other logs, because index and term match.
func TestReturningNodeIsElectedWithLostEntriesOfTheSameTerm(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(_ *testing.T, w *harness) {
		ahead := w.loseChanges(func() {
			w.restartLeader(1)
			w.changeOptions(100)
		}, func() {})
		w.instances[0].Crash()
		w.awaitNewMaster(w.groups[0], w.instances[0], 0, 20*time.Second)
		w.advance(2 * time.Second)
		leader := w.leader()
		follower := w.others(ahead, leader)[0]
		// The leader stores an entry that it cannot commit, so the two logs end at different indexes.
		follower.crash()
		w.submit(setTimeout("m", time.Hour), leader)
		w.advance(100 * time.Millisecond)
		leader.crash()
		w.revive(ahead, follower)
		w.leader()
		w.bringBack(leader)
		w.instances[0].Restart(false)
		w.converge(30 * time.Second)
	})
}

// The rolled-back state names a former master. The real master must be adopted or the group held, and
// the writes since the lost failover must survive.
func TestRolledBackMajorityKeepsTheDataOfALostFailover(t *testing.T) {
	tier.Extended(t)
	nothing := func(*fakeredis.Instance) {}
	crash, hang, resume := (*fakeredis.Instance).Crash, (*fakeredis.Instance).Hang, (*fakeredis.Instance).Resume
	restart := func(in *fakeredis.Instance) { in.Restart(false) }
	for name, tt := range map[string]struct {
		// These act on the former master: to cause the failover, after the failover, while all nodes
		// are down, and after the rolled-back majority has run for a while.
		fail, afterFailover, beforeElection, later func(*fakeredis.Instance)
		mayHold                                    bool
	}{
		"former master is a replica":       {crash, restart, nothing, nothing, false},
		"former master is dead":            {crash, nothing, nothing, nothing, true},
		"former master restarts":           {crash, nothing, restart, nothing, true},
		"frozen master returns first":      {hang, nothing, resume, nothing, true},
		"frozen master returns afterwards": {hang, nothing, nothing, resume, true},
	} {
		t.Run(name, func(t *testing.T) {
			threeNodes(t, func(t *testing.T, w *harness) {
				g, former := w.groups[0], w.instances[0]
				var promoted *fakeredis.Instance
				ahead := w.loseChanges(func() {
					tt.fail(former)
					w.awaitNewMaster(g, former, 0, 10*time.Second)
					promoted = w.masterOf(g)
					tt.afterFailover(former)
					w.advance(15 * time.Second)
					promoted.Write(100_000)
				}, func() { tt.beforeElection(former) })
				had := promoted.State()
				w.advance(15 * time.Second)
				tt.later(former)
				w.advance(15 * time.Second)
				w.bringBack(ahead)
				w.advanceCoarsely(failoverTimeout)

				if has := promoted.State(); !has.Master || has.ReplID != had.ReplID || has.Keys < had.Keys {
					t.Fatalf("the real master has %+v; want it to remain %+v\n%s", has, had, w.describe())
				}
				for _, n := range w.nodes {
					if m := w.master(n); m.Address != promoted.Addr() && (m.Hold == nil || !tt.mayHold) {
						t.Fatalf("%v has the master %s; want %s\n%s", n, m.Address, promoted.Addr(), w.describe())
					}
				}
			})
		})
	}
}

// A majority still has all entries, so the node only has to catch up.
func TestRolledBackNodeCatchesUp(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		old := w.leader()
		im := w.takeImage(old)
		w.instances[0].Crash()
		w.awaitNewMaster(w.groups[0], w.instances[0], 0, 10*time.Second)
		w.advance(time.Second)
		n := w.restore(old, im)
		n.start()
		w.converge(10 * time.Second)
		w.checkFinalState()
		if id := n.Status().RaftID; id != im.raftID || w.losses.count > 0 {
			t.Errorf("got the Raft ID %s and %d losses; want %s and none", id, w.losses.count, im.raftID)
		}
	})
}

func TestNodeRolledBackPastItsRepairJoinsAgain(t *testing.T) {
	threeNodes(t, func(_ *testing.T, w *harness) {
		old := w.others(w.leader())[0]
		im := w.takeImage(old)
		damage(flipStable(termKey))(w, target{node: old, rng: newRNG(1)})()
		w.awaitRepair(old, im.raftID, 20*time.Second)
		n := w.restore(old, im)
		n.start()
		w.awaitRepair(n, im.raftID, time.Minute)
		w.until("the former member is gone", time.Second, func() bool { return w.membershipProblem() == "" })
		w.converge(10 * time.Second)
	})
}

// The copy records a repair within the hour, so the node waits for an operator.
func TestOtherNodesGiveTheFixForARestoredNodeThatCannotJoin(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		leader := w.leader()
		n := w.others(leader)[0]
		id := n.Status().RaftID
		damage(flipStable(termKey))(w, target{node: n, rng: newRNG(1)})()
		w.awaitRepair(n, id, 20*time.Second)
		im := w.takeImage(n)
		n = w.replace(n, n.host)
		n.start()
		w.awaitRepair(n, im.raftID, time.Minute)
		n = w.restore(n, im)
		n.start()
		w.advanceCoarsely(30 * time.Second)
		status, err := sentinelv1.NewClusterServiceClient(leader.API()).
			GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
		if !slices.ContainsFunc(status.GetVerdict().GetFindings(), func(f *sentinelv1.Finding) bool {
			return f.GetNodeId() == n.String() && strings.Contains(f.GetAdvice(), "empty its data directory")
		}) {
			t.Errorf("got %v, %v; want the advice to empty the directory of %v", status.GetVerdict(), err, n)
		}
		w.replaceNodesThatWaitForAnOperator()
		w.until("all nodes are voters", time.Minute, func() bool { return w.membershipProblem() == "" })
	})
}

// The returning node has joined after the snapshots of the others were taken, so they know only its predecessor.
func TestNodeThatARolledBackMajorityDoesNotKnowReportsTheLoss(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(_ *testing.T, w *harness) {
		leader := w.leader()
		joined, other := w.others(leader)[0], w.others(leader)[1]
		leaderImage, otherImage := w.takeImage(leader), w.takeImage(other)
		formerID := joined.Status().RaftID
		joined = w.replace(joined, joined.host)
		joined.start()
		w.awaitRepair(joined, formerID, time.Minute)
		w.advance(2 * time.Second)
		for _, n := range []*simNode{joined, leader, other} {
			n.crash()
		}
		w.revive(w.restore(leader, leaderImage), w.restore(other, otherImage))
		w.leader()
		joined.start()
		w.awaitFinding("committed_changes_lost", "")
		w.converge(time.Minute)
	})
}
