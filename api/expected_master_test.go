package api

import (
	"testing"

	"google.golang.org/grpc/codes"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestFailoverReplacesOnlyTheExpectedMaster(t *testing.T) {
	r := switchoverHarness(t)
	q := &sentinelv1.FailoverMasterRequest{
		Name: "m", Force: true, RequestId: "first", ExpectedMaster: addr("10.0.0.1", 6379), To: addr("10.0.0.2", 6379),
	}
	if _, err := r.server.admin.FailoverMaster(t.Context(), q); err != nil {
		t.Fatal(err)
	}
	r.node.switched(t)
	r.node.ended(t, raftfsm.OutcomeCompleted)
	if again, err := r.server.admin.FailoverMaster(t.Context(), q); err != nil || again.GetChanged() {
		t.Errorf("the repeated request: got %v, %v; want the first failover", again, err)
	}
	// The request is refused even if its replica has become the master.
	for _, to := range []string{"10.0.0.2", "10.0.0.3"} {
		q.RequestId, q.To = "late", addr(to, 6379)
		_, err := r.server.admin.FailoverMaster(t.Context(), q)
		wantError(t, err, codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	}
	q.ExpectedMaster = addr("10.0.0.2", 0)
	_, err := r.server.admin.FailoverMaster(t.Context(), q)
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
}
