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
	before, after []holding
	logged        int
}

// table shows what each thing left at the node that holds most, as far as that is known.
func table(results []*result) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "kind\tcame and went\t")
	for _, f := range figures {
		fmt.Fprint(w, f.name+"\t")
	}
	fmt.Fprintln(w, "bytes logged\t")
	for _, r := range results {
		fmt.Fprintf(w, "%s\t%d\t", r.kind, r.n)
		for k := range figures {
			fmt.Fprint(w, r.left(k)+"\t")
		}
		fmt.Fprintf(w, "%d\t\n", r.logged/max(r.n, 1))
	}
	_ = w.Flush()
	return b.String()
}

func (r *result) left(figure int) string {
	if r.after == nil {
		return "?"
	}
	most := math.MinInt
	for i := range r.after {
		most = max(most, r.after[i].figures[figure]-r.before[i].figures[figure])
	}
	return fmt.Sprintf("%.3f", float64(most)/float64(r.n))
}
