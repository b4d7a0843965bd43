package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// drainParallel is how many masters with an instance on the host are drained at the same time.
	drainParallel = 8
	// drainLimit is how long a step of a drain is retried while there is no leader, or its outcome is unknown.
	drainLimit = 30 * time.Second
	// drainRetry is the pause before a retry.
	drainRetry = 100 * time.Millisecond
	// drainFollow is how long a drain waits, after the switch, for the replicas to follow and the switchover to end.
	drainFollow = 10 * time.Second
	// maxDrainRequest leaves room for the name of a master in the ids of a drain's operations.
	maxDrainRequest = 64
)

// DrainHost moves all masters away from a host and puts its instances into maintenance. The asked node carries it out, in steps that
// may each be repeated: a drain survives the loss of a leader, and one that was broken off can be begun again.
func (s *Server) DrainHost(req *sentinelv1.DrainHostRequest, stream grpc.ServerStreamingServer[sentinelv1.DrainHostResponse]) error {
	if err := checkDrain(req); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(stream.Context())
	defer stop()
	st, on, err := s.hostIn(ctx, req.GetHost())
	if err != nil {
		return err
	}
	d := &drain{Server: s, req: req, on: on, id: req.GetRequestId(), results: make(chan *sentinelv1.DrainHostResponse)}
	if d.id == "" {
		d.id = newOperation()
	}
	var names []string
	for m := range st.Masters() {
		if slices.ContainsFunc(m.Instances, on.has) {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return emptyHost(req.GetHost())
	}
	failed := make(chan error, 1)
	go func() { failed <- d.all(ctx, names) }()
	var lost error
	for result := range d.results {
		if lost == nil {
			if lost = stream.Send(result); lost != nil {
				stop() // the caller is gone; the cluster finishes what was begun
			}
		}
	}
	if err := <-failed; lost == nil {
		return err
	}
	return lost
}

func checkDrain(req *sentinelv1.DrainHostRequest) error {
	if err := checkWords("request_id", req.GetRequestId(), maxDrainRequest); err != nil {
		return err
	}
	if _, err := maintenanceEnd(req.GetReason(), req.GetDurationMs()); err != nil {
		return err
	}
	_, err := maxWait(req.GetMaxWaitMs())
	return err
}

// drain is one call of DrainHost.
type drain struct {
	*Server
	req     *sentinelv1.DrainHostRequest
	on      host
	id      string
	results chan *sentinelv1.DrainHostResponse
}

// all drains the masters, and closes results when the last is done. After the first error no further one is begun.
func (d *drain) all(ctx context.Context, names []string) error {
	defer close(d.results)
	going, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	slots := make(chan struct{}, drainParallel)
	var each sync.WaitGroup
	for _, name := range names {
		slots <- struct{}{}
		each.Go(func() {
			defer func() { <-slots }()
			if going.Err() != nil {
				return
			}
			if err := d.group(ctx, name); err != nil {
				stop(err)
			}
		})
	}
	each.Wait()
	return context.Cause(going)
}

// group drains the instances of one master: the master moves elsewhere first, then the replicas on the host are put into maintenance
// one by one, the old master last.
func (d *drain) group(ctx context.Context, name string) error {
	m, able, err := d.look(ctx, name)
	if err != nil || m == nil {
		return err
	}
	var moved *sentinelv1.DrainHostResponse
	if master, _ := m.Instance(m.Address); d.on.has(master) {
		if moved, able, err = d.switchOver(ctx, m, able); err != nil {
			return err
		}
	}
	for _, in := range m.Replicas() {
		if !d.on.has(in) {
			continue
		}
		result := &sentinelv1.DrainHostResponse{Master: name, Instance: address(in.Addr)}
		if able, err = d.take(ctx, m, in.Addr, able, result); err != nil {
			return err
		}
		d.send(ctx, result)
	}
	if moved == nil {
		return nil
	}
	if moved.GetRefusal() == "" {
		if _, err = d.take(ctx, m, m.Address, able, moved); err != nil {
			return err
		}
	}
	d.send(ctx, moved)
	return nil
}

// look returns the master and its replicas that could be promoted; nil where it was removed meanwhile.
func (d *drain) look(ctx context.Context, name string) (*raftfsm.Master, []raftfsm.Addr, error) {
	var m *raftfsm.Master
	var able []raftfsm.Addr
	err := d.retry(ctx, func(ctx context.Context) error {
		st, err := d.fresh(ctx)
		if err != nil {
			return err
		}
		if m, _ = st.Master(name); m != nil {
			able, err = d.promotable(ctx, name)
		}
		return err
	})
	if ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND {
		return nil, nil, nil
	}
	return m, able, err
}

// switchOver moves the master off the host. able are, after it, the replicas that could be promoted next: the old master is one.
func (d *drain) switchOver(ctx context.Context, m *raftfsm.Master, able []raftfsm.Addr) (*sentinelv1.DrainHostResponse, []raftfsm.Addr, error) {
	result := &sentinelv1.DrainHostResponse{Master: m.Name, Instance: address(m.Address)}
	first, to, err := d.order(ctx, m, able)
	if result.Refusal = refusalOf(err); result.Refusal != "" {
		return result, able, nil
	}
	if err != nil {
		return nil, nil, err
	}
	able = append(slices.DeleteFunc(slices.Clone(able), func(a raftfsm.Addr) bool { return a == to }), m.Address)
	result.Changed, result.Switchover = first.GetChanged(), first.GetFailover()
	if d.req.GetValidateOnly() || first.GetFailover() == nil {
		return result, able, nil
	}
	if result.Switchover, err = d.await(ctx, m.Name, first); err != nil {
		return nil, nil, err
	}
	if !result.GetSwitchover().GetSwitched() {
		result.Refusal = "the switchover of " + m.Name + " ended without changing the master: " + result.GetSwitchover().GetEndReason()
	}
	return result, able, nil
}

// order begins the switchover to the best replica outside of the host that accepts it: one that could be promoted may yet be saving its
// data, or be too far behind. Where none does, the error is that of the best.
func (d *drain) order(ctx context.Context, m *raftfsm.Master, able []raftfsm.Addr) (*sentinelv1.SwitchoverMasterResponse, raftfsm.Addr, error) {
	var best error
	for _, to := range able {
		if in, ok := m.Instance(to); !ok || d.on.has(in) {
			continue
		}
		q := &sentinelv1.SwitchoverMasterRequest{
			Name: m.Name, To: address(to), RequestId: drainOperation(d.id, m.Name), MaxWaitMs: d.req.GetMaxWaitMs(), ValidateOnly: d.req.GetValidateOnly(),
		}
		var first *sentinelv1.SwitchoverMasterResponse
		err := d.retry(ctx, func(ctx context.Context) (err error) {
			first, err = d.Switchover(ctx, q)
			return err
		})
		if ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA {
			return first, to, err
		}
		if best == nil {
			best = err
		}
	}
	if best == nil {
		best = fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA,
			"no replica of %s on another host is eligible for promotion (see sentinelctl explain %s)", m.Name, text.Args(m.Name))
	}
	return nil, raftfsm.Addr{}, best
}

