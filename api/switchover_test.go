package api

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// switchoverHarness returns a harness with a master and two replicas.
func switchoverHarness(t *testing.T, alter ...func(*Options)) *harness {
	t.Helper()
	r := newHarness(t, alter...)
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	r.replica(t, "10.0.0.3")
	return r
}

// took records a step of m's open failover.
func (n *testNode) took(t *testing.T, name string) {
	t.Helper()
	n.RecordStep(t, "m", &raftlogv1.Step{Name: name, AtMs: 1})
}

// switched commits the switch of m's open failover.
func (n *testNode) switched(t *testing.T) {
	t.Helper()
	n.SwitchMaster(t, "m", &raftlogv1.Step{Name: raftfsm.StepSwitch, AtMs: 2})
}

// ended ends m's open failover.
func (n *testNode) ended(t *testing.T, outcome raftfsm.FailoverOutcome) {
	t.Helper()
	n.EndFailover(t, "m", &raftlogv1.EndFailover{Outcome: outcome, Reason: "test"})
}

// progressOf formats a failover as one line.
func progressOf(f *sentinelv1.Failover) string {
	return fmt.Sprintf("%s>%s steps %d switched %t %s", f.GetFrom().GetHost(), f.GetTo().GetHost(), len(f.GetSteps()),
		f.GetSwitched(),
		strings.ToLower(strings.TrimPrefix(f.GetOutcome().String(), "FAILOVER_OUTCOME_")))
}

// messages returns a function that reads the next message of a stream as one line. It returns "end"
// at the end of the stream, and the reason for an error.
func messages[T interface{ GetFailover() *sentinelv1.Failover }](recv func() (T, error)) func() string {
	return func() string {
		m, err := recv()
		switch {
		case errors.Is(err, io.EOF):
			return "end"
		case err != nil:
			return apierror.ReasonOf(err).String()
		}
		return progressOf(m.GetFailover())
	}
}

// switchover starts a switchover. It returns the first response, and a function that reads the
// later messages.
func (r *harness) switchover(
	t *testing.T,
	alter ...func(*sentinelv1.SwitchoverMasterRequest),
) (*sentinelv1.SwitchoverMasterResponse, func() string, error) {
	t.Helper()
	req := &sentinelv1.SwitchoverMasterRequest{Name: "m", RequestId: "op-1"}
	for _, f := range alter {
		f(req)
	}
	stream, err := r.admin.SwitchoverMaster(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	first, err := stream.Recv()
	return first, messages(stream.Recv), err
}

// operation watches an operation.
func (r *harness) operation(t *testing.T, id string) func() string {
	t.Helper()
	stream, err := r.admin.WatchOperation(t.Context(), &sentinelv1.WatchOperationRequest{OperationId: id})
	if err != nil {
		t.Fatal(err)
	}
	return messages(stream.Recv)
}

// TestSwitchoverReportsItsSteps checks that the stream has the new failover, each step, the switch
// and the end. A repeated request receives the same failover and starts nothing.
func TestSwitchoverReportsItsSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := switchoverHarness(t)
		first, next, err := r.switchover(t)
		if err != nil || !first.GetChanged() || first.GetOperationId() != "op-1" || first.GetEpoch() != 1 ||
			first.GetFailover().GetKind() != sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED {
			t.Fatalf("got %v, %v; want a new switchover with operation ID op-1, in epoch 1", first, err)
		}
		if m, _ := r.node.State().Master("m"); m.Failover.Kind != raftfsm.KindPlanned || m.Failover.MaxWaitMs != 5000 {
			t.Errorf("got failover %+v, want a planned one with 5 s", m.Failover)
		}
		repeat, again, err := r.switchover(t)
		if err != nil || repeat.GetChanged() || repeat.GetEpoch() != 1 || r.policy.begun != 1 {
			t.Fatalf("repeated: got %v, %v; want the first switchover, in epoch 1, and no second one", repeat, err)
		}
		watch := r.operation(t, "op-1")
		if got := watch(); got != "10.0.0.1>10.0.0.2 steps 0 switched false unspecified" {
			t.Errorf("got %v; want a switchover from 10.0.0.1 to 10.0.0.2, without any steps yet", got)
		}
		for _, step := range []struct {
			do   func()
			want string
		}{
			{func() { r.node.took(t, "pause") }, "10.0.0.1>10.0.0.2 steps 1 switched false unspecified"},
			{func() {
				r.quorum(t, "m", 1)
				r.node.took(t, "equal")
			}, "10.0.0.1>10.0.0.2 steps 2 switched false unspecified"},
			{func() { r.node.switched(t) }, "10.0.0.1>10.0.0.2 steps 3 switched true unspecified"},
			{func() { r.node.ended(t, raftfsm.OutcomeCompleted) }, "10.0.0.1>10.0.0.2 steps 3 switched true completed"},
			{func() {}, "end"},
		} {
			synctest.Wait()
			step.do()
			for who, next := range map[string]func() string{
				"the first": next, "the repeat": again, "the watch": watch,
			} {
				if got := next(); got != step.want {
					t.Errorf("%s: %s, want %s", who, got, step.want)
				}
			}
		}
		late, next, err := r.switchover(t)
		if err != nil || late.GetChanged() ||
			progressOf(late.GetFailover()) != "10.0.0.1>10.0.0.2 steps 3 switched true completed" || next() != "end" {
			t.Errorf(
				"repeated after its end: got %v, %v; want no change, the completed switchover, and then the end of the stream",
				late,
				err,
			)
		}
		if watch := r.operation(t, "op-1"); watch() != "10.0.0.1>10.0.0.2 steps 3 switched true completed" ||
			watch() != "end" {
			t.Error("wrong messages in the watch of a finished operation, want the final record and then the end")
		}
	})
}

