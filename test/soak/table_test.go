package soak

import (
	"fmt"
	"math"
	"strings"
	"text/tabwriter"
)

// result holds the measurements of one workload.
type result struct {
	kind          string
	n             int // n is the number of items created and removed.
	before, after []resourceUsage
	logged        int
}

// table formats the resource growth per item, on the node with the most growth. Missing
// measurements appear as "?".
func table(results []*result) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "kind\tcame and went\t")
	for _, f := range resources {
		fmt.Fprint(w, f.name+"\t")
	}
	fmt.Fprintln(w, "bytes logged\t")
	for _, r := range results {
		fmt.Fprintf(w, "%s\t%d\t", r.kind, r.n)
		for k := range resources {
			fmt.Fprint(w, r.growthPerItem(k)+"\t")
		}
		fmt.Fprintf(w, "%d\t\n", r.logged/max(r.n, 1))
	}
	_ = w.Flush()
	return b.String()
}

// growthPerItem formats the largest growth of one resource on any node, divided by the number of
// items.
func (r *result) growthPerItem(figure int) string {
	if r.after == nil {
		return "?"
	}
	most := math.MinInt
	for i := range r.after {
		most = max(most, r.after[i].values[figure]-r.before[i].values[figure])
	}
	return fmt.Sprintf("%.3f", float64(most)/float64(r.n))
}
