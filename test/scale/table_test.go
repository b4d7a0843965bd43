package scale

import (
	"slices"
	"strings"
	"testing"
)

func TestTableShowsMediansAndMissedTargets(t *testing.T) {
	table := newTable()
	for _, v := range []float64{70, 40, 50} {
		table.add(thisBuild, sample{"fifty-median": v, "rest-cpu": v, "rack-failover": v, "many-false": 0})
		table.add(previous, sample{"fifty-median": 80})
		table.add(redisSentinel, sample{"fifty-median": 20 * v, "rest-cpu": 80})
	}
	table.add(thisBuild, sample{"rest-memory": 51, "add": 7})
	text := table.String()
	for _, want := range []string{
		"| ms | **50** (70, 40, 50) | **80** (80, 80, 80) | **1000** (1400, 800, 1000) | ≤ 0.67 × v0.16.0 | met (0.62 ×) |",
		"| **50** (70, 40, 50) |  | **80** (80, 80, 80) | ≤ 0.6 × redis-sentinel | **missed** (0.62 ×) |",
		"| **50** (70, 40, 50) |  |  | ≤ 0.5 × v0.16.0 | not checked |",
		"|  | **0** (0, 0, 0) |  |  | 0 in every run | met |",
		"| MiB | **51** |  |  | ≤ 50 | **missed** |",
		"| ms | **7** |  |  |  |  |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if strings.Contains(text, "WatchMasters") {
		t.Error("the table has a row for a figure that was not measured")
	}
	want := []string{"rest-cpu: ≤ 0.6 × redis-sentinel", "rest-memory: ≤ 50"}
	if got := table.Missed(); !slices.Equal(got, want) {
		t.Errorf("got missed targets %q; want %q", got, want)
	}
}
