package api

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// handoverTest has two nodes with the same state, and a request that needs the leader.
type handoverTest struct {
	// contacted receives the request. It begins as a follower that knows no leader.
	contacted *harness
	// other begins as the leader.
	other *harness
	// send sends the request to the contacted node.
	send func() error
}

// forEachLeaderOnlyChange runs test in virtual time with a change of each kind of RPC: unary,
// server-streaming and client-streaming.
func forEachLeaderOnlyChange(t *testing.T, test func(*testing.T, handoverTest)) {
	t.Helper()
	changes := map[string]func(*testing.T, *harness) error{
		"failover": func(t *testing.T, r *harness) error {
			_, err := r.admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: "m", Force: true})
			return err
		},
		"switchover": func(t *testing.T, r *harness) error {
			_, _, err := r.switchover(t)
			return err
		},
		"restore": func(t *testing.T, r *harness) error {
			data, _, err := r.backup(t, sentinelv1.Consistency_CONSISTENCY_LOCAL)
			if err != nil {
				t.Fatal(err)
			}
			_, err = r.restore(t.Context(), t, data, &sentinelv1.RestoreBackupRequest{Replace: true})
			return err
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				contacted := switchoverHarness(t)
				contacted.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
				test(t, handoverTest{
					contacted: contacted, other: switchoverHarness(t),
					send: func() error { return change(t, contacted) },
				})
			})
		})
	}
}

// wantOneCommit sends the request, and calls elect while the request waits for a leader. It checks
// that the request then succeeds promptly, and that leader commits it exactly once.
func (h handoverTest) wantOneCommit(t *testing.T, leader *harness, elect func()) {
	t.Helper()
	const election = 310 * time.Millisecond
	before, began := leader.node.proposed(), time.Now()
	time.AfterFunc(election, elect)
	if err := h.send(); err != nil {
		t.Fatalf("got %v; want success after the election", err)
	}
	if took, limit := time.Since(began), election+leaderSearchInterval+maxInspectionDelay; took > limit {
		t.Errorf("the request took %v; want at most %v", took, limit)
	}
	if got := leader.node.proposed() - before; got != 1 {
		t.Errorf("the leader committed %d commands; want 1", got)
	}
}

func TestLeaderOnlyChangeWaitsForTheNextLeader(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		h.wantOneCommit(t, h.other, func() {
			h.contacted.node.Set(func(b *fakenode.Behavior) { b.Leader = h.other.conn })
		})
	})
}

// TestLeaderOnlyChangeRunsOnTheContactedNodeOnceItIsElected first forwards the request to a node
// that is no longer the leader.
func TestLeaderOnlyChangeRunsOnTheContactedNodeOnceItIsElected(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		h.other.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
		h.contacted.node.Set(func(b *fakenode.Behavior) { b.Leader = h.other.conn })
		h.wantOneCommit(t, h.contacted, func() {
			h.contacted.node.Set(func(b *fakenode.Behavior) { b.Status.Role = RoleLeader })
		})
	})
}

func TestLeaderOnlyChangeIsForwardedByALeaderThatStepsDown(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		h.contacted.node.Set(func(b *fakenode.Behavior) { b.Status.Role, b.ReadErr = RoleLeader, errNoLeader })
		h.wantOneCommit(t, h.other, func() {
			h.contacted.node.Set(func(b *fakenode.Behavior) {
				b.Status.Role, b.Leader, b.ReadErr = "follower", h.other.conn, nil
			})
		})
	})
}

// wantFailure sends the request, and checks its error and how long it took.
func (h handoverTest) wantFailure(t *testing.T, code codes.Code, reason sentinelv1.ErrorReason, after time.Duration) {
	t.Helper()
	began := time.Now()
	wantError(t, h.send(), code, reason)
	if took := time.Since(began); took != after {
		t.Errorf("the request failed after %v; want %v", took, after)
	}
}

func TestLeaderOnlyChangeFailsIfNoLeaderIsElected(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		h.wantFailure(t, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, timing.LeaderSearch)
	})
}

func TestLeaderOnlyChangeDistinguishesAnUnreachableLeaderFromNoLeader(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		for leader, want := range map[string]string{
			"b-1": "cannot connect to the gRPC port of the leader, node b;",
			"":    "no leader with a majority was found",
		} {
			h.contacted.node.Set(func(b *fakenode.Behavior) { b.Status.LeaderID = leader })
			if err := h.send(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("leader %q: got %v; want an error with %q", leader, err, want)
			}
		}
	})
}

func TestLeaderOnlyChangeStopsWaitingWhenTheServerStops(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		const stopAfter = 110 * time.Millisecond
		time.AfterFunc(stopAfter, h.contacted.stop)
		h.wantFailure(t, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, stopAfter)
	})
}

// TestLeaderOnlyChangeIsNotRepeatedAfterAnUnknownOutcome breaks the connection to the leader, which
// may therefore have received the request.
func TestLeaderOnlyChangeIsNotRepeatedAfterAnUnknownOutcome(t *testing.T) {
	forEachLeaderOnlyChange(t, func(t *testing.T, h handoverTest) {
		h.contacted.node.Set(func(b *fakenode.Behavior) { b.Leader = h.other.conn })
		_ = h.other.conn.Close()
		h.wantFailure(t, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME, 0)
	})
}

// TestLeaderOnlyChangeReportsNoLeaderBeforeTheCallersDeadline checks that a caller with a short timeout
// learns that nothing was changed.
func TestLeaderOnlyChangeReportsNoLeaderBeforeTheCallersDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := switchoverHarness(t)
		r.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
		ctx, cancel := context.WithTimeout(t.Context(), timing.LeaderSearch/2)
		defer cancel()
		_, err := r.admin.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: "m", Force: true})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
	})
}

// TestLeaderOnlyReadIsRepeatedIfTheConnectionFails forwards a read to a leader that has exited. The
// read fails with the cause if no successor is elected, and succeeds otherwise.
func TestLeaderOnlyReadIsRepeatedIfTheConnectionFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
		exited, err := grpc.NewClient("passthrough:///exited", grpc.WithContextDialer(refuse),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = exited.Close() })
		follower, successor := switchoverHarness(t), switchoverHarness(t)
		follower.node.Set(func(b *fakenode.Behavior) { b.Status.Role, b.Leader = "follower", exited })
		_, err = follower.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
		want := "the connection to the leader failed (connection refused);"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want an error with %q", err, want)
		}
		time.AfterFunc(timing.LeaderSearch/2, func() {
			follower.node.Set(func(b *fakenode.Behavior) { b.Leader = successor.conn })
		})
		x, err := follower.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
		if err != nil || !x.GetFromLeader() {
			t.Errorf("got %v, %v; want the successor's response", x, err)
		}
	})
}
