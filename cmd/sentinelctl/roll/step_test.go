package roll

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rollplan"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// fakeCluster implements only EndMaintenance. Any other call panics.
type fakeCluster struct {
	API
	master  *sentinelv1.Master
	err     error
	request *sentinelv1.EndMaintenanceRequest
}

func (f *fakeCluster) EndMaintenance(
	_ context.Context,
	q *sentinelv1.EndMaintenanceRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.EndMaintenanceResponse, error) {
	f.request = q
	return &sentinelv1.EndMaintenanceResponse{Master: f.master}, f.err
}

var replica = &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}

func TestRollReportsMaintenanceThatItCouldNotEnd(t *testing.T) {
	var stderr strings.Builder
	r := &Runner{API: &fakeCluster{err: context.DeadlineExceeded}, Console: &console.Console{Err: &stderr}}
	err := r.endMaintenance(t.Context(), replica)
	if want := "even if another operator started it, run: sentinelctl maintenance end 10.0.0.2:6379\n"; err == nil ||
		!strings.HasSuffix(stderr.String(), want) {
		t.Errorf("got %v and %q; want an error and %q", err, &stderr, want)
	}
}

func TestRollDoesNotEndOtherMaintenance(t *testing.T) {
	m := &sentinelv1.Master{
		Instances: []*sentinelv1.Instance{{Address: replica, Maintenance: &sentinelv1.Pause{Reason: "bad memory"}}},
	}
	cluster := &fakeCluster{master: m}
	r := &Runner{API: cluster, Timeout: time.Minute}
	r.Plan.Reason = "sentinelctl roll"
	if err := r.endMaintenance(t.Context(), replica); exit.Code(err, true, false) != exit.CheckFailed {
		t.Errorf("got %v; want a failed check", err)
	}
	if got := cluster.request.GetReason(); got != r.Plan.Reason {
		t.Errorf("the request has the reason %q; want %q", got, r.Plan.Reason)
	}
}

func TestRollDoesNotStallAStrictMaster(t *testing.T) {
	plan := rollplan.Plan{Steps: []rollplan.Step{{Number: 1, Unprotected: []string{"cache"}}}}
	for mode, refused := range map[string]bool{"on": false, "strict": true} {
		m := &sentinelv1.Master{Name: "cache", Options: &sentinelv1.MasterOptions{SyncReplication: &mode}}
		if err := checkStrictMasters(plan, []*sentinelv1.Master{m}); (err != nil) != refused {
			t.Errorf("%s: got %v; want a refusal: %v", mode, err, refused)
		}
	}
}
