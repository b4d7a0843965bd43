package executor

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCrashFailover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		all[2].SetLag(100) // the other replica has newer data
		all[0].Write(100)
		w.pass(100 * time.Millisecond)
		all[0].Crash()
		w.until("switched", 3*time.Second, func() bool { return w.master().Address == addr(2) })
		w.until("converged", 10*time.Second, w.converged)
		f := w.last()
		if f.Outcome != raftfsm.OutcomeCompleted || f.Kind != raftfsm.KindAutomatic {
			t.Errorf("outcome %v kind %v; want outcome %v and kind %v", f.Outcome, f.Kind, raftfsm.OutcomeCompleted,
				raftfsm.KindAutomatic)
		}
		if took := f.SwitchedAtMs - f.ODownAtMs; took > 15 {
			t.Errorf("from objectively down to the switch: %d ms; want at most 15", took)
		}
		if got, want := stepNames(f), []string{
			"fence", "promote", "switch", "save", "repoint",
		}; !slices.Equal(got, want) {
			t.Errorf("steps %v, want %v", got, want)
		}
		if n := w.begins(); n != 1 {
			t.Errorf("got %d failovers; want 1", n)
		}
		if c := f.Candidates; len(c) != 2 || !c[0].Chosen || c[1].Rejection == "" {
			t.Errorf("candidates %+v; want two, the first one chosen and the second one rejected", c)
		}
		if f.Loss.Kind != raftfsm.LossUnknown { // its last INFO is older than what was written since
			t.Errorf("loss %+v of %+v by %+v; want %v", f.Loss, f, w.master().Instances, raftfsm.LossUnknown)
		}
	})
}

func TestOldMasterReturnsAndIsDemoted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("converged", 10*time.Second, w.converged)
		w.pass(30 * time.Second)
		all[0].Restart(true)
		w.until("demoted", 3*time.Second, func() bool { return !all[0].State().Master })
		w.until("converged", 5*time.Second, w.converged)
		if all[1].State().Empty {
			t.Error("the data is gone")
		}
		if n := w.begins(); n != 1 {
			t.Errorf("got %d failovers; want 1", n)
		}
	})
}

func TestNewLeaderDemotesReturningOldMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		end := w.lead("a", nil)
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("converged", 10*time.Second, w.converged)
		end()
		w.lead("b", nil)
		all[0].Restart(false)
		w.until("demoted", 3*time.Second, func() bool { return !all[0].State().Master })
		w.until("converged", 5*time.Second, w.converged)
		if m := w.master(); m.Hold != nil {
			t.Errorf("held: %s; want no hold", m.Hold.Reason)
		}
	})
}

// The old master keeps accepting writes behind a partition. They are lost, and are counted exactly
// when it is seen again.
func TestLostWritesOfPartitionedMasterAreCountedExactly(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "keep-lost-writes", "off")
		w.lead("a", nil)
		w.pass(6 * time.Second)
		for _, r := range all[1:] {
			r.SetLinkDelay(0, 4*time.Second) // keeps the failover open until the old master is back
		}
		all[2].CutLink(true)
		all[0].Drop()
		for _, r := range all[1:] {
			r.CutLink(true)
		}
		all[0].Write(4321)
		w.until("switched", 5*time.Second, func() bool { return w.master().Address != addr(1) })
		all[0].Heal()
		w.until("demoted", 5*time.Second, func() bool { return !all[0].State().Master })
		for _, r := range all {
			r.CutLink(false)
		}
		w.until("converged", 20*time.Second, w.converged)
		if f := w.last(); f.Loss.Kind != raftfsm.LossExact || f.Loss.Bytes != 4321 {
			t.Errorf("loss %+v; want %v and 4321 bytes", f.Loss, raftfsm.LossExact)
		}
	})
}

