package main

import (
	"context"
	"fmt"
	"io"

	"github.com/raftsentinel/raftsentinel/test/scale"
)

// benchScale runs the benchmarks of package scale.
func benchScale(ctx context.Context, o options, dir string, stdout io.Writer, progress *progressLog) error {
	so := scale.Options{
		Build: dir, Baseline: o.baseline, Sentinel: o.sentinel, Runs: o.rounds, Only: o.only,
		Idle: o.idle, Nodes: o.nodes, Rest: o.rest, Profiles: o.profiles, Progress: progress,
		Previous: o.previous, Load: o.load,
	}
	tags := ""
	if o.profiles != "" {
		tags = "profile"
	}
	if err := goBuild(ctx, tags, "-o", dir+"/", "./cmd/sentineld", "./cmd/sentinelctl", "./test/farm"); err != nil {
		return err
	}
	sync, err := fsyncP50(dir)
	if err != nil {
		return err
	}
	t, err := scale.Run(ctx, so)
	progress.missed = append(progress.missed, t.Missed()...)
	if err != nil {
		fmt.Fprintf(progress, "Results before the error:\n%s", t)
		return err
	}
	text := fmt.Sprintf("Median of %d runs, with the individual runs in parentheses.\n", o.rounds)
	if o.rounds == 1 {
		text = "One run of each experiment.\n"
	}
	text += fmt.Sprintf("The steady state of 500 masters is measured for %v, and 9,000 masters for %v on %d nodes.\n",
		o.idle, o.rest, o.nodes)
	text += describeMachine(sync) + t.String()
	fmt.Fprint(stdout, text)
	if o.write == "" {
		return nil
	}
	return replaceIn(o.write, "bench", text)
}
