package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// drainRetryTimeout is how long one step of a drain is retried after transient errors.
	drainRetryTimeout = 30 * time.Second
	// drainRetryInterval is the delay before a retry.
	drainRetryInterval = 100 * time.Millisecond
	// drainReconfigureTimeout is how long a drain waits, after the master has switched, for the
	// replicas to be reconfigured and the switchover to finish.
	drainReconfigureTimeout = 10 * time.Second
)

// drainSteps implements [drain.Cluster]. It retries each step, so that a drain survives a change of
// leader.
type drainSteps struct {
	node        Node
	errs        *errorMapper
	reader      *stateReader
	starter     *failoverStarter
	maintenance *maintenanceManager
	closing     <-chan struct{}
}

// Observe implements [drain.Cluster].
func (d *drainSteps) Observe(a raftfsm.Addr) Observation { return d.reader.observe(a) }

// ZoneDrained implements [drain.Cluster].
func (d *drainSteps) ZoneDrained(zone string) bool { return d.node.State().ZoneDrain(zone) != nil }

// BeginSwitchover implements [drain.Cluster]. It returns as soon as the switchover is committed,
// and retries transient errors.
func (d *drainSteps) BeginSwitchover(
	ctx context.Context,
	req *sentinelv1.SwitchoverMasterRequest,
) (first *sentinelv1.SwitchoverMasterResponse, err error) {
	err = d.retry(ctx, func(ctx context.Context) (err error) {
		first, err = d.starter.Switchover(ctx, req)
		return err
	})
	return first, err
}

// ExtendMaintenance implements [drain.Cluster]. It puts a replica into maintenance mode; an
// existing maintenance keeps its reason and is never shortened. It retries transient errors, always
// with the same expiry time.
func (d *drainSteps) ExtendMaintenance(
	ctx context.Context,
	req *sentinelv1.StartMaintenanceRequest,
) (*sentinelv1.StartMaintenanceResponse, error) {
	until, err := maintenanceExpiry(req.GetReason(), req.GetDurationMs())
	if err != nil {
		return nil, err
	}
	var out *sentinelv1.StartMaintenanceResponse
	err = d.retry(ctx, func(ctx context.Context) (err error) {
		out, err = d.maintenance.start(ctx, req, maintenanceTerms{reason: req.GetReason(), untilMs: until},
			extendExisting)
		return err
	})
	return out, err
}

// Group implements [drain.Cluster]. It returns the named master and its promotable replicas, best
// first, and retries transient errors. If the master has been removed, all results are nil.
func (d *drainSteps) Group(ctx context.Context, name string) (*raftfsm.Master, []raftfsm.Addr, error) {
	var m *raftfsm.Master
	var promotable []raftfsm.Addr
	err := d.retry(ctx, func(ctx context.Context) error {
		st, err := d.reader.readForChange(ctx)
		if err != nil {
			return err
		}
		if m, _ = st.Master(name); m != nil {
			promotable, err = d.maintenance.promotableReplicas(ctx, name)
		}
		return err
	})
	if apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND {
		return nil, nil, nil
	}
	return m, promotable, err
}

// AwaitSwitchover implements [drain.Cluster]. It waits until the switchover has finished, but at
// most drainReconfigureTimeout after the master has switched. By then the switchover is only
// waiting for instances that are down. An aborted switchover is not an error, so the caller must
// check the returned record.
func (d *drainSteps) AwaitSwitchover(
	ctx context.Context,
	name string,
	first *sentinelv1.SwitchoverMasterResponse,
) (*sentinelv1.Failover, error) {
	last := first.GetFailover()
	var overdue <-chan time.Time
	for {
		changed := d.node.Changed()
		st := d.node.State()
		if found := findFailovers(st, name, first.GetOperationId()); len(found) > 0 {
			last = d.reader.view(st).failover(name, found[0].f)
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
			return nil, d.errs.readError(ctx.Err())
		case <-d.closing:
			return nil, apierror.New(
				codes.Unavailable,
				sentinelv1.ErrorReason_ERROR_REASON_NODE_STOPPING,
				"this node is shutting down; repeat the drain through another node (operations that have already started will continue)",
			)
		}
	}
}

// retry calls try until it returns anything but a transient error, drainRetryTimeout passes, ctx
// ends or the server stops. It returns the last error. Each attempt has its own deadline.
func (d *drainSteps) retry(ctx context.Context, try func(context.Context) error) error {
	limit := time.Now().Add(drainRetryTimeout)
	for {
		bounded, cancel := withCallDeadline(ctx)
		err := try(bounded)
		cancel()
		if !isTransient(err) || time.Now().After(limit) {
			return err
		}
		select {
		case <-time.After(drainRetryInterval):
		case <-ctx.Done():
			return err
		case <-d.closing:
			return err
		}
	}
}

// isTransient reports whether a step of a host drain may succeed if it is repeated. Besides a
// missing leader, a node that is still loading and a timeout, this includes a conflict, a revision
// mismatch and an unknown outcome.
func isTransient(err error) bool {
	return slices.Contains([]sentinelv1.ErrorReason{
		sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME,
		sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT, sentinelv1.ErrorReason_ERROR_REASON_LOADING,
		sentinelv1.ErrorReason_ERROR_REASON_CONFLICT, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
	}, apierror.ReasonOf(err))
}
