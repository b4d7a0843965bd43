package executor

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// setRoundTrips sets the round trips from all nodes to the first instances, in milliseconds.
func (w *harness) setRoundTrips(roundTripsMs ...int) {
	oneWay := map[string]time.Duration{}
	for i, roundTrip := range roundTripsMs {
		oneWay[addr(i+1).Host] = time.Duration(roundTrip) * time.Millisecond / 2
	}
	w.net.SetDelay(func(from, to string) time.Duration { return oneWay[from] + oneWay[to] })
}

// recordedPause returns the time from the start of a switchover's write pause to its switch.
func recordedPause(f *raftfsm.Failover) time.Duration {
	names := stepNames(f)
	pause := f.Steps[slices.Index(names, raftfsm.StepPause)]
	switched := f.Steps[slices.Index(names, raftfsm.StepSwitch)]
	return time.Duration(switched.AtMs-pause.AtMs+pause.TookMs) * time.Millisecond
}

// Each case switches over and back, so that the distant instance is the master once.
func TestSwitchoverOverSlowLinks(t *testing.T) {
	tier.Extended(t)
	const downAfter = "down-after-milliseconds"
	for _, c := range []struct {
		name         string
		roundTripsMs []int
		options      []string
	}{
		{"one instance is distant", []int{0, 300}, []string{downAfter, "30000"}},
		{"short down-after", []int{0, 300}, nil},
		{"both are distant", []int{300, 300}, nil},
		{"only a third instance is distant", []int{0, 0, 300}, nil},
		{"close to the longest pause", []int{700, 700}, []string{downAfter, "30000"}},
		{"a round trip above the deadline", []int{0, 1200}, []string{downAfter, "30000"}},
		{"fence", []int{0, 300}, []string{downAfter, "30000", "fence", "on"}},
		{"synchronous mode", []int{0, 400}, []string{downAfter, "30000", raftfsm.SyncOption, raftfsm.SyncOn}},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.setRoundTrips(c.roundTripsMs...)
				for _, instance := range w.redis(2, c.options...) {
					instance.SetWriteRate(100_000)
				}
				w.lead("a", nil)
				for _, to := range []raftfsm.Addr{addr(2), addr(1)} {
					w.pass(20 * time.Second)
					if set := w.master().Sync; set != nil && !set.HasMember(to) {
						t.Errorf("%s has not joined the in-sync set", to)
					}
					master, _ := w.orders("a").o.Fleet.Observe(w.master().Address)
					candidate, _ := w.orders("a").o.Fleet.Observe(to)
					want := candidates.RouteOf(w.master(), &master, &candidate).ExpectedPause()
					w.mustOrder("a", to)
					w.until("converged", 40*time.Second, w.converged)
					f := w.last()
					if f.Outcome != raftfsm.OutcomeCompleted || f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) {
						t.Fatalf("got %+v; want a completed switchover without loss", f)
					}
					got := recordedPause(f)
					if (got - want).Abs() > 10*time.Millisecond {
						t.Errorf("switchover to %s: writes paused for %s; want the expected %s", to, got, want)
					}
					t.Logf("to %s: paused for %s, finished after %d ms", to, got, f.EndedAtMs-f.BegunAtMs)
				}
			})
		})
	}
}

func TestSwitchoverIsRefusedIfThePauseIsTooLong(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.setRoundTrips(800, 800, 0)
		w.redis(2, "down-after-milliseconds", "30000")
		w.lead("a", nil)
		w.pass(10 * time.Second)
		_, err := w.order("a", addr(2), time.Minute)
		refusal, _ := errors.AsType[raftfsm.Refusal](err)
		if refusal.Code != raftfsm.BadCandidate || !strings.Contains(refusal.Detail, "5610 ms") || w.begins() != 0 {
			t.Errorf("got %v and %d failovers; want only a refusal with the expected pause", err, w.begins())
		}
		f, err := w.orders("a").DryRun(w.ctx, w.planned(raftfsm.Addr{}, time.Minute))
		if err != nil || f.To != addr(3) {
			t.Errorf("without a target: got %+v, %v; want the closer replica", f, err)
		}
		if _, err := w.order("a", addr(3), time.Second); err == nil || !strings.Contains(err.Error(), "max-wait") {
			t.Errorf("with a max-wait below the pause: got %v; want a refusal", err)
		}
	})
}

// If the rest of the lease would suffice in a LAN but is shorter than the round trip, the
// step-down could arrive after writes have resumed.
func TestDistantMasterDoesNotStepDownLate(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.setRoundTrips(1000)
		w.redis(1, "down-after-milliseconds", "30000")
		var pausedAt time.Time
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforePause {
				pausedAt = time.Now()
			}
			if p == procedure.BeforeStepDown {
				<-time.After(time.Until(pausedAt.Add(candidates.MaxPause - 400*time.Millisecond)))
			}
		})
		w.pass(10 * time.Second)
		w.mustOrder("a", addr(2))
		w.until("converged", 40*time.Second, w.converged)
		if f := w.last(); !strings.Contains(f.EndReason, "almost expired") || len(w.commands()) > 0 {
			t.Errorf("got %+v and commands %v; want a rollback before any change of role", f, w.commands())
		}
	})
}