func TestNeverSyncedReplicaIsNotPromoted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(0)
		r := w.net.Add(addr(2).String())
		r.SetLinkDelay(0, time.Hour)
		r.Replicate(addr(1))
		r.Restart(true)
		w.lead("a", nil)
		w.pass(30 * time.Second)
		if _, known := w.master().Instance(addr(2)); !known {
			t.Fatal("the replica is not known")
		}
		all[0].Crash()
		w.pass(20 * time.Second)
		if !w.master().IsODown() {
			t.Fatal("not objectively down")
		}
		if got := w.commands(); len(got) != 0 || w.begins() != 0 {
			t.Errorf("got commands %v and %d failovers; want no command and no failover", got, w.begins())
		}
	})
}

func TestAnotherReplicaTakesOverIfPromotedCandidateDies(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.pass(time.Second)
		all[2].SetLag(10)
		all[0].Write(10)
		w.pass(time.Second)
		var died atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterPromote && died.CompareAndSwap(false, true) {
				all[1].Crash()
				<-time.After(time.Millisecond)
			}
		})
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("a second epoch", 10*time.Second, func() bool { return w.master().Epoch >= 1 })
		w.until("the surviving replica is the master", 10*time.Second, func() bool {
			return w.master().Address == addr(3) && w.master().Failover == nil
		})
		all[1].Restart(false)
		all[0].Restart(false)
		w.until("converged", 20*time.Second, w.converged)
		if m := w.master(); m.Epoch < 2 || m.Address != addr(3) {
			t.Errorf("epoch %d at %s; want epoch at least 2 and master %v", m.Epoch, m.Address, addr(3))
		}
	})
}

func TestCandidateRefusesAndAnotherTakesItsPlace(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[2].SetPriority(200)
		w.lead("a", nil)
		w.pass(11 * time.Second)
		all[1].Deny("replicaof", "slaveof")
		all[0].Crash()
		w.until("switched", 5*time.Second, func() bool { return w.master().Address == addr(3) })
		f := w.master().Failover
		if f == nil || f.Replaces == 0 || f.Epoch != 2 {
			t.Errorf("failover %+v; want epoch 2, and that it replaces another", f)
		}
		if took := f.SwitchedAtMs - f.ODownAtMs; took > 60 {
			t.Errorf("another candidate took %d ms; want at most 60", took)
		}
	})
}

func TestFailoverIsAbortedIfMasterRecoversBeforeSwitch(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		var once atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterPromote && once.CompareAndSwap(false, true) {
				all[0].Resume()
				<-time.After(2 * time.Second)
			}
		})
		w.pass(6 * time.Second)
		all[0].Hang()
		w.until("a failover that ended", 20*time.Second, func() bool { return len(w.master().History) > 0 })
		if f := w.last(); f.Outcome != raftfsm.OutcomeAborted || f.Switched {
			t.Errorf("outcome %v: %s; want outcome %v and no switch", f.Outcome, f.EndReason, raftfsm.OutcomeAborted)
		}
		w.until("the candidate is demoted", 10*time.Second, w.converged)
		if m := w.master(); m.Address != addr(1) || m.Hold != nil {
			t.Errorf("master %s hold %+v; want master %v and no hold", m.Address, m.Hold, addr(1))
		}
	})
}

func TestParallelSyncsAreRespected(t *testing.T) {
	for _, limit := range []string{"1", "2"} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(5, "parallel-syncs", limit)
			for _, r := range all[1:] {
				r.SetLinkDelay(time.Second, 0)
			}
			w.lead("a", nil)
			w.pass(6 * time.Second)
			all[0].Crash()
			most := 0
			w.until("converged", 60*time.Second, func() bool {
				busy := 0
				for _, r := range all[1:] {
					if s := r.State(); w.master().Address != addr(1) && !s.Master &&
						s.Follows == w.master().Address && !s.LinkUp {
						busy++
					}
				}
				most = max(most, busy)
				return w.converged()
			})
			if want := int(limit[0] - '0'); most != want {
				t.Errorf("parallel-syncs %s: %d at a time; want %v", limit, most, want)
			}
			if f := w.last(); f.Outcome != raftfsm.OutcomeCompleted {
				t.Errorf("outcome %v; want %v", f.Outcome, raftfsm.OutcomeCompleted)
			}
		})
	}
}

