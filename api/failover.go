package api

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/api/request"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// failoverStarter validates and starts the failovers and switchovers that operators request.
type failoverStarter struct {
	node      Node
	failovers Failovers
	checker   *preflight.Checker
	errs      *errorMapper
	reader    *stateReader
	committer *committer
	forwarder *forwarder
	auth      *authorizer
	// closing is closed when the server stops.
	closing <-chan struct{}
	// examiner is nil unless [Server.SetExaminer] was called.
	examiner Examiner
}

// FailoverMaster starts a manual failover and returns without waiting for it to finish. Unless the
// request is forced, the master must be objectively down. The interceptor has already forwarded the
// request to the leader.
func (s *adminService) FailoverMaster(
	ctx context.Context,
	req *sentinelv1.FailoverMasterRequest,
) (*sentinelv1.FailoverMasterResponse, error) {
	order, err := s.starter.parseOrder(ctx, raftfsm.KindForced, req)
	if err != nil {
		return nil, err
	}
	order.EligibleOnly = req.GetEligibleOnly()
	return s.starter.start(ctx, order, orderConditions{
		expectedRevision: req.GetExpectedRevision(), validateOnly: req.GetValidateOnly(),
		check: func(m *raftfsm.Master) error { return policy.CheckManualFailover(m, req.GetForce()) },
	})
}

// MarkDrill records that a failover was caused by a drill.
func (s *adminService) MarkDrill(
	ctx context.Context,
	req *sentinelv1.MarkDrillRequest,
) (*sentinelv1.MarkDrillResponse, error) {
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	mark := &raftlogv1.MarkDrill{Master: req.GetName(), Epoch: req.GetEpoch()}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_MarkDrill{MarkDrill: mark}}, Master: req.GetName(),
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "mark of a drill", req.GetName(), out, false)
	return &sentinelv1.MarkDrillResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}, nil
}

// orderRequest has the fields that failover and switchover requests share.
type orderRequest interface {
	GetName() string
	GetTo() *sentinelv1.Address
	GetExpectedMaster() *sentinelv1.Address
	GetRequestId() string
}

// parseOrder checks the syntax of the request ID and the addresses, and converts the request
// to an [Order]. It does not check that the master or the target exists.
func (fs *failoverStarter) parseOrder(ctx context.Context, kind raftfsm.FailoverKind, req orderRequest) (Order, error) {
	order := Order{Master: req.GetName(), Kind: kind, OperationID: req.GetRequestId(), Actor: fs.auth.actor(ctx)}
	if err := request.CheckText("request_id", order.OperationID, 128); err != nil {
		return order, err
	}
	var err error
	if req.GetExpectedMaster() != nil {
		if order.From, err = parseAddress("expected_master", req.GetExpectedMaster()); err != nil {
			return order, err
		}
	}
	if req.GetTo() != nil {
		order.To, err = parseAddress("to", req.GetTo())
	}
	return order, err
}

// orderConditions are the conditions under which an order is started.
type orderConditions struct {
	// expectedRevision is the revision that the master must have. Zero accepts any revision.
	expectedRevision uint64
	validateOnly     bool
	// check returns an error if this kind of failover is not allowed for the master.
	check func(m *raftfsm.Master) error
}

// start validates an order and returns as soon as its failover is committed. If the operation ID
// has been used for this master before, it returns the existing failover instead. An empty ID is
// replaced by a random one. If the target is already the master, nothing changes and the response
// has no failover.
func (fs *failoverStarter) start(
	ctx context.Context,
	order Order,
	t orderConditions,
) (*sentinelv1.FailoverMasterResponse, error) {
	st, err := fs.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	m, ok := st.Master(order.Master)
	if !ok {
		return nil, masterNotFound(order.Master)
	}
	if done, err := fs.findExisting(st, order); done != nil || err != nil {
		return done, err
	}
	if err := order.CheckMaster(m); err != nil {
		return nil, fs.errs.readError(err)
	}
	if err := checkOrder(st, m, order.To, t.expectedRevision); err != nil {
		return nil, err
	}
	if order.To == m.Address {
		// The requested instance is already the master.
		return &sentinelv1.FailoverMasterResponse{
			ClusterId: st.Cluster().PublicID, Revision: st.Index(), Epoch: m.Epoch,
		}, nil
	}
	if err := t.check(m); err != nil {
		return nil, err
	}
	if err := fs.checker.CheckFailover(ctx, m); err != nil {
		err.Text += ": nothing was changed"
		return nil, err
	}
	if order.OperationID == "" {
		order.OperationID = request.NewOperationID()
	}
	if t.validateOnly {
		return fs.dryRun(ctx, st, order)
	}
	return fs.commit(ctx, order)
}

