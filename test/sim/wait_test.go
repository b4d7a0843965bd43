package sim

import (
	"context"
	"errors"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// advance advances virtual time by d and checks the invariants every 20 ms.
func (w *harness) advance(d time.Duration) {
	w.t.Helper()
	for d > 0 {
		step := min(d, 20*time.Millisecond)
		time.Sleep(step)
		d -= step
		synctest.Wait()
		w.checkInvariants()
	}
}

// advanceCoarsely advances virtual time by d and checks the invariants only once a second.
func (w *harness) advanceCoarsely(d time.Duration) {
	w.t.Helper()
	for d > 0 {
		step := min(d, time.Second)
		time.Sleep(step)
		d -= step
		synctest.Wait()
		w.checkInvariants()
	}
}

var errNotYet = errors.New("the condition is false")

// poll calls check whenever the cluster has settled, and fails the test with a dump of the cluster
// if the limit passes first.
func (w *harness) poll(p wait.Poller, what string, check func() error) {
	w.t.Helper()
	if err := p.Until(w.t.Context(), func(context.Context) error { synctest.Wait(); return check() }); err != nil {
		w.t.Fatalf("%s: %v\n%s", what, err, w.describe())
	}
}

// until advances virtual time until cond returns true. The checker runs at every step.
func (w *harness) until(what string, limit time.Duration, cond func() bool) {
	w.t.Helper()
	w.poll(wait.Poller{Limit: limit, Interval: 5 * time.Millisecond}, what, func() error {
		if w.checkInvariants(); !cond() {
			return errNotYet
		}
		return nil
	})
}

// untilTransient waits for a short-lived condition. It polls at an interval shorter than the
// network latency, and does not check the invariants.
func (w *harness) untilTransient(what string, limit time.Duration, cond func() bool) {
	w.t.Helper()
	w.poll(wait.Poller{Limit: limit, Interval: 50 * time.Microsecond}, what, func() error {
		if !cond() {
			return errNotYet
		}
		return nil
	})
}
