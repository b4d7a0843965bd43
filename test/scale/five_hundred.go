package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	someGroups = 500
	// someReal is the number of groups with real Redis servers. Their masters are killed.
	someReal = 50
	// idleWindow is how long CPU time and commands are measured on an idle cluster.
	idleWindow     = 30 * time.Second
	shortDownAfter = time.Second // down-after of the masters that are killed
)

// fiveHundred adds 500 masters, measures the idle cluster, and kills 50 masters. With sentineld, it
// then adds all masters again with a single command.
func fiveHundred(ctx context.Context, o Options, theirs bool) (out sample, err error) {
	w, err := newSetup(ctx, o, theirs, size{nodes: 3, groups: someGroups, genuine: someReal})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	out = sample{}
	begun := time.Now()
	if err := w.monitor(ctx, w.groups); err != nil {
		return nil, err
	}
	if err := w.waitUntilKnown(ctx, w.groups); err != nil {
		return nil, err
	}
	out["add"] = millisSince(begun)
	o.logf("%s: %d added in %.0f ms", w.Name(), len(w.groups), out["add"])
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	if err := w.measureIdle(ctx, out, "rest", idleWindow); err != nil {
		return nil, err
	}
	o.logf("%s: at rest: %v", w.Name(), out)
	err = w.changeEach(ctx, w.groups, func(ctx context.Context, n *redis.Client, s *group) error {
		return n.Do(ctx, "SENTINEL", "SET", s.name, "down-after-milliseconds",
			fmt.Sprint(shortDownAfter.Milliseconds())).Err()
	})
	if err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	profiles := w.profile(ctx, "fifty", 3*shortDownAfter)
	took, err := w.measureFailovers(ctx, w.groups[:someReal])
	if err := errors.Join(err, profiles()); err != nil {
		return nil, err
	}
	out["fifty-median"], out["fifty-max"] = medianAndMax(took, shortDownAfter)
	o.logf("%s: %d of %d died: median %.0f, max %.0f ms", w.Name(), someReal, someGroups, out["fifty-median"],
		out["fifty-max"])
	if theirs {
		return out, nil
	}
	for _, s := range w.groups[:someReal] {
		s.master, s.replica = s.replica, s.master
	}
	out["import"], err = w.importAgain(ctx)
	return out, err
}

// measureIdle measures CPU, command rate and memory for the duration d. It stores them in out, with
// name as the prefix of the keys.
func (w *setup) measureIdle(ctx context.Context, out sample, name string, d time.Duration) error {
	count, err := w.commands()
	if err != nil {
		return err
	}
	before, err := timesOf(w.Procs())
	if err != nil {
		return err
	}
	profiles := w.profile(ctx, name, min(d, idleWindow))
	if err := sleep(ctx, d); err != nil {
		return err
	}
	if err := profiles(); err != nil {
		return err
	}
	after, err := timesOf(w.Procs())
	if err != nil {
		return err
	}
	counted, err := w.commands()
	if err != nil {
		return err
	}
	simulated := 0
	for _, f := range w.farms {
		simulated += 2 * f.groups
	}
	out[name+"-cpu"] = after.busiest(before)
	out[name+"-commands"] = float64(counted-count) / after.at.Sub(before.at).Seconds() / float64(simulated)
	m, err := maxMemory(w.Procs())
	out[name+"-memory"] = m / (1 << 20)
	return err
}

// importAgain removes all groups and adds them again with one command.
func (w *setup) importAgain(ctx context.Context) (float64, error) {
	err := w.changeEach(ctx, w.groups, func(ctx context.Context, n *redis.Client, s *group) error {
		return n.Do(ctx, "SENTINEL", "REMOVE", s.name).Err()
	})
	if err != nil {
		return 0, err
	}
	return w.importAll(ctx, w.groups)
}

// importAll adds groups with the given options in one sentinelctl command. It returns the time, in
// milliseconds, until every node knew them.
func (w *setup) importAll(ctx context.Context, groups []*group, options ...string) (float64, error) {
	var b strings.Builder
	for _, s := range groups {
		host, port, err := net.SplitHostPort(s.master)
		if err != nil {
			return 0, err
		}
		fmt.Fprintf(&b, "sentinel monitor %s %s %s %d\n", s.name, host, port, len(w.nodes)/2+1)
		for _, o := range options {
			name, value, _ := strings.Cut(o, " ")
			fmt.Fprintf(&b, "sentinel %s %s %s\n", name, s.name, value)
		}
	}
	file := filepath.Join(w.lab.Dir(), "sets.conf")
	if err := os.WriteFile(file, []byte(b.String()), 0o600); err != nil {
		return 0, err
	}
	begun := time.Now()
	err := w.apply(ctx, file)
	// After an error, the outcome may be unknown for some groups, so apply the file again.
	for again := 0; err != nil && again < 2; again++ {
		w.o.logf("%.300s", err)
		err = w.apply(ctx, file)
	}
	if err != nil {
		return 0, err
	}
	if err := w.waitUntilKnown(ctx, groups); err != nil {
		return 0, err
	}
	return millisSince(begun), nil
}

func (w *setup) apply(ctx context.Context, file string) error {
	var out strings.Builder
	c := exec.CommandContext(ctx, w.o.Control, "--endpoints", w.grpcEndpoints(), "apply", file)
	c.Stderr = &out
	if err := c.Run(); err != nil {
		return fmt.Errorf("sentinelctl apply: %w: %s", err, out.String())
	}
	return nil
}