// checkOrder refuses a failover or switchover if the revision is not the expected one, if another
// failover has not switched the master yet, or if the target is not in the group. The state machine
// checks again when the failover is committed.
func checkOrder(st *raftfsm.State, m *raftfsm.Master, to raftfsm.Addr, expected uint64) error {
	if err := checkRevision(st, m.Name, expected); err != nil {
		return err
	}
	if f := m.Failover; f != nil && !f.Switched {
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FAILOVER_IN_PROGRESS,
			"a failover of %s to %s is in progress (operation %s, epoch %d)", m.Name, f.To, f.OperationID, f.Epoch)
	}
	if _, member := m.Instance(to); !to.IsZero() && to != m.Address && !member {
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA,
			"%s is not a replica of %s", to, m.Name)
	}
	return nil
}

// orderLogNames has the name of each kind of order in log messages.
var orderLogNames = map[raftfsm.FailoverKind]string{raftfsm.KindForced: "failover", raftfsm.KindPlanned: "switchover"}

// commit asks the executor to begin the failover of a validated order, and builds the response.
func (fs *failoverStarter) commit(ctx context.Context, order Order) (*sentinelv1.FailoverMasterResponse, error) {
	res, err := fs.failovers.Begin(ctx, order)
	st := fs.node.State()
	if r, ok := errors.AsType[raftfsm.Refusal](err); ok && r.Code == raftfsm.InProgress {
		// A retry of the same request may have been committed in the meantime.
		if done, _ := fs.findExisting(st, order); done != nil {
			return done, nil
		}
	}
	if err != nil {
		return nil, fs.errs.changeError(err)
	}
	if err := res.Err(); err != nil {
		return nil, fs.errs.readError(err)
	}
	fs.committer.LogChange(ctx, orderLogNames[order.Kind], order.Master,
		change.Result{State: st, Index: res.Index, Changed: res.Changed}, false)
	resp := &sentinelv1.FailoverMasterResponse{
		ClusterId: st.Cluster().PublicID, Revision: res.Index, Changed: res.Changed, OperationId: order.OperationID,
		Epoch: res.Epoch,
	}
	for _, r := range findFailovers(st, order.Master, order.OperationID) {
		resp.Failover = fs.reader.view(st).failover(r.master, r.f)
	}
	return resp, nil
}

// findExisting returns the failover that already has the order's operation ID, or nil if there is
// none. It returns an error if the ID belongs to a failover of another master.
func (fs *failoverStarter) findExisting(st *raftfsm.State, order Order) (*sentinelv1.FailoverMasterResponse, error) {
	if order.OperationID == "" {
		return nil, nil
	}
	found := findFailovers(st, "", order.OperationID)
	if len(found) == 0 {
		return nil, nil
	}
	r := found[0]
	if r.master != order.Master {
		return nil, apierror.Invalid("request_id: %q is already used by a failover of %s", order.OperationID, r.master)
	}
	return &sentinelv1.FailoverMasterResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), OperationId: order.OperationID, Epoch: r.f.Epoch,
		Failover: fs.reader.view(st).failover(r.master, r.f),
	}, nil
}

// dryRun returns the failover that an order would start, without changing anything.
func (fs *failoverStarter) dryRun(
	ctx context.Context,
	st *raftfsm.State,
	order Order,
) (*sentinelv1.FailoverMasterResponse, error) {
	predicted, err := fs.failovers.DryRun(ctx, order)
	if err != nil {
		return nil, fs.errs.readError(err)
	}
	return &sentinelv1.FailoverMasterResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), Changed: true, OperationId: order.OperationID,
		Failover: fs.reader.view(st).failover(order.Master, predicted),
	}, nil
}
