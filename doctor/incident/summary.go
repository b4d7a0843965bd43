package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// minSimilar is the number of masters or nodes from which the same finding becomes one entry.
	minSimilar = 3
	// maxNamesLength limits the list of names in a summary to about three lines, in bytes.
	maxNamesLength = 200
)

// summarizeCommonCause returns the entry for a common cause and the findings that it explains. If clients
// are failing, the entry has the fix of the first such finding, because that fix restores the service.
// A cause with brief advice of its own keeps it.
func summarizeCommonCause(cause *sentinelv1.Finding, findings []*sentinelv1.Finding) *sentinelv1.Finding {
	s := proto.CloneOf(cause)
	needsOperator := func(f *sentinelv1.Finding) bool { return f.IsProblem() && !f.GetSettling() }
	s.Subject, s.Settling = "incident", !slices.ContainsFunc(findings, needsOperator)
	if !slices.ContainsFunc(findings, (*sentinelv1.Finding).IsProblem) {
		s.Severity, s.Settling = sentinelv1.Severity_SEVERITY_WARNING, false
	}
	failing := slices.DeleteFunc(slices.Clone(findings),
		func(f *sentinelv1.Finding) bool { return !f.GetClientsFailing() })
	if s.ClientsFailing = new(len(failing) > 0); len(failing) > 0 {
		s.Effect = failing[0].GetEffect()
	}
	if i := slices.IndexFunc(failing, needsOperator); i >= 0 && s.GetBriefAdvice() == "" {
		f := failing[i]
		s.BriefAdvice = "for " + f.GetSubject() + ", " + cmp.Or(f.GetBriefAdvice(), f.GetAdvice())
		s.Advice, s.Commands = f.GetText()+"; "+f.GetAdvice(), f.GetCommands()
		if len(subjectsOf(failing)) > 1 {
			s.Advice += ". " + adviceForOthers(f)
		}
	}
	return s
}

// similarity is what findings must have in common to become one entry.
type similarity struct {
	code              string
	settling, failing bool
}

// mergeSimilar replaces the incidents with similar causes by the first of them, whose cause then stands for
// the others too. omitted counts, by code, the findings that the verdict does not list.
func mergeSimilar(all []*Incident, omitted map[string]uint32) (merged []*Incident) {
	for _, similar := range groupSimilar(all, func(in *Incident) Entry { return in.Cause }) {
		in := similar[0]
		if len(similar) > 1 {
			causes, summarized := []*sentinelv1.Finding{in.Cause.Finding}, []*sentinelv1.Finding{in.Cause.Finding}
			for _, other := range similar[1:] {
				causes, summarized = append(causes, other.Cause.Finding), append(summarized, other.findings()...)
			}
			in.Cause = Entry{summarizeSimilar(causes, omitted), summarized}
		}
		in.Related = mergeSimilarEntries(in.Related, omitted)
		merged = append(merged, in)
	}
	return merged
}

// mergeSimilarEntries is [mergeSimilar] for the findings within one incident.
func mergeSimilarEntries(all []Entry, omitted map[string]uint32) (merged []Entry) {
	for _, similar := range groupSimilar(all, func(e Entry) Entry { return e }) {
		e := similar[0]
		if len(similar) > 1 {
			for _, other := range similar {
				e.Summarized = append(e.Summarized, other.Finding)
			}
			e.Finding = summarizeSimilar(e.Summarized, omitted)
		}
		merged = append(merged, e)
	}
	return merged
}

// groupSimilar puts the items with similar findings about at least minSimilar subjects into one group, at the
// position of the first. Every other item is a group of its own.
func groupSimilar[T any](items []T, entryOf func(T) Entry) (groups [][]T) {
	keyOf := func(e Entry) similarity { return similarity{e.GetCode(), e.GetSettling(), e.GetClientsFailing()} }
	mayMerge := func(e Entry) bool {
		return e.Summarized == nil && e.GetCode() != "" && e.GetSeverity() != sentinelv1.Severity_SEVERITY_OK
	}
	subjects := map[similarity]map[string]bool{}
	for _, item := range items {
		if e := entryOf(item); mayMerge(e) {
			if subjects[keyOf(e)] == nil {
				subjects[keyOf(e)] = map[string]bool{}
			}
			subjects[keyOf(e)][nameOf(e.Finding)] = true
		}
	}
	position := map[similarity]int{}
	for _, item := range items {
		e := entryOf(item)
		at, begun := position[keyOf(e)]
		switch {
		case !mayMerge(e) || len(subjects[keyOf(e)]) < minSimilar:
			groups = append(groups, []T{item})
		case begun:
			groups[at] = append(groups[at], item)
		default:
			position[keyOf(e)], groups = len(groups), append(groups, []T{item})
		}
	}
	return groups
}

// summarizeSimilar returns the entry for the same finding about several masters or nodes. It has the facts and
// the fix of the first, and names the others.
func summarizeSimilar(findings []*sentinelv1.Finding, omitted map[string]uint32) *sentinelv1.Finding {
	s, others := proto.CloneOf(findings[0]), subjectsOf(findings)[1:]
	count := text.Count(len(others), "other master")
	if s.GetMaster() == "" {
		count = text.Count(len(others), "other node")
	}
	if omitted[s.GetCode()] > 0 {
		count = "at least " + count
	}
	suffix := "; " + count + " have a similar finding: " + joinNames(others)
	s.What, s.Text = s.GetWhat()+suffix, s.GetText()+suffix
	if s.GetClientsFailing() {
		s.BriefAdvice = cmp.Or(s.GetBriefAdvice(), s.GetAdvice())
	}
	if len(s.GetCommands()) > 0 {
		s.Advice += ". " + adviceForOthers(s)
	}
	return s
}

// adviceForOthers refers to the fixes of the findings that a summary does not show. f is the finding that it shows.
func adviceForOthers(f *sentinelv1.Finding) string {
	if f.GetMaster() == "" {
		return "For the other nodes, run sentinelctl doctor --flat"
	}
	return "For each other master, run sentinelctl doctor NAME"
}

// nameOf returns the name of the master or node that a finding is about.
func nameOf(f *sentinelv1.Finding) string { return cmp.Or(f.GetMaster(), f.GetNodeId()) }

// subjectsOf returns the distinct names of the masters or nodes, in the order of the findings.
func subjectsOf(findings []*sentinelv1.Finding) (names []string) {
	seen := map[string]bool{}
	for _, f := range findings {
		if name := nameOf(f); !seen[name] {
			names, seen[name] = append(names, name), true
		}
	}
	return names
}

// joinNames lists as many names as fit into maxNamesLength, and counts the rest.
func joinNames(names []string) string {
	n := 0
	for length := 0; n < len(names) && length < maxNamesLength; n++ {
		length += len(names[n] + ", ")
	}
	if n == len(names) {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:n], ", "), len(names)-n)
}
