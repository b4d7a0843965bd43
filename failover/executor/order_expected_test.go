package executor

import (
	"errors"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func wantRefusal(t *testing.T, err error, code raftfsm.Code) {
	t.Helper()
	if r, _ := errors.AsType[raftfsm.Refusal](err); r.Code != code {
		t.Errorf("got %v; want a refusal with the code %v", err, code)
	}
}

func TestOrderForAFormerMasterIsRefused(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)[0].SetWriteRate(100_000)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		first := w.planned(addr(3), 5*time.Second)
		first.From = addr(1)
		if _, err := w.orders("a").Begin(w.ctx, first); err != nil {
			t.Fatal(err)
		}
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		if _, err := w.orders("a").Begin(w.ctx, first); err != nil {
			t.Errorf("the repeated order: got %v; want its first result", err)
		}
		for _, kind := range []raftfsm.FailoverKind{raftfsm.KindPlanned, raftfsm.KindForced} {
			late := w.planned(addr(2), 5*time.Second)
			late.Kind, late.From, late.OperationID = kind, addr(1), "late"
			_, err := w.orders("a").Begin(w.ctx, late)
			wantRefusal(t, err, raftfsm.StaleGeneration)
		}
	})
}

func TestEligibleOnlyOverridesNoObjection(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)[1].SetPriority(0)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		order := failover.Order{Master: "m", To: addr(2), Kind: raftfsm.KindForced, OperationID: "op"}
		if _, err := w.orders("a").DryRun(w.ctx, order); err != nil {
			t.Errorf("got %v; want a named replica to be accepted", err)
		}
		order.EligibleOnly = true
		_, err := w.orders("a").Begin(w.ctx, order)
		wantRefusal(t, err, raftfsm.BadCandidate)
	})
}
