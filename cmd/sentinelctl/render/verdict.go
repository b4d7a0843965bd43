package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/raftsentinel/raftsentinel/doctor/incident"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// screenful is the height of a standard terminal.
	screenful = 24
	// footerLines is the number of lines that follow the findings: the count of omitted findings,
	// an empty line, and the footer of the status command.
	footerLines = 5
	// maxWarnings is the maximum number of warnings in a verdict.
	maxWarnings = 5
	// indent aligns a line with the text that follows a severity.
	indent = "         "
	// minMargin replaces the usual indentation if space is short.
	minMargin = "  "
	// maxProblemLines is the number of lines that a problem can take between the headline and one
	// line of repeated findings.
	maxProblemLines = screenful - footerLines - 2
)

// Screen formats findings as text.
type Screen struct {
	// Width is the number of columns at which text is wrapped. 0 disables wrapping.
	Width int
	// Ungrouped makes [Screen.Verdict] list each finding separately, instead of under its cause.
	Ungrouped bool
	// Redundant reports whether a command of a finding would only repeat the running command. It
	// may be nil.
	Redundant func(f *sentinelv1.Finding, command string) bool
}

// Verdict returns the headline and about a screenful of findings as text, and also the findings
// that the text shows. It never truncates a problem, but starts no further problem after a
// screenful. Warnings are shown only while they fit the screen, and most without advice.
func (s Screen) Verdict(v *sentinelv1.Verdict) (text string, shown []*sentinelv1.Finding) {
	lines, covered, warnings := Wrap("", v.GetHeadline(), s.Width), 0, 0
	for _, in := range s.group(v) {
		next := s.finding(Enum(in.Cause.GetSeverity())+"  ", in.Cause.Finding, "")
		if !in.Cause.IsProblem() {
			if warnings++; warnings > maxWarnings || !fits(lines, next) {
				break
			}
		} else if len(lines) >= screenful {
			break
		}
		lines, shown = append(lines, next...), append(shown, in.Cause.Finding)
		covered += in.Cause.Size() + len(in.Repeated)
		if len(in.Repeated) > 0 {
			lines = append(lines, Wrap(indent, "also reported as: "+codes(in.Repeated), s.Width)...)
		}
		for i, e := range in.Related {
			next := s.finding(indent+"also: ", e.Finding, in.Cause.GetEffect())
			if i > 0 && !fits(lines, next) {
				warnings = maxWarnings
				break
			}
			lines, shown, covered = append(lines, next...), append(shown, e.Finding), covered+e.Size()
		}
		for _, f := range in.Deferred {
			next := Wrap(indent+"also: ", f.GetText()+" (fix the problem above first)", s.Width)
			if s.Width <= 0 || fits(lines, next) {
				lines, shown, covered = append(lines, next...), append(shown, f), covered+1
			} else {
				warnings = maxWarnings // A warning must not take the place of an omitted problem.
			}
		}
	}
	if more := OmittedFindings(v, covered); more != "" {
		lines = append(lines, Wrap("", more, s.Width)...)
	}
	return strings.Join(lines, "\n") + "\n", shown
}

// Causes is a short form of [Screen.Verdict]. It returns the headline and the cause of each
// problem, and refers to a command for the fixes and the other findings.
func (s Screen) Causes(v *sentinelv1.Verdict, command string) (text string, shown []*sentinelv1.Finding) {
	lines := Wrap("", v.GetHeadline(), s.Width)
	for _, in := range s.group(v) {
		next := Wrap(Enum(in.Cause.GetSeverity())+"  ", in.Cause.GetText(), s.Width)
		if in.Cause.IsProblem() && (len(shown) == 0 || fits(lines, next)) {
			lines, shown = append(lines, next...), append(shown, in.Cause.Finding)
		}
	}
	lines = append(lines, Wrap("", "for all findings and their fixes, run: "+command, s.Width)...)
	return strings.Join(lines, "\n") + "\n", shown
}

// Overflows reports whether text and an error message would not fit on a standard terminal. It is
// false if wrapping is disabled.
func (s Screen) Overflows(text string) bool {
	return s.Width > 0 && strings.Count(text, "\n") >= screenful
}

// fits reports whether the next lines leave room for the footer on the first screen.
func fits(lines, next []string) bool { return len(lines)+len(next) <= screenful-footerLines }

// group groups findings into incidents, or makes each finding an incident of its own if Ungrouped
// is set.
func (s Screen) group(v *sentinelv1.Verdict) (all []*incident.Incident) {
	if !s.Ungrouped {
		return incident.Group(v)
	}
	for _, f := range v.GetFindings() {
		all = append(all, &incident.Incident{Cause: incident.Entry{Finding: f}})
	}
	return all
}

