package scale

import (
	"slices"
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	tab := newTable(3)
	for _, v := range []float64{70, 40, 50} {
		tab.add(sample{"fifty-max": v, "rest-cpu": v, "many-false": 0}, false)
		tab.add(sample{"fifty-max": 20 * v, "rest-cpu": 49}, true)
	}
	tab.add(sample{"rest-memory": 65}, false)
	text := tab.String()
	for _, want := range []string{
		"| ms | **50** (70, 40, 50) | **1000** (1400, 800, 1000) | 20.00 |",
		"|  | **0** (0, 0, 0) |  |  |",
		"| % of a core | **50** (70, 40, 50) | **49** (49, 49, 49) | 0.98 |",
		"| MiB | **65** |  |  |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if strings.Contains(text, "900 of 9,000") {
		t.Error("a line for what was not measured")
	}
	if got, want := tab.Missed(), []string{
		"rest-cpu: ≤ redis-sentinel", "rest-memory: ≤ 64 MiB",
	}; !slices.Equal(got, want) {
		t.Errorf("got missed targets %q; want %q", got, want)
	}
}

func TestReachedIsABound(t *testing.T) {
	for _, tc := range []struct {
		f    figure
		v    float64
		want bool
	}{
		{figure{target: 60}, 60, true},
		{figure{target: 60}, 60.1, false},
		{figure{target: 40000, atLeast: true}, 40000, true},
		{figure{target: 40000, atLeast: true}, 39999, false},
	} {
		if got := tc.f.meetsTarget(tc.v); got != tc.want {
			t.Errorf("got %v of %v: %v; want %v", tc.v, tc.f.target, got, tc.want)
		}
	}
}

func TestEveryFigureHasOneLine(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range figures {
		if f.id == "" || f.what == "" || seen[f.id] {
			t.Errorf("got %+v; want an id of its own, and a text", f)
		}
		seen[f.id] = true
	}
}
