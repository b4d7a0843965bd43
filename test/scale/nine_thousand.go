package scale

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

const (
	manyGroups = 9000
	manyDie    = 900
)

// nineThousand measures an idle cluster with 9,000 masters, and then kills 900 of them. It does not
// run with redis-sentinel, which would exceed the file descriptor limit.
func nineThousand(ctx context.Context, o Options, _ bool) (out sample, err error) {
	// This timing is recommended for thousands of masters.
	w, err := newSetup(ctx, o, false, size{nodes: o.Nodes, groups: manyGroups}, "raft-timing wan")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	out = sample{}
	all := w.groups
	w.groups = all[:someGroups]
	if _, err := w.importAll(ctx, w.groups); err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	if err := sleep(ctx, idleWindow); err != nil {
		return nil, err
	}
	few, err := maxMemory(w.Procs())
	if err != nil {
		return nil, err
	}
	w.groups = all
	took, err := w.importAll(ctx, w.groups)
	if err != nil {
		return nil, err
	}
	o.logf("9,000 added in %.0f ms", took)
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	o.logf("9,000 at rest")
	falsely, stop, err := w.countDownEvents(ctx)
	if err != nil {
		return nil, err
	}
	err = w.measureIdle(ctx, out, "many", o.Rest)
	stop()
	if err != nil {
		return nil, err
	}
	out["many-false"] = float64(falsely.Load())
	out["many-memory-each"] = (out["many-memory"]*(1<<20) - few) / (2 * (manyGroups - someGroups)) / 1024
	o.logf("at rest: %v", out)
	// Kill every tenth master, across all farms.
	var dying []*group
	for i := 0; i < len(w.groups); i += manyGroups / manyDie {
		dying = append(dying, w.groups[i])
	}
	died, err := w.measureFailovers(ctx, dying)
	if err != nil {
		return nil, err
	}
	out["rack-median"], out["rack-max"] = medianAndMax(died, 0)
	return out, nil
}

// countDownEvents counts the +sdown and +odown events of all nodes until stop is called.
func (w *setup) countDownEvents(ctx context.Context) (n *atomic.Int64, stop func(), err error) {
	n = &atomic.Int64{}
	var stops []func()
	stop = func() {
		for _, s := range stops {
			s()
		}
	}
	for _, node := range w.nodes {
		sub := node.Subscribe(ctx, "+sdown", "+odown")
		stops = append(stops, func() { _ = sub.Close() })
		if _, err := sub.Receive(ctx); err != nil {
			stop()
			return nil, nil, fmt.Errorf("subscribe: %w", err)
		}
		go func() {
			for range sub.Channel() {
				n.Add(1)
			}
		}()
	}
	return n, stop, nil
}
