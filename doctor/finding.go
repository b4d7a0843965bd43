package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Severity is how serious a finding is.
type Severity uint8

// These are the severities, from the least to the most serious.
const (
	// OK means that the check passed.
	OK Severity = iota + 1
	// Warning means that the system works now, but is degraded or would not handle every situation.
	Warning
	// Problem means that something does not work, or will not work when it is needed.
	Problem
)

// Subject is the node or the master that a finding is about. If both names are empty, the subject
// is the cluster.
type Subject struct{ Node, Master string }

// String returns "node NAME", "master NAME" or "cluster".
func (s Subject) String() string {
	switch {
	case s.Node != "":
		return "node " + s.Node
	case s.Master != "":
		return "master " + s.Master
	}
	return "cluster"
}

// Finding is the result of a check. Code is a key of [Catalogue], or the name of the check if it
// passed.
type Finding struct {
	Severity Severity
	Code     string
	Subject  Subject
	// Instance is zero if the finding is not about a particular instance.
	Instance raftfsm.Addr
	// What states the fact. Text also names the subject, so that it can be shown on its own.
	What, Text string
	// Effect is the impact on clients, Why explains why the finding matters, and Advice and
	// Commands say how to fix it. They are empty if the check passed.
	Effect, Why, Advice string
	Commands            []string
	// Brief is one sentence that introduces the commands, and names the data that they may lose. It
	// is set only if Advice is longer.
	Brief string
	// ClientsFailing is set if clients get errors or no replies now.
	ClientsFailing bool
	// ClientsMayFail is set if clients may be failing, so that the affected masters do not count as served.
	ClientsMayFail bool
	// Masters names the affected masters, if the subject is not a master.
	Masters []string
	// Peer is the other node, in a finding about a connection between two nodes.
	Peer string
	// Fault is the cause of node_silent. It is not sent to other nodes.
	Fault connfault.Kind
	// Cause is the code of the common cause that explains the finding; see [List.FindCommonCauses].
	Cause string
	// Settling is set if the cluster is resolving the finding automatically, and is not overdue.
	Settling bool
	// Remembered is set if the finding comes from the leader's last examination.
	Remembered bool
	// Unhealthy is set if the finding makes it unsafe to stop a node.
	Unhealthy bool
	// Redundant is set if another finding describes the same cause, so that a [List] omits this one.
	Redundant bool
}

// setAdvice replaces the catalogue's advice and commands with ones that fit the specific cause.
func (f *Finding) setAdvice(advice string, commands ...string) {
	f.Advice, f.Brief, f.Commands = advice, "", commands
}

// setEffect replaces the catalogue's impact on clients.
func (f *Finding) setEffect(effect string, clientsFailing bool) {
	f.Effect, f.ClientsFailing = effect, clientsFailing
}

// AffectedMasters returns the names of the masters that the finding is about.
func (f *Finding) AffectedMasters() []string {
	if f.Subject.Master != "" {
		return []string{f.Subject.Master}
	}
	return f.Masters
}

// report collects findings. known indexes the findings that the nodes have reported without an
// examination.
type report struct {
	findings []Finding
	known    map[findingKey]bool
	// examination is set if the findings may be cached for minutes, and so must not affect health.
	examination bool
}

// findingKey identifies the findings with one code about one subject.
type findingKey struct {
	code    string
	subject Subject
}

// runCheck calls evaluate to run the named check. If evaluate adds no finding and does not mark the
// check as skipped, runCheck adds an OK finding with the text passed.
func (r *report) runCheck(s Subject, name, passed string, evaluate func(rep *reporter)) {
	rep := &reporter{report: r, subject: s}
	before := len(r.findings)
	evaluate(rep)
	if len(r.findings) == before && !rep.skipped {
		r.findings = append(r.findings, Finding{Severity: OK, Code: name, Subject: s, What: passed})
	}
}

// reporter adds findings about one subject to a report. A *Finding that it returns may be modified
// only until the next finding is added.
type reporter struct {
	report  *report
	subject Subject
	// master supplies the connection options for redis-cli commands. It may be nil.
	master *raftfsm.Master
	// noConfigFile reports whether an instance is known to have no configuration file. It may be
	// nil.
	noConfigFile func(raftfsm.Addr) bool
	// value holds the words that replace {value} in advice and commands.
	value []string
	// skipped keeps the check from being reported as passed, for example because it had no facts to
	// evaluate.
	skipped bool
}

// skipIfKnown marks the current check as skipped if a finding with any of the codes is already
// known for the subject. The check can still add findings, but is not shown as passed.
func (rep *reporter) skipIfKnown(codes ...string) {
	for _, code := range codes {
		rep.skipped = rep.skipped || rep.report.known[findingKey{code, rep.subject}]
	}
}

// withValue returns a copy of the reporter that replaces {value} with the given words. The copy
// adds findings to the same report, but has its own skipped flag.
func (rep *reporter) withValue(words ...string) *reporter {
	next := *rep
	next.value = words
	return &next
}

