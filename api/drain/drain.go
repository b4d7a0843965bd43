// Package drain takes a host, a zone or a sentineld node out of service, and returns it to service.
// The entry points are [Hosts], [Zones] and [Nodes].
//
// The drain of a host or zone moves its masters away and puts its instances into maintenance mode.
// [Drain] decides the order of the steps and which instances must stay in service. It stores no
// state, and every step is idempotent, so an interrupted drain can be repeated on any node.
package drain

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxParallelGroups is the number of groups that are drained at the same time.
const maxParallelGroups = 8

// Cluster is the set of operations that a drain is built from. Its methods retry transient errors.
type Cluster interface {
	// Group returns a master and its replicas that are eligible for promotion, best first. The
	// master is nil if it has been removed.
	Group(ctx context.Context, name string) (*raftfsm.Master, []raftfsm.Addr, error)
	// BeginSwitchover returns as soon as the switchover is committed.
	BeginSwitchover(ctx context.Context,
		req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error)
	// AwaitSwitchover waits for a switchover of the named master and returns its last known record.
	AwaitSwitchover(ctx context.Context, name string,
		first *sentinelv1.SwitchoverMasterResponse) (*sentinelv1.Failover, error)
	// ExtendMaintenance puts an instance into maintenance mode. An existing maintenance is never
	// shortened. It keeps its reason, except that a host drain without a time limit takes over the
	// maintenance of a zone drain.
	ExtendMaintenance(ctx context.Context,
		req *sentinelv1.StartMaintenanceRequest) (*sentinelv1.StartMaintenanceResponse, error)
	// Observe returns this node's latest observation of an instance, or the zero value.
	Observe(a raftfsm.Addr) detector.Observation
	// ZoneDrained reports whether a zone is drained.
	ZoneDrained(zone string) bool
}

// Scope selects the instances to drain. It is a [Host] or a [Zone].
type Scope interface {
	Has(in raftfsm.Instance) bool
	// elsewhere describes the location of the other instances, for messages.
	elsewhere() string
}

// Drain is one drain of a host or a zone.
type Drain struct {
	Cluster Cluster
	// Request must have been validated. Its host is ignored.
	Request *sentinelv1.DrainHostRequest
	Scope   Scope
	// ID identifies the drain. The operation IDs of its switchovers are derived from it.
	ID string
	// Report is called with the result for each instance, from several goroutines.
	Report func(*sentinelv1.DrainHostResponse)
}

// Run drains the groups of the named masters, several at a time, and returns the first error. After
// an error, groups that have been started are finished, but no other group is started. An instance
// that cannot be drained is not an error: the refusal is passed to Report.
func (d *Drain) Run(ctx context.Context, names []string) error {
	starting, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var g errgroup.Group
	g.SetLimit(maxParallelGroups)
	for _, name := range names {
		g.Go(func() error {
			if starting.Err() != nil {
				return nil
			}
			err := d.drainGroup(ctx, name)
			if err != nil {
				stop(err)
			}
			return err
		})
	}
	_ = g.Wait() // The cause is the first error, unless ctx was canceled before it.
	return context.Cause(starting)
}

// drainGroup drains the instances of one group. If the master is in the scope, it is switched over
// first. Then the replicas in the scope are put into maintenance mode one by one, the former master
// last.
func (d *Drain) drainGroup(ctx context.Context, name string) error {
	m, promotable, err := d.awaitMembers(ctx, name)
	if err != nil || m == nil {
		return err
	}
	var moved *sentinelv1.DrainHostResponse
	after := *m // A shallow copy, whose address is that of the master after the switchover.
	if master, _ := m.Instance(m.Address); d.Scope.Has(master) {
		if moved, after.Address, promotable, err = d.switchOver(ctx, m, promotable); err != nil {
			return err
		}
		// With cross-zone-failover manual, only the replicas in the master's zone can take over from now on.
		promotable = slices.DeleteFunc(slices.Clone(promotable), after.NeedsManualFailover)
	}
	for _, in := range m.Replicas() {
		if !d.Scope.Has(in) {
			continue
		}
		result := &sentinelv1.DrainHostResponse{Master: name, Instance: message.Address(in.Addr)}
		assume := d.Request.GetValidateOnly() && dependsOnSwitchover(m, in, moved)
		if promotable, err = d.takeOutOfService(ctx, &after, in.Addr, promotable, assume, result); err != nil {
			return err
		}
		d.Report(result)
	}
	if moved == nil {
		return nil
	}
	if moved.GetRefusal() == "" {
		_, err = d.takeOutOfService(ctx, &after, m.Address, promotable, d.Request.GetValidateOnly(), moved)
		if err != nil {
			return err
		}
	}
	d.Report(moved)
	return nil
}

