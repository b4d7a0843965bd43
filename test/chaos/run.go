package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// switchovers is the step between two faults. It orders one for every group.
var switchovers = fault{name: "switchover", planned: true, inject: func(ctx context.Context, s *step) error {
	return s.forEachGroup(func(g *group) error {
		return until(ctx, "a switchover begins", func() error { return s.system.switchover(ctx, s.node, g) })
	})
}}

// run makes one run and writes its tables. The end of its namespaces ends its processes.
func run(ctx context.Context, out io.Writer, dir string, o options) error {
	kinds, err := faultsNamed(o.only)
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
	}
	r := &runner{world: w, options: o, checked: began}
	err = r.runFaults(ctx, kinds, began.Add(o.length))
	stop()
	wg.Wait()
	for _, g := range w.groups {
		for _, a := range g.writers {
			a.stop()
		}
	}
	if err == nil { // the writes since the last checks are looked for, too
		last := &step{world: w, fault: fault{name: "end"}, since: r.checked, injectedAt: time.Now()}
		err = errors.Join(w.forEachGroup(func(g *group) error { return last.check(ctx, g) }), r.firstViolation(), w.tally.checkSwitchoverRate())
	}
	w.tally.write(out, o, time.Since(began))
	if o.redisSentinel && w.tally.isBroken(notStabilized) {
		fmt.Fprintln(out, "\nThe run has ended early:", err)
		return nil
	}
	if err != nil && ctx.Err() == nil {
		w.report(ctx, err)
	}
	return err
}

// runner takes one step after the other.
type runner struct {
	*world
	options
	steps   uint64
	checked time.Time
}

// firstViolation returns the first broken promise. None fails a run of redis-sentinel.
func (r *runner) firstViolation() error {
	if r.redisSentinel {
		return nil
	}
	return r.tally.firstViolation()
}

// runFaults brings all kinds of faults about in an order of the seed, and again in another, until the end has come and each has been there.
func (r *runner) runFaults(ctx context.Context, kinds []fault, end time.Time) error {
	if err := (&step{world: r.world, fault: fault{name: "start"}}).awaitStable(ctx); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(r.seed, 1))
	for first := true; ; first = false {
		for _, i := range order.Perm(len(kinds)) {
			if !first && time.Now().After(end) {
				return nil
			}
			// Every second fault meets a group as the last fault has left it.
			if r.tally.faults()%2 == 0 {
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

// switchOver takes the step of switchovers, and counts those that have moved the master.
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

// runStep takes a step, and takes it again where the fault has missed its moment.
func (r *runner) runStep(ctx context.Context, f fault) (err error) {
	r.steps++
	for try := range uint64(10) {
		s := &step{world: r.world, fault: f, since: r.checked, rand: rand.New(rand.NewPCG(r.seed+try, 1+r.steps))}
		began := time.Now()
		r.checked, err = s.execute(ctx)
		fmt.Fprintf(r.out, "%s %-42s %5.1f s, %d writes lost\n", formatTime(began), f.name, time.Since(began).Seconds(), s.lost.Load())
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
