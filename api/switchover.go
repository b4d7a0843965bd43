package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// How long a switchover may take until its candidate is promoted.
const (
	minSwitchoverWait     = 100 * time.Millisecond
	defaultSwitchoverWait = 5 * time.Second
	maxSwitchoverWait     = time.Minute
)

// SwitchoverMaster begins a switchover and reports its progress from the state of this node. So the stream goes on when the leader is
// lost and the next one continues the switchover.
func (s *adminService) SwitchoverMaster(req *sentinelv1.SwitchoverMasterRequest, stream grpc.ServerStreamingServer[sentinelv1.SwitchoverMasterResponse]) error {
	ctx := stream.Context()
	first, err := s.starter.Switchover(ctx, req)
	if err != nil {
		return err
	}
	if err := stream.Send(first); err != nil {
		return err
	}
	begun := first.GetFailover()
	// The node that passed the call on follows the failover by itself.
	if begun == nil || req.GetValidateOnly() || isForwarded(ctx) || hasEnded(begun) {
		return nil
	}
	return s.watchLoop.runOperation(ctx, &operationWatch{
		master: req.GetName(), operation: first.GetOperationId(), minRevision: first.GetRevision(), last: begun,
		send: func(cluster string, revision uint64, f *sentinelv1.Failover) error {
			return stream.Send(&sentinelv1.SwitchoverMasterResponse{
				ClusterId: cluster, Revision: revision, Changed: first.GetChanged(), OperationId: first.GetOperationId(),
				Epoch: first.GetEpoch(), Failover: f,
			})
		},
	})
}

// Switchover begins a switchover, here or on the leader, and returns once it is committed: the first answer of
// [adminService.SwitchoverMaster], for a caller who does not wait for more.
func (fs *failoverStarter) Switchover(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error) {
	ctx, cancel := withCallDeadline(ctx)
	defer cancel()
	if fs.node.Status().Role != RoleLeader {
		return fs.forwardSwitchover(ctx, req)
	}
	order, err := fs.parseOrder(ctx, raftfsm.KindPlanned, req)
	if err != nil {
		return nil, err
	}
	if order.MaxWait, err = parseMaxWait(req.GetMaxWaitMs()); err != nil {
		return nil, err
	}
	var warnings []string
	begun, err := fs.start(ctx, order, orderConditions{
		expectedRevision: req.GetExpectedRevision(), validateOnly: req.GetValidateOnly(),
		check: func(m *raftfsm.Master) error {
			if err := fs.checker.CheckSwitchover(m); err != nil {
				return err
			}
			warnings = append(fs.checker.VersionWarnings(m), blockerDetails(fs.successorWarnings(ctx, m, order.To))...)
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	return &sentinelv1.SwitchoverMasterResponse{
		ClusterId: begun.GetClusterId(), Revision: begun.GetRevision(), Changed: begun.GetChanged(),
		OperationId: begun.GetOperationId(), Epoch: begun.GetEpoch(), Failover: begun.GetFailover(), Warnings: warnings,
	}, nil
}

// forwardSwitchover returns the leader's first answer, which is the only one that it sends to another node.
func (fs *failoverStarter) forwardSwitchover(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error) {
	conn, out, err := fs.forwarder.connectToLeader(ctx, true)
	if err != nil {
		return nil, err
	}
	stream, err := sentinelv1.NewAdminServiceClient(conn).SwitchoverMaster(out, req)
	if err != nil {
		return nil, fs.forwarder.forwardError(err, true)
	}
	first, err := stream.Recv()
	if err != nil {
		return nil, fs.forwarder.forwardError(err, true)
	}
	return first, nil
}

// parseMaxWait reads how long a switchover may take.
func parseMaxWait(ms int64) (time.Duration, error) {
	switch {
	case ms == 0:
		return defaultSwitchoverWait, nil
	case ms < minSwitchoverWait.Milliseconds() || ms > maxSwitchoverWait.Milliseconds():
		return 0, apierror.Invalid("max_wait_ms: %d is not allowed; expected %d to %d, or 0 for the default of %d", ms, minSwitchoverWait.Milliseconds(),
			maxSwitchoverWait.Milliseconds(), defaultSwitchoverWait.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// successorWarnings warns of what clients would suffer with a replica as the master; zero stands for any.
func (fs *failoverStarter) successorWarnings(ctx context.Context, m *raftfsm.Master, replica raftfsm.Addr) (out []Blocker) {
	if fs.examiner == nil {
		return nil
	}
	replicas := []raftfsm.Addr{replica}
	if replica.IsZero() { // the choice is made later, by the offsets of that moment
		replicas = nil
		for _, in := range m.Replicas() {
			replicas = append(replicas, in.Addr)
		}
	}
	for _, f := range fs.examiner.Successors(ctx, m, replicas) {
		out = append(out, Blocker{Code: f.Code, Detail: fmt.Sprintf("%s: %s; %s: %s", f.What, f.Why, f.Advice, strings.Join(f.Commands, " && "))})
	}
	return out
}
