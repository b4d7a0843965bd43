package executor

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// An order is carried out by the leadership that committed it as a failover of its own: nothing is taken over, former leaders are locked out
// of none but the two before, and its steps are reported by the monotonic clock, whatever the wall clock says meanwhile.
func TestAnOrderIsThisLeaderships(t *testing.T) {
	for _, kind := range []raftfsm.FailoverKind{raftfsm.KindPlanned, raftfsm.KindForced} {
		t.Run(kind.String(), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.redis(2)
				var out bytes.Buffer
				w.log = slog.New(slog.NewTextHandler(&out, nil))
				w.skew = time.Hour
				o, end := w.newLeadership("a", nil)
				w.pass(6 * time.Second)
				began := time.Now()
				order := w.planned(addr(3), 5*time.Second)
				order.Kind = kind
				if _, err := o.e.Begin(w.ctx, order); err != nil {
					t.Fatal(err)
				}
				w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
				took := ms(time.Since(began))
				last := ms(commitTime) // the failover's own
				for _, s := range w.last().Steps {
					if s.AtMs < last || s.AtMs > took {
						t.Errorf("got %s of %s at %v ms, after %v, of %v; want steps in order, within the failover", s.Name, s.Instance, s.AtMs, last, took)
					}
					last = max(last, s.AtMs-s.TookMs) // the last ones overlap
				}
				if again, err := o.e.Begin(w.ctx, order); err != nil || again.Epoch != w.last().Epoch {
					t.Errorf("repeated: %+v, %v; want no error and epoch %v", again, err, w.last().Epoch)
				}
				if n := o.e.awaits(); n != 0 {
					t.Errorf("%d orders are kept; want 0", n)
				}
				end()
				w.pass(time.Second)
				if text := out.String(); strings.Contains(text, "resumed") {
					t.Errorf("the order was resumed:\n%s", text)
				}
			})
		})
	}
}

// What was ordered in one leadership is continued by the next, though it is of the same node: somebody else may have led in between.
func TestAnOrderIsNotTheNextLeaderships(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)
		var out bytes.Buffer
		w.log = slog.New(slog.NewTextHandler(&out, nil))
		proposing := make(chan struct{})
		o, end := w.newLeadership("a", func(p Point) {
			if p == BeforeBegin {
				close(proposing)
			}
		})
		w.pass(6 * time.Second)
		order := w.planned(addr(3), 5*time.Second)
		w.running.Go(func() {
			if _, err := o.e.Begin(w.ctx, order); err != nil {
				t.Error(err)
			}
		})
		<-proposing
		w.pass(commitTime / 2)
		if n := o.e.awaits(); n != 1 {
			t.Fatalf("%d orders are kept; want 1", n)
		}
		end()
		w.pass(0)
		w.mu.Lock()
		w.term++
		term := w.term
		w.mu.Unlock()
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{Node: "a", Term: term}}})
		w.running.Go(func() { _ = o.e.Duties(w.ctx, term) })
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		if n := strings.Count(out.String(), "switchover resumed"); n != 1 {
			t.Errorf("resumed %d times; want 1:\n%s", n, out.String())
		}
	})
}

// An order that was called off before the duties came to it is not kept for ever.
func TestAnOrderCalledOffIsForgotten(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)
		o, end := w.newLeadership("a", nil)
		defer end()
		w.pass(6 * time.Second)
		for i := range 10 {
			if !o.e.noteOrder(operation{"m", fmt.Sprint(i)}) {
				t.Errorf("order %d is not noted", i)
			}
			w.pass(orderRetention / 2)
		}
		if n := o.e.awaits(); n != 2 {
			t.Errorf("%d orders are kept; want those of the last minute", n)
		}
	})
}

// awaits counts the orders whose moment is kept.
func (e *Executor) awaits() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.pendingOrders)
}