// finding returns the text of a finding after prefix. It adds the impact, the fix and the commands for a
// problem, if clients are failing, and if the cluster stays unhealthy without an operator. An impact that equals
// knownEffect is omitted.
func (s Screen) finding(prefix string, f *sentinelv1.Finding, knownEffect string) []string {
	staysUnhealthy := f.GetUnhealthy() && !f.GetSettling()
	if !f.IsProblem() && !f.GetClientsFailing() && !staysUnhealthy {
		return Wrap(prefix, f.GetText(), s.Width)
	}
	parts := Describe(f, knownEffect)
	lines := Wrap(prefix, parts.Fact, s.Width)
	advice := s.advice(strings.Repeat(" ", len(prefix)), f, parts)
	tooLong := func() bool { return s.Width > 0 && len(lines)+len(advice) > maxProblemLines }
	if tooLong() {
		advice = s.advice(minMargin, f, parts)
	}
	if tooLong() && parts.Details != "" {
		parts.Details = "for details, run sentinelctl doctor"
		advice = s.advice(minMargin, f, parts)
	}
	return append(lines, advice...)
}

// advice returns the lines that follow the fact of a finding, indented by margin.
func (s Screen) advice(margin string, f *sentinelv1.Finding, parts Description) (lines []string) {
	for _, l := range parts.Advice {
		lines = append(lines, Wrap(margin, l, s.Width)...)
	}
	lines = append(lines, s.commands(margin+"  ", f)...)
	if parts.Details != "" {
		lines = append(lines, Wrap(margin, parts.Details, s.Width)...)
	}
	return lines
}

// commands returns the commands of a finding that are not [Screen.Redundant], one per line after
// margin. They are never wrapped, so that they can be pasted. If a command does not fit after the
// margin, all of them are indented less.
func (s Screen) commands(margin string, f *sentinelv1.Finding) []string {
	var lines []string
	for _, c := range f.GetCommands() {
		if s.Redundant != nil && s.Redundant(f, c) {
			continue
		}
		lines = append(lines, Printable(c))
		if room := s.Width - ansi.StringWidth(Printable(c)); s.Width > 0 && room < len(margin) {
			margin = margin[:max(room, len(minMargin))]
		}
	}
	for i := range lines {
		lines[i] = margin + lines[i]
	}
	return lines
}

// codes returns the distinct codes of findings, separated by commas, in order of first appearance.
func codes(findings []*sentinelv1.Finding) string {
	var all []string
	for _, f := range findings {
		if !slices.Contains(all, f.GetCode()) {
			all = append(all, f.GetCode())
		}
	}
	return strings.Join(all, ", ")
}

// Description holds the sentences about a finding, in the order in which they are shown.
type Description struct {
	Fact string
	// Advice precedes the commands, and Details follows them. Details may be empty.
	Advice  []string
	Details string
}

// Describe returns the fact, the client impact and the fix of a finding. An impact that equals knownEffect
// is omitted. If the finding has brief advice, the rest of the advice follows the commands. If clients
// are failing, the impact is part of the fact, so that only two sentences precede the commands.
func Describe(f *sentinelv1.Finding, knownEffect string) Description {
	d, failing := Description{Fact: f.GetText()}, f.GetClientsFailing()
	switch effect := f.GetEffect(); {
	case effect == "", effect == knownEffect:
	case failing:
		d.Fact += "; " + effect
	default:
		d.Advice = []string{effect}
	}
	fix := f.GetAdvice()
	if len(f.GetCommands()) > 0 {
		fix = cmp.Or(f.GetBriefAdvice(), fix)
	}
	if rest := strings.TrimPrefix(strings.TrimPrefix(f.GetAdvice(), fix+"."), " "); fix != f.GetAdvice() {
		d.Details = "details: " + rest
	}
	switch {
	case f.GetSettling() && fix == "":
		d.Advice = append(d.Advice, "the cluster is resolving this automatically")
	case f.GetSettling():
		d.Advice = append(d.Advice, "the cluster is resolving this automatically; if it persists: "+fix)
	case fix != "":
		d.Advice = append(d.Advice, "fix: "+fix)
	}
	return d
}

// OmittedFindings returns a line such as "and 3 more; ...", given the number of findings that are
// shown. It returns "" if all are shown.
func OmittedFindings(v *sentinelv1.Verdict, shown int) string {
	n := int(v.GetProblems()+v.GetWarnings()) - shown
	if n <= 0 {
		return ""
	}
	return fmt.Sprintf("and %d more; run sentinelctl doctor to see all findings", n)
}
