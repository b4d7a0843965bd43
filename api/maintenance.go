package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maintenanceManager puts instances into maintenance mode and takes them out of it.
type maintenanceManager struct {
	reader    *stateReader
	committer *committer
	// adminClient is an in-process client, so its calls are forwarded to the leader if necessary.
	adminClient sentinelv1.AdminServiceClient
}

// StartMaintenance puts a replica into maintenance mode. It refuses the master and, unless forced,
// the last promotable replica. An existing maintenance is replaced unless the request has
// keep_existing. A request with the same reason and expiry changes nothing, regardless of the
// caller.
func (s *adminService) StartMaintenance(
	ctx context.Context,
	req *sentinelv1.StartMaintenanceRequest,
) (*sentinelv1.StartMaintenanceResponse, error) {
	until, err := maintenanceExpiry(req.GetReason(), req.GetDurationMs())
	if err != nil {
		return nil, err
	}
	merge := replaceExisting
	if req.GetKeepExisting() {
		merge = keepExisting
	}
	return RetryStale(func() (*sentinelv1.StartMaintenanceResponse, error) {
		return s.maintenance.start(ctx, req, maintenanceTerms{reason: req.GetReason(), untilMs: until}, merge)
	})
}

// start makes one attempt to put a replica into maintenance mode on the wanted terms. If the
// replica is already in maintenance mode, merge decides the resulting reason and expiry.
//
// Unless the request is forced, start refuses the last promotable replica, and the state machine
// refuses the command if the group has changed since that check. Otherwise two concurrent requests
// could take the last two replicas.
func (mm *maintenanceManager) start(
	ctx context.Context, req *sentinelv1.StartMaintenanceRequest, wanted maintenanceTerms,
	merge func(existing, requested maintenanceTerms) maintenanceTerms,
) (*sentinelv1.StartMaintenanceResponse, error) {
	base, m, in, err := mm.reader.findInstance(ctx, req.GetInstance())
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
		existing := maintenanceTerms{p.Reason, p.UntilMs, p.Zone}
		if wanted = merge(existing, wanted); wanted == existing {
			return &sentinelv1.StartMaintenanceResponse{
				ClusterId: base.Cluster().PublicID, Revision: base.Index(), Master: mm.reader.view(base).master(m),
			}, nil
		}
	}
	order := &raftlogv1.Maintain{
		Instance: in.Addr.Proto(), Reason: wanted.reason, UntilMs: wanted.untilMs, Zone: wanted.zone,
	}
	if !req.GetForce() {
		order.ExpectedRevision = m.Revision
	}
	out, err := mm.committer.commit(ctx, base, change{
		command: &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: order}},
		master:  m.Name, validateOnly: req.GetValidateOnly(),
		preflight: func(ctx context.Context, _ *raftfsm.State) error {
			if req.GetForce() || in.Maintenance != nil {
				return nil
			}
			promotable, err := mm.promotableReplicas(ctx, m.Name)
			if err != nil {
				return err
			}
			return policy.CheckNotLastReplica(m, in.Addr, promotable)
		},
	})
	if err != nil {
		return nil, err
	}
	mm.committer.logChange(ctx, "maintenance of "+in.Addr.String(), m.Name, out, req.GetValidateOnly())
	return &sentinelv1.StartMaintenanceResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
		Master: mm.committer.masterAfter(out, m.Name),
	}, nil
}

// maintenanceTerms are the reason and the expiry time of a maintenance.
type maintenanceTerms struct {
	reason  string
	untilMs int64  // 0 means no expiry
	zone    string // the zone whose drain owns the maintenance, if any
}

func replaceExisting(_, requested maintenanceTerms) maintenanceTerms { return requested }

func keepExisting(existing, _ maintenanceTerms) maintenanceTerms { return existing }

