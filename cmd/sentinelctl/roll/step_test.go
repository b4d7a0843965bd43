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

// fakeCluster implements only GetMaster. Any other call panics.
type fakeCluster struct {
	API
	master *sentinelv1.Master
	err    error
}

func (f *fakeCluster) GetMaster(
	_ context.Context,
	_ *sentinelv1.GetMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.GetMasterResponse, error) {
	return &sentinelv1.GetMasterResponse{Master: f.master}, f.err
}

var replica = &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}

func TestRollReportsMaintenanceThatItCouldNotEnd(t *testing.T) {
	var stderr strings.Builder
	r := &Runner{API: &fakeCluster{err: context.DeadlineExceeded}, Console: &console.Console{Err: &stderr}}
	err := r.endMaintenance(t.Context(), "cache", replica)
	if want := "even if another operator started it, run: sentinelctl maintenance end 10.0.0.2:6379\n"; err == nil ||
		!strings.HasSuffix(stderr.String(), want) {
		t.Errorf("got %v and %q; want an error and %q", err, &stderr, want)
	}
}

// A node before v0.14.0 would end any maintenance, so roll must not send the request.
func TestRollDoesNotEndOtherMaintenance(t *testing.T) {
	m := &sentinelv1.Master{
		Instances: []*sentinelv1.Instance{{Address: replica, Maintenance: &sentinelv1.Pause{Reason: "bad memory"}}},
	}
	r := &Runner{API: &fakeCluster{master: m}, Timeout: time.Minute}
	r.Plan.Reason = "sentinelctl roll"
	if err := r.endMaintenance(t.Context(), "cache", replica); exit.Code(err, true, false) != exit.CheckFailed {
		t.Errorf("got %v; want a failed check", err)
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
