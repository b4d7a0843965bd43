package ctl

import (
	"os"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestMain(m *testing.M) {
	_ = os.Unsetenv("COLUMNS") // the expected output is not wrapped
	m.Run()
}

// deadMaster is a cluster whose master is down, and whose only replica has priority 0.
func deadMaster() *cluster {
	const reason = "no replica can be promoted: 10.0.0.2:6379: replica-priority is 0"
	const down = "master cache at 10.0.0.1:6379 is down: 3 votes, quorum 2; failover is blocked: " + reason
	findings := []*sentinelv1.Finding{
		{
			Severity: sentinelv1.Severity_SEVERITY_PROBLEM,
			Code:     "master_down",
			Subject:  "master cache",
			Master:   "cache",
			Instance: addr(
				"10.0.0.1",
				6379,
			),
			What:           down,
			Text:           down,
			Effect:         "clients cannot write",
			ClientsFailing: new(true),
			Advice:         "start Redis on 10.0.0.1:6379 first, because its disk has the most recent data",
			Commands:       []string{"sentinelctl status", "sentinelctl explain cache", "sentinelctl doctor cache"},
		},
		{
			Severity: sentinelv1.Severity_SEVERITY_PROBLEM,
			Code:     "no_promotable",
			Subject:  "master cache",
			Master:   "cache",
			What:     reason,
			Text:     "master cache: " + reason,
			Advice:   "check each replica",
		},
	}
	c := sample()
	c.status.Verdict = &sentinelv1.Verdict{Headline: "2 problems need attention", Problems: 2, Findings: findings}
	blockers := []*sentinelv1.Blocker{{Code: "no_good_replica", Detail: reason}}
	c.explain = &sentinelv1.ExplainMasterResponse{
		NodeId: "n1", FailoverBlockers: blockers, SwitchoverBlockers: blockers,
		Candidates: []*sentinelv1.Candidate{{Address: addr("10.0.0.2", 6379), Detail: "replica-priority is 0"}},
	}
	c.diagnosis = []*sentinelv1.DiagnoseResponse{
		{Findings: findings, Summary: &sentinelv1.DiagnosisSummary{Problems: 2}},
	}
	return c
}

func TestIncidentIsReportedOnce(t *testing.T) {
	at := deadMaster().serve(t)
	for _, command := range []string{"status", "explain cache", "doctor cache", "doctor"} {
		args := strings.Fields(command)
		t.Setenv("COLUMNS", "")
		out := ctl(t.Context(), t, at, nil, args...).stdout
		if strings.Count(out, "replica-priority is 0") != 1 || strings.Contains(out, "sentinelctl "+args[0]) {
			t.Errorf("%s: got\n%s\nwant the reason once, and no recommendation of the same command", command, out)
		}
		t.Setenv("COLUMNS", "80")
		golden(t, "incident-"+args[0], ctl(t.Context(), t, at, nil, args...).stdout)
		out = ctl(t.Context(), t, at, nil, append(args, "-o", "json")...).stdout
		if !strings.Contains(out, "check each replica") || !strings.Contains(out, "sentinelctl "+args[0]) {
			t.Errorf("%s: got %s; want JSON with every finding and command", command, out)
		}
	}
}

func TestExplainOmitsAFixThatDoesNotFit(t *testing.T) {
	c := deadMaster()
	c.status.Verdict.Findings[0].Advice = strings.Repeat("a long fix ", 50)
	at := c.serve(t)
	if out := ctl(t.Context(), t, at, nil, "explain", "cache").stdout; !strings.Contains(out, "a long fix") {
		t.Errorf("got\n%s\nwant the fix in output that is not wrapped", out)
	}
	t.Setenv("COLUMNS", "80")
	out := ctl(t.Context(), t, at, nil, "explain", "cache", "--verbose").stdout
	if !strings.Contains(out, "a long fix") {
		t.Errorf("got\n%s\nwant the fix with --verbose", out)
	}
	r := ctl(t.Context(), t, at, nil, "explain", "cache")
	if strings.Count(r.stdout+r.stderr, "\n") > 24 || !strings.Contains(r.stdout, "is down: 3 votes") ||
		!strings.Contains(r.stdout, "run: sentinelctl doctor cache\n") {
		t.Errorf("got\n%s\nwant at most 24 lines, with the cause and the command that shows the fix", r.stdout)
	}
}

func TestExplainWithoutVerdictGivesTheReason(t *testing.T) {
	c := deadMaster()
	c.status.Verdict = nil
	out := ctl(t.Context(), t, c.serve(t), nil, "explain", "cache").stdout
	if strings.Count(out, "replica-priority is 0") != 1 {
		t.Errorf("got\n%s\nwant the reason once", out)
	}
}

func TestDoctorRecommendsFewerMastersAfterTimeout(t *testing.T) {
	f := &sentinelv1.Finding{Code: "instance_unvisited", Master: "cache"}
	const command = "sentinelctl doctor cache"
	if repeatsDoctor(nil, f, command) || !repeatsDoctor([]string{"cache"}, f, command) {
		t.Error("want the command only if it checks fewer masters")
	}
}

func TestNoNodeReachableSuggestsNextSteps(t *testing.T) {
	t.Setenv("container", "oci")
	if r := ctl(t.Context(), t, "127.0.0.1:1", nil, "status"); strings.Contains(r.stderr, "systemctl") {
		t.Errorf("in a container: got %q", r.stderr)
	}
	t.Setenv("container", "")
	r := ctl(t.Context(), t, "127.0.0.1:1", nil, "status")
	for _, want := range []string{"no node reachable: 127.0.0.1:1", "--endpoints", "systemctl status sentineld"} {
		if r.status != exit.Unreachable || !strings.Contains(r.stderr, want) {
			t.Errorf(
				"got exit %d, %q; want exit %d and output that contains %q",
				r.status,
				r.stderr,
				exit.Unreachable,
				want,
			)
		}
	}
}

func TestVerboseStatusListsProblemsSeparately(t *testing.T) {
	at := sampleWithVerdict().serve(t)
	golden(t, "status-verbose", ctl(t.Context(), t, at, nil, "status", "--verbose").stdout)
	golden(t, "status.json", ctl(t.Context(), t, at, nil, "status", "--verbose", "-o", "json").stdout)
	out := ctl(t.Context(), t, deadMaster().serve(t), nil, "status", "--verbose").stdout
	if strings.Count(out, "\nproblem  ") != 2 {
		t.Errorf("got\n%s\nwant both problems listed separately", out)
	}
}