// extendExisting keeps the existing reason and uses the later expiry time. The reason identifies
// the owner of a maintenance: roll and "host undrain --reason" end only their own.
//
// A request without a time limit takes over the maintenance of a zone drain, so that it outlasts
// that drain. One with a time limit does not, because it could expire while the zone is drained.
func extendExisting(existing, requested maintenanceTerms) maintenanceTerms {
	if existing.zone != "" && requested.untilMs == 0 {
		return requested
	}
	if existing.untilMs != 0 && (requested.untilMs == 0 || requested.untilMs > existing.untilMs) {
		existing.untilMs = requested.untilMs
	}
	return existing
}

// EndMaintenance takes an instance out of maintenance mode. If the request has a reason, a
// maintenance with a different reason is not changed.
func (s *adminService) EndMaintenance(
	ctx context.Context,
	req *sentinelv1.EndMaintenanceRequest,
) (*sentinelv1.EndMaintenanceResponse, error) {
	return RetryStale(func() (*sentinelv1.EndMaintenanceResponse, error) { return s.maintenance.end(ctx, req) })
}

// end makes one attempt at EndMaintenance.
func (mm *maintenanceManager) end(
	ctx context.Context,
	req *sentinelv1.EndMaintenanceRequest,
) (*sentinelv1.EndMaintenanceResponse, error) {
	base, m, in, err := mm.reader.findInstance(ctx, req.GetInstance())
	if err != nil {
		return nil, err
	}
	out := commitResult{st: base, index: base.Index()}
	if inMaintenanceFor(in, req.Reason) {
		end := &raftlogv1.Maintain{Instance: in.Addr.Proto(), End: true}
		out, err = mm.committer.commit(ctx, base, change{
			command: &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: end}},
			master:  m.Name, validateOnly: req.GetValidateOnly(),
		})
		if err != nil {
			return nil, err
		}
	}
	mm.committer.logChange(ctx, "end of maintenance of "+in.Addr.String(), m.Name, out, req.GetValidateOnly())
	return &sentinelv1.EndMaintenanceResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
		Master: mm.committer.masterAfter(out, m.Name),
	}, nil
}

// inMaintenanceFor reports whether an instance is in maintenance mode for a reason. A nil reason
// matches every maintenance.
func inMaintenanceFor(in raftfsm.Instance, reason *string) bool {
	return in.Maintenance != nil && (reason == nil || in.Maintenance.Reason == *reason)
}

// maintenanceExpiry validates the reason and duration of a maintenance. It returns the expiry time
// in Unix milliseconds, or 0 for no expiry.
func maintenanceExpiry(reason string, durationMs int64) (int64, error) {
	if err := checkText("reason", reason, maxReason); err != nil {
		return 0, err
	}
	switch {
	case durationMs < 0 || durationMs > maxPause.Milliseconds():
		return 0, apierror.Invalid("duration_ms: %d is not allowed; expected 1 ms to ten years, or 0 for no time limit",
			durationMs)
	case durationMs == 0:
		return 0, nil
	}
	return time.Now().UnixMilli() + durationMs, nil
}

// promotableReplicas returns the replicas of a master that the leader currently considers eligible
// for promotion, best first. If the group has zones, the order is that of a switchover, in which a
// zone outranks the offset.
func (mm *maintenanceManager) promotableReplicas(ctx context.Context, name string) ([]raftfsm.Addr, error) {
	x, err := mm.adminClient.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
	if err != nil {
		return nil, err
	}
	ranked := slices.Clone(x.GetCandidates())
	if x.GetZone() != "" || x.GetHomeZone() != "" {
		rank := func(c *sentinelv1.Candidate) int {
			return slices.IndexFunc(x.GetPlannedCandidates(), func(planned *sentinelv1.Candidate) bool {
				return proto.Equal(planned.GetAddress(), c.GetAddress())
			})
		}
		slices.SortStableFunc(ranked, func(a, b *sentinelv1.Candidate) int { return rank(a) - rank(b) })
	}
	return eligibleAddrs(ranked), nil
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
