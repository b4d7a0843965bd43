package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Severity of a finding.
type Severity uint8

// The severities.
const (
	// OK: the check passed.
	OK Severity = iota + 1
	// Warning: it works now, and less well than it should, or not in every case that may come.
	Warning
	// Problem: something does not work, or will not when it is needed.
	Problem
)

// Subject is what a finding is about: the cluster where both names are empty, else a node or a master.
type Subject struct{ Node, Master string }

// String names it.
func (s Subject) String() string {
	switch {
	case s.Node != "":
		return "node " + s.Node
	case s.Master != "":
		return "master " + s.Master
	}
	return "cluster"
}

// Finding is the outcome of a check. Code is that of the catalogue, or the check's own name where it passed.
type Finding struct {
	Severity Severity
	Code     string
	Subject  Subject
	// Instance is zero where it is about none.
	Instance raftfsm.Addr
	// What is so. Text says it with whom it concerns, as a line that stands by itself.
	What, Text string
	// Effect is what clients feel, Why why it matters, Advice what to do and Commands how. They are empty where the check passed.
	Effect, Why, Advice string
	Commands            []string
	// Settling: the cluster ends it by itself, and is not late.
	Settling bool
	// Remembered: the leader has it from its last examination.
	Remembered bool
	// Unhealthy is its code among the problems that keep a cluster from being healthy, and so the next node from being stopped; "" where it does not.
	// A finding that has this code alone is an effect of another one, and no part of a [List].
	Unhealthy string
}

// setAdvice puts advice that fits the cause in the place of the catalogue's.
func (f *Finding) setAdvice(advice string, commands ...string) {
	f.Advice, f.Commands = advice, commands
}

// report collects findings. known are those that the nodes have made without an examination.
type report struct {
	findings []Finding
	known    map[findingKey]bool
}

// findingKey is a code and whom it concerns.
type findingKey struct {
	code    string
	subject Subject
}

// runCheck runs one: what it says nothing against has passed, unless it could not be made at all.
func (r *report) runCheck(s Subject, name, passed string, look func(say *reporter)) {
	say := &reporter{report: r, subject: s}
	before := len(r.findings)
	look(say)
	if len(r.findings) == before && !say.skipped {
		r.findings = append(r.findings, Finding{Severity: OK, Code: name, Subject: s, What: passed})
	}
}

// reporter adds findings about one subject. A finding that it returns can be changed until the next one is added.
type reporter struct {
	report  *report
	subject Subject
	// master, not nil, says how its instances are reached.
	master *raftfsm.Master
	// noConfigFile reports whether an instance is known to have no configuration file. It may be nil.
	noConfigFile func(raftfsm.Addr) bool
	// value stands for {value}.
	value []string
	// skipped: the check had nothing to look at, and has not passed.
	skipped bool
}

// skipIfKnown keeps the check from passing where a finding of one of the codes is known.
func (s *reporter) skipIfKnown(codes ...string) {
	for _, code := range codes {
		s.skipped = s.skipped || s.report.known[findingKey{code, s.subject}]
	}
}

// withValue returns a reporter whose {value} is these words.
func (s *reporter) withValue(words ...string) *reporter {
	next := *s
	next.value = words
	return &next
}

// add adds what was found.
func (s *reporter) add(code, format string, args ...any) *Finding {
	return s.addForInstance(raftfsm.Addr{}, code, format, args...)
}

// addForInstance adds what was found at an instance, whose address begins the text.
func (s *reporter) addForInstance(a raftfsm.Addr, code, format string, args ...any) *Finding {
	f := s.addVerbatim(a, code, "", format, args...)
	if !a.IsZero() {
		f.What = a.String() + " " + f.What
	}
	if f.Text = f.What; s.subject != (Subject{}) {
		f.Text = s.subject.String() + ": " + f.What
	}
	return f
}

// addVerbatim adds a finding whose text names its subject.
func (s *reporter) addVerbatim(a raftfsm.Addr, code, unhealthy, format string, args ...any) *Finding {
	entry, what := Catalogue[code], fmt.Sprintf(format, args...)
	f := Finding{
		Severity: entry.Severity, Code: code, Subject: s.subject, Instance: a, What: what, Text: what, Effect: entry.Effect, Why: entry.Why,
		Advice: s.expand(a, entry.Advice), Unhealthy: unhealthy,
	}
	f.Commands = s.expandCommands(a, entry.Commands...)
	s.report.findings = append(s.report.findings, f)
	return &s.report.findings[len(s.report.findings)-1]
}

// expandCommands fills in the commands for an instance. It omits CONFIG REWRITE if that would fail.
func (s *reporter) expandCommands(a raftfsm.Addr, templates ...string) (out []string) {
	for _, template := range templates {
		if template != configRewriteCommand || s.noConfigFile == nil || !s.noConfigFile(a) {
			out = append(out, s.expand(a, template))
		}
	}
	return out
}

// configSetCommands returns the commands that change settings of an instance and persist them. The
// arguments are pairs of a name and a value; without any, there are no commands.
func (s *reporter) configSetCommands(a raftfsm.Addr, settings ...string) (out []string) {
	if len(settings) == 0 {
		return nil
	}
	for setting := range slices.Chunk(settings, 2) {
		out = append(out, s.withValue(setting...).expand(a, "{redis-cli} CONFIG SET {value}"))
	}
	return append(out, s.expandCommands(a, configRewriteCommand)...)
}

// expand replaces the names in braces that an [Entry] may have. What it has put in is not looked at again: a name may have braces.
func (s *reporter) expand(a raftfsm.Addr, template string) string {
	before, rest, found := strings.Cut(template, "{")
	if !found {
		return template
	}
	name, rest, _ := strings.Cut(rest, "}")
	words := s.value
	switch name {
	case "master":
		if strings.HasPrefix(template, "sentinelctl ") { // where it must not be read as a flag
			return before + text.Args(s.subject.Master) + s.expand(a, rest)
		}
		words = []string{s.subject.Master}
	case "node":
		words = []string{s.subject.Node}
	case "instance":
		words = []string{a.String()}
	case "redis-cli":
		words = redisCLI(s.master, a)
	}
	return before + shellJoin(words...) + s.expand(a, rest)
}

// redisCLI returns the words by which redis-cli reaches an instance of a master, which may be nil. It asks for the password: none is ever shown.
func redisCLI(m *raftfsm.Master, a raftfsm.Addr) []string {
	words := []string{"redis-cli", "-h", a.Host, "-p", strconv.Itoa(int(a.Port))}
	if m != nil && m.Options.TLS == "yes" {
		words = append(words, "--tls")
	}
	if m != nil && !m.Options.AuthPass.IsZero() {
		words = append(words, "--askpass")
	}
	return words
}

// shellJoin joins words, each quoted for a shell.
func shellJoin(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = text.Shell(w)
	}
	return strings.Join(quoted, " ")
}
