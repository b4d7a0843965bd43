package executor

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The leader that commits a manual failover treats it as its own and not as resumed. It locks
// former leaders out of only the two instances involved at first, and times the steps by the
// monotonic clock, even if the wall clock changes.
func TestManualFailoverIsNotResumedInItsOwnTerm(t *testing.T) {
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
				w.until("converged", 10*time.Second, func() bool {
					return w.master().Address == addr(3) && w.converged()
				})
				took := ms(time.Since(began))
				last := ms(commitTime) // the failover's own
				for _, s := range w.last().Steps {
					if s.AtMs < last || s.AtMs > took {
						t.Errorf("got %s of %s at %v ms, after %v, of %v; want steps in order, within the failover",
							s.Name, s.Instance, s.AtMs, last, took)
					}
					last = max(last, s.AtMs-s.TookMs) // the last ones overlap
				}
				if again, err := o.e.Begin(w.ctx, order); err != nil || again.Epoch != w.last().Epoch {
					t.Errorf("repeated: %+v, %v; want no error and epoch %v", again, err, w.last().Epoch)
				}
				if n := o.e.pendingRequests(); n != 0 {
					t.Errorf("%d requests are pending; want 0", n)
				}
				end()
				w.pass(time.Second)
				if text := out.String(); strings.Contains(text, "resumed") {
					t.Errorf("the failover was logged as resumed:\n%s", text)
				}
			})
		})
	}
}

// A manual failover from one leadership is resumed by the next, even on the same node, because
// another node may have led in between.
func TestManualFailoverIsResumedInTheNextTerm(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)
		var out bytes.Buffer
		w.log = slog.New(slog.NewTextHandler(&out, nil))
		proposing := make(chan struct{})
		o, end := w.newLeadership("a", func(p procedure.Point) {
			if p == procedure.BeforeBegin {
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
		if n := o.e.pendingRequests(); n != 1 {
			t.Fatalf("%d requests are pending; want 1", n)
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

// A request whose failover was aborted before the loop saw it is not kept forever.
func TestAbortedFailoverRequestsExpire(t *testing.T) {
	tier.Extended(t)
	play(t, func(t *testing.T, w *harness) {
		w.redis(2)
		o, end := w.newLeadership("a", nil)
		defer end()
		w.pass(6 * time.Second)
		for i := range 10 {
			if !o.e.noteOrder(operation{"m", fmt.Sprint(i)}) {
				t.Errorf("request %d was not recorded", i)
			}
			w.pass(orderRetention / 2)
		}
		if n := o.e.pendingRequests(); n != 2 {
			t.Errorf("%d requests are pending; want those of the last minute", n)
		}
	})
}

// pendingRequests returns the number of pending operator requests.
func (e *Executor) pendingRequests() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.pendingOrders)
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
