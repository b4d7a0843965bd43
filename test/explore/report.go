package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
)

// storiesPerNeedless is the number of stories for which one needless quarantine or hold is tolerated.
const storiesPerNeedless = 100

// result is the outcome of one story.
type result struct {
	story   story
	verdict verdict
	reason  string
	log     []string
}

// setupClass is a row of the table of verdicts.
type setupClass string

const (
	safeDefaults setupClass = "safe restarts, default options"
	safeOptions  setupClass = "safe restarts, other options"
	unsafe       setupClass = "no safe restarts"
)

func (s *story) class() setupClass {
	switch {
	case !s.safeRestarts:
		return unsafe
	case s.safetyOption != nil:
		return safeOptions
	}
	return safeDefaults
}

// report prints the stories that end badly, and counts all verdicts.
type report struct {
	out     io.Writer
	variant variant
	// verbose also prints the stories that end well.
	verbose bool

	mu      sync.Mutex
	results []result
}

func (r *report) add(x result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x.verdict != correct || r.verbose {
		fmt.Fprintf(r.out, "\n%s (%s): %s: %s\n  %s\n  replay: make explore %[1]s STORIES=1%[6]s\n",
			x.story.selector(), x.story.class(), x.verdict, x.reason,
			strings.Join(slices.Concat(x.story.describeSetup(), x.log), "\n  "), r.variant.makeArguments())
	}
	x.log = nil
	r.results = append(r.results, x)
}

// selector returns the argument of make that selects the story.
func (s *story) selector() string {
	if s.name != "" {
		return "STORY=" + s.name
	}
	return fmt.Sprint("SEED=", s.seed)
}

// printKnownFaults lists the fixed stories that still fail, so that a run without them does not suggest otherwise.
func printKnownFaults(out io.Writer) {
	for _, s := range fixedStories {
		if s.knownFault != "" {
			fmt.Fprintf(out, "\nKNOWN FAULT, not played: %s\n  replay: make explore %s\n", s.knownFault, s.selector())
		}
	}
}

func (v variant) makeArguments() (args string) {
	if v.raceFree {
		args += " RACE_FREE=1"
	}
	if v.unguarded {
		args += " UNGUARDED=1"
	}
	if v.redisSentinel {
		args += " RS=1"
	}
	return args
}

func (r *report) count(v verdict, classes ...setupClass) (n int) {
	for _, x := range r.results {
		if x.verdict == v && slices.Contains(classes, x.story.class()) {
			n++
		}
	}
	return n
}

// finish prints the table of verdicts, and returns an error for each promise that the run has broken.
func (r *report) finish() error {
	all := []setupClass{safeDefaults, safeOptions, unsafe}
	const row = "%-30s %10v %10v %10v %10v %10v %10v\n"
	fmt.Fprintf(r.out, "\n"+row, "setup", correct, destroyed, needless, stuck, undone, unplayable)
	for _, c := range all {
		fmt.Fprintf(r.out, row, c, r.count(correct, c), r.count(destroyed, c), r.count(needless, c), r.count(stuck, c),
			r.count(undone, c), r.count(unplayable, c))
	}
	atMost := func(limit, n int, what string) error {
		if n <= limit {
			return nil
		}
		return fmt.Errorf("%d of %d stories %s", n, len(r.results), what)
	}
	err := atMost(0, r.count(unplayable, all...), "could not be played")
	if r.variant.unguarded || r.variant.redisSentinel {
		return err
	}
	return errors.Join(err,
		atMost(0, r.count(destroyed, safeDefaults), "destroyed data with safe restarts and default options"),
		atMost(0, r.count(undone, all...), "undid a restore or the deletion of a user"),
		atMost(0, r.count(stuck, all...), "ended without a master that accepts writes"),
		atMost(len(r.results)/storiesPerNeedless, r.count(needless, all...), "ended in a needless quarantine or hold"))
}