func TestPausedMasterIsNotTouched(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		until := time.Now().Add(time.Minute)
		w.must(&raftlogv1.Command{
			Op: &raftlogv1.Command_Pause{
				Pause: &raftlogv1.Pause{Name: "m", Reason: "test", UntilMs: until.UnixMilli()},
			},
		})
		all[0].Crash()
		w.pass(30 * time.Second)
		if got := w.commands(); len(got) != 0 || w.begins() != 0 {
			t.Errorf("got commands %v and %d failovers; want no command and no failover", got, w.begins())
		}
		w.pass(29900*time.Millisecond - time.Since(until.Add(-30*time.Second))%time.Second)
		w.until("resumed and switched", 3*time.Second, func() bool {
			return w.master().Pause == nil && w.master().Address != addr(1)
		})
	})
}

// An operator's change during a pause is not undone on the basis of readings from before it.
func TestReplicaPromotedInAPauseKeepsItsWrites(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "test"}}})
		w.pass(100 * time.Millisecond)
		w.replicaOfManually(all[1], "NO", "ONE")
		all[1].SetWriteRate(1000)
		w.pass(time.Second)
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m"}}})
		w.until("held", 30*time.Second, func() bool { return w.master().Hold != nil })
		if !all[1].State().Master {
			t.Error("the promoted replica was demoted, and lost its writes")
		}
	})
}

func TestForcedFailoverOfAHealthyMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		w.mu.Lock()
		o := &leadership{member: w.nodes["a"], term: w.term}
		w.mu.Unlock()
		e, err := New(Options{
			Cluster: o, Fleet: o.fleet, Log: w.log, Dial: noDial, LookupHost: w.lookUp,
			VotersReaching: w.votersReaching,
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.Begin(t.Context(),
			failover.Order{
				Master: "m", To: addr(9), Kind: raftfsm.KindForced, OperationID: "op-0", Actor: "ann",
			}); err == nil {
			t.Error("a foreign instance was accepted")
		}
		res, err := e.Begin(t.Context(),
			failover.Order{Master: "m", To: addr(3), Kind: raftfsm.KindForced, OperationID: "op-1", Actor: "ann"})
		if err != nil {
			t.Fatal(err)
		}
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		again, err := e.Begin(t.Context(),
			failover.Order{Master: "m", To: addr(3), Kind: raftfsm.KindForced, OperationID: "op-1", Actor: "ann"})
		if err != nil || again.Epoch != res.Epoch || w.master().Address != addr(3) {
			t.Errorf("repeated: %+v %v; want epoch %v and master %v", again, err, res.Epoch, addr(3))
		}
	})
}

func TestUnconfirmedVotesStartNoFailover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[0].Crash()
		w.mu.Lock()
		w.leader = "c" // some node must accept the reports
		w.silent["b"], w.silent["c"] = true, true
		w.mu.Unlock()
		w.pass(3 * time.Second)
		w.lead("a", nil)
		w.pass(10 * time.Second)
		if !w.master().IsODown() || w.begins() != 0 || len(w.commands()) != 0 {
			t.Fatalf("with old votes: %d failovers, %v; want ODOWN, no failover and no command",
				w.begins(), w.commands())
		}
		w.mu.Lock()
		w.silent["b"] = false
		w.mu.Unlock()
		w.until("switched", time.Second, func() bool { return w.master().Address != addr(1) })
	})
}

func TestManuallyPromotedMasterIsAdopted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		w.replicaOfManually(all[1], "NO", "ONE")
		w.replicaOfManually(all[0], addr(2).Host, "6379")
		w.replicaOfManually(all[2], addr(2).Host, "6379")
		w.until("adopted", 20*time.Second, func() bool { return w.master().Address == addr(2) })
		w.until("converged", 20*time.Second, w.converged)
		if w.begins() != 0 {
			t.Errorf("got %d failovers; want 0", w.begins())
		}
	})
}

