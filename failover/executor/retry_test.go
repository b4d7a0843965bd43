package executor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

var errInjected = errors.New("injected failure")

// failMoves makes the first n attempts to move the clients of the old master fail, and starts a
// switchover. It returns the number of attempts so far.
func (w *harness) failMoves(n int32) *atomic.Int32 {
	var attempts atomic.Int32
	var failing atomic.Bool
	w.disableLending()
	w.onDial(func(_ context.Context, a raftfsm.Addr) error {
		if a == addr(1) && failing.Load() {
			return errInjected
		}
		return nil
	})
	w.lead("a", func(p procedure.Point) {
		switch {
		case p == procedure.BeforeMove && attempts.Add(1) <= n:
			failing.Store(true)
			w.closeControlConns(addr(1))
		case p == procedure.AfterMove:
			failing.Store(false)
		}
	})
	w.pass(6 * time.Second)
	w.named(addr(1), "app")
	w.mustOrder("a", addr(3))
	return &attempts
}

// closeControlConns closes the control connections to an instance from the instance's side.
func (w *harness) closeControlConns(a raftfsm.Addr) {
	dialer := redisconn.Dialer{DialContext: w.net.From("elsewhere")}
	c, err := dialer.Dial(w.ctx, redisconn.Target{Addr: a}, "killer")
	if err != nil {
		w.t.Error(err)
		return
	}
	defer c.Close()
	ids, err := c.ControlClients(w.ctx, controlPrefix)
	for id := range ids {
		err = errors.Join(err, c.KillClient(w.ctx, id))
	}
	if err != nil {
		w.t.Error(err)
	}
}

// moveDetails returns the details of the steps in which a failover moved the clients.
func moveDetails(f *raftfsm.Failover) (out []string) {
	for _, s := range f.Steps {
		if s.Name == raftfsm.StepMove {
			out = append(out, s.Detail)
		}
	}
	return out
}

func TestClientsAreMovedAfterAFailedConnection(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.failMoves(3)
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		if old := all[0].State(); old.Paused || old.Saved != addr(3) || slices.Contains(all[0].Clients(), "app") {
			t.Errorf("the old master: %+v, clients %v; want it unpaused, saved and without clients", old,
				all[0].Clients())
		}
		if got := moveDetails(w.last()); len(got) != 1 || strings.Contains(got[0], errInjected.Error()) {
			t.Errorf("got the move steps %q; want one without an error", got)
		}
	})
}

// If the old master never accepts a connection, the other replicas are repointed without delay, and
// the failover ends with the error in its record.
func TestAttemptsToMoveClientsAreLimited(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		attempts := w.failMoves(1000)
		w.until("repointed", time.Second, func() bool { return all[1].State().Follows == addr(3) })
		if n := attempts.Load(); n != 1 {
			t.Errorf("the replica was repointed after %d attempts; want 1", n)
		}
		w.until("converged", 10*time.Second, w.converged)
		w.pass(time.Minute)
		if n := attempts.Load(); n < 2 || n > 10 {
			t.Errorf("got %d attempts; want a few", n)
		}
		if got := moveDetails(w.last()); len(got) != 1 || !strings.Contains(got[0], errInjected.Error()) {
			t.Errorf("got the move steps %q; want one with the error", got)
		}
	})
}

func TestFailedCommitOfACorrectionIsRetried(t *testing.T) {
	tier.Extended(t)
	const demoted = "+convert-to-slave 10.0.0.2"
	for _, tt := range []struct {
		name      string
		failures  int32
		committed bool // a failed proposal is committed nevertheless
		want      []string
	}{
		{"two failures", 2, false, []string{demoted}},
		{"an unknown outcome", 1, true, []string{demoted}},
		{"every attempt fails", 1000, false, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				var attempts atomic.Int32
				w.proposing.Store(new(func(c *raftlogv1.Command) error {
					if !isCorrect(c) || attempts.Add(1) > tt.failures {
						return nil
					}
					if tt.committed {
						w.apply("a", c)
					}
					return errInjected
				}))
				w.lead("a", nil)
				w.pass(20 * time.Second)
				w.replicaOfManually(all[1], "NO", "ONE")
				w.until("demoted", 30*time.Second, w.converged)
				w.pass(5 * time.Minute)
				w.expectCorrections(tt.want...)
				if n := attempts.Load(); n > 10 {
					t.Errorf("got %d attempts; want a few", n)
				}
			})
		})
	}
}
