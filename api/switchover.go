package api

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Limits and default for the time that a switchover may take until its candidate is promoted.
const (
	minSwitchoverWait     = 100 * time.Millisecond
	defaultSwitchoverWait = 5 * time.Second
	maxSwitchoverWait     = time.Minute
)

// SwitchoverMaster starts a switchover and streams its progress from this node's state. The stream
// therefore continues if the leader is lost and the next leader takes over the switchover.
func (s *adminService) SwitchoverMaster(
	req *sentinelv1.SwitchoverMasterRequest,
	stream grpc.ServerStreamingServer[sentinelv1.SwitchoverMasterResponse],
) error {
	ctx := stream.Context()
	first, err := s.starter.Switchover(ctx, req)
	if err != nil {
		return err
	}
	if err := stream.Send(first); err != nil {
		return err
	}
	begun := first.GetFailover()
	// A node that forwarded the request watches the progress in its own state.
	if begun == nil || req.GetValidateOnly() || isForwarded(ctx) || hasEnded(begun) {
		return nil
	}
	return s.watchLoop.runOperation(ctx, &operationWatch{
		master: req.GetName(), operation: first.GetOperationId(), minRevision: first.GetRevision(), last: begun,
		send: func(cluster string, revision uint64, f *sentinelv1.Failover) error {
			return stream.Send(&sentinelv1.SwitchoverMasterResponse{
				ClusterId: cluster, Revision: revision, Changed: first.GetChanged(),
				OperationId: first.GetOperationId(),
				Epoch:       first.GetEpoch(), Failover: f,
			})
		},
	})
}

// Switchover starts a switchover and returns once the start is committed, without waiting for the
// promotion. A follower forwards the request to the leader.
func (fs *failoverStarter) Switchover(
	ctx context.Context,
	req *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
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
	// Warnings do not stop a switchover, so it does not wait for the inspection that finds them.
	var warnings []string
	var inspection sync.WaitGroup
	begun, err := fs.start(ctx, order, orderConditions{
		expectedRevision: req.GetExpectedRevision(), validateOnly: req.GetValidateOnly(),
		check: func(m *raftfsm.Master) error {
			if err := fs.checker.CheckSwitchover(m); err != nil {
				return err
			}
			warnings = fs.checker.VersionWarnings(m)
			inspection.Go(func() {
				warnings = append(warnings, blockerDetails(fs.successorWarnings(ctx, m, order.To))...)
			})
			return nil
		},
	})
	inspection.Wait()
	if err != nil {
		return nil, err
	}
	return &sentinelv1.SwitchoverMasterResponse{
		ClusterId: begun.GetClusterId(), Revision: begun.GetRevision(), Changed: begun.GetChanged(),
		OperationId: begun.GetOperationId(), Epoch: begun.GetEpoch(), Failover: begun.GetFailover(), Warnings: warnings,
	}, nil
}

// forwardSwitchover sends a switchover request to the leader and returns its first response. The
// leader sends no further responses to a forwarded request.
func (fs *failoverStarter) forwardSwitchover(
	ctx context.Context,
	req *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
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

// parseMaxWait validates max_wait_ms of a switchover. Zero selects the default.
func parseMaxWait(ms int64) (time.Duration, error) {
	switch {
	case ms == 0:
		return defaultSwitchoverWait, nil
	case ms < minSwitchoverWait.Milliseconds() || ms > maxSwitchoverWait.Milliseconds():
		return 0, apierror.Invalid("max_wait_ms: %d is not allowed; expected %d to %d, or 0 for the default of %d", ms,
			minSwitchoverWait.Milliseconds(),
			maxSwitchoverWait.Milliseconds(), defaultSwitchoverWait.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// successorWarnings inspects the instances and returns the problems that clients would have if
// replica became the master. If replica is zero, it checks every replica of m. Without an examiner
// it returns nil.
func (fs *failoverStarter) successorWarnings(
	ctx context.Context,
	m *raftfsm.Master,
	replica raftfsm.Addr,
) (out []Blocker) {
	if fs.examiner == nil {
		return nil
	}
	replicas := []raftfsm.Addr{replica}
	if replica.IsZero() { // The candidate is selected later, by the offsets at that time.
		replicas = nil
		for _, in := range m.Replicas() {
			replicas = append(replicas, in.Addr)
		}
	}
	for _, f := range fs.examiner.CheckCandidates(ctx, m, replicas) {
		out = append(out, Blocker{
			Code:   f.Code,
			Detail: fmt.Sprintf("%s: %s; %s: %s", f.What, f.Why, f.Advice, strings.Join(f.Commands, " && ")),
		})
	}
	return out
}
