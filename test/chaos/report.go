package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// These constants limit the size of a report.
const (
	historyLines = 30
	nodeLines    = 25
	serverLines  = 10
	logBytes     = 1 << 20
)

// report prints enough to diagnose a failure without the run's files, which CI does not keep. If
// the failure is a violation, the report covers only the affected group.
func (w *world) report(ctx context.Context, failure error) {
	history, servers := []string{"history"}, []*server(nil)
	other := func(string) bool { return false }
	if b, ok := errors.AsType[*violationError](failure); ok {
		history, servers = append(history, b.group.Name), b.group.servers
		other = func(line string) bool {
			return strings.Contains(line, " master=") && !strings.Contains(line, " master="+b.group.Name)
		}
	}
	if d, ok := w.system.(*sentineld); ok {
		text, err := d.sentinelctl(ctx, history...)
		if err != nil {
			text = err.Error()
		}
		var shown []string
		// The output lists the newest failovers first, and ends with a few restarts.
		for i, line := range lines(text) {
			if i < historyLines || strings.HasPrefix(line, "sentinelctl:") {
				shown = append(shown, line)
			}
		}
		w.section("sentinelctl "+strings.Join(history, " "), shown)
	}
	for _, s := range servers {
		w.section("log of "+s.addr, last(lines(s.Log(logBytes)), serverLines))
	}
	for _, n := range w.nodes {
		w.section("log of "+n.Name(), last(slices.DeleteFunc(lines(n.Log(logBytes)), other), nodeLines))
	}
	fmt.Fprintln(w.out)
}

func (w *world) section(title string, lines []string) {
	fmt.Fprintf(w.out, "\n== %s\n%s\n", title, strings.Join(lines, "\n"))
}

func lines(text string) []string { return strings.Split(strings.TrimSpace(text), "\n") }

func last(lines []string, n int) []string { return lines[max(0, len(lines)-n):] }