// await waits until a switchover has ended, or until drainFollow after its switch: then it only waits for instances that are down.
func (d *drain) await(ctx context.Context, name string, first *sentinelv1.SwitchoverMasterResponse) (*sentinelv1.Failover, error) {
	last := first.GetFailover()
	var overdue <-chan time.Time
	for {
		changed := d.node.Changed()
		st := d.node.State()
		if found := failoversOf(st, name, first.GetOperationId()); len(found) > 0 {
			last = d.view(st).failover(name, found[0].f)
		} else if st.Index() >= first.GetRevision() {
			return last, nil // its history was removed with its master
		}
		switch {
		case hasEnded(last):
			return last, nil
		case last.GetSwitched() && overdue == nil:
			timer := time.NewTimer(drainFollow)
			defer timer.Stop()
			overdue = timer.C
		}
		select {
		case <-changed:
		case <-overdue:
			return last, nil
		case <-ctx.Done():
			return nil, d.readError(ctx.Err())
		case <-d.closing:
			return nil, fail(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NODE_STOPPING,
				"this node is shutting down; repeat the drain through another node (operations that have already started will continue)")
		}
	}
}

// take puts an instance into maintenance, unless it is the last that could be promoted. It returns the replicas that still can.
func (d *drain) take(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, able []raftfsm.Addr, result *sentinelv1.DrainHostResponse) ([]raftfsm.Addr, error) {
	if result.Refusal = d.drainRefusal(m, a); result.Refusal != "" {
		return able, nil
	}
	left := slices.DeleteFunc(slices.Clone(able), func(x raftfsm.Addr) bool { return x == a })
	if len(left) == 0 && len(able) > 0 {
		result.Refusal = lastReplica(m, a).Text
		return able, nil
	}
	if d.req.GetValidateOnly() && a == m.Address {
		// It is still the master, for which no maintenance can be tried.
		result.Changed, result.InMaintenance = true, true
		return left, nil
	}
	until, err := maintenanceEnd(d.req.GetReason(), d.req.GetDurationMs())
	if err != nil {
		return nil, err
	}
	var out *sentinelv1.StartMaintenanceResponse
	err = d.retry(ctx, func(ctx context.Context) (err error) {
		out, err = d.startMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{
			Instance: address(a), Reason: d.req.GetReason(), ValidateOnly: d.req.GetValidateOnly(),
		}, until, extendExisting)
		return err
	})
	if result.Refusal = refusalOf(err); result.Refusal != "" {
		return able, nil
	}
	if err != nil {
		return nil, err
	}
	result.ClusterId, result.Revision, result.InMaintenance = out.GetClusterId(), out.GetRevision(), true
	result.Changed = result.GetChanged() || out.GetChanged()
	return left, nil
}

