package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// Location identifies where a setting was read.
type Location struct {
	// File is a path, "--NAME" for a flag, or the name of an environment variable.
	File string
	// Line starts at 1. It is 0 if the source has no lines.
	Line int

	precedence precedence // The kind of source.
	order      int        // The position among all lines that were read.
}

// precedence ranks the sources of a setting. A higher value overrides a lower one.
type precedence int

const (
	fromFile precedence = iota
	fromEnv
	fromFlag
)

// String returns FILE:LINE, --NAME or the name of the environment variable.
func (p Location) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Fault is a configuration error that prevents the daemon from starting. It never contains a
// password.
type Fault struct {
	// Location is zero if the fault is about a missing setting.
	Location Location
	// Text describes the invalid input and the allowed values.
	Text string
}

// Error returns the location and the text, separated by a colon.
func (f Fault) Error() string {
	if f.Location.File == "" {
		return "configuration: " + f.Text
	}
	return f.Location.String() + ": " + f.Text
}

// maxFaults limits the faults that are shown, because every line of a wrong file is one.
const maxFaults = 20

// maxKept limits the faults and the unknown directives that are kept in memory. Further ones are only counted.
const maxKept = 1000

// Faults lists the faults of a configuration, in the order of their lines. If there are more than maxFaults, a last
// entry counts the others.
type Faults []Fault

// Error returns one line for each fault.
func (f Faults) Error() string {
	lines := make([]string, len(f))
	for i, fault := range f {
		lines[i] = fault.Error()
	}
	return strings.Join(lines, "\n")
}

// Warning is a questionable setting that does not prevent the daemon from starting.
type Warning struct {
	Location Location
	Text     string
	// Ignored is true if the warning only reports ignored directives, and needs no action.
	Ignored bool
	// MayBeIncomplete is true if a part of the configuration may be missing.
	MayBeIncomplete bool
}

// CheckComplete returns the first warning that a part of the configuration may be missing, as an error.
func CheckComplete(warnings []Warning) error {
	if i := slices.IndexFunc(warnings, func(w Warning) bool { return w.MayBeIncomplete }); i >= 0 {
		return Fault{warnings[i].Location, warnings[i].Text}
	}
	return nil
}

// String returns the location and the text, separated by a colon.
func (w Warning) String() string { return Fault{w.Location, w.Text}.Error() }

// diagnostics collects faults and warnings while a configuration is read.
type diagnostics struct {
	faults   Faults
	warnings []Warning
	ignored  []ignoredLines
	// tolerable holds the faults that await resolveTolerable.
	tolerable Faults
	// dropped counts the faults beyond maxKept.
	dropped int
}

// ignoredLines groups the directives that are ignored for the same reason.
type ignoredLines struct {
	first  Location
	names  []string
	reason string
}

// noteIgnored records an ignored directive, which finish later reports in a warning.
func (f *diagnostics) noteIgnored(at Location, name, why string) {
	i := slices.IndexFunc(f.ignored, func(p ignoredLines) bool { return p.reason == why })
	if i < 0 {
		i = len(f.ignored)
		f.ignored = append(f.ignored, ignoredLines{first: at, reason: why})
	}
	if p := &f.ignored[i]; !slices.Contains(p.names, name) {
		p.names = append(p.names, name)
	}
}

func (f *diagnostics) addFault(p Location, format string, args ...any) {
	if len(f.faults) == maxKept {
		f.dropped++
		return
	}
	f.faults = append(f.faults, Fault{p, fmt.Sprintf(format, args...)})
}

// addTolerable records a fault with which earlier releases have started.
func (f *diagnostics) addTolerable(p Location, format string, args ...any) {
	f.tolerable = append(f.tolerable, Fault{p, fmt.Sprintf(format, args...)})
}

// resolveTolerable reports the tolerable faults as warnings if tolerate is true, and otherwise as faults.
func (f *diagnostics) resolveTolerable(tolerate bool) {
	if !tolerate {
		f.faults = append(f.faults, f.tolerable...)
		return
	}
	for _, fault := range f.tolerable {
		f.warn(fault.Location, "%s", fault.Text)
	}
}

func (f *diagnostics) warn(p Location, format string, args ...any) {
	f.warnings = append(f.warnings, Warning{Location: p, Text: fmt.Sprintf(format, args...)})
}

// finish adds one warning for each group of ignored directives. It then sorts faults and warnings
// in the order in which their lines were read.
func (f *diagnostics) finish() {
	for _, p := range f.ignored {
		summary := p.names[0] + " does not apply to sentineld and is ignored: "
		if len(p.names) > 1 {
			summary = strings.Join(p.names, ", ") + " do not apply to sentineld and are ignored: "
		}
		f.warnings = append(f.warnings, Warning{Location: p.first, Text: summary + p.reason, Ignored: true})
	}
	slices.SortStableFunc(f.faults, func(a, b Fault) int { return cmp.Compare(a.Location.order, b.Location.order) })
	if more := len(f.faults) - maxFaults; more > 0 {
		f.faults = append(
			f.faults[:maxFaults:maxFaults],
			Fault{Text: "and " + text.Count(more+f.dropped, "more error")},
		)
	}
	slices.SortStableFunc(f.warnings, func(a, b Warning) int { return cmp.Compare(a.Location.order, b.Location.order) })
}
