package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxInspectionDelay is how long the inspection of a switchover's candidate waits for the switch.
// Its warnings do not stop the switchover, and its commands would lengthen the write pause.
const maxInspectionDelay = 50 * time.Millisecond

// drainReconfigureTimeout is how long a drain waits, after the master has switched, for the
// replicas to be reconfigured and the switchover to finish.
const drainReconfigureTimeout = 10 * time.Second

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
	// The node that the client called inspects the candidate.
	if first.GetChanged() && !isForwarded(ctx) {
		if !req.GetValidateOnly() {
			s.starter.awaitSwitch(ctx, req.GetName(), first.GetRevision())
		}
		s.starter.addSuccessorWarnings(ctx, first)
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
	ctx, cancel := request.WithDeadline(ctx)
	defer cancel()
	return onLeader(ctx, fs.forwarder, req, true, fs.switchoverAsLeader, fs.forwardSwitchover)
}

// switchoverAsLeader validates a switchover and commits its start.
func (fs *failoverStarter) switchoverAsLeader(
	ctx context.Context,
	req *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	order, err := fs.parseOrder(ctx, raftfsm.KindPlanned, req)
	if err != nil {
		return nil, err
	}
	if order.MaxWait, err = request.ParseMaxWait(req.GetMaxWaitMs()); err != nil {
		return nil, err
	}
	order.Force, order.RefuseHarm = req.GetForce(), req.GetRefuseHarm()
	var warnings []string
	var before *raftfsm.Master
	begun, err := fs.start(ctx, order, orderConditions{
		expectedRevision: req.GetExpectedRevision(), validateOnly: req.GetValidateOnly(),
		check: func(m *raftfsm.Master) error {
			if err := fs.checker.CheckSwitchover(m); err != nil {
				return err
			}
			before, warnings = m, fs.checker.VersionWarnings(m)
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	resp := &sentinelv1.SwitchoverMasterResponse{
		ClusterId: begun.GetClusterId(), Revision: begun.GetRevision(), Changed: begun.GetChanged(),
		OperationId: begun.GetOperationId(), Epoch: begun.GetEpoch(), Failover: begun.GetFailover(), Warnings: warnings,
	}
	if before != nil {
		resp.Warnings = append(resp.Warnings, fs.harmWarnings(before, resp.GetFailover())...)
	}
	if order.Force {
		resp.Warnings = append(resp.Warnings, overriddenObjections(resp.GetFailover())...)
	}
	if req.GetValidateOnly() && resp.GetChanged() {
		resp.ExpectedPauseMs = fs.expectedPauseMs(resp.GetFailover())
	}
	return resp, nil
}

// harmWarnings returns a warning for each harm of the switchover f, according to the profiles that
// were read for it, and one if f leaves no suitable replica. before is the group as it was before f began.
func (fs *failoverStarter) harmWarnings(before *raftfsm.Master, f *sentinelv1.Failover) (warnings []string) {
	to, err := parseAddress("to", f.GetTo())
	if err != nil {
		return nil
	}
	x := fs.failovers.ExplainCached(fs.node.State(), before)
	for _, h := range x.Harms[to] {
		warnings = append(warnings, fmt.Sprintf("promoting %s harms clients: %s", to, h.Detail))
	}
	if why := x.OnlyUnsuitable[to]; why != "" {
		warnings = append(warnings, fmt.Sprintf("with %s as the master, every replica may skip writes (%s). "+
			"Replies continue, but %s is not failed over automatically until a replica is upgraded or resynced; "+
			"see sentinelctl status", to, why, before.Name))
	}
	return warnings
}

// overriddenObjections returns a warning if the switchover f was accepted only because it was forced.
func overriddenObjections(f *sentinelv1.Failover) []string {
	for _, c := range f.GetCandidates() {
		if to, err := parseAddress("to", c.GetAddress()); err == nil && c.GetChosen() && c.GetDetail() != "" {
			return []string{fmt.Sprintf("with %s as the master, %s. Clients get no replies once the current "+
				"members have left the set. %s", to, c.GetDetail(), candidates.CrossZoneAdvice)}
		}
	}
	return nil
}

// expectedPauseMs returns how long the switchover f would pause writes, according to this node's
// round trips. It returns nil if the master is no longer monitored.
func (fs *failoverStarter) expectedPauseMs(f *sentinelv1.Failover) *int64 {
	to, err := parseAddress("to", f.GetTo())
	m, ok := fs.node.State().Master(f.GetMaster())
	if !ok || err != nil {
		return nil
	}
	route := candidates.RouteOf(m, new(fs.reader.observe(m.Address)), new(fs.reader.observe(to)))
	return new(route.ExpectedPause().Milliseconds())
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

// awaitSwitch waits up to maxInspectionDelay until the switchover that began at the given revision
// has ended, or has moved the clients to the new master.
func (fs *failoverStarter) awaitSwitch(ctx context.Context, name string, revision uint64) {
	ctx, cancel := context.WithTimeout(ctx, maxInspectionDelay)
	defer cancel()
	isMove := func(step raftfsm.Step) bool { return step.Name == raftfsm.StepMove }
	for {
		changed := fs.node.Changed()
		st := fs.node.State()
		m, ok := st.Master(name)
		if st.Index() >= revision && (!ok || m.Failover == nil || slices.ContainsFunc(m.Failover.Steps, isMove)) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// AwaitSwitchover implements [drain.Switchovers]. It waits until the switchover has finished, but at
// most drainReconfigureTimeout after the master has switched. By then the switchover is only
// waiting for instances that are down. An aborted switchover is not an error, so the caller must
// check the returned record.
func (fs *failoverStarter) AwaitSwitchover(
	ctx context.Context,
	name string,
	first *sentinelv1.SwitchoverMasterResponse,
) (*sentinelv1.Failover, error) {
	last := first.GetFailover()
	var overdue <-chan time.Time
	for {
		changed := fs.node.Changed()
		st := fs.node.State()
		if found := findFailovers(st, name, first.GetOperationId()); len(found) > 0 {
			last = fs.reader.view(st).failover(name, found[0].f)
		} else if st.Index() >= first.GetRevision() {
			return last, nil // The master was removed, together with its history.
		}
		switch {
		case hasEnded(last):
			return last, nil
		case last.GetSwitched() && overdue == nil:
			timer := time.NewTimer(drainReconfigureTimeout)
			defer timer.Stop()
			overdue = timer.C
		}
		select {
		case <-changed:
		case <-overdue:
			return last, nil
		case <-ctx.Done():
			return nil, fs.errs.readError(ctx.Err())
		case <-fs.closing:
			return nil, apierror.New(
				codes.Unavailable,
				sentinelv1.ErrorReason_ERROR_REASON_NODE_STOPPING,
				"this node is shutting down; repeat the drain through another node (operations that have already started will continue)",
			)
		}
	}
}

// addSuccessorWarnings compares the candidate of a switchover with the master that it replaces, and
// adds the problems to the response. A leader of an earlier release has already added them.
func (fs *failoverStarter) addSuccessorWarnings(ctx context.Context, resp *sentinelv1.SwitchoverMasterResponse) {
	f := resp.GetFailover()
	from, fromErr := parseAddress("from", f.GetFrom())
	to, toErr := parseAddress("to", f.GetTo())
	m, ok := fs.node.State().Master(f.GetMaster())
	if !ok || fromErr != nil || toErr != nil {
		return
	}
	before := *m
	before.Address = from
	for _, warning := range fs.successorWarnings(ctx, &before, to) {
		if !slices.Contains(resp.GetWarnings(), warning.Detail) {
			resp.Warnings = append(resp.Warnings, warning.Detail)
		}
	}
}

// successorWarnings inspects the instances and returns the problems that clients would have if
// replica became the master. Without an examiner it returns nil.
func (fs *failoverStarter) successorWarnings(
	ctx context.Context,
	m *raftfsm.Master,
	replica raftfsm.Addr,
) (out []Blocker) {
	if fs.examiner == nil {
		return nil
	}
	for _, f := range fs.examiner.CheckCandidates(ctx, m, []raftfsm.Addr{replica}) {
		out = append(out, Blocker{
			Code:   f.Code,
			Detail: fmt.Sprintf("%s: %s; %s: %s", f.What, f.Why, f.Advice, strings.Join(f.Commands, " && ")),
		})
	}
	return out
}
