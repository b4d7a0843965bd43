package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestVerdictCountsOmittedFindings checks that a follower counts as many problems as the leader,
// although it receives only fifty of them and finds some itself.
func TestVerdictCountsOmittedFindings(t *testing.T) {
	var found []doctor.Finding
	for i := range 200 {
		found = append(found, doctor.Finding{
			Severity: doctor.Problem, Code: "master_down", Subject: doctor.Subject{Master: fmt.Sprint(i)},
			Settling: i >= 60,
		})
	}
	leader := &doctor.List{}
	leader.Add(found)
	leader.Truncate()
	other := listFromVerdict(VerdictMessage(leader, false))
	other.Add(found[150:])
	other.Truncate()
	if v := VerdictMessage(other, false); v.GetProblems() != 200 || v.GetNeedOperator() != 60 ||
		len(v.GetFindings()) != doctor.MaxFindingsPerCode {
		t.Errorf("got %d problems, %d for an operator, and %d findings; want 200, 60 and 50", v.GetProblems(),
			v.GetNeedOperator(), len(v.GetFindings()))
	}
}

func masterFinding(code, master, text string) doctor.Finding {
	return doctor.Finding{
		Severity: doctor.Problem, Code: code, Subject: doctor.Subject{Master: master}, Text: text, Unhealthy: true,
	}
}

// healthOf returns the status that a node with a leader derives from the findings.
func healthOf(found ...doctor.Finding) *sentinelv1.GetStatusResponse {
	out := &sentinelv1.GetStatusResponse{LeaderRaftId: "a-1"}
	setHealth(out, raftfsm.New(), problemsOf(raftfsm.New(), found, true))
	return out
}

func TestOutageIsListedFirstAndOnce(t *testing.T) {
	var found []doctor.Finding
	for i := range 2 * maxProblems {
		text := fmt.Sprintf("a%d rejects the password", i)
		found = append(found, masterFinding("login_rejected", fmt.Sprint("a", i), text))
	}
	out := healthOf(append(found, masterFinding("master_down", "z", "z is down, and here is why"),
		masterFinding("master_down", "z", "z is down"))...)
	if got := out.GetProblems(); len(got) != maxProblems || got[0] != "z is down, and here is why" ||
		got[1] != "a0 rejects the password" || out.GetHealthy() {
		t.Errorf("got %d: %q, healthy %t; want %d with the outage first", len(got), got, out.GetHealthy(), maxProblems)
	}
}

func TestNoProblemIsSettlingWithoutALeader(t *testing.T) {
	for leader, want := range map[string]bool{"a-1": true, "": false} {
		out := &sentinelv1.GetStatusResponse{LeaderRaftId: leader, AgeMs: -1}
		setHealth(out, raftfsm.New(), []*sentinelv1.Problem{{Code: "failover_open", Settling: true}})
		if got := out.GetProblemDetails()[0].GetSettling(); got != want {
			t.Errorf("leader %q: got settling %t, want %t", leader, got, want)
		}
	}
}

func TestRedundantFindingStillMakesTheClusterUnhealthy(t *testing.T) {
	f := masterFinding("failover_blocked", "m", "paused")
	f.Redundant = true
	if out := healthOf(f); out.GetHealthy() || !slices.Equal(out.GetProblems(), []string{"paused"}) {
		t.Errorf("got healthy %t, %q; want the problem", out.GetHealthy(), out.GetProblems())
	}
	f.Unhealthy = false
	if out := healthOf(f); !out.GetHealthy() {
		t.Errorf("got %q, want no problems", out.GetProblems())
	}
}

// TestReleasedProblemCodesStay checks the codes of problem_details that scripts may rely on. The tests of
// package api cover master_sdown.
func TestReleasedProblemCodesStay(t *testing.T) {
	missing := map[string]bool{}
	for code := range strings.FieldsSeq(`
		node_removed node_no_cluster node_loading node_no_leader leader_unheard node_awaited foreign_node node_unheard
		node_joining node_lagging clock_differs masters_unjudged verdicts_withheld leader_unanswered node_unregistered
		node_silent node_diverged node_damaged node_not_repaired state_disputed feature_level_blocked master_unseen
		master_silent master_down held quorum_impossible address_conflict login_rejected writes_refused failover_open
		failover_stuck failover_blocked`) {
		missing[code] = true
	}
	var found []doctor.Finding
	for code, e := range doctor.Catalogue {
		found = append(found, doctor.Finding{Code: code, Unhealthy: e.Unhealthy})
	}
	st := raftfsm.New()
	for _, p := range slices.Concat(problemsOf(st, found, true), problemsOf(st, found, false)) {
		delete(missing, p.GetCode())
		if _, renamed := problemCodes[p.GetCode()]; renamed {
			t.Errorf("got the code %s of a finding, want its released name", p.GetCode())
		}
	}
	for code := range missing {
		t.Errorf("no finding has the problem code %s", code)
	}
}
