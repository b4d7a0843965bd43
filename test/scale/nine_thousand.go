package scale

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	manyGroups = 9000
	manyDie    = 900
)

// nineThousand measures an idle cluster with 9,000 masters, and then kills 900 of them. It does not
// run with redis-sentinel, which would exceed the file descriptor limit.
func nineThousand(ctx context.Context, o Options, _ subject) (out sample, err error) {
	// This timing is recommended for thousands of masters.
	w, err := newSetup(ctx, o, thisBuild, size{nodes: o.Nodes, groups: manyGroups}, "raft-timing wan")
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
	before, err := w.highestTerm(ctx)
	if err != nil {
		return err
	}
	if err := w.importMany(ctx, out); err != nil {
		return err
	}
	if err := w.measureIdle(ctx, out, "many", w.o.Rest); err != nil {
		return err
	}
	after, err := w.highestTerm(ctx)
	if err != nil {
		return err
	}
	down.stop()
	out["many-false"], out["many-elections"] = float64(down.count), float64(after-before)
	return nil
}

// highestTerm returns the highest Raft term of any node. Every election raises it.
func (w *setup) highestTerm(ctx context.Context) (term uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, n := range w.Watcher.(*lab.Sentineld).Nodes {
		status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err != nil {
			return 0, fmt.Errorf("status of %s: %w", n.Name(), err)
		}
		term = max(term, status.GetTerm())
	}
	return term, nil
}

// killRack kills every tenth master, across all farms.
func (w *setup) killRack(ctx context.Context, out sample) error {
	var dying []*group
	for i := 0; i < len(w.groups); i += manyGroups / manyDie {
		dying = append(dying, w.groups[i])
	}
	down, err := w.recordDownEvents(ctx)
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, "rack", 10*time.Second)
	f, err := w.measureFailovers(ctx, dying)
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
