package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The summary shows this much of a failed test's output. The log directory has all of it.
const (
	headLines = 15
	tailLines = 25
	lineWidth = 400
)

// testID names a test. If test is empty, it stands for the package.
type testID struct{ pkg, test string }

func (id testID) String() string { return strings.TrimSpace(id.pkg + " " + id.test) }

// contains reports whether other is a test of this package, or a subtest of this test.
func (id testID) contains(other testID) bool {
	return id.pkg == other.pkg && id != other && (id.test == "" || strings.HasPrefix(other.test, id.test+"/"))
}

// result is a test with its output.
type result struct {
	testID
	output []string
	// paused is set while a parallel test waits to start.
	paused bool
	// crashed is set if the test program exited during the test. Any test that ran at the same time
	// may be the cause.
	crashed bool
	// elsewhere is set if the test is skipped because it belongs to another run.
	elsewhere bool
}

// report follows the events of go test.
type report struct {
	out     io.Writer
	command command
	began   time.Time
	verbose bool

	running           map[testID]*result
	builds            map[string][]string
	failed, skipped   []*result
	passed, elsewhere int
}

func newReport(out io.Writer, c command) *report {
	return &report{
		out: out, command: c, began: time.Now(), verbose: slices.Contains(c.flags, "-v"),
		running: map[testID]*result{}, builds: map[string][]string{},
	}
}

// framing matches the lines that package testing prints around the output of a test.
var framing = regexp.MustCompile(`^\s*(=== |--- (PASS|FAIL|SKIP)|(PASS|FAIL)\s*$|(ok  |FAIL|\?   )\t)`)

func (r *report) add(e event) {
	if e.Package == "" {
		r.builds[e.ImportPath] = append(r.builds[e.ImportPath], e.Output)
		r.printf("%s", e.Output)
		return
	}
	id := testID{e.dir(), e.Test}
	t := r.running[id]
	if t == nil {
		t = &result{testID: id}
		r.running[id] = t
	}
	switch e.Action {
	case "output":
		if framing.MatchString(e.Output) {
			return
		}
		t.output = append(t.output, e.Output)
		if r.verbose {
			r.printf("%s", e.Output)
		}
	case "attr":
		t.elsewhere = t.elsewhere || e.Key == tier.SkipAttribute
	case "pause", "cont":
		t.paused = e.Action == "pause"
	case "pass", "fail", "skip":
		t.output = append(t.output, r.builds[e.FailedBuild]...)
		r.finish(t, e)
	}
}

func (r *report) finish(t *result, e event) {
	delete(r.running, t.testID)
	switch {
	case e.Action == "fail":
		r.fail(t)
	case t.test == "":
		if e.Action == "pass" {
			r.printf("ok    %-32s %5.1f s\n", t.pkg, e.Elapsed)
		}
	case e.Action == "pass":
		r.passed++
	case t.elsewhere:
		r.elsewhere++
	default:
		r.skipped = append(r.skipped, t)
	}
}

// fail records a failure. A test or package that only fails because one of its parts has failed is
// not listed again.
func (r *report) fail(t *result) {
	// If the test program crashes or times out, tests are left without a result, and one of them
	// has the stack trace.
	for _, id := range r.unfinished() {
		if open := r.running[id]; t.test == "" && t.contains(id) {
			delete(r.running, id)
			if len(open.output) > 0 {
				open.crashed = true
				r.fail(open)
			}
		}
	}
	part := slices.IndexFunc(r.failed, func(other *result) bool { return t.contains(other.testID) })
	if part >= 0 {
		r.failed[part].output = append(r.failed[part].output, t.output...)
		return
	}
	r.failed = append(r.failed, t)
	r.printf("FAIL  %v\n", t.testID)
}

func (r *report) unfinished() []testID {
	return slices.SortedFunc(maps.Keys(r.running), func(a, b testID) int { return cmp.Compare(a.String(), b.String()) })
}

// progress shows that the run is alive.
func (r *report) progress() {
	var names []string
	for _, id := range r.unfinished() {
		if id.test != "" && !strings.Contains(id.test, "/") && !r.running[id].paused {
			names = append(names, id.test)
		}
	}
	doing := "compiling"
	if len(names) > 0 {
		doing = "waiting for " + text.JoinFirstFew(names, ", ")
	}
	r.printf("      %v: %d passed, %d failed; %s\n", r.elapsed(), r.passed, len(r.failed), doing)
}

// summarize prints the result, and saves the output of failed tests in logs. It returns errFailed
// if there are any.
func (r *report) summarize(logs string) error {
	for _, t := range r.skipped {
		reason := "no reason given"
		if len(t.output) > 0 {
			reason = strings.TrimSpace(t.output[len(t.output)-1])
		}
		r.printf("NOT RUN  %v: %s\n", t.testID, reason)
	}
	r.printf("%d passed, %d failed, %d not run, in %v", r.passed, len(r.failed), len(r.skipped), r.elapsed())
	if r.elsewhere > 0 {
		r.printf("; %d more belong to other make targets", r.elsewhere)
	}
	r.printf("\n")
	if len(r.failed) == 0 {
		return nil
	}
	var all strings.Builder
	for _, t := range r.failed {
		output := strings.Join(t.output, "")
		fmt.Fprintf(&all, "FAIL  %v\n%s\n", t.testID, output)
		rerun := r.command.rerun(t.pkg, t.test)
		if t.crashed {
			rerun = r.command.rerun(t.pkg, "")
		}
		r.printf("\nFAIL  %v\n%sRerun: %s\n", t.testID, excerpt(output), rerun)
	}
	if err := os.WriteFile(filepath.Join(logs, "output.txt"), []byte(all.String()), 0o600); err != nil {
		return err
	}
	r.printf("\nLogs: %s\n", logs)
	return errFailed
}

// origin matches the file and line that package testing prints before a message.
var origin = regexp.MustCompile(`^\s+\w+\.go:\d+: `)

// firstFromEachOrigin returns the first line that each source line has logged.
func firstFromEachOrigin(lines []string) (first []string) {
	seen := map[string]bool{}
	for _, line := range lines {
		if at := origin.FindString(line); at != "" && !seen[at] {
			seen[at], first = true, append(first, line)
		}
	}
	return first
}

// excerpt keeps the beginning of the output, where a panic has its message, and the end, where a
// test has its last one. go test does not distinguish errors from other messages, so in between it
// keeps one message from each source line.
func excerpt(output string) string {
	lines := slices.Collect(strings.Lines(output))
	if len(lines) > headLines+tailLines+1 {
		middle := lines[headLines : len(lines)-tailLines]
		kept := firstFromEachOrigin(middle)
		note := fmt.Sprintf("    [%d more lines are in output.txt in the log directory]", len(middle)-len(kept))
		lines = slices.Concat(lines[:headLines], kept, []string{note}, lines[len(lines)-tailLines:])
	}
	var b strings.Builder
	for _, line := range lines {
		if line = strings.TrimSuffix(line, "\n"); len(line) > lineWidth {
			line = strings.ToValidUTF8(line[:lineWidth], "") + "..."
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

func (r *report) elapsed() time.Duration { return time.Since(r.began).Round(time.Second) }

func (r *report) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.out, format, args...) }