// TestUnsafeOrInvalidSwitchoverIsRefused checks that a switchover that would lose writes is refused
// with the reason, and that nothing is started.
func TestUnsafeOrInvalidSwitchoverIsRefused(t *testing.T) {
	const (
		invalidArgument = sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT
		noGoodReplica   = sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA
		masterDown      = sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN
	)
	type request = sentinelv1.SwitchoverMasterRequest
	for _, c := range []struct {
		name     string
		with     func(t *testing.T, r *harness, fleet fakeFleet)
		alter    func(*request)
		code     codes.Code
		reason   sentinelv1.ErrorReason
		wantText string
	}{
		{"too short", nil, func(q *request) {
			q.MaxWaitMs = 99
		}, codes.InvalidArgument, invalidArgument, "100 to 60000"},
		{"too long", nil, func(q *request) {
			q.MaxWaitMs = 60_001
		}, codes.InvalidArgument, invalidArgument, "100 to 60000"},
		{"bad id", nil, func(q *request) {
			q.RequestId = "a\nb"
		}, codes.InvalidArgument, invalidArgument, "request_id"},
		{"bad address", nil, func(q *request) { q.To = addr("h", 0) }, codes.InvalidArgument, invalidArgument, "to"},
		{"unknown", nil, func(q *request) {
			q.Name = "x"
		}, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND, "x"},
		{"not a replica", nil, func(q *request) {
			q.To = addr("10.0.0.9", 6379)
		}, codes.FailedPrecondition, noGoodReplica, "is not a replica of m"},
		{
			"revision", nil, func(q *request) { q.ExpectedRevision = 1 },
			codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH, "revision",
		},
		{
			"objectively down",
			func(t *testing.T, r *harness, _ fakeFleet) {
				r.report(t, "a-1", raftfsm.CauseTimeout)
				r.report(t, "b-1", raftfsm.CauseTimeout)
			}, nil, codes.FailedPrecondition, masterDown, "is objectively down",
		},
		{
			"unresponsive",
			func(_ *testing.T, _ *harness, fleet fakeFleet) {
				fleet["10.0.0.1:6379"] = detector.Observation{Down: true, Cause: raftfsm.CauseTimeout}
			}, nil, codes.FailedPrecondition, masterDown, "does not respond (timeout)",
		},
		{
			"authentication fails",
			func(_ *testing.T, _ *harness, fleet fakeFleet) {
				fleet["10.0.0.1:6379"] = detector.Observation{Down: true, Cause: raftfsm.CauseAuth, AuthRejected: true}
			}, nil, codes.FailedPrecondition, masterDown, "rejects sentineld (wrong credentials",
		},
		{
			"held",
			func(t *testing.T, r *harness, _ fakeFleet) {
				m, _ := r.node.State().Master("m")
				r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{
					Name: "m", Generation: m.Generation, Reason: "two histories",
				}}})
			}, nil, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED, "two histories",
		},
		{
			"in progress",
			func(t *testing.T, r *harness, _ fakeFleet) {
				if _, err := r.admin.FailoverMaster(t.Context(),
					&sentinelv1.FailoverMasterRequest{Name: "m", Force: true}); err != nil {
					t.Fatal(err)
				}
			}, nil, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FAILOVER_IN_PROGRESS,
			"is in progress",
		},
		{
			"in maintenance",
			func(t *testing.T, r *harness, _ fakeFleet) { r.maintain(t, "10.0.0.2") },
			func(q *request) {
				q.To = addr("10.0.0.2", 6379)
			}, codes.FailedPrecondition, noGoodReplica, "in maintenance",
		},
		{
			"in maintenance, dry run",
			func(t *testing.T, r *harness, _ fakeFleet) { r.maintain(t, "10.0.0.2") },
			func(q *request) {
				q.To, q.ValidateOnly = addr("10.0.0.2", 6379), true
			}, codes.FailedPrecondition, noGoodReplica, "in maintenance",
		},
		{
			"cannot be promoted, dry run", nil,
			func(q *request) {
				q.To, q.ValidateOnly = addr("10.0.0.3", 6379), true
			}, codes.FailedPrecondition, noGoodReplica, "it is loading its data",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			fleet := fakeFleet{}
			r := switchoverHarness(t, func(o *Options) { o.Fleet = fleet })
			r.policy.rejected = []raftfsm.Candidate{
				{
					Addr: raftfsm.Addr{Host: "10.0.0.3", Port: 6379}, Rejection: "loading",
					Detail: "it is loading its data",
				},
			}
			if c.with != nil {
				c.with(t, r, fleet)
			}
			before := r.node.State().Epoch()
			_, _, err := r.switchover(t, func(q *request) {
				if c.alter != nil {
					c.alter(q)
				}
			})
			wantError(t, err, c.code, c.reason)
			if !strings.Contains(err.Error(), c.wantText) {
				t.Errorf("got error %q, want it to contain %q", err, c.wantText)
			}
			if r.node.State().Epoch() != before {
				t.Error("the epoch changed, want no switchover to start")
			}
		})
	}
}

