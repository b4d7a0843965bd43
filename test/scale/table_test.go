package scale

import (
	"slices"
	"strings"
	"testing"
)

func TestTableShowsMediansAndMissedTargets(t *testing.T) {
	table := newTable()
	for _, v := range []float64{70, 40, 50} {
		table.add(thisBuild, sample{"fifty-max": v, "rest-cpu": v, "import": v, "many-false": 0})
		table.add(baseline, sample{"fifty-max": 40})
		table.add(redisSentinel, sample{"fifty-max": 20 * v, "rest-cpu": 80})
	}
	table.add(thisBuild, sample{"rest-memory": 51, "add": 7})
	text := table.String()
	for _, want := range []string{
		"| ms | **50** (70, 40, 50) | **40** (40, 40, 40) | **1000** (1400, 800, 1000) | ≤ 1.3 × v0.5.0 | met (1.25 ×) |",
		"| **50** (70, 40, 50) |  | **80** (80, 80, 80) | ≤ 0.6 × redis-sentinel | **missed** (0.62 ×) |",
		"| **50** (70, 40, 50) |  |  | ≤ 2 × v0.5.0 | not checked |",
		"|  | **0** (0, 0, 0) |  |  | 0 in every run | met |",
		"| MiB | **51** |  |  | ≤ 50 | **missed** |",
		"| ms | **7** |  |  |  |  |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if strings.Contains(text, "900 of 9,000") {
		t.Error("the table has a row for a figure that was not measured")
	}
	want := []string{"rest-cpu: ≤ 0.6 × redis-sentinel", "rest-memory: ≤ 50"}
	if got := table.Missed(); !slices.Equal(got, want) {
		t.Errorf("got missed targets %q; want %q", got, want)
	}
}
