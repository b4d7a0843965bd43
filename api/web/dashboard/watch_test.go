package dashboard

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestTrimFindingsKeepsTheWorstProblemOfEachMaster checks that a page gets only some findings, but
// still learns each master's worst problem.
func TestTrimFindingsKeepsTheWorstProblemOfEachMaster(t *testing.T) {
	v := &sentinelv1.Verdict{}
	for i := range 1000 {
		v.Findings = append(v.Findings,
			&sentinelv1.Finding{
				Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: "paused", Master: strconv.Itoa(i),
			})
	}
	worst := trimFindings(v, "777")
	if kept := v.GetFindings(); len(worst) != 1000 || len(kept) != maxFindings+1 ||
		kept[maxFindings].GetMaster() != "777" {
		t.Errorf("got %d problems and %d findings; want 1000, and the first %d with that of the shown master",
			len(worst), len(kept), maxFindings)
	}
}

func TestTrimFindingsNamesOnlyTheMastersThatAreNotServed(t *testing.T) {
	v := &sentinelv1.Verdict{
		ServedMasters: []string{"a"}, UnknownMasters: []string{"b"}, FailingMasters: []string{"c"},
	}
	trimFindings(v, "a")
	if len(v.GetServedMasters()) != 0 || len(v.GetUnknownMasters()) != 1 || len(v.GetFailingMasters()) != 1 {
		t.Errorf("got %v; want only the unknown and the failing master", v)
	}
}

// divergedNode reports the status of a diverged node.
type divergedNode struct {
	sentinelv1.ClusterServiceClient
}

func (divergedNode) GetStatus(
	ctx context.Context, _ *sentinelv1.GetStatusRequest, _ ...grpc.CallOption,
) (*sentinelv1.GetStatusResponse, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return &sentinelv1.GetStatusResponse{
		NodeId: "a", Diverged: true,
		ProblemDetails: []*sentinelv1.Problem{{Code: "node_diverged", Node: "a", Text: "the cause"}},
	}, nil
}

func TestPageOfADivergedNodeIsSentTheCause(t *testing.T) {
	w := &pageStream{Dashboard: &Dashboard{cluster: divergedNode{}}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for code, want := range map[codes.Code]string{codes.Unavailable: "the cause", codes.Unauthenticated: "refused"} {
		if got := w.withPendingRepair(ctx, status.Error(code, "refused")); !strings.Contains(got.Error(), want) {
			t.Errorf("%v: got %v, want it to contain %q", code, got, want)
		}
	}
}

func TestRowCountsReplicasThatAreDownOrInMaintenance(t *testing.T) {
	const replica = sentinelv1.Role_ROLE_REPLICA
	r := rowOf(&sentinelv1.Master{Instances: []*sentinelv1.Instance{
		{Role: sentinelv1.Role_ROLE_MASTER, State: "sdown"},
		{Role: replica, State: "sdown"},
		{Role: replica, State: "unknown"},
		{Role: replica, State: "unknown", Maintenance: &sentinelv1.Pause{}},
	}})
	if r.Down != 1 || r.Maintenance != 1 {
		t.Errorf("got %+v; want one replica down, and one in maintenance", r)
	}
}