// maintain puts an instance into maintenance.
func (r *harness) maintain(t *testing.T, host string) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
		Instance: &raftlogv1.Address{Host: host, Port: 6379},
	}}})
}

// TestSwitchoverToTheMasterAndDryRunStartNothing checks a switchover to the current master, and a
// dry run.
func TestSwitchoverToTheMasterAndDryRunStartNothing(t *testing.T) {
	fleet := fakeFleet{"10.0.0.1:6379": {Info: &detector.Info{Version: "6.0.16"}}}
	r := switchoverHarness(t, func(o *Options) { o.Fleet = fleet })
	first, next, err := r.switchover(t, func(q *sentinelv1.SwitchoverMasterRequest) { q.To = addr("10.0.0.1", 6379) })
	if err != nil || first.GetChanged() || first.GetFailover() != nil || next() != "end" {
		t.Errorf(
			"to the master: got %v, %v; want no change and no switchover, and then the end of the stream",
			first,
			err,
		)
	}
	m, _ := r.node.State().Master("m")
	r.node.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: m.Name, Reason: "update"}},
	})
	dry, next, err := r.switchover(t, func(q *sentinelv1.SwitchoverMasterRequest) {
		q.ValidateOnly, q.MaxWaitMs = true, 700
	})
	if err != nil || !dry.GetChanged() || dry.GetFailover().GetTo().GetHost() != "10.0.0.2" ||
		dry.GetFailover().GetMaxWaitMs() != 700 ||
		next() != "end" || r.policy.begun != 0 {
		t.Errorf("dry run: got %v, %v; want only a preview of a switchover to 10.0.0.2 that waits at most 700 ms",
			dry, err)
	}
	if len(dry.GetWarnings()) != 1 || !strings.Contains(dry.GetWarnings()[0], "6.0.16") {
		t.Errorf("warnings %q; want one warning about version 6.0.16", dry.GetWarnings())
	}
	// A paused master can be switched over manually.
	if first, _, err = r.switchover(t); err != nil || !first.GetChanged() || len(first.GetWarnings()) != 1 {
		t.Errorf("paused: got %v, %v; want a switchover with one warning", first, err)
	}
}

