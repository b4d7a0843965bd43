package scale

import (
	"fmt"
	"slices"
	"strings"
)

// runs contains the values of one figure in all runs.
type runs map[subject][]float64

// Table contains the results of all runs.
type Table struct {
	byFigure map[string]runs
}

func newTable() *Table { return &Table{byFigure: map[string]runs{}} }

func (t *Table) add(of subject, s sample) {
	for id, v := range s {
		if t.byFigure[id] == nil {
			t.byFigure[id] = runs{}
		}
		t.byFigure[id][of] = append(t.byFigure[id][of], v)
	}
}

// measured returns the figures for which this build has a value.
func (t *Table) measured() []figure {
	return slices.DeleteFunc(
		slices.Clone(figures),
		func(f figure) bool { return len(t.byFigure[f.id][thisBuild]) == 0 },
	)
}

// String returns the table in Markdown. A cell shows the median, followed by the individual runs.
func (t *Table) String() string {
	subjects := []subject{thisBuild, previous, redisSentinel}
	var b strings.Builder
	b.WriteString("| Measurement | Unit |")
	for _, of := range subjects {
		fmt.Fprintf(&b, " %s |", of)
	}
	fmt.Fprintf(&b, " Target | Result |\n|%s\n", strings.Repeat("---|", len(subjects)+4))
	for _, f := range t.measured() {
		r := t.byFigure[f.id]
		fmt.Fprintf(&b, "| %s | %s |", f.what, f.unit)
		for _, of := range subjects {
			fmt.Fprintf(&b, " %s |", formatRuns(r[of]))
		}
		fmt.Fprintf(&b, " %s | %s |\n", f.target, formatResult(f.target, r))
	}
	return b.String()
}

// Missed returns the ID and the target of each figure that misses its target.
func (t *Table) Missed() (list []string) {
	for _, f := range t.measured() {
		if f.target.judge(t.byFigure[f.id]) == missed {
			list = append(list, fmt.Sprintf("%s: %s", f.id, f.target))
		}
	}
	return list
}

// formatResult returns the verdict on a target, with the measured ratio if the target is relative.
func formatResult(t target, r runs) string {
	switch {
	case t.kind == noTarget:
		return ""
	case len(r[t.peer]) == 0:
		return string(t.judge(r))
	}
	return fmt.Sprintf("%s (%.2f ×)", t.judge(r), median(r[thisBuild])/median(r[t.peer]))
}

func formatRuns(v []float64) string {
	switch len(v) {
	case 0:
		return ""
	case 1:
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
