package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/raftsentinel/raftsentinel/test/scale"
)

// benchScale runs the benchmarks of package scale.
func benchScale(ctx context.Context, o options, dir string, stdout io.Writer, progress *progressLog) error {
	so := scale.Options{
		Build: dir, Sentinel: o.sentinel, Runs: o.rounds, Only: o.only,
		Idle: o.idle, Nodes: o.nodes, Rest: o.rest, Profiles: o.profiles, Progress: progress,
		Previous: o.previous, Load: o.load,
	}
	tags := ""
	if o.profiles != "" {
		tags = "profile"
	}
	err := goBuild(ctx, tags, "-o", dir+"/", "./cmd/sentineld", "./cmd/sentinelctl", "./test/farm", "./test/bareserver")
	if err != nil {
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
	text += describeMachine(sync)
	fmt.Fprint(stdout, text+t.String())
	if o.write == "" {
		return nil
	}
	return publishScale(o, text, t.String())
}

// publishScale writes the results of this build and of redis-sentinel into the page for users, and the full table,
// with the previous release and the targets, into the page for contributors.
func publishScale(o options, intro, table string) error {
	return errors.Join(
		replaceIn(o.write, "bench", intro+tablesForUsers(table)),
		replaceIn(o.writeTargets, "bench-targets", intro+table),
	)
}

// tablesForUsers returns the comparison with redis-sentinel, followed by the figures that only this build has.
func tablesForUsers(table string) string {
	compared, others := parseTable(table).split("redis-sentinel")
	return strings.Trim(compared.format("Measurement", "Unit", "sentineld", "redis-sentinel")+"\n"+
		others.format("Measurement", "Unit", "sentineld"), "\n") + "\n"
}
