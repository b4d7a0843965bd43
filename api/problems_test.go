package api

import (
	"fmt"
	"testing"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func problem(code, master, node, format string, args ...any) *sentinelv1.Problem {
	return &sentinelv1.Problem{Code: code, Master: master, Node: node, Text: fmt.Sprintf(format, args...)}
}

// TestVerdictCountsWhatItOmits checks that a follower counts as many problems as the leader,
// although it receives only fifty of them and finds some itself.
func TestVerdictCountsWhatItOmits(t *testing.T) {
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
	other := findingsFromStatus(&sentinelv1.GetStatusResponse{Verdict: verdictMessage(leader, false)})
	other.Add(found[150:])
	other.Truncate()
	if v := verdictMessage(other, false); v.GetHeadline() != "200 problems, 60 need attention" ||
		len(v.GetFindings()) != doctor.MaxFindingsPerCode {
		t.Errorf("got %q with %d findings", v.GetHeadline(), len(v.GetFindings()))
	}
}

// TestFindings checks that a master that is down is listed first and only once, regardless of other
// problems, and that no problem is marked as settling without a leader.
func TestFindings(t *testing.T) {
	f := problemList{st: raftfsm.New()}
	for i := range 2 * maxProblems {
		f.add(problem("login_rejected", fmt.Sprint("a", i), "", "a%d rejects the password", i))
	}
	f.add(problem("master_down", "z", "", "z is down, and here is why"), problem("master_down", "z", "", "z is down"))
	var out sentinelv1.GetStatusResponse
	f.writeTo(&out)
	if got := out.GetProblems(); len(got) != maxProblems || got[0] != "z is down, and here is why" ||
		got[1] != "a0 rejects the password" || out.GetHealthy() {
		t.Errorf("got %d: %q, healthy %t", len(got), got, out.GetHealthy())
	}
	for _, led := range []bool{true, false} {
		f := problemList{st: raftfsm.New(), hasLeader: led}
		f.add(&sentinelv1.Problem{Code: "failover_open", Text: "it is still in progress", Settling: true})
		f.writeTo(&out)
		if got := out.GetProblemDetails()[0].GetSettling(); got != led {
			t.Errorf("there is a leader: %t; settling: %t", led, got)
		}
	}
}
