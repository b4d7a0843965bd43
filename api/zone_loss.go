package api

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// zoneLossReadTime is how long a prediction may spend on reading instances. The remaining groups are
	// judged by their latest observations.
	zoneLossReadTime = time.Second
	// maxParallelPredictions limits the groups that are read at the same time.
	maxParallelPredictions = 32
)

// ExplainZoneLoss predicts what would happen if all nodes and instances in a zone failed now.
func (s *zoneService) ExplainZoneLoss(
	ctx context.Context,
	req *sentinelv1.ExplainZoneLossRequest,
) (*sentinelv1.ExplainZoneLossResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	zone := req.GetZone()
	if err := requireZone(st, zone); err != nil {
		return nil, err
	}
	masters, err := MastersNamed(st, req.GetNames())
	if err != nil {
		return nil, err
	}
	losses := s.predictGroups(ctx, st, masters, zone)
	resp := &sentinelv1.ExplainZoneLossResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Zone: zone, Voters: uint32(st.Voters()),
		Warnings: append(unknownZoneWarnings(st, masters, zone), writeLimitWarnings(masters, losses)...),
	}
	for i, m := range masters {
		resp.Masters = append(resp.Masters, zoneLossMessage(m, losses[i]))
	}
	var reachable []string
	if status := s.node.Status(); status.Role == RoleLeader {
		reachable = status.Heard
	} else {
		resp.Warnings = append(resp.Warnings, "this node is not the leader, so it assumes that all other nodes are up")
	}
	left := failover.ReachableVoters(st, "", "", failover.NodesOutside(st, reachable, zone))
	resp.VotersLeft, resp.Majority = uint32(left), left > st.Voters()/2
	resp.Survives = resp.GetMajority()
	for _, m := range resp.GetMasters() {
		resp.Survives = resp.GetSurvives() && m.GetSurvives()
	}
	return resp, nil
}

// predictGroups returns the outcome of the loss of a zone for each of the masters, in the same order.
func (s *zoneService) predictGroups(
	ctx context.Context,
	st *raftfsm.State,
	masters []*raftfsm.Master,
	zone string,
) []ZoneLoss {
	ctx, cancel := context.WithTimeout(ctx, zoneLossReadTime)
	defer cancel()
	out := make([]ZoneLoss, len(masters))
	var each errgroup.Group
	each.SetLimit(maxParallelPredictions)
	for i, m := range masters {
		each.Go(func() error {
			out[i] = s.failovers.WithoutZone(ctx, st, m, zone)
			return nil
		})
	}
	_ = each.Wait() // The goroutines return no errors.
	return out
}

func zoneLossMessage(m *raftfsm.Master, loss ZoneLoss) *sentinelv1.MasterAfterZoneLoss {
	return &sentinelv1.MasterAfterZoneLoss{
		Name: m.Name, Address: addressMessage(m.Address), Zone: m.Zone(), Survives: len(loss.Blockers) == 0,
		Promoted: addressMessage(loss.Promoted), PromotedZone: m.ZoneOf(loss.Promoted),
		Quorum: uint32(m.Options.Quorum), QuorumReachable: loss.Quorum.QuorumOK,
		Blockers: blockerMessages(loss.Blockers),
	}
}

// writeLimitWarnings names the masters whose survival depends on the value of min-replicas-to-write.
func writeLimitWarnings(masters []*raftfsm.Master, losses []ZoneLoss) []string {
	var names []string
	for i, m := range masters {
		if losses[i].MayRejectWrites {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"min-replicas-to-write is set for " + text.JoinFirstFew(names, ", ") +
		", and this prediction assumes that it is 1. A master with fewer replicas left than its setting rejects " +
		"all writes (NOREPLICAS). Check the value with CONFIG GET min-replicas-to-write"}
}

// unknownZoneWarnings names the voters and instances that a prediction assumes to be outside the zone.
func unknownZoneWarnings(st *raftfsm.State, masters []*raftfsm.Master, zone string) (warnings []string) {
	var voters, instances []string
	for _, v := range st.Servers() {
		if v.Voter && st.NodeZone(v.ID) == "" {
			voters = append(voters, st.NodeName(v.ID))
		}
	}
	for _, m := range masters {
		instances = append(instances, m.WithoutZone()...)
	}
	assumed := " without a zone are assumed to be outside zone " + zone + ": "
	if len(voters) > 0 {
		warnings = append(warnings, "voters"+assumed+text.JoinFirstFew(voters, ", "))
	}
	if len(instances) > 0 {
		warnings = append(warnings, "instances"+assumed+text.JoinFirstFew(instances, ", "))
	}
	return warnings
}
