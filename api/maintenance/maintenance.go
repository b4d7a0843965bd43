// Package maintenance puts instances into maintenance mode and takes them out of it.
package maintenance

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Reader finds instances and describes their masters.
type Reader interface {
	// FindInstance reads the state for a change, and finds an instance by its recorded or its
	// announced address.
	FindInstance(ctx context.Context, a *sentinelv1.Address) (*raftfsm.State, *raftfsm.Master, raftfsm.Instance, error)
	// MasterMessage describes the named master in st. It returns nil if there is no such master.
	MasterMessage(st *raftfsm.State, name string) *sentinelv1.Master
}

// Explainer ranks the replicas of a master. The ranking must be that of the leader.
type Explainer interface {
	ExplainMaster(ctx context.Context, req *sentinelv1.ExplainMasterRequest,
		opts ...grpc.CallOption) (*sentinelv1.ExplainMasterResponse, error)
}

// Manager starts and ends maintenances.
type Manager struct {
	Reader    Reader
	Committer change.Committer
	Explainer Explainer
}

// Start puts a replica into maintenance mode. It refuses the master and, unless forced,
// the last promotable replica. An existing maintenance is replaced unless the request has
// keep_existing. A request with the same reason and expiry changes nothing, regardless of the
// caller.
func (mm *Manager) Start(
	ctx context.Context,
	req *sentinelv1.StartMaintenanceRequest,
) (*sentinelv1.StartMaintenanceResponse, error) {
	until, err := Expiry(req.GetReason(), req.GetDurationMs())
	if err != nil {
		return nil, err
	}
	merge := replaceExisting
	if req.GetKeepExisting() {
		merge = KeepExisting
	}
	return change.RetryStale(func() (*sentinelv1.StartMaintenanceResponse, error) {
		return mm.TryStart(ctx, req, Terms{Reason: req.GetReason(), UntilMs: until}, merge)
	})
}

// TryStart makes one attempt to put a replica into maintenance mode on the wanted terms. If the
// replica is already in maintenance mode, merge decides the resulting reason and expiry.
//
// Unless the request is forced, TryStart refuses the last promotable replica, and the state machine
// refuses the command if the group has changed since that check. Otherwise two concurrent requests
// could take the last two replicas.
func (mm *Manager) TryStart(
	ctx context.Context, req *sentinelv1.StartMaintenanceRequest, wanted Terms,
	merge func(existing, requested Terms) Terms,
) (*sentinelv1.StartMaintenanceResponse, error) {
	base, m, in, err := mm.Reader.FindInstance(ctx, req.GetInstance())
	if err != nil {
		return nil, err
	}
	if in.Addr == m.Address {
		return nil, apierror.New(
			codes.FailedPrecondition,
			sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA,
			"%s is the master of %s and would not be monitored in maintenance mode; nothing was changed. Switch over first: sentinelctl switchover %s",
			in.Addr,
			m.Name,
			text.Args(m.Name),
		)
	}
	if p := in.Maintenance; p != nil {
		existing := Terms{p.Reason, p.UntilMs, p.Zone}
		if wanted = merge(existing, wanted); wanted == existing {
			return &sentinelv1.StartMaintenanceResponse{
				ClusterId: base.Cluster().PublicID, Revision: base.Index(),
				Master: mm.Reader.MasterMessage(base, m.Name),
			}, nil
		}
	}
	order := &raftlogv1.Maintain{
		Instance: in.Addr.Proto(), Reason: wanted.Reason, UntilMs: wanted.UntilMs, Zone: wanted.Zone,
	}
	if !req.GetForce() {
		order.ExpectedRevision = m.Revision
	}
	out, err := mm.Committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: order}},
		Master:  m.Name, ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, _ *raftfsm.State) error {
			if req.GetForce() || in.Maintenance != nil {
				return nil
			}
			promotable, err := mm.PromotableReplicas(ctx, m.Name)
			if err != nil {
				return err
			}
			return policy.CheckNotLastReplica(m, in.Addr, promotable)
		},
	})
	if err != nil {
		return nil, err
	}
	mm.Committer.LogChange(ctx, "maintenance of "+in.Addr.String(), m.Name, out, req.GetValidateOnly())
	return &sentinelv1.StartMaintenanceResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master: mm.Reader.MasterMessage(out.State, m.Name),
	}, nil
}

// Terms are the reason and the expiry time of a maintenance.
type Terms struct {
	Reason  string
	UntilMs int64  // 0 means no expiry
	Zone    string // the zone whose drain owns the maintenance, if any
}

func replaceExisting(_, requested Terms) Terms { return requested }

// KeepExisting leaves an existing maintenance unchanged.
func KeepExisting(existing, _ Terms) Terms { return existing }

