package top

import (
	"fmt"
	"slices"
	"time"

	"github.com/charmbracelet/x/ansi"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxFindings is the maximum number of findings on the findings page.
const maxFindings = 200

// headline returns the first line of every page: the verdict's headline, or a notice if polls are
// failing or none has finished yet.
func (m *Model) headline() line {
	v := m.verdict
	text := " " + render.Printable(v.GetHeadline())
	switch {
	case !m.failingSince.IsZero():
		return line{
			bad, fmt.Sprintf(" No response for %s, showing stale data: %s",
				render.Age(m.now.Sub(m.failingSince).Truncate(time.Second)), m.pollError),
		}
	case v == nil:
		return line{plain, " Querying the nodes"}
	case slices.ContainsFunc(v.GetFindings(), (*sentinelv1.Finding).GetClientsFailing):
		return line{bad, text}
	case v.GetProblems() > 0, v.GetService() == sentinelv1.Service_SERVICE_UNKNOWN:
		return line{busy, text}
	}
	return line{good, text}
}

// topProblems returns the problems to show above the master list. The first may fill the screen, and further
// ones are added up to a third of it. If findings remain, a last line counts them and names the first.
func (m *Model) topProblems() (out []line) {
	left := int(m.verdict.GetProblems() + m.verdict.GetWarnings())
	for i, e := range m.entries {
		lines, room := m.findingLines(e.Finding), m.height/3
		if i == 0 {
			room = m.height - len(m.footer()) - 2 // The headline and the count of the rest need a line each.
		}
		if !e.IsUrgent() || len(out)+len(lines) > room {
			// Never show a command without its advice, which warns of possible data loss.
			more := fmt.Sprintf(" %d more (F5): %s: %s", left, render.Enum(e.GetSeverity()), e.GetText())
			return append(out, line{lines[0].style, render.Printable(more)})
		}
		out = append(out, lines...)
		left -= e.Size()
	}
	return out
}

// findingsPage returns the page of problems and warnings, most severe first. It shows at most
// maxFindings entries, and counts the remaining findings.
func (m *Model) findingsPage() []line {
	out := []line{{head, " PROBLEMS AND WARNINGS, most severe first"}}
	if len(m.entries) == 0 {
		return append(out, line{plain, " none"})
	}
	shown := 0
	for _, e := range m.entries[:min(len(m.entries), maxFindings)] {
		out, shown = append(out, m.findingLines(e.Finding)...), shown+e.Size()
	}
	return append(out, line{plain, " " + render.OmittedFindings(m.verdict, shown)})
}

// problemsOf returns the lines for the problems of one master.
func (m *Model) problemsOf(master string) (out []line) {
	for _, f := range m.verdict.GetFindings() {
		if f.IsProblem() && f.GetMaster() == master {
			out = append(out, m.findingLines(f)...)
		}
	}
	return out
}

// findingLines returns the lines for a finding, with its advice and commands. Only a finding with failing
// clients is red.
func (m *Model) findingLines(f *sentinelv1.Finding) []line {
	s, parts := busy, render.Describe(f, "")
	if f.GetClientsFailing() {
		s = bad
	}
	out := m.wrap(s, 1, render.Enum(f.GetSeverity())+": "+parts.Fact)
	for _, l := range parts.Advice {
		out = append(out, m.wrap(plain, 3, l)...)
	}
	for _, c := range f.GetCommands() {
		out = append(out, m.wrapCommand(c)...)
	}
	if parts.Details != "" {
		out = append(out, m.wrap(plain, 3, parts.Details)...)
	}
	return out
}

// wrapCommand wraps a shell command with backslash continuations, so that it can still be pasted.
func (m *Model) wrapCommand(c string) (out []line) {
	const margin = 5 // Room for an escaped wide character, a quote and the backslash.
	text, quote, escaped := "     ", "", false
	for _, r := range render.Printable(c) {
		if !escaped && ansi.StringWidth(text) > m.width-margin {
			out, text = append(out, line{plain, text + quote + `\`}), quote
		}
		text += string(r)
		switch {
		case escaped:
			escaped = false
		case r == '\\':
			escaped = quote != "'"
		case string(r) == quote:
			quote = ""
		case quote == "" && (r == '\'' || r == '"'):
			quote = string(r)
		}
	}
	return append(out, line{plain, text})
}
