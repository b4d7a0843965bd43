package executor

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestAdmissionServesTheOldestTurnFirst(t *testing.T) {
	a := admission{parallel: 1}
	a.running[failover.Paced] = 1
	turns := map[string]turn{}
	for name, second := range map[string]int64{"a": 3, "b": 1, "c": 2, "d": 2} {
		turns[name] = turn{urgency: failover.Paced, since: time.Unix(second, 0), name: name}
		if a.admit(turns[name]) {
			t.Fatalf("%s is admitted although no worker is free", name)
		}
	}
	a.running[failover.Paced] = 0
	if late := (turn{urgency: failover.Paced, since: time.Unix(9, 0), name: "e"}); a.admit(late) {
		t.Error("a new turn has overtaken the queue")
	} else {
		a.withdraw(late)
	}
	var order []string
	for names := a.next(); len(names) > 0; names = a.next() {
		order = append(order, names...)
		a.withdraw(turns[names[0]])
	}
	if want := []string{"b", "c", "d", "a"}; !slices.Equal(order, want) {
		t.Errorf("got the order %v; want %v", order, want)
	}
}

func TestOnlyDeferrableStepsYieldToFailovers(t *testing.T) {
	a := admission{parallel: defaultParallel}
	a.running[failover.Paced] = maxPacedSteps
	if a.room(failover.Paced) > 0 {
		t.Errorf("more than %d paced steps may run", maxPacedSteps)
	}
	if a.room(failover.Deferrable) == 0 {
		t.Error("no deferrable step may run, so they could starve")
	}
	a.running[failover.Deferrable], a.running[failover.Immediate] = 1, maxPacedSteps
	if a.room(failover.Deferrable) > 0 {
		t.Error("a second deferrable step may run during failovers")
	}
	if a.room(failover.Immediate) == 0 {
		t.Error("an immediate step waits for the failovers")
	}
	if a.running[failover.Paced] = 0; a.room(failover.Deferrable) != maxDeferrableSteps-1 {
		t.Error("deferrable steps still yield after the failovers")
	}
}

// The candidates of many failovers hang, and keep the only worker for failovers busy. The restart guard of another
// group does not wait for them.
func TestRestartGuardDoesNotWaitForQueuedFailovers(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.parallel = 1
		masters, replicas := w.pairs(20)
		all := w.redis(1)
		var hung sync.Map
		w.onDial(func(ctx context.Context, a raftfsm.Addr) error {
			if _, hangs := hung.Load(a); hangs {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		w.newLeadership("a", nil)
		w.pass(6 * time.Second)
		for i, master := range masters {
			hung.Store(replicas[i].Addr(), true)
			master.Crash()
		}
		w.pass(w.master().Options.DownAfter + 3*time.Second)
		all[0].Restart(true)
		w.until("the restarted master is replaced", 2*time.Second, func() bool { return w.master().Address == addr(2) })
	})
}
