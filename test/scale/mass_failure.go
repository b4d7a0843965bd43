package scale

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// followUp is the time that a cluster gets to finish its failovers after the last switch.
const followUp = 20 * time.Second

// massFailure adds 9,000 masters, and kills 100, 300 and then 900 of them. Options.Load threads compete for
// the CPUs throughout. The killed masters stay down.
func massFailure(ctx context.Context, o Options, of subject) (out sample, err error) {
	w, err := newSetup(ctx, o, of, size{nodes: o.Nodes, groups: manyGroups}, "raft-timing wan")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	stop := lab.LoadCPUs(ctx, o.Load)
	defer stop()
	out = sample{}
	out["mass-add-elections"], err = w.countElections(ctx, func() error {
		if _, err := w.importAll(ctx, w.groups); err != nil {
			return err
		}
		return w.settle(ctx)
	})
	if err != nil {
		return nil, err
	}
	out["mass-elections"], err = w.countElections(ctx, func() error {
		for first, dying := range []int{100, 300, manyDie} {
			if err := w.killEvenly(ctx, out, first, dying); err != nil {
				return err
			}
			o.logf("%s, %d killed: %v", of, dying, out)
			if err := sleep(ctx, followUp); err != nil {
				return err
			}
		}
		return nil
	})
	return out, err
}

// killEvenly kills the given number of masters, at equal intervals from the index first. The time per failover
// counts from the first detection to the last switch.
func (w *setup) killEvenly(ctx context.Context, out sample, first, dying int) error {
	down, err := w.recordDownEvents(ctx)
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, fmt.Sprint("mass-", dying), 10*time.Second)
	f, err := w.measureFailovers(ctx, w.spreadGroups(first, dying))
	down.stop()
	if err := errors.Join(err, profiles()); err != nil {
		return err
	}
	detection, failover, err := f.splitAt(down.detected)
	if err != nil {
		return err
	}
	middle, slowest := medianAndMax(f.sinceKill(), 0)
	out[fmt.Sprint("mass-median-", dying)], out[fmt.Sprint("mass-max-", dying)] = middle, slowest
	out[fmt.Sprint("mass-failover-", dying)] = millis(slices.Max(failover))
	out[fmt.Sprint("mass-each-", dying)] = (slowest - millis(slices.Min(detection))) / float64(dying)
	return nil
}
