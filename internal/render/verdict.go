package render

import (
	"fmt"
	"strings"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// screenful is the number of lines after which [Verdict] begins no further problem.
	screenful = 24
	// fewWarnings is how many warnings it shows at most.
	fewWarnings = 5
)

// Verdict is the headline and a screenful of findings. A warning takes one line. Each command has a line of its own.
func Verdict(v *sentinelv1.Verdict) string {
	const indent = "         "
	lines, shown, warnings := []string{v.GetHeadline()}, 0, 0
	for _, f := range v.GetFindings() {
		if len(lines) >= screenful || warnings == fewWarnings {
			break
		}
		shown++
		lines = append(lines, Enum(f.GetSeverity())+"  "+f.GetText())
		if !f.IsProblem() {
			warnings++
			continue
		}
		for _, l := range Advice(f) {
			lines = append(lines, indent+l)
		}
		for _, c := range f.GetCommands() {
			lines = append(lines, indent+"  "+c)
		}
	}
	if more := More(v, shown); more != "" {
		lines = append(lines, more)
	}
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(Printable(l) + "\n")
	}
	return b.String()
}

// Advice is what stands between a finding and its commands: what clients feel, and what to do.
func Advice(f *sentinelv1.Finding) (lines []string) {
	if f.GetEffect() != "" {
		lines = append(lines, f.GetEffect())
	}
	switch {
	case f.GetSettling() && f.GetAdvice() == "":
		lines = append(lines, "the cluster is resolving this automatically")
	case f.GetSettling():
		lines = append(lines, "the cluster is resolving this automatically; if it persists: "+f.GetAdvice())
	case f.GetAdvice() != "":
		lines = append(lines, "fix: "+f.GetAdvice())
	}
	return lines
}

// More says how many findings there are beside those that are shown; empty for none.
func More(v *sentinelv1.Verdict, shown int) string {
	n := int(v.GetProblems()+v.GetWarnings()) - shown
	if n <= 0 {
		return ""
	}
	return fmt.Sprintf("and %d more; run sentinelctl doctor to see all findings", n)
}
