package status

import (
	"fmt"
	"slices"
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
	other := findingsFromStatus(&sentinelv1.GetStatusResponse{Verdict: VerdictMessage(leader, false)})
	other.Add(found[150:])
	other.Truncate()
	if v := VerdictMessage(other, false); v.GetProblems() != 200 || v.GetNeedOperator() != 60 ||
		len(v.GetFindings()) != doctor.MaxFindingsPerCode {
		t.Errorf("got %d problems, %d for an operator, and %d findings; want 200, 60 and 50", v.GetProblems(),
			v.GetNeedOperator(), len(v.GetFindings()))
	}
}

func masterFinding(code, master, text string) doctor.Finding {
	return doctor.Finding{Severity: doctor.Problem, Code: code, Subject: doctor.Subject{Master: master}, Text: text}
}

// healthOf returns the status that a node with a leader derives from the list.
func healthOf(list *doctor.List) *sentinelv1.GetStatusResponse {
	out := &sentinelv1.GetStatusResponse{LeaderRaftId: "a-1"}
	setHealth(out, raftfsm.New(), list)
	return out
}

func problemCodes(s *sentinelv1.GetStatusResponse) (codes []string) {
	for _, p := range s.GetProblemDetails() {
		codes = append(codes, p.GetCode())
	}
	return codes
}

func TestOutageIsListedFirstAndOnce(t *testing.T) {
	var list doctor.List
	for i := range 2 * maxProblems {
		text := fmt.Sprintf("a%d rejects the password", i)
		list.Add([]doctor.Finding{masterFinding("login_rejected", fmt.Sprint("a", i), text)})
	}
	list.Add([]doctor.Finding{masterFinding("master_down", "z", "z is down, and here is why")})
	list.Add([]doctor.Finding{masterFinding("master_down", "z", "z is down")})
	out := healthOf(&list)
	if got := out.GetProblems(); len(got) != maxProblems || got[0] != "z is down, and here is why" ||
		got[1] != "a0 rejects the password" || out.GetHealthy() {
		t.Errorf("got %d: %q, healthy %t; want %d with the outage first", len(got), got, out.GetHealthy(), maxProblems)
	}
}

func TestNoProblemIsSettlingWithoutALeader(t *testing.T) {
	list := findingsFromStatus(&sentinelv1.GetStatusResponse{
		ProblemDetails: []*sentinelv1.Problem{{Code: "failover_open", Text: "still in progress", Settling: true}},
	})
	for leader, want := range map[string]bool{"a-1": true, "": false} {
		out := &sentinelv1.GetStatusResponse{LeaderRaftId: leader, AgeMs: -1}
		setHealth(out, raftfsm.New(), list)
		if got := out.GetProblemDetails()[0].GetSettling(); got != want {
			t.Errorf("leader %q: got settling %t, want %t", leader, got, want)
		}
	}
}

// TestHiddenFindingsStillMakeTheClusterUnhealthy checks each way in which a verdict omits a finding.
func TestHiddenFindingsStillMakeTheClusterUnhealthy(t *testing.T) {
	examined := func(code, master string) doctor.Finding {
		f := masterFinding(code, master, "from an examination")
		f.Exception = doctor.VerdictOnly
		return f
	}
	var many []doctor.Finding
	for i := range doctor.MaxFindingsPerCode {
		many = append(many, examined("login_rejected", fmt.Sprint(i)))
	}
	for name, earlier := range map[string][]doctor.Finding{
		"duplicate":  {examined("login_rejected", "m")},
		"superseded": {examined("tls_refused", "m")},
		"truncated":  many,
	} {
		var list, other doctor.List
		list.Add(earlier)
		if out := healthOf(&list); !out.GetHealthy() {
			t.Errorf("%s: got %q from an examination, want no problems", name, out.GetProblems())
		}
		other.Add([]doctor.Finding{masterFinding("login_rejected", "m", "from a probe")})
		list.Merge(&other)
		list.PruneAndSort()
		list.Truncate()
		if slices.ContainsFunc(list.Findings, func(f doctor.Finding) bool { return f.Text == "from a probe" }) {
			t.Errorf("%s: the finding is listed, want it hidden", name)
		}
		if out := healthOf(&list); out.GetHealthy() || !slices.Equal(out.GetProblems(), []string{"from a probe"}) {
			t.Errorf("%s: got healthy %t, %q; want the hidden problem", name, out.GetHealthy(), out.GetProblems())
		}
	}
}

func TestProblemsOfOtherVersionsKeepTheirCodes(t *testing.T) {
	verdict := func(code string) *sentinelv1.Verdict {
		return &sentinelv1.Verdict{Findings: []*sentinelv1.Finding{
			{Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: code, Master: "m"},
		}}
	}
	details := func(code, node string) []*sentinelv1.Problem {
		return []*sentinelv1.Problem{{Code: code, Node: node, Text: "text"}}
	}
	for name, c := range map[string]struct {
		status           *sentinelv1.GetStatusResponse
		problems, listed []string
	}{
		"no response": {},
		"another code in the verdict": {
			status: &sentinelv1.GetStatusResponse{
				ProblemDetails: details("master_sdown", ""), Verdict: verdict("master_down"),
			},
			problems: []string{"master_sdown"}, listed: []string{"master_down"},
		},
		"a finding without a problem": {
			status: &sentinelv1.GetStatusResponse{Verdict: verdict("no_promotable")}, listed: []string{"no_promotable"},
		},
		"a code of a newer version": {
			status:   &sentinelv1.GetStatusResponse{ProblemDetails: details("new", ""), Verdict: &sentinelv1.Verdict{}},
			problems: []string{"new"},
		},
	} {
		var list doctor.List
		list.Merge(findingsFromStatus(c.status))
		var listed []string
		for _, f := range list.Findings {
			listed = append(listed, f.Code)
		}
		out := healthOf(&list)
		if got := problemCodes(out); !slices.Equal(got, c.problems) || !slices.Equal(listed, c.listed) ||
			out.GetHealthy() != (len(c.problems) == 0) {
			t.Errorf("%s: got problems %q, findings %q, healthy %t; want problems %q, findings %q", name, got, listed,
				out.GetHealthy(), c.problems, c.listed)
		}
	}
}
