package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestMayBeAppliedCoversEveryAttempt(t *testing.T) {
	lost, noLeader := status.Error(codes.Unavailable, "reset"), unavailableError(t, "no leader")
	refused := status.Error(codes.FailedPrecondition, "refused")
	for name, c := range map[string]struct {
		first, second *node
		code          codes.Code
		want          bool
	}{
		"never connected":          {&node{frozen: true}, &node{frozen: true}, codes.Unavailable, false},
		"no leader":                {&node{fail: noLeader}, &node{fail: noLeader}, codes.Unavailable, false},
		"no leader, then refused":  {&node{fail: noLeader}, &node{fail: refused}, codes.FailedPrecondition, false},
		"first attempt times out":  {&node{stuck: true}, &node{}, codes.DeadlineExceeded, true},
		"lost, then not connected": {&node{fail: lost}, &node{frozen: true}, codes.Unavailable, true},
		"lost, then no leader":     {&node{fail: lost}, &node{fail: noLeader}, codes.Unavailable, true},
		"no leader, then lost":     {&node{fail: noLeader}, &node{fail: lost}, codes.Unavailable, true},
		"lost, then refused":       {&node{fail: lost}, &node{fail: refused}, codes.FailedPrecondition, true},
		"lost, then confirmed":     {&node{fail: lost}, &node{}, codes.OK, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := fakeNodes{"a:26479": c.first, "b:26479": c.second}.dial(t, "a", "b")
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, err := sentinelv1.NewSentinelServiceClient(conn).ListMasters(ctx, &sentinelv1.ListMastersRequest{})
				if status.Code(err) != c.code || MayBeApplied(err) != c.want {
					t.Errorf("got %v, may be applied: %t; want %v and %t", err, MayBeApplied(err), c.code, c.want)
				}
			})
		})
	}
}
