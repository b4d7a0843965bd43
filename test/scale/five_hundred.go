package scale

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	someGroups = 500
	// someReal is the number of groups with real Redis servers. Their masters are killed.
	someReal = 50
	// startUp covers the work that follows the addition of 500 masters. The longest part is the
	// first inspection of their 1,000 instances, at 20 per second.
	startUp = time.Minute
	// shortDownAfter is down-after of the masters that are killed. It is below the default of
	// crash-after-milliseconds, so every subject detects the failure by the same timer.
	shortDownAfter = time.Second
	// shortDownAfterWindow is how long the idle cluster is measured with shortDownAfter.
	shortDownAfterWindow = 10 * time.Second
)

// fiveHundred adds 500 masters, measures the idle cluster, and kills 50 masters. With sentineld, it
// then adds all masters again with a single command.
func fiveHundred(ctx context.Context, o Options, of subject) (out sample, err error) {
	w, err := newSetup(ctx, o, of, size{nodes: 3, groups: someGroups, genuine: someReal})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	out = sample{}
	steps := []func(context.Context, sample) error{
		w.addOneByOne,
		w.idleWithDefaults,
		w.idleWithShortDownAfter,
		w.killFifty,
	}
	if of != redisSentinel {
		steps = append(steps, w.importAgain)
	}
	for _, step := range steps {
		if err := step(ctx, out); err != nil {
			return nil, err
		}
		o.logf("%s: %v", of, out)
	}
	return out, nil
}

// addOneByOne adds all groups with one call each.
func (w *setup) addOneByOne(ctx context.Context, out sample) error {
	begun := time.Now()
	if err := w.monitor(ctx, w.groups); err != nil {
		return err
	}
	if err := w.waitUntilKnown(ctx, w.groups); err != nil {
		return err
	}
	out["add"] = millisSince(begun)
	return w.waitUntilSettled(ctx)
}

// idleWithDefaults measures the first minute, and then the steady state.
func (w *setup) idleWithDefaults(ctx context.Context, out sample) error {
	if err := w.measureIdle(ctx, out, "first", startUp); err != nil {
		return err
	}
	window := w.o.Idle
	if w.subject == redisSentinel {
		// It repeats all its work at least every ten seconds.
		window = min(window, idleWindow)
	}
	return w.measureIdle(ctx, out, "rest", window)
}

// idleWithShortDownAfter lowers down-after, and measures the idle cluster again.
func (w *setup) idleWithShortDownAfter(ctx context.Context, out sample) error {
	if err := w.setDownAfter(ctx, shortDownAfter); err != nil {
		return err
	}
	return w.measureIdle(ctx, out, "short", shortDownAfterWindow)
}

// killFifty kills the real masters.
func (w *setup) killFifty(ctx context.Context, out sample) error {
	dying := w.groups[:someReal]
	profiles := w.profile(ctx, "fifty", 3*shortDownAfter)
	f, err := w.measureFailovers(ctx, dying)
	if w.subject == redisSentinel && errors.Is(err, context.DeadlineExceeded) {
		// redis-sentinel sometimes does not finish all failovers in time. The other results of the
		// benchmark are still valid.
		w.o.logf("%s: this run has no failover times: %v", w.subject, err)
		return nil
	}
	if err := errors.Join(err, profiles()); err != nil {
		return err
	}
	out["fifty-median"], out["fifty-max"] = medianAndMax(f.sinceKill(), shortDownAfter)
	for _, s := range dying {
		s.master, s.replica = s.replica, s.master
	}
	return nil
}

// importAgain removes all groups and adds them again with one command.
func (w *setup) importAgain(ctx context.Context, out sample) error {
	err := w.changeEach(ctx, w.groups, func(ctx context.Context, n *redis.Client, s *group) error {
		return n.Do(ctx, "SENTINEL", "REMOVE", s.name).Err()
	})
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, "apply", 2*time.Second)
	out["import"], err = w.importAll(ctx, w.groups)
	return errors.Join(err, profiles())
}
