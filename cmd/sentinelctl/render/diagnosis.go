package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/doctor/incident"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Diagnosis returns the lines for all findings of v, under headings for their subjects. Findings with the
// same subject must be adjacent. The findings of an incident follow their cause, and a finding that
// only repeats its cause gets just a reference to it. With Ungrouped, an incident never spans subjects.
func (s Screen) Diagnosis(v *sentinelv1.Verdict) (lines []string) {
	all := incidentsBySubject(v.GetFindings())
	if !s.Ungrouped {
		all = summariesFirst(incident.Group(v))
	}
	codeWidth := 0
	for _, f := range slices.Concat(v.GetFindings(), v.GetCommonCauses()) {
		codeWidth = max(codeWidth, len(f.GetCode()))
	}
	for i, in := range all {
		if subject := in.Cause.GetSubject(); i == 0 || subject != all[i-1].Cause.GetSubject() {
			lines = append(lines, Printable(subject))
		}
		lines = append(lines, s.details(in.Cause.Finding, codeWidth)...)
		for _, f := range in.Repeated {
			lines = append(lines, s.heading(f, "see "+in.Cause.GetCode()+" above", codeWidth)...)
		}
		for _, e := range in.Related {
			lines = append(lines, s.details(e.Finding, codeWidth)...)
		}
		for _, f := range in.Deferred {
			lines = append(lines, s.details(f, codeWidth)...)
		}
	}
	return lines
}

// incidentsBySubject groups the adjacent findings of each subject separately.
func incidentsBySubject(findings []*sentinelv1.Finding) (all []*incident.Incident) {
	for len(findings) > 0 {
		subject := findings[0].GetSubject()
		n := slices.IndexFunc(findings, func(f *sentinelv1.Finding) bool { return f.GetSubject() != subject })
		if n < 0 {
			n = len(findings)
		}
		all, findings = append(all, incident.Group(&sentinelv1.Verdict{Findings: findings[:n]})...), findings[n:]
	}
	return all
}

// summariesFirst moves the problems that stand for several findings up, behind those with failing clients.
func summariesFirst(all []*incident.Incident) []*incident.Incident {
	rank := func(in *incident.Incident) int {
		switch {
		case in.FailsClients():
			return 0
		case in.Cause.IsProblem() && in.Cause.Summarized != nil:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b *incident.Incident) int { return rank(a) - rank(b) })
	return all
}

// detailIndent aligns the details of a finding with its code.
const detailIndent = "  " + indent

// heading returns the severity and the code of a finding, followed by text.
func (s Screen) heading(f *sentinelv1.Finding, text string, codeWidth int) []string {
	prefix := fmt.Sprintf("  %-7s  %-*s  ", Enum(f.GetSeverity()), codeWidth, f.GetCode())
	return lastColumn(prefix, detailIndent, text, s.Width)
}

// details returns the lines of a finding for a diagnosis: its heading, impact, reason, fix and
// commands. codeWidth is the width of the column of finding codes.
func (s Screen) details(f *sentinelv1.Finding, codeWidth int) []string {
	const labelWidth = len("impact: ")
	lines := s.heading(f, f.GetWhat(), codeWidth)
	for _, d := range [][2]string{{"impact:", f.GetEffect()}, {"why:", f.GetWhy()}, {"fix:", f.GetAdvice()}} {
		if label, text := d[0], d[1]; text != "" {
			lines = append(lines, Wrap(fmt.Sprintf("%s%-*s", detailIndent, labelWidth, label), text, s.Width)...)
		}
	}
	return append(lines, s.commands(detailIndent+strings.Repeat(" ", labelWidth), f)...)
}
