package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// How much of a text a report has.
const (
	historyLines = 30
	nodeLines    = 25
	serverLines  = 10
	logBytes     = 1 << 20
)

// report writes what is needed to understand a failure without the files of the run, which CI does not keep. Of a broken promise it has that group alone.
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
		for i, line := range lines(text) { // the newest failovers first, and at the end a few restarts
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
