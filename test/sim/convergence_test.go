package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// convergenceProblem returns the first problem of any group, or "" if all groups have converged.
func (w *harness) convergenceProblem() string {
	for _, g := range w.groups {
		if missing := w.groupProblem(g); missing != "" {
			return g.name + ": " + missing
		}
	}
	return ""
}

// groupProblem describes why a group has not converged, or returns "". A group has converged if all
// running nodes record and return the same master, that master accepts writes, and all other
// running instances replicate from it. There must also be no failover in progress, no hold and no
// ODOWN.
func (w *harness) groupProblem(g *group) string {
	var at raftfsm.Addr
	for _, n := range w.alive() {
		m, ok := n.State().Master(g.name)
		switch {
		case !ok:
			return fmt.Sprintf("n%d does not know the group", n.number)
		case m.Failover != nil:
			return fmt.Sprintf("n%d: a failover is open", n.number)
		case m.Hold != nil:
			return fmt.Sprintf("n%d: the master is held: %s", n.number, m.Hold.Reason)
		case m.IsODown():
			return fmt.Sprintf("n%d: the master is objectively down", n.number)
		case !at.IsZero() && m.Address != at:
			return fmt.Sprintf("n%d has master %s, another %s", n.number, m.Address, at)
		}
		at = m.Address
	}
	for _, in := range g.instances {
		s := in.State()
		switch {
		case in.Addr() == at && !s.TakesWrites:
			return fmt.Sprintf("committed master %s does not accept writes: %+v", at, s)
		case s.Running && in.Addr() != at && (s.Master || s.Follows != at || !s.LinkUp):
			return fmt.Sprintf("%s does not replicate from %s: %+v", in.Addr(), at, s)
		}
	}
	for _, n := range w.alive() {
		if got, err := w.lookupOf(n, g.name); err != nil || got != at {
			return fmt.Sprintf("n%d returns %v %v, but the master is %s", n.number, got, err, at)
		}
	}
	return ""
}

// converge waits until every group has converged. If limit is 0, they must have converged already.
func (w *harness) converge(limit time.Duration) {
	w.t.Helper()
	w.poll(wait.Poller{Limit: max(limit, time.Nanosecond), Interval: 20 * time.Millisecond},
		"convergence", func() error {
			w.checkInvariants()
			if missing := w.convergenceProblem(); missing != "" {
				return errors.New(missing)
			}
			return nil
		})
}