// dependsOnSwitchover reports whether the maintenance of a replica can be validated only after the
// switchover in moved, which may be nil. With cross-zone-failover manual, the replicas in the new
// master's zone are not promotable until then.
func dependsOnSwitchover(m *raftfsm.Master, in raftfsm.Instance, moved *sentinelv1.DrainHostResponse) bool {
	return moved != nil && moved.GetRefusal() == "" && in.Maintenance == nil &&
		m.Options.CrossZoneFailover == raftfsm.CrossZoneManual
}

// switchOver moves the master out of the scope and waits for the switchover. It returns the result for
// the former master, the master's address afterwards, and the replicas that are then promotable if
// zones are ignored. These include the former master unless it has yet to join the in-sync set. A
// refusal is reported in the result, not as an error.
func (d *Drain) switchOver(
	ctx context.Context,
	m *raftfsm.Master,
	promotable []raftfsm.Addr,
) (*sentinelv1.DrainHostResponse, raftfsm.Addr, []raftfsm.Addr, error) {
	result := &sentinelv1.DrainHostResponse{Master: m.Name, Instance: message.Address(m.Address)}
	first, to, err := d.beginBestSwitchover(ctx, m, promotable)
	if result.Refusal = refusalMessage(err); result.Refusal != "" {
		return result, m.Address, promotable, nil
	}
	if err != nil {
		return nil, raftfsm.Addr{}, nil, err
	}
	promotable = append(slices.DeleteFunc(slices.Clone(promotable), func(a raftfsm.Addr) bool { return a == to }),
		m.Address)
	result.Changed, result.Switchover = first.GetChanged(), first.GetFailover()
	if d.Request.GetValidateOnly() || first.GetFailover() == nil {
		return result, to, promotable, nil
	}
	if result.Switchover, err = d.Cluster.AwaitSwitchover(ctx, m.Name, first); err != nil {
		return nil, raftfsm.Addr{}, nil, err
	}
	if !result.GetSwitchover().GetSwitched() {
		result.Refusal = "the switchover of " + m.Name + " ended without changing the master: " +
			result.GetSwitchover().GetEndReason()
		to = m.Address
	}
	if m.Sync != nil {
		_, promotable, err = d.awaitMembers(ctx, m.Name)
	} else if m.Options.Fence && result.Refusal == "" {
		err = d.awaitFence(ctx, m.Name, promotable)
	}
	return result, to, promotable, err
}