// add adds a finding about the subject as a whole. Its Text begins with the name of the node or
// master.
func (rep *reporter) add(code, format string, args ...any) *Finding {
	return rep.addForInstance(raftfsm.Addr{}, code, format, args...)
}

// addForInstance adds a finding about the Redis instance at a, and returns it so that the caller
// can adjust it. The address precedes the message unless a is zero, and Text also starts with the
// subject. See [reporter.addVerbatim] for the other fields.
func (rep *reporter) addForInstance(a raftfsm.Addr, code, format string, args ...any) *Finding {
	f := rep.addVerbatim(a, code, format, args...)
	if !a.IsZero() {
		f.What = a.String() + " " + f.What
	}
	if f.Text = f.What; rep.subject != (Subject{}) {
		f.Text = rep.subject.String() + ": " + f.What
	}
	return f
}

// maxWordBytes limits each word of a finding, because a word may come from Redis or its clients. The
// longest host name fits.
const maxWordBytes = 300

// addVerbatim adds a finding whose message is used without a prefix, so the message must name the
// subject itself. a may be zero. The severity, effect and advice come from the catalogue.
func (rep *reporter) addVerbatim(a raftfsm.Addr, code, format string, args ...any) *Finding {
	entry, what := Catalogue[code], text.ShortenWords(fmt.Sprintf(format, args...), maxWordBytes)
	f := Finding{
		Severity: entry.Severity, Code: code, Subject: rep.subject, Instance: a, What: what, Text: what,
		Effect: entry.Effect, ClientsFailing: entry.ClientsFailing, Why: entry.Why,
		Advice: rep.expand(a, entry.Advice), Brief: entry.Brief,
		ClientsMayFail: entry.ClientsMayFail, Unhealthy: entry.Unhealthy && !rep.report.examination,
	}
	f.Commands = rep.expandCommands(a, entry.Commands...)
	rep.report.findings = append(rep.report.findings, f)
	return &rep.report.findings[len(rep.report.findings)-1]
}

// allowsConfigRewrite reports whether advice may ask for CONFIG REWRITE.
func (rep *reporter) allowsConfigRewrite() bool {
	return rep.master == nil || rep.master.Options.ConfigRewrite
}

// howToPersist returns the end of the advice for a CONFIG SET.
func (rep *reporter) howToPersist() string {
	if rep.allowsConfigRewrite() {
		return persistAdvice
	}
	return editConfigAdvice
}

// expandCommands expands command templates for the instance at a. It omits CONFIG REWRITE if the
// instance is known to have no configuration file, or the group has config-rewrite no.
func (rep *reporter) expandCommands(a raftfsm.Addr, templates ...string) (out []string) {
	for _, template := range templates {
		if template != configRewriteCommand ||
			rep.allowsConfigRewrite() && (rep.noConfigFile == nil || !rep.noConfigFile(a)) {
			out = append(out, rep.expand(a, template))
		}
	}
	return out
}

// configSetCommands returns the commands that change settings of an instance and persist them. The
// arguments are pairs of a name and a value; without any, there are no commands.
func (rep *reporter) configSetCommands(a raftfsm.Addr, settings ...string) (out []string) {
	if len(settings) == 0 {
		return nil
	}
	for setting := range slices.Chunk(settings, 2) {
		out = append(out, rep.withValue(setting...).expand(a, "{redis-cli} CONFIG SET {value}"))
	}
	return append(out, rep.expandCommands(a, configRewriteCommand)...)
}

// expand replaces the placeholders that [Entry] describes, for the instance at a. Inserted text is
// not expanded again, because a name may contain braces.
func (rep *reporter) expand(a raftfsm.Addr, template string) string {
	before, rest, found := strings.Cut(template, "{")
	if !found {
		return template
	}
	name, rest, _ := strings.Cut(rest, "}")
	words := rep.value
	switch name {
	case "master":
		// sentinelctl must not mistake the name for a flag.
		if strings.Contains(before, "sentinelctl ") {
			return before + text.Args(rep.subject.Master) + rep.expand(a, rest)
		}
		words = []string{rep.subject.Master}
	case "persist-acl":
		return before + text.HowToPersistACL(rep.allowsConfigRewrite()) + rep.expand(a, rest)
	case "persist-setting":
		return before + rep.howToPersist() + rep.expand(a, rest)
	case "node":
		words = []string{rep.subject.Node}
	case "instance":
		words = []string{a.String()}
	case "redis-cli":
		words = redisCLI(rep.master, a)
	}
	return before + shellJoin(words...) + rep.expand(a, rest)
}

// redisCLI returns the redis-cli command line that connects to an instance of m, which may be nil.
// If m has a password, it adds --askpass, because passwords are never shown. It never adds --user.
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

// shellJoin quotes each word for a shell, and joins the words with spaces.
func shellJoin(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = text.Shell(w)
	}
	return strings.Join(quoted, " ")
}
