package api

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/access"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func TestDamagedNodeDoesNotWaitForTheUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, func(o *Options) {
			o.Access = access.New(o.Log)
			o.Access.ExpectClusterUsers()
		})
		r.node.Set(func(b *fakenode.Behavior) { b.Status.Integrity.DamagedFile = "/d/raft.db" })
		began := time.Now()
		_, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m"})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_LOADING)
		if took := time.Since(began); took > 0 {
			t.Errorf("the request was rejected after %v; want no delay", took)
		}
	})
}
