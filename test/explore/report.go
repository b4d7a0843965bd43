package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
)

// storiesPerNeedless is the number of stories for which one needless quarantine or hold is tolerated.
const storiesPerNeedless = 100

// result is the outcome of one story.
type result struct {
	story      story
	verdicts   verdicts
	exceptions map[exception]bool
	// outageJudged and recoveryJudged are those of the group.
	outageJudged, recoveryJudged bool
	log                          []string
}

// summary returns every verdict with its reason.
func (x *result) summary() string {
	var parts []string
	for _, v := range allVerdicts {
		if reason, found := x.verdicts[v]; found {
			parts = append(parts, fmt.Sprintf("%s: %s", v, reason))
		}
	}
	return cmp.Or(strings.Join(parts, "; "), "correct")
}

// setupClass is a column of the table of verdicts.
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
	if len(x.verdicts) > 0 || r.verbose {
		fmt.Fprintf(r.out, "\n%s (%s): %s\n  %s\n  replay: make explore %[1]s STORIES=1%[5]s\n",
			x.story.selector(), x.story.class(), x.summary(),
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

// filter selects some of the results.
type filter func(x *result) bool

func anyStory(*result) bool { return true }

func inClass(c setupClass) filter { return func(x *result) bool { return x.story.class() == c } }

func withVerdict(v verdict) filter {
	return func(x *result) bool {
		_, found := x.verdicts[v]
		return found
	}
}

// count returns the number of results that pass both filters.
func (r *report) count(row, column filter) (n int) {
	for i := range r.results {
		if x := &r.results[i]; row(x) && column(x) {
			n++
		}
	}
	return n
}

// printTable prints the number of stories with each verdict and each exception.
func (r *report) printTable() error {
	table := tabwriter.NewWriter(r.out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "\nstories\t%s\t%s\t%s\tall\tof these, with node restarts\n", safeDefaults, safeOptions, unsafe)
	columns := []filter{
		inClass(safeDefaults), inClass(safeOptions), inClass(unsafe), anyStory,
		func(x *result) bool { return x.story.restartsNodes() },
	}
	printRow := func(name string, row filter) {
		fmt.Fprint(table, name)
		for _, column := range columns {
			fmt.Fprint(table, "\t", r.count(row, column))
		}
		fmt.Fprintln(table)
	}
	printRow("played", anyStory)
	printRow("correct", func(x *result) bool { return len(x.verdicts) == 0 })
	for _, v := range allVerdicts {
		printRow(string(v), withVerdict(v))
	}
	for _, e := range allExceptions {
		printRow("exception: "+string(e), func(x *result) bool { return x.exceptions[e] })
	}
	printRow("clients judged in an outage", func(x *result) bool { return x.outageJudged })
	printRow("clients judged at the end", func(x *result) bool { return x.recoveryJudged })
	return table.Flush()
}

// finish prints the table of verdicts, and returns an error for each promise that the run has broken.
func (r *report) finish() error {
	atMost := func(limit int, v verdict, among filter, what string) error {
		n := r.count(withVerdict(v), among)
		if n <= limit {
			return nil
		}
		return fmt.Errorf("%d of %d stories %s", n, len(r.results), what)
	}
	err := errors.Join(r.printTable(), atMost(0, unplayable, anyStory, "could not be played"))
	if r.variant.unguarded || r.variant.redisSentinel {
		return err
	}
	hasEvidence := func(x *result) bool { return !x.story.needsQuarantine }
	hasSafeRestarts := func(x *result) bool { return x.story.safeRestarts }
	return errors.Join(err,
		atMost(0, unsaved, anyStory, "overwrote the writes of a long partition on an instance that kept running"),
		atMost(0, destroyed, hasSafeRestarts, "destroyed data with safe restarts"),
		atMost(0, reversed, anyStory, "isolated an instance that the cluster had just pointed at the master"),
		atMost(0, undone, anyStory, "undid a restore or the deletion of a user"),
		atMost(0, unrestored, anyStory, "could not restore a backup"),
		atMost(0, misjudged, anyStory, "had a verdict on clients that contradicted the application"),
		atMost(0, stuck, anyStory, "ended without a master that accepts writes"),
		atMost(len(r.results)/storiesPerNeedless, needless, hasEvidence, "ended in a needless quarantine or hold"))
}
