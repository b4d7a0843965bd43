package api

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/drain"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// DrainZone marks a zone as drained, waits for leadership to leave it, and then drains its instances
// as DrainHost does. The mark comes first, so that no failback undoes a switchover.
func (s *zoneService) DrainZone(
	req *sentinelv1.DrainZoneRequest,
	stream grpc.ServerStreamingServer[sentinelv1.DrainZoneResponse],
) error {
	terms := &sentinelv1.DrainHostRequest{
		Reason: req.GetReason(), ValidateOnly: req.GetValidateOnly(), RequestId: req.GetRequestId(),
		MaxWaitMs: req.GetMaxWaitMs(),
	}
	if err := validateDrainRequest(terms); err != nil {
		return err
	}
	ctx, zone := stream.Context(), drain.Zone(req.GetZone())
	out, warnings, err := s.commitZoneDrain(ctx, req)
	if err != nil {
		return err
	}
	first := &sentinelv1.DrainZoneResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed, Warnings: warnings,
	}
	s.awaitZoneHandover(ctx, out.st, req, first)
	if err := stream.Send(first); err != nil {
		return err
	}
	d := &drain.Drain{Cluster: zoneDrainSteps{s.drainSteps, req.GetZone()}, Request: terms, Scope: zone}
	return streamDrain(ctx, s.node, d, groupsIn(out.st, zone), func(result *sentinelv1.DrainHostResponse) error {
		return stream.Send(&sentinelv1.DrainZoneResponse{
			ClusterId: result.GetClusterId(), Revision: result.GetRevision(), Changed: result.GetChanged(),
			Instance: result,
		})
	})
}

// commitZoneDrain marks a zone as drained, and returns warnings about stopping it.
func (s *zoneService) commitZoneDrain(
	ctx context.Context,
	req *sentinelv1.DrainZoneRequest,
) (commitResult, []string, error) {
	ctx, cancel := withCallDeadline(ctx)
	defer cancel()
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return commitResult{}, nil, err
	}
	if err := requireZone(base, req.GetZone()); err != nil {
		return commitResult{}, nil, err
	}
	contacts := s.cluster.leaderContacts(ctx, sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE)
	if len(contacts) == 0 {
		return commitResult{}, nil, apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"the leader did not report which nodes are reachable; nothing was changed. Try again")
	}
	reachable := func(id string) bool { return contacts[id].Reachable }
	zone := drain.Zone(req.GetZone())
	begin := &raftlogv1.DrainZone{Zone: req.GetZone(), Reason: req.GetReason()}
	out, err := s.committer.commit(ctx, base, change{
		command:      &raftlogv1.Command{Op: &raftlogv1.Command_DrainZone{DrainZone: begin}},
		validateOnly: req.GetValidateOnly(),
		preflight:    func(_ context.Context, st *raftfsm.State) error { return zone.CheckLeadership(st, reachable) },
	})
	if err != nil {
		return out, nil, err
	}
	s.committer.logChange(ctx, "drain of zone "+req.GetZone(), "", out, req.GetValidateOnly())
	return out, slices.Concat(zone.VoterWarnings(base, reachable), zone.InstanceWarnings(base)), nil
}

// awaitZoneHandover waits up to handoverTimeout for a leader outside the zone, except in a dry run.
// It adds the zone's nodes and the leader to resp.
func (s *zoneService) awaitZoneHandover(
	ctx context.Context,
	st *raftfsm.State,
	req *sentinelv1.DrainZoneRequest,
	resp *sentinelv1.DrainZoneResponse,
) {
	var drained []string
	for n := range st.Nodes() {
		if n.Zone == req.GetZone() {
			drained = append(drained, n.RaftID)
			resp.NodeIds = append(resp.NodeIds, n.NodeID)
		}
	}
	if req.GetValidateOnly() {
		return
	}
	s.cluster.awaitHandover(ctx, drained...)
	leader := s.node.Status().LeaderID
	if leader != "" {
		resp.LeaderNodeId = st.NodeName(leader)
	}
	if leader == "" || slices.Contains(drained, leader) {
		resp.Warnings = append(resp.Warnings,
			"no node outside the zone has become the leader yet. Before you stop the zone, check sentinelctl nodes")
	}
}