// ExtendExisting keeps the existing reason and uses the later expiry time. The reason identifies
// the owner of a maintenance: roll and "host undrain --reason" end only their own.
//
// A request without a time limit takes over the maintenance of a zone drain, so that it outlasts
// that drain. One with a time limit does not, because it could expire while the zone is drained.
func ExtendExisting(existing, requested Terms) Terms {
	if existing.Zone != "" && requested.UntilMs == 0 {
		return requested
	}
	if existing.UntilMs != 0 && (requested.UntilMs == 0 || requested.UntilMs > existing.UntilMs) {
		existing.UntilMs = requested.UntilMs
	}
	return existing
}

// End takes an instance out of maintenance mode. If the request has a reason, a
// maintenance with a different reason is not changed.
func (mm *Manager) End(
	ctx context.Context,
	req *sentinelv1.EndMaintenanceRequest,
) (*sentinelv1.EndMaintenanceResponse, error) {
	return change.RetryStale(func() (*sentinelv1.EndMaintenanceResponse, error) { return mm.tryEnd(ctx, req) })
}

// tryEnd makes one attempt at End.
func (mm *Manager) tryEnd(
	ctx context.Context,
	req *sentinelv1.EndMaintenanceRequest,
) (*sentinelv1.EndMaintenanceResponse, error) {
	base, m, in, err := mm.Reader.FindInstance(ctx, req.GetInstance())
	if err != nil {
		return nil, err
	}
	out := change.Result{State: base, Index: base.Index()}
	if HasReason(in, req.Reason) {
		end := &raftlogv1.Maintain{Instance: in.Addr.Proto(), End: true}
		out, err = mm.Committer.Commit(ctx, base, change.Request{
			Command: &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: end}},
			Master:  m.Name, ValidateOnly: req.GetValidateOnly(),
		})
		if err != nil {
			return nil, err
		}
	}
	mm.Committer.LogChange(ctx, "end of maintenance of "+in.Addr.String(), m.Name, out, req.GetValidateOnly())
	return &sentinelv1.EndMaintenanceResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master: mm.Reader.MasterMessage(out.State, m.Name),
	}, nil
}

// HasReason reports whether an instance is in maintenance mode for a reason. A nil reason
// matches every maintenance.
func HasReason(in raftfsm.Instance, reason *string) bool {
	return in.Maintenance != nil && (reason == nil || in.Maintenance.Reason == *reason)
}

// Expiry validates the reason and duration of a maintenance. It returns the expiry time
// in Unix milliseconds, or 0 for no expiry.
func Expiry(reason string, durationMs int64) (int64, error) {
	if err := request.CheckText("reason", reason, request.MaxReason); err != nil {
		return 0, err
	}
	switch {
	case durationMs < 0 || durationMs > request.MaxDuration.Milliseconds():
		return 0, apierror.Invalid("duration_ms: %d is not allowed; expected 1 ms to ten years, or 0 for no time limit",
			durationMs)
	case durationMs == 0:
		return 0, nil
	}
	return time.Now().UnixMilli() + durationMs, nil
}

// PromotableReplicas returns the replicas of a master that the leader currently considers eligible
// for promotion, best first. If the group has zones or a replica is saving, the order is that of a
// switchover, in which both outrank the offset.
func (mm *Manager) PromotableReplicas(ctx context.Context, name string) ([]raftfsm.Addr, error) {
	x, err := mm.Explainer.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
	if err != nil {
		return nil, err
	}
	ranked := slices.Clone(x.GetCandidates())
	if x.GetZone() != "" || x.GetHomeZone() != "" || slices.ContainsFunc(ranked, (*sentinelv1.Candidate).GetSaving) {
		rank := func(c *sentinelv1.Candidate) int {
			return slices.IndexFunc(x.GetPlannedCandidates(), func(planned *sentinelv1.Candidate) bool {
				return proto.Equal(planned.GetAddress(), c.GetAddress())
			})
		}
		slices.SortStableFunc(ranked, func(a, b *sentinelv1.Candidate) int { return rank(a) - rank(b) })
	}
	return eligibleAddrs(ranked), nil
}

// SwitchoverCandidates returns the replicas of a master that an operator may promote, best first.
// Those that could keep no member of the in-sync set come last.
func (mm *Manager) SwitchoverCandidates(ctx context.Context, name string) ([]raftfsm.Addr, error) {
	x, err := mm.Explainer.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
	return eligibleAddrs(x.GetPlannedCandidates(), candidates.RejectNoMember), err
}

// eligibleAddrs returns the addresses of the candidates that could be promoted, in the same order.
// It includes the candidates with an ignored rejection.
func eligibleAddrs(ranked []*sentinelv1.Candidate, ignored ...string) (out []raftfsm.Addr) {
	for _, c := range ranked {
		if r := c.GetRejection(); r == "" || r == candidates.RejectOutranked || slices.Contains(ignored, r) {
			out = append(out, raftfsm.Addr{Host: c.GetAddress().GetHost(), Port: uint16(c.GetAddress().GetPort())})
		}
	}
	return out
}
