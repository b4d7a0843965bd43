package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// stableFor is how long redis-sentinel must run on an overloaded machine without a false failover.
const stableFor = time.Minute

// crashRows returns the measurements of a writer's outage, with the shortest safe detection time of
// each program.
func crashRows(ctx context.Context, sentinel bool, progress *progressLog) ([]row, error) {
	least := 0
	if sentinel {
		var err error
		if least, err = leastDownAfter(ctx, progress); err != nil {
			return nil, err
		}
	}
	until := fmt.Sprintf(
		"Next acknowledged write (sentineld: `crash-after-milliseconds` 100; redis-sentinel: `down-after-milliseconds` %d)",
		least,
	)
	after := func(redial time.Duration) func(context.Context, *lab.Site) (time.Duration, error) {
		return func(ctx context.Context, l *lab.Site) (time.Duration, error) {
			option, value := "crash-after-milliseconds", 100
			if _, err := asSentineld(l); err != nil {
				option, value = "down-after-milliseconds", least
			}
			if err := setMasterOption(ctx, l, option, value); err != nil {
				return 0, err
			}
			return measureOutage(ctx, l, redial)
		}
	}
	return []row{
		{
			name: "crash-after", what: "Last acknowledged write before a master crash, `DialerRetryTimeout` 10 ms",
			until:  until,
			median: 200 * time.Millisecond, timing: "default", sentinel: true, round: after(10 * time.Millisecond),
		},
		{
			name:   "crash-after-usual",
			what:   "Last acknowledged write before a master crash, default `DialerRetryTimeout` (100 ms)",
			until:  "Next acknowledged write (same settings)",
			median: 200 * time.Millisecond, timing: "default", round: after(0),
		},
	}, nil
}

// leastDownAfter finds the shortest down-after-milliseconds with which redis-sentinel does not fail
// over a healthy master.
func leastDownAfter(ctx context.Context, progress *progressLog) (int, error) {
	for _, ms := range []int{100, 200, 300, 500, 700} {
		failovers, err := falseFailovers(ctx, ms)
		if err != nil {
			return 0, err
		}
		fmt.Fprintf(progress, "redis-sentinel, down-after-milliseconds %d, overloaded for %v: %s failovers\n", ms,
			stableFor, failovers)
		if failovers == "0" {
			return ms, nil
		}
	}
	return int(lab.DownAfter.Milliseconds()), nil
}

// falseFailovers returns how often redis-sentinel fails over a healthy master on an overloaded
// machine.
func falseFailovers(ctx context.Context, downAfter int) (string, error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	w, err := s.NewRedisSentinel()
	if err != nil {
		return "", err
	}
	l, err := s.StartSite(ctx, w)
	if err != nil {
		return "", withLogs(s, err)
	}
	if err := errors.Join(l.Settle(ctx), setMasterOption(ctx, l, "down-after-milliseconds", downAfter)); err != nil {
		return "", withLogs(s, err)
	}
	end, err := network.Overload(ctx)
	if err != nil {
		return "", err
	}
	wait.Sleep(ctx, stableFor)
	end()
	c := redis.NewSentinelClient(lab.Plain(l.Addrs()[0]))
	m, err := c.Master(ctx, lab.MasterName).Result()
	return m["config-epoch"], errors.Join(err, c.Close()) // Every failover increments config-epoch.
}

// setMasterOption sets an option of the master on every node, because redis-sentinel does not
// propagate configuration changes.
func setMasterOption(ctx context.Context, l *lab.Site, option string, value int) error {
	for _, node := range l.Addrs() {
		c := redis.NewSentinelClient(lab.Plain(node))
		if err := errors.Join(c.Set(ctx, lab.MasterName, option, strconv.Itoa(value)).Err(), c.Close()); err != nil {
			return fmt.Errorf("%s: set %s: %w", node, option, err)
		}
	}
	return nil
}