// send passes the result of one instance on to the caller's stream.
func (d *drain) send(ctx context.Context, result *sentinelv1.DrainHostResponse) {
	if result.GetRevision() == 0 {
		st := d.node.State()
		result.ClusterId, result.Revision = st.Cluster().PublicID, st.Index()
	}
	select {
	case d.results <- result:
	case <-ctx.Done():
	}
}

// retry tries again while there is no leader, or no answer.
func (d *drain) retry(ctx context.Context, try func(context.Context) error) error {
	limit := time.Now().Add(drainLimit)
	for {
		bounded, cancel := bound(ctx)
		err := try(bounded)
		cancel()
		if !passing(err) || time.Now().After(limit) {
			return err
		}
		select {
		case <-time.After(drainRetry):
		case <-ctx.Done():
			return err
		case <-d.closing:
			return err
		}
	}
}

// passing reports whether an error is a temporary one, which does not concern the request itself.
func passing(err error) bool {
	return slices.Contains([]sentinelv1.ErrorReason{
		sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME,
		sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT, sentinelv1.ErrorReason_ERROR_REASON_LOADING,
		sentinelv1.ErrorReason_ERROR_REASON_CONFLICT, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
	}, ReasonOf(err))
}

// refusalOf says why the present state forbids something; "" for any other error.
func refusalOf(err error) string {
	st := status.Convert(err)
	if slices.Contains([]codes.Code{codes.FailedPrecondition, codes.NotFound, codes.InvalidArgument, codes.AlreadyExists}, st.Code()) {
		return st.Message()
	}
	return ""
}

// drainOperation is the id of the switchover of a master in a drain.
func drainOperation(request, master string) string {
	if id := request + "-" + master; len(id) <= 128 {
		return id
	}
	sum := sha256.Sum256([]byte(master))
	return request + "-" + hex.EncodeToString(sum[:16])
}
