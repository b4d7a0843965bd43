package main

import (
	"fmt"
	"io"
)

// The exit codes of the command, other than 0.
const (
	exitFailed       = 1
	exitUsage        = 2
	exitMissedTarget = 3
)

// progressLog receives the progress messages of a benchmark, and collects its missed targets.
type progressLog struct {
	io.Writer
	missed []string
}

// checkTarget records a target if it is not met.
func (p *progressLog) checkTarget(name, target string, met bool) {
	if !met {
		p.missed = append(p.missed, name+": "+target)
	}
}

// finish prints the missed targets and the benchmark's error, and returns the exit code.
func (p *progressLog) finish(err error) int {
	for _, target := range p.missed {
		fmt.Fprintln(p, "missed target:", target)
	}
	switch {
	case err != nil:
		fmt.Fprintln(p, "bench:", err)
		return exitFailed
	case len(p.missed) > 0:
		return exitMissedTarget
	}
	return 0
}
