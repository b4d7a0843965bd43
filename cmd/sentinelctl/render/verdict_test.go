package render

import (
	"slices"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func problem(code, master, text string, commands ...string) *sentinelv1.Finding {
	return &sentinelv1.Finding{
		Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: code, Master: master, Subject: "master " + master,
		What: text, Text: text, Advice: "repair " + code, Commands: commands,
		ClientsFailing: new(code == "master_down"),
	}
}

func deadNode(name string) *sentinelv1.Finding {
	f := problem("node_silent", "", name+" is down")
	f.NodeId = name
	return f
}

func verdictOf(findings ...*sentinelv1.Finding) *sentinelv1.Verdict {
	return &sentinelv1.Verdict{Headline: "headline", Problems: uint32(len(findings)), Findings: findings}
}

func TestVerdictGroupsIncidents(t *testing.T) {
	down := problem("master_down", "m", "m is down: priority 0")
	const cause = "problem  m is down: priority 0\n         fix: repair master_down\n"
	quorum := problem("quorum_unheard", "m", "no quorum")
	for name, c := range map[string]struct {
		verdict *sentinelv1.Verdict
		want    string
	}{
		"quoted reason": {
			verdictOf(down, problem("no_promotable", "m", "priority 0")),
			cause + "         also reported as: no_promotable\n",
		},
		"reason that the cause does not quote": {
			verdictOf(down, problem("no_promotable", "m", "loading")),
			cause + "         also: loading\n               fix: repair no_promotable\n",
		},
		"command that the cause does not have": {
			verdictOf(down, problem("paused", "m", "paused", "resume")),
			cause + "         also: paused\n               fix: repair paused\n                 resume\n",
		},
		"fix that must wait": {
			verdictOf(problem("held", "m", "m is held"), problem("replication_down", "m", "no link", "reconnect")),
			"problem  m is held\n         fix: repair held\n         also: no link (fix the problem above first)\n",
		},
		"another master": {
			verdictOf(down, problem("no_promotable", "other", "priority 0")),
			cause + "problem  priority 0\n         fix: repair no_promotable\n",
		},
		"cause listed after its consequence": {
			verdictOf(quorum, down, deadNode("n1")),
			cause + "problem  n1 is down\n         fix: repair node_silent\n" +
				"         also: no quorum\n               fix: repair quorum_unheard\n",
		},
		"ambiguous cause": {
			verdictOf(quorum, deadNode("n1"), deadNode("n2")),
			"problem  no quorum\n         fix: repair quorum_unheard\n" +
				"problem  n1 is down\n         fix: repair node_silent\n" +
				"problem  n2 is down\n         fix: repair node_silent\n",
		},
	} {
		if got, _ := (Screen{}).Verdict(c.verdict); got != "headline\n"+c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
		if _, shown := (Screen{Ungrouped: true}).Verdict(c.verdict); !slices.Equal(shown, c.verdict.GetFindings()) {
			t.Errorf("%s: ungrouped output shows %v, want every finding in order", name, shown)
		}
	}
}

func TestVerdictCountsFindingsThatDoNotFit(t *testing.T) {
	quorums := slices.Repeat([]*sentinelv1.Finding{problem("quorum_unheard", "m", "no quorum")}, 50)
	got, _ := Screen{Width: 80}.Verdict(verdictOf(append(quorums, deadNode("n1"))...))
	if !strings.Contains(got, "\nand 42 more;") {
		t.Errorf("got\n%s\nwant 42 omitted findings", got)
	}

	warning := &sentinelv1.Finding{Severity: sentinelv1.Severity_SEVERITY_WARNING, Text: "a warning"}
	long := problem("master_down", "m", "m is down", slices.Repeat([]string{"command"}, 15)...)
	got, _ = Screen{Width: 80}.Verdict(verdictOf(long, warning, warning, warning))
	if strings.Count(got, "\n") != 20 || !strings.Contains(got, "\nand 2 more;") {
		t.Errorf("got\n%s\nwant 20 lines, which leaves room for the footer, and 2 omitted warnings", got)
	}
}

func TestCommandsAreNotWrapped(t *testing.T) {
	command := strings.Repeat("word ", 30) + "end"
	v := verdictOf(problem("master_down", "m", "m is down", command))
	status, _ := Screen{Width: 80}.Verdict(v)
	doctor := strings.Join(Screen{Width: 80}.Diagnosis(v), "\n")
	if !strings.Contains(status, command) || !strings.Contains(doctor, command) {
		t.Errorf("got\n%s\n%s\nwant the command on one line", status, doctor)
	}
}

func TestTallProblemIsIndentedLess(t *testing.T) {
	f := problem("master_down", "m", "m is down")
	f.Advice = strings.Repeat("some words ", 105)
	if got, _ := (Screen{Width: 80}).Verdict(verdictOf(f)); strings.Count(got, "\n") > 18 {
		t.Errorf("got\n%s\nwant at most 18 lines", got)
	}
}

func TestWarningDoesNotReplaceOmittedProblem(t *testing.T) {
	got, _ := Screen{Width: 80}.Verdict(verdictOf(
		problem("held", "m", "m is held", slices.Repeat([]string{"command"}, 14)...),
		problem("replication_down", "m", strings.Repeat("no link ", 30)),
		&sentinelv1.Finding{Severity: sentinelv1.Severity_SEVERITY_WARNING, Text: "a warning"}))
	if !strings.Contains(got, "command\nand 2 more;") {
		t.Errorf("got\n%s\nwant the second problem and the warning omitted", got)
	}
}

func TestSafeCommandPrecedesADestructiveOneInTheAdvice(t *testing.T) {
	f := problem("instance_silent", "m", "a replica is busy", "SCRIPT KILL")
	f.BriefAdvice, f.Advice = "kill the script", "kill the script. Otherwise, this destroys data: SHUTDOWN NOSAVE"
	const want = "headline\nproblem  a replica is busy\n         fix: kill the script\n           SCRIPT KILL\n" +
		"         details: Otherwise, this destroys data: SHUTDOWN NOSAVE\n"
	if got, _ := (Screen{}).Verdict(verdictOf(f)); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
