package scale

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// Options configure a benchmark run.
type Options struct {
	// Node, Control and Farm are the paths of sentineld, sentinelctl and farm.
	Node, Control, Farm string
	// Runs is the number of runs of each experiment.
	Runs int
	// Only selects the experiments whose name contains this string.
	Only string
	// Sentinel also measures redis-sentinel, in the experiments that support it.
	Sentinel bool
	// Nodes is the number of nodes that monitor the 9,000 masters.
	Nodes int
	// Rest is how long the idle cluster with 9,000 masters is measured.
	Rest time.Duration
	// Profiles is a directory for profiles of sentineld, which must then be built with the tag
	// "profile". Empty means no profiles.
	Profiles string
	Progress io.Writer
}

// limit is the timeout for waits. It is many times longer than any wait should take.
const limit = 60 * time.Second

// experiment produces some rows of the table.
type experiment struct {
	name   string
	theirs bool // the experiment supports redis-sentinel
	run    func(ctx context.Context, o Options, theirs bool) (sample, error)
}

// experiments lists the experiments in the order in which they run.
var experiments = []experiment{
	{name: "five-hundred", theirs: true, run: fiveHundred},
	{name: "nine-thousand", run: nineThousand},
	{name: "file", run: fromFile},
	{name: "log", run: longLog},
	{name: "reads", run: reads},
	{name: "watchers", run: watchers},
}

// Run runs the selected experiments and returns their results.
func Run(ctx context.Context, o Options) (*Table, error) {
	t := newTable(o.Runs)
	for _, e := range experiments {
		if !strings.Contains(e.name, o.Only) {
			continue
		}
		for run := range o.Runs {
			for _, theirs := range []bool{false, true} {
				if theirs && !(e.theirs && o.Sentinel) {
					continue
				}
				s, err := e.run(ctx, o, theirs)
				if err != nil {
					return t, fmt.Errorf("%s, run %d, redis-sentinel %v: %w", e.name, run+1, theirs, err)
				}
				o.logf("%s, run %d, redis-sentinel %v: %v", e.name, run+1, theirs, s)
				t.add(s, theirs)
			}
		}
	}
	return t, nil
}

func (o Options) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(o.Progress, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}

// poll checks every millisecond, because some waits are measured.
var poll = wait.Poller{Limit: limit, Interval: time.Millisecond}

// slowPoll waits for thousands of masters, for which a single check is expensive.
var slowPoll = wait.Poller{Limit: 10 * limit, Interval: time.Second}

// sleep pauses for d, and returns an error if ctx is cancelled.
func sleep(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx, d)
	return context.Cause(ctx)
}

// millis converts d to milliseconds.
func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// millisSince returns the elapsed time in milliseconds.
func millisSince(then time.Time) float64 { return millis(time.Since(then)) }
