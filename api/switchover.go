package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// How long a switchover may take until its candidate is promoted.
const (
	shortestWait = 100 * time.Millisecond
	usualWait    = 5 * time.Second
	longestWait  = time.Minute
)

// SwitchoverMaster begins a switchover and reports its progress from the state of this node. So the stream goes on when the leader is
// lost and the next one continues the switchover.
func (s *Server) SwitchoverMaster(req *sentinelv1.SwitchoverMasterRequest, stream grpc.ServerStreamingServer[sentinelv1.SwitchoverMasterResponse]) error {
	ctx := stream.Context()
	first, err := s.Switchover(ctx, req)
	if err != nil {
		return err
	}
	if err := stream.Send(first); err != nil {
		return err
	}
	begun := first.GetFailover()
	// The node that passed the call on follows the failover by itself.
	if begun == nil || req.GetValidateOnly() || forwarded(ctx) || hasEnded(begun) {
		return nil
	}
	return s.followOperation(ctx, &operationWatch{
		master: req.GetName(), operation: first.GetOperationId(), least: first.GetRevision(), last: begun,
		send: func(cluster string, revision uint64, f *sentinelv1.Failover) error {
			return stream.Send(&sentinelv1.SwitchoverMasterResponse{
				ClusterId: cluster, Revision: revision, Changed: first.GetChanged(), OperationId: first.GetOperationId(),
				Epoch: first.GetEpoch(), Failover: f,
			})
		},
	})
}

