package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/test/scale"
)

// benchScale runs the benchmarks of package scale.
func benchScale(ctx context.Context, o options, dir string, stdout, stderr io.Writer) error {
	so := scale.Options{
		Node: filepath.Join(dir, "sentineld"), Control: filepath.Join(dir, "sentinelctl"),
		Farm: filepath.Join(dir, "farm"),
		Runs: o.rounds, Only: o.only, Sentinel: o.sentinel, Nodes: o.nodes, Rest: o.rest,
		Profiles: o.profiles, Progress: stderr,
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
	if err != nil {
		return err
	}
	for _, target := range t.Missed() {
		fmt.Fprintln(stderr, "missed target:", target)
	}
	text := fmt.Sprintf("Median of %d runs, with the individual runs in parentheses.\n", o.rounds)
	if o.rounds == 1 {
		text = "One run of each experiment.\n"
	}
	text += fmt.Sprintf("Number of nodes that monitor the 9,000 masters: %d.\n", o.nodes)
	text += describeMachine(sync) + t.String()
	fmt.Fprint(stdout, text)
	if o.write == "" {
		return nil
	}
	return replaceIn(o.write, "bench", text)
}