func TestNewLeaderHoldsGroupWithTwoMasters(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.replicaOfManually(all[1], "NO", "ONE")
		w.pass(15 * time.Second)
		w.lead("a", nil)
		w.until("held", 20*time.Second, func() bool { return w.master().Hold != nil })
		w.pass(30 * time.Second)
		if !all[1].State().Master {
			t.Error("the second master was demoted, although the group is held")
		}
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Enforce: true}}})
		w.until("enforced", 20*time.Second, w.converged)
	})
}

func TestMisconfiguredReplicaIsRepointed(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(20 * time.Second)
		w.replicaOfManually(all[1], "NO", "ONE")
		w.until("demoted", 30*time.Second, w.converged)
		other := w.net.Add("10.0.9.9:6379")
		other.Write(5)
		w.replicaOfManually(all[2], "10.0.9.9", "6379")
		w.until("replicating from the other master", time.Second, func() bool { return all[2].State().LinkUp })
		w.until("repointed", 30*time.Second, w.converged)
		if got := w.net.Instance(other.Addr()).State(); !got.Master {
			t.Error("a foreign instance was reconfigured")
		}
	})
}

func TestMasterTurnedReplicaIsPromotedAgain(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(20 * time.Second)
		w.replicaOfManually(all[0], "10.0.9.9", "6379") // no server has that address
		w.until("restored", 30*time.Second, func() bool { return all[0].State().Master && w.converged() })
		if w.master().Address != addr(1) || w.begins() != 0 {
			t.Errorf("master %s, %d failovers; want master %v and no failover", w.master().Address, w.begins(), addr(1))
		}
	})
}

func TestLeaderThatCannotReachMasterTransfersLeadership(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		end := w.lead("a", nil)
		defer end()
		w.pass(6 * time.Second)
		w.net.Drop("a", all[0].Addr())
		w.until("handed over", 10*time.Second, func() bool { return slices.Equal(w.offered(), []string{"b"}) })
		if w.begins() != 0 || len(w.commands()) != 0 {
			t.Errorf("got %d failovers, %v; want no failover and no command", w.begins(), w.commands())
		}
	})
}

// Nothing but the wait itself wakes an idle group, and its scans are too far apart to count as consecutive
// checks.
func TestLeaderThatCannotReachReplicaOfIdleGroupTransfersLeadership(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		end := w.lead("a", nil)
		defer end()
		w.pass(20 * time.Second)
		w.net.Drop("a", all[1].Addr())
		w.until("a vote", 5*time.Second, func() bool { return len(w.master().Votes) == 1 })
		w.until("a transfer", 5*time.Second, func() bool { return slices.Equal(w.offered(), []string{"b"}) })
	})
}

// A replica is not repointed to a master that most nodes cannot reach, because that master may be about to
// be replaced. The vote of a single node delays nothing.
func TestRepointingNeedsAMajorityThatReachesTheMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "quorum", "3")
		w.lead("a", nil)
		w.pass(20 * time.Second)
		w.net.Drop("b", all[0].Addr())
		w.net.Drop("c", all[0].Addr())
		w.until("two votes", 5*time.Second, func() bool { return len(w.master().Votes) == 2 })
		w.replicaOfManually(all[1], "NO", "ONE")
		w.pass(20 * time.Second)
		if !all[1].State().Master {
			t.Error("the instance was demoted while the master was in doubt")
		}
		w.net.Heal("c", all[0].Addr())
		w.until("demoted", 20*time.Second, func() bool { return !all[1].State().Master })
		if len(w.master().Votes) != 1 {
			t.Errorf("got the votes %v; want that of node b", w.master().Votes)
		}
	})
}