// Switchover begins a switchover, here or on the leader, and returns once it is committed: the first answer of
// [Server.SwitchoverMaster], for a caller who does not wait for more.
func (s *Server) Switchover(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error) {
	ctx, cancel := bound(ctx)
	defer cancel()
	if s.node.Status().Role != RoleLeader {
		return s.switchoverAtLeader(ctx, req)
	}
	order, err := s.orderOf(ctx, raftfsm.KindPlanned, req)
	if err != nil {
		return nil, err
	}
	if order.MaxWait, err = maxWait(req.GetMaxWaitMs()); err != nil {
		return nil, err
	}
	var warnings []string
	begun, err := s.beginOrdered(ctx, order, terms{
		expected: req.GetExpectedRevision(), validate: req.GetValidateOnly(),
		may: func(m *raftfsm.Master) error {
			if err := s.maySwitchOver(m); err != nil {
				return err
			}
			warnings = append(s.limits(m), details(s.worse(ctx, m, order.To))...)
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

// switchoverAtLeader returns the leader's first answer, which is the only one that it sends to another node.
func (s *Server) switchoverAtLeader(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error) {
	conn, out, err := s.toLeader(ctx, true)
	if err != nil {
		return nil, err
	}
	stream, err := sentinelv1.NewAdminServiceClient(conn).SwitchoverMaster(out, req)
	if err != nil {
		return nil, s.forwardError(err, true)
	}
	first, err := stream.Recv()
	if err != nil {
		return nil, s.forwardError(err, true)
	}
	return first, nil
}

// maxWait reads how long a switchover may take.
func maxWait(ms int64) (time.Duration, error) {
	switch {
	case ms == 0:
		return usualWait, nil
	case ms < shortestWait.Milliseconds() || ms > longestWait.Milliseconds():
		return 0, invalid("max_wait_ms: %d is not allowed; expected %d to %d, or 0 for the default of %d", ms, shortestWait.Milliseconds(),
			longestWait.Milliseconds(), usualWait.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// maySwitchOver refuses a switchover that would lose writes. A paused master may be switched over, because a person ordered it.
func (s *Server) maySwitchOver(m *raftfsm.Master) error {
	if m.Hold != nil {
		return fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED,
			"master %s is held (%s); resolve this with resume first", m.Name, m.Hold.Reason)
	}
	down := ""
	if m.IsODown() {
		down = "is objectively down"
	} else if s.fleet != nil {
		o, _ := s.fleet.Observe(m.Address)
		switch {
		case o.AuthRejected:
			down = o.Rejects()
		case o.Down:
			down = "does not respond (" + o.Why() + ")"
		}
	}
	if down == "" {
		return nil
	}
	return fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN,
		"master %s at %s %s, so a switchover without data loss is not possible", m.Name, m.Address, down)
}

// worse warns of what clients would suffer with a replica as the master; zero stands for any.
func (s *Server) worse(ctx context.Context, m *raftfsm.Master, replica raftfsm.Addr) (out []Blocker) {
	if s.examiner == nil {
		return nil
	}
	replicas := []raftfsm.Addr{replica}
	if replica.IsZero() { // the choice is made later, by the offsets of that moment
		replicas = nil
		for _, in := range m.Replicas() {
			replicas = append(replicas, in.Addr)
		}
	}
	for _, f := range s.examiner.Successors(ctx, m, replicas) {
		out = append(out, Blocker{Code: f.Code, Detail: fmt.Sprintf("%s: %s; %s: %s", f.What, f.Why, f.Advice, strings.Join(f.Commands, " && "))})
	}
	return out
}

// limits warns of what a master's version of Redis cannot do.
func (s *Server) limits(m *raftfsm.Master) []string {
	if s.fleet == nil {
		return nil
	}
	o, ok := s.fleet.Observe(m.Address)
	if !ok || o.Info == nil || o.Info.Version == "" || pausesWrites(o.Info.Version) {
		return nil
	}
	return []string{fmt.Sprintf("master %s at %s runs version %s, which cannot pause writes (this requires 6.2 or later). "+
		"Writes that arrive while it is demoted will fail. If the new master would miss a write, the switchover is retried once and then rolled back", m.Name, m.Address,
		o.Info.Version)}
}

// pausesWrites reports whether this version of Redis has CLIENT PAUSE for writes alone.
func pausesWrites(version string) bool {
	major, rest, _ := strings.Cut(version, ".")
	minor, _, _ := strings.Cut(rest, ".")
	a, err1 := strconv.Atoi(major)
	b, err2 := strconv.Atoi(minor)
	return err1 != nil || err2 != nil || a > 6 || a == 6 && b >= 2
}

// WatchOperation reports the progress of a failover from the state of this node.
func (s *Server) WatchOperation(req *sentinelv1.WatchOperationRequest, stream grpc.ServerStreamingServer[sentinelv1.WatchOperationResponse]) error {
	id := req.GetOperationId()
	if id == "" {
		return invalid("operation_id: a value is required")
	}
	if err := checkWords("operation_id", id, 128); err != nil {
		return err
	}
	st, r, err := s.findOperation(stream.Context(), id)
	if err != nil {
		return err
	}
	return s.followOperation(stream.Context(), &operationWatch{
		master: r.master, operation: id, least: st.Index(),
		send: func(cluster string, revision uint64, f *sentinelv1.Failover) error {
			return stream.Send(&sentinelv1.WatchOperationResponse{ClusterId: cluster, Revision: revision, Failover: f})
		},
	})
}

// findOperation looks for a failover in this node's state, and then in all that was committed.
func (s *Server) findOperation(ctx context.Context, id string) (*raftfsm.State, failoverOf, error) {
	ctx, cancel := bound(ctx)
	defer cancel()
	for _, how := range []sentinelv1.Consistency{
		sentinelv1.Consistency_CONSISTENCY_LOCAL, sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE,
	} {
		st, _, err := s.read(ctx, how)
		if err != nil {
			return nil, failoverOf{}, err
		}
		if found := failoversOf(st, "", id); len(found) > 0 {
			return st, found[0], nil
		}
	}
	return nil, failoverOf{}, noOperation(id)
}

func noOperation(id string) error {
	return fail(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_OPERATION_NOT_FOUND,
		"no failover or switchover with the ID %s was found; its history may have expired", echo(id))
}

// operationWatch reports the progress of one failover.
type operationWatch struct {
	master, operation string
	// least is the revision that this node's state must have, so that it is not behind the first answer.
	least uint64
	// last is what was sent last; nil for nothing yet.
	last *sentinelv1.Failover
	send func(cluster string, revision uint64, f *sentinelv1.Failover) error
}

// followOperation reports the progress of a failover until its end.
func (s *Server) followOperation(ctx context.Context, w *operationWatch) error {
	if err := s.follow(ctx, w); !errors.Is(err, errEnded) {
		return err
	}
	return nil
}

// errEnded ends a watch that has reported the end.
var errEnded = errors.New("the operation has ended")

func (w *operationWatch) step(st *raftfsm.State, _ time.Duration) error {
	if st.Index() < w.least {
		return nil // this node is behind the one that began it
	}
	var f *sentinelv1.Failover
	if found := failoversOf(st, w.master, w.operation); len(found) > 0 {
		f = view{st: st}.failover(w.master, found[0].f)
	} else if _, watched := st.Master(w.master); watched || w.last == nil {
		return noOperation(w.operation)
	} else {
		// The history was removed with its master.
		f = proto.CloneOf(w.last)
		f.Outcome, f.EndReason = sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_REMOVED, "master "+w.master+" was removed"
	}
	if sameProgress(f, w.last) {
		return nil
	}
	w.last = f
	if err := w.send(st.Cluster().PublicID, st.Index(), f); err != nil {
		return err
	}
	if hasEnded(f) {
		return errEnded
	}
	return nil
}

// beat sends the failover again, so that a caller can tell a slow failover from a node that hangs.
func (w *operationWatch) beat(st *raftfsm.State, _ time.Duration) error {
	if w.last == nil {
		return nil
	}
	return w.send(st.Cluster().PublicID, max(w.least, st.Index()), w.last)
}

// sameProgress reports whether a failover has made no progress since it was sent last.
func sameProgress(f, last *sentinelv1.Failover) bool {
	return last != nil && len(f.GetSteps()) == len(last.GetSteps()) && f.GetSwitched() == last.GetSwitched() &&
		f.GetOutcome() == last.GetOutcome()
}

func hasEnded(f *sentinelv1.Failover) bool {
	return f.GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED
}
