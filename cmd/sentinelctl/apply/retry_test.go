package apply

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestChangesWaitForALeaderAfterTheFirstSuccess(t *testing.T) {
	for _, c := range []struct {
		name string
		// The cluster returns failure until outage has passed, except for the first change if
		// firstSucceeds is set.
		failure       codes.Code
		outage        time.Duration
		firstSucceeds bool
		wantCode      int
		wantTime      time.Duration
	}{
		{"an election", codes.Unavailable, 5 * time.Second, true, exit.OK, 5 * time.Second},
		{"repeated timeouts", codes.DeadlineExceeded, 5 * time.Second, true, exit.OK, 5 * time.Second},
		{"a lost majority", codes.Unavailable, time.Hour, true, exit.Failed, leaderWait},
		{"lasting timeouts", codes.DeadlineExceeded, time.Hour, true, exit.Unknown, leaderWait},
		{"no leader from the start", codes.Unavailable, 5 * time.Second, false, exit.Unreachable, 0},
		{"a refusal", codes.NotFound, 5 * time.Second, true, exit.Failed, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				changes := make([]*applyplan.Change, 3)
				for i := range changes {
					changes[i] = &applyplan.Change{Action: "set", Request: &sentinelv1.UpdateMasterRequest{}}
				}
				began := time.Now()
				try := func(_ context.Context, change *applyplan.Change, _ bool) (bool, error) {
					if c.firstSucceeds && change == changes[0] || time.Since(began) >= c.outage {
						return true, nil
					}
					return false, status.Error(c.failure, "why")
				}
				(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(t.Context(), try, changes, false)
				code := exit.Code(overallError(changes, false), true, false)
				if took := time.Since(began); code != c.wantCode || took != c.wantTime {
					t.Errorf("got exit code %d after %v; want %d after %v", code, took, c.wantCode, c.wantTime)
				}
			})
		})
	}
}

func TestInterruptDuringTheWaitKeepsAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := []*applyplan.Change{
			{Action: "set", Request: &sentinelv1.UpdateMasterRequest{}},
			{Action: "set", Request: &sentinelv1.UpdateMasterRequest{}},
		}
		responses := []codes.Code{codes.OK, codes.DeadlineExceeded, codes.Unavailable}
		try := func(context.Context, *applyplan.Change, bool) (bool, error) {
			err := status.Error(responses[0], "why")
			responses = responses[1:]
			return true, err
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(leaderRetryDelay/2, cancel)
		(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(ctx, try, changes, false)
		if !outcomeUnknown(changes[1]) {
			t.Errorf("the change failed with %v; want an unknown outcome", changes[1].Err)
		}
	})
}