// beginBestSwitchover starts a switchover to the best replica outside the scope, and returns that
// replica. A promotable replica can still be rejected, for example because it lags
// too much or would harm clients, so the replicas are tried in order. If all are rejected, the error is
// that of the best replica. A replica in a drained zone is never chosen.
func (d *Drain) beginBestSwitchover(
	ctx context.Context,
	m *raftfsm.Master,
	promotable []raftfsm.Addr,
) (*sentinelv1.SwitchoverMasterResponse, raftfsm.Addr, error) {
	var best error
	location := d.Scope.elsewhere()
	for _, to := range promotable {
		in, ok := m.Instance(to)
		if !ok || d.Scope.Has(in) {
			continue
		}
		if d.Cluster.ZoneDrained(in.Zone) {
			location = d.Scope.elsewhere() + " and outside the drained zones"
			continue
		}
		q := &sentinelv1.SwitchoverMasterRequest{
			Name: m.Name, To: message.Address(to), RequestId: OperationID(d.ID, m.Name),
			MaxWaitMs: d.Request.GetMaxWaitMs(), ValidateOnly: d.Request.GetValidateOnly(), RefuseHarm: true,
		}
		first, err := d.Cluster.BeginSwitchover(ctx, q)
		if apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA {
			return first, to, err
		}
		if best == nil {
			best = err
		}
	}
	if best == nil {
		best = apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA,
			"no replica of %s %s is eligible for promotion (see sentinelctl explain %s)", m.Name, location,
			text.Args(m.Name))
	}
	return nil, raftfsm.Addr{}, best
}

// takeOutOfService puts an instance into maintenance mode, unless it is the last promotable replica,
// strict mode needs it, or it is quarantined with data that may be unsaved. It records the outcome in
// result and returns the replicas that remain promotable. A refusal is an outcome, not an error.
//
// If assume is true, the maintenance is not requested, and counts as accepted. A dry run needs this
// if the cluster would accept it only after the switchover.
func (d *Drain) takeOutOfService(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	promotable []raftfsm.Addr,
	assume bool,
	result *sentinelv1.DrainHostResponse,
) ([]raftfsm.Addr, error) {
	result.Refusal = cmp.Or(d.quarantineRefusal(m, a), d.strictRefusal(m, a, promotable),
		refusalMessage(policy.CheckNotLastReplica(m, a, promotable)))
	if result.Refusal != "" {
		return promotable, nil
	}
	left := slices.DeleteFunc(slices.Clone(promotable), func(x raftfsm.Addr) bool { return x == a })
	if assume {
		result.Changed, result.InMaintenance = true, true
		return left, nil
	}
	out, err := d.Cluster.ExtendMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{
		Instance: message.Address(a), Reason: d.Request.GetReason(), DurationMs: d.Request.GetDurationMs(),
		ValidateOnly: d.Request.GetValidateOnly(),
	})
	if result.Refusal = refusalMessage(err); result.Refusal != "" {
		return promotable, nil
	}
	if err != nil {
		return nil, err
	}
	result.ClusterId, result.Revision, result.InMaintenance = out.GetClusterId(), out.GetRevision(), true
	result.Changed = result.GetChanged() || out.GetChanged()
	return left, nil
}

// quarantineRefusal returns why a quarantined instance must not be stopped. It returns "" if the
// instance is not quarantined, or if its data is known to be on disk.
func (d *Drain) quarantineRefusal(m *raftfsm.Master, a raftfsm.Addr) string {
	if o := d.Cluster.Observe(a); !m.Quarantined(a) || o.Info != nil && !doctor.UnsavedData(o.Info) {
		return ""
	}
	return fmt.Sprintf(
		"%s is quarantined, and its data is not known to be on disk; run BGSAVE there, or end the quarantine (see sentinelctl explain %s)",
		a,
		text.Args(m.Name),
	)
}

// refusalMessage returns the message of err if the request was refused as invalid or as not allowed
// in the current state. For any other error it returns "".
func refusalMessage(err error) string {
	st := status.Convert(err)
	if slices.Contains([]codes.Code{
		codes.FailedPrecondition, codes.NotFound, codes.InvalidArgument, codes.AlreadyExists,
	}, st.Code()) {
		return st.Message()
	}
	return ""
}

// OperationID returns the operation ID of the switchover of a master in the drain with the ID
// request. The result is deterministic, so a drain that is repeated with the same ID finds the
// switchovers that it has already started. The result is at most 128 bytes long if request is at
// most 95.
func OperationID(request, master string) string {
	if id := request + "-" + master; len(id) <= 128 {
		return id
	}
	sum := sha256.Sum256([]byte(master))
	return request + "-" + hex.EncodeToString(sum[:16])
}