// TestSwitchoverThroughAFollower checks that the leader starts the switchover and the follower
// reports it from its own state, even if the follower lags and the leader is lost.
func TestSwitchoverThroughAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, follower := switchoverHarness(t), newHarness(t)
		applies := func() { follower.node.Publish(leader.node.State()) }
		applies()
		follower.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
		_, _, err := follower.switchover(t)
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		follower.node.Set(func(b *fakenode.Behavior) { b.Leader = leader.conn })
		_, _, err = follower.switchover(t, func(q *sentinelv1.SwitchoverMasterRequest) {
			q.To = addr("10.0.0.9", 6379)
		})
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA)
		behind := leader.node.State()
		first, next, err := follower.switchover(t)
		if err != nil || !first.GetChanged() ||
			progressOf(first.GetFailover()) != "10.0.0.1>10.0.0.2 steps 0 switched false unspecified" {
			t.Fatalf("got %v, %v; want a new switchover from 10.0.0.1 to 10.0.0.2, without any steps yet", first, err)
		}
		follower.node.Publish(behind) // The watch wakes up, but is still behind.
		synctest.Wait()
		leader.node.took(t, "pause")
		applies()
		if got := next(); got != "10.0.0.1>10.0.0.2 steps 1 switched false unspecified" {
			t.Errorf("got %v; want the switchover to be in progress, with one step", got)
		}
		_ = leader.conn.Close()
		leader.node.ended(t, raftfsm.OutcomeAborted)
		applies()
		if got, end := next(), next(); got != "10.0.0.1>10.0.0.2 steps 1 switched false aborted" || end != "end" {
			t.Errorf(
				"got %v, %v; want the switchover to be aborted after one step, and then the end of the stream",
				got,
				end,
			)
		}
		_, _, err = follower.switchover(t, func(q *sentinelv1.SwitchoverMasterRequest) { q.RequestId = "op-2" })
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME)
	})
}

// TestWatchOfAnUnknownOrRemovedOperation checks that an unknown operation is looked up with a
// linearizable read, and that a watch ends when its master is removed.
func TestWatchOfAnUnknownOrRemovedOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := switchoverHarness(t)
		if got := r.operation(t, "op-9")(); got != "ERROR_REASON_OPERATION_NOT_FOUND" {
			t.Errorf("got %v; want ERROR_REASON_OPERATION_NOT_FOUND", got)
		}
		if got := r.operation(t, "")(); got != "ERROR_REASON_INVALID_ARGUMENT" {
			t.Errorf("got %v; want ERROR_REASON_INVALID_ARGUMENT", got)
		}
		r.node.Set(func(b *fakenode.Behavior) { b.ReadErr = errNoLeader })
		if got := r.operation(t, "op-9")(); got != "ERROR_REASON_NO_LEADER" {
			t.Errorf("got %v; want ERROR_REASON_NO_LEADER", got)
		}
		r.node.Set(func(b *fakenode.Behavior) { b.ReadErr = nil })
		if _, _, err := r.switchover(t); err != nil {
			t.Fatal(err)
		}
		// A locally applied operation is found without a leader.
		r.node.Set(func(b *fakenode.Behavior) { b.ReadErr = errNoLeader })
		next := r.operation(t, "op-1")
		if got := next(); got != "10.0.0.1>10.0.0.2 steps 0 switched false unspecified" {
			t.Errorf("got %v; want a switchover from 10.0.0.1 to 10.0.0.2, without any steps yet", got)
		}
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		if got, end := next(), next(); got != "10.0.0.1>10.0.0.2 steps 0 switched false removed" || end != "end" {
			t.Errorf(
				`got %v, %v; want the switchover to end with the outcome "removed", and then the end of the stream`,
				got,
				end,
			)
		}
	})
}

// TestOperationWatchClosesWhenTheNodeStops checks that a watch receives a message every 10 s, and
// that it ends with the advice to use another node.
func TestOperationWatchClosesWhenTheNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := switchoverHarness(t)
		_, next, err := r.switchover(t)
		if err != nil {
			t.Fatal(err)
		}
		if got := next(); got != "10.0.0.1>10.0.0.2 steps 0 switched false unspecified" { // 10 s later
			t.Errorf("got %v; want a failover from 10.0.0.1 to 10.0.0.2 without a step", got)
		}
		watch := r.operation(t, "op-1")
		watch()
		r.stop()
		for _, next := range []func() string{next, watch} {
			if got := next(); got != "ERROR_REASON_NODE_STOPPING" {
				t.Errorf("got %v; want ERROR_REASON_NODE_STOPPING", got)
			}
		}
	})
}

// TestServerSwitchoverReturnsTheFirstResponse checks that Server.Switchover returns only the first
// response, also on a follower.
func TestServerSwitchoverReturnsTheFirstResponse(t *testing.T) {
	leader, follower := switchoverHarness(t), newHarness(t)
	follower.node.Set(func(b *fakenode.Behavior) { b.Status.Role, b.Leader = "follower", leader.conn })
	first, err := follower.server.Switchover(t.Context(), &sentinelv1.SwitchoverMasterRequest{Name: "m"})
	if err != nil || !first.GetChanged() || len(first.GetOperationId()) != 32 {
		t.Errorf("got %v, %v; want a new switchover with an operation ID of 32 characters", first, err)
	}
}
