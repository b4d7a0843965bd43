package conf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Place is where a setting was read.
type Place struct {
	// File is a path, "--NAME" for a flag, or the name of an environment variable.
	File string
	// Line from 1; 0 where there are no lines.
	Line int

	precedence precedence // which kind of source
	order      int        // position among all lines read
}

// precedence is what beats what: a greater one beats a lesser.
type precedence int

const (
	fromFile precedence = iota
	fromEnv
	fromFlag
)

// String is FILE:LINE, --NAME or the variable's name.
func (p Place) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Fault is one thing that keeps the daemon from starting. It never holds a password.
type Fault struct {
	// Place is zero where a setting is missing altogether.
	Place Place
	// Text says what was read and what is allowed.
	Text string
}

// Error is PLACE: TEXT.
func (f Fault) Error() string {
	if f.Place.File == "" {
		return "configuration: " + f.Text
	}
	return f.Place.String() + ": " + f.Text
}

// Faults are all faults of a configuration, in the order of their lines.
type Faults []Fault

// Error has one line for each fault.
func (f Faults) Error() string {
	lines := make([]string, len(f))
	for i, fault := range f {
		lines[i] = fault.Error()
	}
	return strings.Join(lines, "\n")
}

// Warning is something odd that does not keep the daemon from starting.
type Warning struct {
	Place Place
	Text  string
	// PassedOver: it is about lines that have no meaning here, and asks for nothing.
	PassedOver bool
}

// String is PLACE: TEXT.
func (w Warning) String() string { return Fault{w.Place, w.Text}.Error() }

// diagnostics collects faults and warnings while a configuration is read.
type diagnostics struct {
	faults   Faults
	warnings []Warning
	ignored  []ignoredLines
}

// ignoredLines are lines without a meaning here, for one reason.
type ignoredLines struct {
	first  Place
	names  []string
	reason string
}

// noteIgnored notes a line without a meaning here.
func (f *diagnostics) noteIgnored(at Place, name, why string) {
	i := slices.IndexFunc(f.ignored, func(p ignoredLines) bool { return p.reason == why })
	if i < 0 {
		i = len(f.ignored)
		f.ignored = append(f.ignored, ignoredLines{first: at, reason: why})
	}
	if p := &f.ignored[i]; !slices.Contains(p.names, name) {
		p.names = append(p.names, name)
	}
}

func (f *diagnostics) addFault(p Place, format string, args ...any) {
	f.faults = append(f.faults, Fault{p, fmt.Sprintf(format, args...)})
}

func (f *diagnostics) warn(p Place, format string, args ...any) {
	f.warnings = append(f.warnings, Warning{Place: p, Text: fmt.Sprintf(format, args...)})
}

// finish warns once of each kind of line without a meaning, and puts all in the order in which lines were read.
func (f *diagnostics) finish() {
	for _, p := range f.ignored {
		text := p.names[0] + " does not apply to sentineld and is ignored: "
		if len(p.names) > 1 {
			text = strings.Join(p.names, ", ") + " do not apply to sentineld and are ignored: "
		}
		f.warnings = append(f.warnings, Warning{p.first, text + p.reason, true})
	}
	slices.SortStableFunc(f.faults, func(a, b Fault) int { return cmp.Compare(a.Place.order, b.Place.order) })
	slices.SortStableFunc(f.warnings, func(a, b Warning) int { return cmp.Compare(a.Place.order, b.Place.order) })
}
