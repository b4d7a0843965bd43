package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// switchovers is the step that runs between faults. It requests a switchover of every group.
var switchovers = fault{name: "switchover", planned: true, inject: func(ctx context.Context, s *step) error {
	return s.forEachGroup(func(g *group) error {
		return until(ctx, "a switchover begins", func() error { return s.system.switchover(ctx, s.node, g) })
	})
}}

// run performs one run and prints its tables. It does not stop the processes, which exit with the
// namespaces.
func run(ctx context.Context, out io.Writer, dir string, o options) error {
	switch {
	case o.sync && o.redisSentinel:
		return errors.New("redis-sentinel has no synchronous mode; use either SYNC=1 or RS=1")
	case o.sites != "" && (o.sync || o.redisSentinel):
		return errors.New("a run with SITES has its own groups; omit SYNC and RS")
	case o.sites != "" && o.sites != fullSitesRun && o.sites != shortSitesRun:
		return fmt.Errorf("%q is not a run with sites; use SITES=1 or SITES=short", o.sites)
	}
	kinds, err := selectFaults(o)
	if err != nil {
		return err
	}
	began := time.Now()
	fmt.Fprintln(out, "seed", o.seed)
	w, err := newWorld(ctx, out, dir, o)
	if err != nil {
		return err
	}
	clients, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, n := range w.nodes {
		wg.Go(func() { w.pollMasters(clients, n) })
	}
	for _, g := range w.groups {
		for _, a := range g.writers {
			a.start(clients, w)
		}
		if d, hasVerdict := w.system.(*sentineld); hasVerdict {
			wg.Go(func() { w.watchOutages(clients, d, g) })
		}
		if o.sync {
			for _, n := range w.nodes {
				wg.Go(func() { w.readThrough(clients, n, g) })
				wg.Go(func() { w.operateThrough(clients, n, g) })
			}
		}
	}
	r := &runner{world: w, options: o, checked: began}
	err = r.runFaults(ctx, kinds, began.Add(o.length))
	if err == nil && o.sites != "" {
		wait.Sleep(ctx, failbackAfter+time.Second) // The masters must stay at home after the last step too.
	}
	stop()
	wg.Wait()
	for _, g := range w.groups {
		for _, a := range g.writers {
			a.stop()
		}
	}
	if err == nil { // Also verify the writes made since the last checks.
		last := &step{world: w, fault: fault{name: "end"}, since: r.checked, injectedAt: time.Now()}
		err = errors.Join(w.forEachGroup(func(g *group) error { return last.check(ctx, g) }), r.firstViolation(),
			w.tally.checkSwitchoverRate())
	}
	if err == nil && o.sync && o.only == "" {
		err = w.forEachGroup((*group).checkSensitivity)
	}
	if err == nil && w.tally.taken[idleFaultName] > 0 {
		err = w.forEachGroup((*group).checkControl)
	}
	if o.sites != "" {
		w.writeSiteTables(out, o, time.Since(began))
	} else {
		w.tally.write(out, o, time.Since(began))
	}
	if o.sync {
		writeDurabilityTable(out, w.groups)
		writeLinearizabilityTable(out, w.groups)
	}
	if o.redisSentinel && w.tally.isBroken(notStabilized) {
		fmt.Fprintln(out, "\nThe run has ended early:", err)
		return nil
	}
	if err != nil && ctx.Err() == nil {
		w.report(ctx, err)
	}
	return err
}

// runner executes the steps in sequence.
type runner struct {
	*world
	options
	steps   uint64
	checked time.Time
}

// firstViolation returns the first violation, or nil. Violations do not fail a run against
// redis-sentinel.
func (r *runner) firstViolation() error {
	if r.redisSentinel {
		return nil
	}
	return r.tally.firstViolation()
}

// runFaults injects all kinds of faults in rounds, each in an order that the seed determines. It
// returns once end has passed and the first round is complete. Only some rounds have the lasting
// faults, including the first.
func (r *runner) runFaults(ctx context.Context, kinds []fault, end time.Time) error {
	if err := (&step{world: r.world, fault: fault{name: "start"}}).awaitStable(ctx); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(r.seed, 1))
	for round := 0; ; round++ {
		for _, i := range order.Perm(len(kinds)) {
			if round > 0 && time.Now().After(end) {
				return nil
			}
			if kinds[i].lasting && round%lastingRoundInterval != 0 {
				continue
			}
			if r.needsSwitchover(kinds[i]) {
				if err := r.switchOver(ctx); err != nil {
					return err
				}
			}
			if err := r.runStep(ctx, kinds[i]); err != nil {
				return err
			}
		}
	}
}

// needsSwitchover reports whether a switchover step precedes the next fault. Without sites, one precedes
// every second fault. With sites, one precedes each loss of a site, because the cluster would otherwise
// count the previous failback as failed, and double its backoff each time.
func (r *runner) needsSwitchover(next fault) bool {
	if r.sites != "" {
		return next.losesSite
	}
	return r.tally.faults()%2 == 0
}

// switchOver runs the switchover step and counts the switchovers that changed the master.
func (r *runner) switchOver(ctx context.Context) error {
	before := map[*group]*server{}
	for _, g := range r.groups {
		before[g] = g.master
	}
	err := r.runStep(ctx, switchovers)
	for _, g := range r.groups {
		r.tally.ordered++
		if g.master != before[g] {
			r.tally.switched++
		}
	}
	return err
}

// runStep runs one step. If the fault misses its window, runStep tries up to ten times.
func (r *runner) runStep(ctx context.Context, f fault) (err error) {
	r.steps++
	for try := range uint64(10) {
		s := &step{world: r.world, fault: f, since: r.checked, rand: rand.New(rand.NewPCG(r.seed+try, 1+r.steps))}
		began := time.Now()
		r.checked, err = s.execute(ctx)
		fmt.Fprintf(r.out, "%s %-42s %5.1f s, %d writes lost\n", formatTime(began), f.name, time.Since(began).Seconds(),
			s.lost.Load())
		if broken := r.firstViolation(); broken != nil {
			return errors.Join(broken, err)
		}
		if !errors.Is(err, errMissed) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.name, err)
	}
	r.tally.taken[f.name]++
	return nil
}
