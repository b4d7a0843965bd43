package scale

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// Options configure a benchmark run.
type Options struct {
	// Build is the directory with sentineld, sentinelctl, farm and bareserver of this build.
	Build string
	// Previous is the directory with sentineld and sentinelctl of the previous release. If it is set, they are also
	// measured, in the experiments that compare.
	Previous string
	// Load is the number of busy threads in the experiment mass-failure.
	Load int
	// Sentinel also measures redis-sentinel, in the experiments that compare.
	Sentinel bool
	// Runs is the number of runs of each experiment.
	Runs int
	// Only selects the experiments whose name contains this string.
	Only string
	// Idle is how long the steady state of sentineld is measured with 500 masters.
	Idle time.Duration
	// Nodes is the number of nodes that monitor the 9,000 masters.
	Nodes int
	// Rest is how long the idle cluster with 9,000 masters is measured.
	Rest time.Duration
	// Profiles is a directory for profiles of this build, which must then be built with the tag
	// "profile". Empty means no profiles.
	Profiles string
	Progress io.Writer
}

// limit is the timeout for waits. It is many times longer than any wait should take.
const limit = 60 * time.Second

// subject is a program under measurement. Its value is the heading of its column.
type subject string

const (
	thisBuild     subject = "sentineld"
	previous      subject = "v0.16.0"
	redisSentinel subject = "redis-sentinel"
)

// experiment produces some rows of the table.
type experiment struct {
	name string
	// peers are the subjects that the experiment supports in addition to this build.
	peers []subject
	run   func(ctx context.Context, o Options, of subject) (sample, error)
}

// experiments lists the experiments in the order in which they run.
var experiments = []experiment{
	{name: "five-hundred", peers: []subject{previous, redisSentinel}, run: fiveHundred},
	{name: "nine-thousand", peers: []subject{previous}, run: nineThousand},
	{name: "mass-failure", peers: []subject{previous}, run: massFailure},
	{name: "file", run: fromFile},
	{name: "log", run: longLog},
	{name: "reads", peers: []subject{previous}, run: reads},
	{name: "watchers", run: watchers},
	{name: "backup", peers: []subject{previous}, run: backup},
}

// Run runs the selected experiments and returns their results. Each run measures all subjects in
// turn, so that a change in the machine's speed affects them all. After an error, the table
// contains the results up to that point.
func Run(ctx context.Context, o Options) (*Table, error) {
	t := newTable()
	selected := slices.DeleteFunc(slices.Clone(experiments), func(e experiment) bool {
		return !strings.Contains(e.name, o.Only)
	})
	if len(selected) == 0 {
		return t, fmt.Errorf("no experiment has %q in its name", o.Only)
	}
	for _, e := range selected {
		for run := range o.Runs {
			for _, of := range o.subjects(e) {
				s, err := e.run(ctx, o, of)
				if err != nil {
					return t, fmt.Errorf("%s, run %d, %s: %w", e.name, run+1, of, err)
				}
				o.logf("%s, run %d, %s: %v", e.name, run+1, of, s)
				t.add(of, s)
			}
		}
	}
	return t, nil
}

// subjects returns the subjects that an experiment measures.
func (o Options) subjects(e experiment) []subject {
	wanted := map[subject]bool{previous: o.Previous != "", redisSentinel: o.Sentinel}
	all := []subject{thisBuild}
	for _, peer := range e.peers {
		if wanted[peer] {
			all = append(all, peer)
		}
	}
	return all
}

// program returns the path of a program of this build or of the previous release.
func (o Options) program(of subject, name string) string {
	dirs := map[subject]string{thisBuild: o.Build, previous: o.Previous}
	return filepath.Join(dirs[of], name)
}

func (o Options) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(o.Progress, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}

// poll checks every millisecond, because some waits are measured.
var poll = wait.Poller{Limit: limit, Interval: time.Millisecond}

// slowPoll waits for thousands of masters, for which a single check is expensive.
var slowPoll = wait.Poller{Limit: 10 * limit, Interval: 3 * time.Second}

// sleep pauses for d, and returns an error if ctx is cancelled.
func sleep(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx, d)
	return context.Cause(ctx)
}

// millis converts d to milliseconds.
func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// millisSince returns the elapsed time in milliseconds.
func millisSince(then time.Time) float64 { return millis(time.Since(then)) }
