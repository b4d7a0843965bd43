package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// Headline returns a one-line summary: whether clients are served, the problems, and the warnings. The list
// must have been judged. If several findings are shown as one entry, incidents replaces their counts. Otherwise it
// is nil.
func (l *List) Headline(healthy bool, incidents *Count) string {
	var parts []string
	c := l.Count()
	if c.Problems == 0 && l.Services.Worst <= Served {
		parts = append(parts, l.describeNoProblems(healthy))
	}
	if incidents != nil {
		c.Warnings = incidents.Warnings
	}
	switch {
	case incidents != nil && incidents.Problems < c.Problems:
		c = *incidents
		parts = append(parts, describeProblems(c, "incident"))
	case c.Problems > 0:
		parts = append(parts, describeProblems(c, "problem"))
	}
	if c.Warnings > 0 {
		parts = append(parts, text.Count(c.Warnings, "warning"))
	}
	line := l.describeService()
	if len(parts) > 0 {
		line += ". " + strings.Join(parts, "; ")
	}
	if c.Problems == 0 {
		line += l.caveats()
	}
	if c.Problems == 0 && l.Partial {
		line += "; run sentinelctl doctor for a full check"
	}
	return line
}

// describeService returns the sentence that begins a headline.
func (l *List) describeService() string {
	s := l.Services
	failing, unknown := text.JoinFirstFew(s.Failing, ", "), text.JoinFirstFew(s.Unknown, ", ")
	switch {
	case s.Worst == NotJudged:
		return "No master is monitored"
	case s.Worst == Served && l.Partial:
		return "Clients of this node are served"
	case s.Worst == Served:
		return "Clients are served"
	case s.Worst == Unknown && len(s.Served) == 0 && len(s.Unknown) != 1:
		return "Unknown whether clients are served"
	case s.Worst == Unknown:
		return "Unknown whether clients of " + unknown + " are served"
	}
	line := "Clients of " + failing + " are failing"
	// A node without a leader may be the one that is disconnected, unless the master itself shows the fault.
	if l.hasAny("no_leader") && !l.hasAny("master_awaits_leader") {
		line = "Clients of " + failing + " may be failing"
	}
	if len(s.Unknown) > 0 {
		line += "; unknown for " + unknown
	}
	return line
}

// describeNoProblems describes a list without problems. A cluster that is not healthy
// then waits for something, such as a node that joins.
func (l *List) describeNoProblems(healthy bool) string {
	switch {
	case l.Partial:
		return "No problems known to this node"
	case !healthy || slices.ContainsFunc(l.Findings, func(f Finding) bool { return f.Settling }):
		return "No problems found so far"
	}
	return "No problems found"
}

// describeProblems counts the problems or incidents, and those among them that need an operator.
func describeProblems(c Count, noun string) string {
	problems, need := text.Count(c.Problems, noun), "need"
	if c.NeedOperator == 1 {
		need = "needs"
	}
	switch c.NeedOperator {
	case 0:
		return problems + ", which the cluster is resolving automatically"
	case c.Problems:
		return fmt.Sprintf("%s %s attention", problems, need)
	}
	return fmt.Sprintf("%s, %d %s attention", problems, c.NeedOperator, need)
}

// caveats returns a suffix in parentheses for a headline without problems, about masters without a
// usable replica and unchecked instances. It returns "" if there are none.
func (l *List) caveats() string {
	masters, unchecked := 0, false
	for _, code := range noReplicaCodes {
		masters += l.Omitted[code]
	}
	for _, f := range l.Findings {
		if f.leavesNoReplica() {
			masters++
		}
		unchecked = unchecked || f.Code == "not_examined" || f.Code == "instance_unvisited"
	}
	var all []string
	if masters > 0 {
		all = append(all, "no usable replica for "+text.Count(masters, "master"))
	}
	if unchecked {
		all = append(all, "some Redis instances not checked yet")
	}
	if len(all) == 0 {
		return ""
	}
	return " (" + strings.Join(all, ", ") + ")"
}
