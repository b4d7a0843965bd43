package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// row is one measurement: the time from a fault until a condition is met.
type row struct {
	name  string
	what  string // the event that starts the clock
	until string // the event that stops the clock
	// median and max are the targets. Zero means no target.
	median, max time.Duration
	timing      string
	failpoints  bool
	// sentinel is set if redis-sentinel can be measured in the same way.
	sentinel bool
	round    func(context.Context, *lab.Site) (time.Duration, error)
}

func rows() []row {
	const (
		all       = "Every node returns the new address"
		survivors = "Every surviving node returns the new address"
		writes    = "A new leader accepts changes"
	)
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	return []row{
		{
			name: "crash", what: "Master crash (SIGKILL) + down-after", until: all, median: ms(20), max: ms(60),
			timing:   "default",
			sentinel: true, round: crash,
		},
		{
			name: "hang", what: "Master hang (SIGSTOP) + down-after", until: all, median: ms(75), max: ms(150),
			timing:   "default",
			sentinel: true, round: hang,
		},
		{
			name: "together", what: "Master and leader crash + down-after", until: survivors, median: ms(150),
			timing: "default", sentinel: true, round: crashWithLeader,
		},
		{
			name: "together-lan", what: "Master and leader crash + down-after, `raft-timing lan`", until: survivors,
			median: ms(30), timing: "lan", round: crashWithLeader,
		},
		{
			name: "leader", what: "Leader crash", until: writes, median: ms(1100), timing: "default",
			round: leaderKilled,
		},
		{
			name: "leader-lan", what: "Leader crash, `raft-timing lan`", until: writes, median: ms(500), timing: "lan",
			round: leaderKilled,
		},
		{
			name: "stall", what: "Leader's disk hangs", until: writes, max: ms(3000), timing: "default",
			failpoints: true,
			round:      storeHangs,
		},
	}
}

func crash(ctx context.Context, l *lab.Site) (time.Duration, error) {
	return measureFailover(ctx, l.Master.Addr(), l.Addrs(), l.Master.Kill)
}

func hang(ctx context.Context, l *lab.Site) (time.Duration, error) {
	d, err := measureFailover(ctx, l.Master.Addr(), l.Addrs(), l.Master.Freeze)
	return d, errors.Join(err, l.Master.Thaw())
}

func crashWithLeader(ctx context.Context, l *lab.Site) (time.Duration, error) {
	leader, err := l.LeaderIndex(ctx)
	if err != nil {
		return 0, err
	}
	return measureFailover(ctx, l.Master.Addr(), addrsExcept(l, leader), func() error {
		return launcher.KillAll(l.Master.Process, l.Procs()[leader])
	})
}

func leaderKilled(ctx context.Context, l *lab.Site) (time.Duration, error) {
	o, err := asSentineld(l)
	if err != nil {
		return 0, err
	}
	leader, err := l.LeaderIndex(ctx)
	if err != nil {
		return 0, err
	}
	begun := time.Now()
	if err := l.Procs()[leader].Kill(); err != nil {
		return 0, err
	}
	return untilWritten(ctx, o, leader, begun)
}

func storeHangs(ctx context.Context, l *lab.Site) (time.Duration, error) {
	o, err := asSentineld(l)
	if err != nil {
		return 0, err
	}
	leader, err := l.LeaderIndex(ctx)
	if err != nil {
		return 0, err
	}
	file := filepath.Join(o.Nodes[leader].Dir(), stallFile)
	begun := time.Now()
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return 0, err
	}
	d, err := untilWritten(ctx, o, leader, begun)
	return d, errors.Join(err, os.Remove(file))
}

func asSentineld(l *lab.Site) (*lab.Sentineld, error) {
	o, ok := l.Watcher.(*lab.Sentineld)
	if !ok {
		return nil, fmt.Errorf("%s has no such row", l.Name())
	}
	return o, nil
}

// untilWritten submits changes to all nodes except the one at index not, and returns the time from
// begun until one is committed. Attempts overlap, because one that was forwarded to the failed
// leader blocks until its deadline.
func untilWritten(ctx context.Context, o *lab.Sentineld, not int, begun time.Time) (time.Duration, error) {
	ctx, cancel := context.WithDeadline(ctx, begun.Add(lab.Limit))
	defer cancel()
	written := make(chan time.Time, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	tick := time.NewTicker(lab.Poll.Interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		for i := range o.Nodes {
			if i == not {
				continue
			}
			wg.Go(func() {
				if commitChange(ctx, o, i) == nil {
					select {
					case written <- time.Now():
					default:
					}
				}
			})
		}
		select {
		case at := <-written:
			return at.Sub(begun), nil
		case <-ctx.Done():
			return 0, fmt.Errorf("no write was accepted within %v: %w", lab.Limit, ctx.Err())
		case <-tick.C:
		}
	}
}
