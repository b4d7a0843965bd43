package soak

import (
	"fmt"
	"math"
	"strings"
	"text/tabwriter"
)

// result is what things of one kind left.
type result struct {
	kind          string
	n             int // that came and went
	before, after []resourceUsage
	logged        int
}

// table shows what each thing left at the node that holds most, as far as that is known.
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
