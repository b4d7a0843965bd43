package scale

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// massFailure kills 100, 300 and then 900 of 9,000 masters, while Options.Load threads compete for the CPUs. The
// masters come from a configuration file, and those that were killed stay down.
func massFailure(ctx context.Context, o Options, of subject) (out sample, err error) {
	w, err := prepare(ctx, o, of, size{nodes: o.Nodes, groups: manyGroups}, "raft-timing wan")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := w.writeMasterConfig(w.Watcher.(*lab.Sentineld).Nodes[0], o.Nodes/2+1); err != nil {
		return nil, err
	}
	if err := w.startNodes(ctx); err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	o.logf("%s: the masters have settled", of)
	defer lab.LoadCPUs(ctx, o.Load)()
	before, err := w.highestTerm(ctx)
	if err != nil {
		return nil, err
	}
	out = sample{}
	for first, dying := range []int{100, 300, manyDie} {
		if err := w.killEvery(ctx, out, first, dying); err != nil {
			return nil, err
		}
		o.logf("%s: %v", of, out)
	}
	after, err := w.highestTerm(ctx)
	out["mass-elections"] = float64(after - before)
	return out, err
}

// killEvery kills the given number of masters at equal intervals from the index first, and lets the cluster finish
// its follow-up work.
func (w *setup) killEvery(ctx context.Context, out sample, first, dying int) error {
	var groups []*group
	for i := first; i < len(w.groups); i += manyGroups / dying {
		groups = append(groups, w.groups[i])
	}
	down, err := w.recordDownEvents(ctx)
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, fmt.Sprint("mass-", dying), 10*time.Second)
	f, err := w.measureFailovers(ctx, groups)
	down.stop()
	if err := errors.Join(err, profiles()); err != nil {
		return err
	}
	detection, _, err := f.splitAt(down.detected)
	if err != nil {
		return err
	}
	_, slowest := medianAndMax(f.sinceKill(), 0)
	out[fmt.Sprint("mass-each-", dying)] = (slowest - millis(slices.Min(detection))) / float64(dying)
	out["mass-max"] = slowest
	return sleep(ctx, 10*time.Second)
}