// zoneDrainSteps implements [drain.Cluster] for the drain of a zone.
type zoneDrainSteps struct {
	*drainSteps

	zone string
}

// Group also returns the replicas that only an operator may promote, if the master must leave the zone.
// Those that could keep no member of the in-sync set come last, so that a drain without a better
// replica reports why their switchover is refused.
func (d zoneDrainSteps) Group(ctx context.Context, name string) (*raftfsm.Master, []raftfsm.Addr, error) {
	m, promotable, err := d.drainSteps.Group(ctx, name)
	if err != nil || m == nil || m.Zone() != d.zone || m.Options.CrossZoneFailover != raftfsm.CrossZoneManual {
		return m, promotable, err
	}
	err = d.retry(ctx, func(ctx context.Context) error {
		x, err := d.maintenance.adminClient.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
		promotable = eligibleAddrs(x.GetPlannedCandidates(), candidates.RejectNoMember)
		return err
	})
	return m, promotable, err
}

// ExtendMaintenance starts a maintenance that UndrainZone will end. It does not change an existing
// maintenance.
func (d zoneDrainSteps) ExtendMaintenance(
	ctx context.Context,
	req *sentinelv1.StartMaintenanceRequest,
) (out *sentinelv1.StartMaintenanceResponse, err error) {
	terms := maintenanceTerms{reason: req.GetReason()}
	if terms.reason == "" {
		terms.reason = "zone " + d.zone + " is drained"
	}
	if !req.GetValidateOnly() { // A dry run has not drained the zone, so the zone would be refused.
		terms.zone = d.zone
	}
	err = d.retry(ctx, func(ctx context.Context) (err error) {
		out, err = d.maintenance.start(ctx, req, terms, keepExisting)
		return err
	})
	return out, err
}

// UndrainZone ends the drain of a zone and the maintenance that it began, in one log entry.
func (s *zoneService) UndrainZone(
	ctx context.Context,
	req *sentinelv1.UndrainZoneRequest,
) (*sentinelv1.UndrainZoneResponse, error) {
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	zone := req.GetZone()
	instances := instancesDrainedWith(base, zone)
	if err := requireZone(base, zone); err != nil && len(instances) == 0 {
		return nil, err
	}
	end := &raftlogv1.DrainZone{Zone: zone, End: true}
	out, err := s.committer.commit(ctx, base, change{
		command:      &raftlogv1.Command{Op: &raftlogv1.Command_DrainZone{DrainZone: end}},
		validateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	s.committer.logChange(ctx, "end of the drain of zone "+zone, "", out, req.GetValidateOnly())
	resp := &sentinelv1.UndrainZoneResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed, Instances: instances,
	}
	for n := range base.Nodes() {
		if n.Zone == zone && base.Drained(n.RaftID) && !out.st.Drained(n.RaftID) {
			resp.NodeIds = append(resp.NodeIds, n.NodeID)
		}
	}
	return resp, nil
}

// instancesDrainedWith returns the instances whose maintenance was started by the drain of a zone.
func instancesDrainedWith(st *raftfsm.State, zone string) (instances []*sentinelv1.Address) {
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if in.Maintenance != nil && raftfsm.SameZone(in.Maintenance.Zone, zone) {
				instances = append(instances, addressMessage(in.Addr))
			}
		}
	}
	return instances
}

// drainedWithZone returns the refusal to let a member of a drained zone lead.
func drainedWithZone(st *raftfsm.State, raftID string) error {
	zone := st.NodeZone(raftID)
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
		"node %s stays drained, because its zone %s is drained; nothing was changed. "+
			"First run: sentinelctl zone undrain %s", st.NodeName(raftID), zone, zone)
}
