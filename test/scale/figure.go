package scale

import (
	"fmt"
	"slices"
	"strings"
)

// figure is one row of the result table.
type figure struct {
	id, what         string
	unit             string
	target           float64 // 0 means that there is no target
	atLeast          bool    // the target is a minimum
	targetIsSentinel bool    // the target is redis-sentinel's result in the same runs
}

// sample contains the results of one run of an experiment, by figure ID.
type sample map[string]float64

// figures lists the rows of the table in order.
var figures = []figure{
	{
		id: "fifty-median", what: "50 of 500 masters killed together (down-after 1000 ms): median failover time",
		unit: "ms",
	},
	{id: "fifty-max", what: "50 of 500 masters killed together: slowest failover", unit: "ms", target: 400},
	{id: "add", what: "Add 500 masters with one call each", unit: "ms"},
	{id: "import", what: "Add 500 masters with one `sentinelctl apply`", unit: "ms"},
	{
		id: "rest-cpu", what: "500 masters and 500 replicas, idle, default down-after: CPU of the busiest node",
		unit: "% of a core", targetIsSentinel: true,
	},
	{id: "rest-commands", what: "500 masters, idle: commands that all nodes together send to one instance", unit: "/s"},
	{id: "rest-memory", what: "500 masters, idle: resident memory of the largest node", unit: "MiB", target: 64},
	{id: "many-memory-each", what: "Resident memory per additional instance", unit: "KiB"},
	{
		id: "many-cpu", what: "9,000 masters and 9,000 replicas, idle: CPU of the busiest node",
		unit: "% of a core", target: 50,
	},
	{id: "many-memory", what: "9,000 masters, idle: resident memory of the largest node", unit: "MiB", target: 512},
	{id: "many-false", what: "9,000 masters, idle: false down events", unit: "", target: 0.5},
	{
		id: "rack-median", what: "900 of 9,000 masters killed together: median failover time, including detection",
		unit: "ms",
	},
	{id: "rack-max", what: "900 of 9,000 masters killed together: slowest failover", unit: "ms", target: 10000},
	{
		id:   "file",
		what: "First start of a single node with 9,000 masters in its configuration file: time until all are monitored",
		unit: "s", target: 27,
	},
	{
		id: "log-disk", what: "10,000 failovers (500 masters, 20 times each): peak size of a node's data directory",
		unit: "MiB", target: 64,
	},
	{
		id: "log-restart", what: "After 10,000 failovers: time for a killed node to restart and become ready",
		unit: "ms", target: 1000,
	},
	{
		id:   "reads-local",
		what: "gRPC `GetMaster`, LOCAL, 64 callers over 4 connections: throughput of one node (the slower of leader and follower)",
		unit: "/s",
	},
	{id: "reads-local-p99", what: "gRPC `GetMaster`, LOCAL: p99 latency", unit: "ms"},
	{
		id: "reads-linearizable", what: "gRPC `GetMaster`, LINEARIZABLE: throughput under the same load", unit: "/s",
		target: 15000, atLeast: true,
	},
	{id: "reads-linearizable-p99", what: "gRPC `GetMaster`, LINEARIZABLE: p99 latency", unit: "ms"},
	{
		id:     "watch-shared",
		what:   "5,000 `WatchMasters` streams over 64 connections: time for one node to deliver a master switch to all streams",
		unit:   "ms",
		target: 60,
	},
	{id: "watch-shared-cpu", what: "5,000 streams over 64 connections, idle: CPU of the node", unit: "% of a core"},
	{id: "watch-shared-memory", what: "5,000 streams over 64 connections: additional resident memory", unit: "MiB"},
	{
		id:   "watch-own",
		what: "5,000 `WatchMasters` streams with one connection each: time to deliver a master switch to all streams",
		unit: "ms", target: 400,
	},
	{id: "watch-own-cpu", what: "5,000 streams with one connection each, idle: CPU of the node", unit: "% of a core"},
	{id: "watch-own-memory", what: "5,000 streams with one connection each: additional resident memory", unit: "MiB"},
}

// meetsTarget reports whether v meets the figure's target.
func (f figure) meetsTarget(v float64) bool {
	if f.atLeast {
		return v >= f.target
	}
	return v <= f.target
}

func (f figure) targetText() string {
	switch {
	case f.targetIsSentinel:
		return "≤ redis-sentinel"
	case f.target == 0:
		return ""
	case f.id == "many-false":
		return "none"
	case f.atLeast:
		return "≥ " + formatNumber(f.target) + " " + f.unit
	}
	return "≤ " + formatNumber(f.target) + " " + f.unit
}

// Table contains the results of all runs.
type Table struct {
	Runs         int
	ours, theirs map[string][]float64
}

func newTable(runs int) *Table {
	return &Table{Runs: runs, ours: map[string][]float64{}, theirs: map[string][]float64{}}
}

func (t *Table) add(s sample, theirs bool) {
	into := t.ours
	if theirs {
		into = t.theirs
	}
	for id, v := range s {
		into[id] = append(into[id], v)
	}
}

// String returns the table in Markdown. A cell shows the median, followed by the individual runs.
func (t *Table) String() string {
	var b strings.Builder
	b.WriteString(
		"| Measurement | Unit | sentineld | redis-sentinel | redis-sentinel ÷ sentineld |\n|---|---|---|---|---|\n",
	)
	for _, f := range figures {
		ours := t.ours[f.id]
		if len(ours) == 0 {
			continue
		}
		m := median(ours)
		theirs, ratio := "", ""
		if v := t.theirs[f.id]; len(v) > 0 {
			theirs = formatRuns(v)
			if m > 0 {
				ratio = fmt.Sprintf("%.2f", median(v)/m)
			}
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", f.what, f.unit, formatRuns(ours), theirs, ratio)
	}
	return b.String()
}

// Missed returns the ID and the target of each figure whose median misses its target.
func (t *Table) Missed() (missed []string) {
	for _, f := range figures {
		if v := t.theirs[f.id]; f.targetIsSentinel && len(v) > 0 {
			f.target = median(v)
		}
		if ours := t.ours[f.id]; len(ours) > 0 && f.target != 0 && !f.meetsTarget(median(ours)) {
			missed = append(missed, f.id+": "+f.targetText())
		}
	}
	return missed
}

func formatRuns(v []float64) string {
	if len(v) == 1 {
		return "**" + formatNumber(v[0]) + "**"
	}
	var each []string
	for _, x := range v {
		each = append(each, formatNumber(x))
	}
	return fmt.Sprintf("**%s** (%s)", formatNumber(median(v)), strings.Join(each, ", "))
}

func formatNumber(v float64) string {
	switch {
	case v >= 100 || v == float64(int(v)):
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// median returns the middle value, or the mean of the two middle values.
func median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	n := len(s)
	return (s[(n-1)/2] + s[n/2]) / 2
}
