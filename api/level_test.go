package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestFirstMonitorWaitsUntilANewClusterHasRaisedItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarnessOn(t, newTestNodeAt(t, raftfsm.BaseLevel))
		const delay = 300 * time.Millisecond
		time.AfterFunc(delay, func() { r.node.SetFeatureLevel(t, raftfsm.Level) })
		began := time.Now()
		r.monitor(t, "m", "10.0.0.1")
		if took := time.Since(began); took != delay {
			t.Errorf("monitor took %v; want %v, the time until the level rose", took, delay)
		}
	})
}

func TestOldNodeBlocksChangesButCanBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarnessOn(t, newTestNodeAt(t, raftfsm.MinLevel-1))
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{
			RegisterNode: &raftlogv1.RegisterNode{RaftId: "c-1", NodeId: "c", MaxLevel: raftfsm.MinLevel - 1},
		}})
		began := time.Now()
		_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: "m", Address: addr("10.0.0.1", 6379), Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
			ValidateOnly: true,
		})
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL)
		if !strings.Contains(err.Error(), "upgrade or remove c first") || time.Since(began) > 0 {
			t.Errorf("got %v after %v; want an immediate refusal that names node c", err, time.Since(began))
		}
		if _, _, err := r.backup(t, sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE); err != nil {
			t.Errorf("backup: %v", err)
		}
		if _, err := r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "c"}); err != nil {
			t.Errorf("node remove: %v", err)
		}
	})
}
