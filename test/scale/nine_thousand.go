package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

const (
	manyGroups = 9000
	manyDie    = 900
)

// nineThousand measures an idle cluster with 9,000 masters, and then kills 900 of them. It does not
// run with redis-sentinel, which would exceed the file descriptor limit.
func nineThousand(ctx context.Context, o Options, of subject) (out sample, err error) {
	// This timing is recommended for thousands of masters.
	w, err := newSetup(ctx, o, of, size{nodes: o.Nodes, groups: manyGroups}, "raft-timing wan")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	few, err := w.memoryWithFewGroups(ctx)
	if err != nil {
		return nil, err
	}
	out = sample{}
	for _, step := range []func(context.Context, sample) error{w.importAndIdle, w.killRack} {
		if err := step(ctx, out); err != nil {
			return nil, err
		}
		o.logf("9,000 masters: %v", out)
	}
	out["many-memory-each"] = (out["many-memory"]*(1<<20) - few) / (2 * (manyGroups - someGroups)) / 1024
	return out, nil
}

// memoryWithFewGroups adds the first 500 groups, and returns the memory of the largest node in bytes.
func (w *setup) memoryWithFewGroups(ctx context.Context) (float64, error) {
	all := w.groups
	defer func() { w.groups = all }()
	w.groups = all[:someGroups]
	if _, err := w.importAll(ctx, w.groups); err != nil {
		return 0, err
	}
	if err := w.settle(ctx); err != nil {
		return 0, err
	}
	if err := sleep(ctx, idleWindow); err != nil {
		return 0, err
	}
	return maxMemory(w.Procs())
}

// importMany adds the remaining groups with one command.
func (w *setup) importMany(ctx context.Context, out sample) error {
	profiles := w.profile(ctx, "many-apply", 20*time.Second)
	took, err := w.importAll(ctx, w.groups)
	if err := errors.Join(err, profiles()); err != nil {
		return err
	}
	out["many-import"] = took / 1000
	return w.settle(ctx)
}

// importAndIdle adds the remaining groups, and measures the idle cluster. It counts the down events
// and elections of both phases.
func (w *setup) importAndIdle(ctx context.Context, out sample) error {
	down, err := w.recordDownEvents(ctx)
	if err != nil {
		return err
	}
	defer down.stop()
	elections, err := w.countElections(ctx, func() error {
		if err := w.importMany(ctx, out); err != nil {
			return err
		}
		return w.measureIdle(ctx, out, "many", w.o.Rest)
	})
	down.stop()
	out["many-false"], out["many-elections"] = float64(down.count), elections
	return err
}

// countElections returns by how much the Raft term rises while phase runs.
func (w *setup) countElections(ctx context.Context, phase func() error) (float64, error) {
	before, err := w.highestTerm(ctx)
	if err != nil {
		return 0, err
	}
	if err := phase(); err != nil {
		return 0, err
	}
	after, err := w.highestTerm(ctx)
	return float64(after - before), err
}

// highestTerm returns the highest Raft term of any node. Every election raises it.
func (w *setup) highestTerm(ctx context.Context) (term uint64, err error) {
	for i, n := range w.nodes {
		info := n.InfoMap(ctx, "raft")
		current, err := strconv.ParseUint(info.Item("Raft", "raft_term"), 10, 64)
		if err := cmp.Or(info.Err(), err); err != nil {
			return 0, fmt.Errorf("term of node %d: %w", i+1, err)
		}
		term = max(term, current)
	}
	return term, nil
}

// spreadGroups returns n groups across all farms, at equal intervals from the index first.
func (w *setup) spreadGroups(first, n int) (groups []*group) {
	for i := first; i < len(w.groups); i += len(w.groups) / n {
		groups = append(groups, w.groups[i])
	}
	return groups
}

// killRack kills every tenth master.
func (w *setup) killRack(ctx context.Context, out sample) error {
	down, err := w.recordDownEvents(ctx)
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, "rack", 10*time.Second)
	var f *failovers
	out["rack-elections"], err = w.countElections(ctx, func() (err error) {
		f, err = w.measureFailovers(ctx, w.spreadGroups(0, manyDie))
		return err
	})
	down.stop()
	if err := errors.Join(err, profiles()); err != nil {
		return err
	}
	detection, failover, err := f.splitAt(down.detected)
	if err != nil {
		return err
	}
	out["rack-median"], out["rack-max"] = medianAndMax(f.sinceKill(), 0)
	out["rack-detection"], out["rack-failover"] = millis(slices.Max(detection)), millis(slices.Max(failover))
	return nil
}
