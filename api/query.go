package api

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/failover"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// namedFailover is a failover with the name of its master.
type namedFailover struct {
	master string
	f      *raftfsm.Failover
}

// ListFailovers returns a page of running and finished failovers, newest first. The request can
// filter them by master and operation ID. An unknown master is an error.
func (s *adminService) ListFailovers(
	ctx context.Context,
	req *sentinelv1.ListFailoversRequest,
) (*sentinelv1.ListFailoversResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	if _, ok := st.Master(req.GetName()); !ok && req.GetName() != "" {
		return nil, masterNotFound(req.GetName())
	}
	v := s.reader.view(st)
	failovers, more, err := paginate(slices.Values(findFailovers(st, req.GetName(), req.GetOperationId())),
		req.GetPageSize(), req.GetPageToken(), "failovers",
		func(r namedFailover, last string) bool {
			n, err := strconv.ParseUint(last, 10, 64)
			return err == nil && r.f.Epoch < n
		},
		func(r namedFailover) string { return strconv.FormatUint(r.f.Epoch, 10) },
		func(r namedFailover) *sentinelv1.Failover { return v.failover(r.master, r.f) })
	if err != nil {
		return nil, err
	}
	return &sentinelv1.ListFailoversResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Failovers: failovers, NextPageToken: more,
	}, nil
}

// findFailovers returns the running and finished failovers of a master that have the given
// operation ID. An empty master or operation matches all. The result is sorted by epoch, newest
// first.
func findFailovers(st *raftfsm.State, master, operation string) []namedFailover {
	masters := st.Masters()
	if master != "" {
		masters = oneMaster(st, master)
	}
	var out []namedFailover
	for m := range masters {
		all := slices.Clone(m.History)
		if m.Failover != nil {
			all = append(all, m.Failover)
		}
		for _, f := range all {
			if operation == "" || f.OperationID == operation {
				out = append(out, namedFailover{m.Name, f})
			}
		}
	}
	slices.SortFunc(out, func(a, b namedFailover) int { return cmp.Compare(b.f.Epoch, a.f.Epoch) })
	return out
}

// MastersNamed returns the named masters in name order and without duplicates, or all masters if
// names is empty. If a name is unknown, it returns the known masters and an error for the first
// unknown name.
func MastersNamed(st *raftfsm.State, names []string) ([]*raftfsm.Master, error) {
	if len(names) == 0 {
		return slices.Collect(st.Masters()), nil
	}
	var out []*raftfsm.Master
	var missing error
	for _, name := range names {
		if m, ok := st.Master(name); ok {
			out = append(out, m)
		} else if missing == nil {
			missing = masterNotFound(name)
		}
	}
	slices.SortFunc(out, func(a, b *raftfsm.Master) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Compact(out), missing
}

// oneMaster returns a sequence with the named master, or an empty sequence if there is none.
func oneMaster(st *raftfsm.State, name string) iter.Seq[*raftfsm.Master] {
	return func(yield func(*raftfsm.Master) bool) {
		if m, ok := st.Master(name); ok {
			yield(m)
		}
	}
}

// CheckQuorum reports whether a failover would succeed, and counts the voters that could agree to
// the failover. With LOCAL consistency a follower can only estimate the count: a majority if it has
// contact with the leader, and otherwise only itself.
func (s *adminService) CheckQuorum(
	ctx context.Context,
	req *sentinelv1.CheckQuorumRequest,
) (*sentinelv1.CheckQuorumResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	m, ok := st.Master(req.GetName())
	if !ok {
		return nil, masterNotFound(req.GetName())
	}
	ready := s.failovers.Ready(st, m)
	if req.GetNodesOnly() {
		ready = ready.NodesOnly()
	}
	check := ready.Quorum
	ok, text := ready.CheckQuorum()
	return &sentinelv1.CheckQuorumResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Ok: ok, Usable: uint32(check.Usable),
		Voters: uint32(check.Voters), Quorum: uint32(check.Quorum), QuorumReachable: check.QuorumOK,
		MajorityReachable: check.MajorityOK, Message: text, Blockers: message.Blockers(ready.Blockers),
	}, nil
}

// CheckFailovers returns the failover blockers and warnings of the named masters, or of all
// masters. Masters that have neither are omitted, and unknown names are ignored.
func (s *adminService) CheckFailovers(
	ctx context.Context,
	req *sentinelv1.CheckFailoversRequest,
) (*sentinelv1.CheckFailoversResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	status := s.node.Status()
	out := &sentinelv1.CheckFailoversResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, NodeId: status.NodeID,
		FromLeader: status.Role == RoleLeader,
	}
	masters, _ := MastersNamed(st, req.GetNames()) // Unknown names are ignored.
	for _, m := range masters {
		if r := s.failovers.Ready(st, m); len(r.Blockers)+len(r.Warnings) > 0 {
			out.Masters = append(out.Masters, &sentinelv1.FailoverCheck{
				Name: m.Name, Blockers: message.Blockers(r.Blockers), Warnings: message.Blockers(r.Warnings),
			})
		}
	}
	return out, nil
}

// ExplainMaster reports what a failover and a switchover of a master would do now, and what blocks
// them. It may query the instances, but changes nothing.
func (s *adminService) ExplainMaster(
	ctx context.Context,
	req *sentinelv1.ExplainMasterRequest,
) (*sentinelv1.ExplainMasterResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	m, ok := st.Master(req.GetName())
	if !ok {
		return nil, masterNotFound(req.GetName())
	}
	x, err := s.failovers.Explain(ctx, st, m)
	if err != nil {
		return nil, s.errs.readError(err)
	}
	var needed []*sentinelv1.Address
	if m.Fence != nil {
		for _, a := range m.Fence.Replicas {
			needed = append(needed, message.Address(a))
		}
	}
	status := s.node.Status()
	if err := s.checker.CheckFailover(ctx, m); err != nil {
		x.Switchover = append(x.Switchover, Blocker{Code: "sentinels_active", Detail: err.Text})
	}
	if fault := s.reader.view(st).observe(m.Address).Fault; fault != "" {
		x.Warnings = append(x.Warnings,
			Blocker{
				Code: failover.BlockMasterUnseen,
				Detail: fmt.Sprintf("master %s does not return a valid reply to node %s: %s", m.Address,
					status.NodeID, fault),
			})
	}
	if x.Planned.OK {
		x.Warnings = append(x.Warnings, s.starter.successorWarnings(ctx, m, x.Planned.Best)...)
	}
	return &sentinelv1.ExplainMasterResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, CanFailover: len(x.Failover) == 0,
		Winner:     message.Address(x.Choice.Best),
		Candidates: predictedCandidates(m, x, x.Choice.Candidates), Obstacles: blockerDetails(x.Failover),
		NodeId:     status.NodeID,
		FromLeader: status.Role == RoleLeader, CanSwitchover: len(x.Switchover) == 0,
		FailoverBlockers: message.Blockers(x.Failover), SwitchoverBlockers: message.Blockers(x.Switchover),
		PredictedLossKind: sentinelv1.LossKind(x.Loss.Kind), PredictedLossBytes: lossBytes(x.Loss),
		MasterAgeMs:       x.MasterAgeMs,
		PlannedWinner:     message.Address(x.Planned.Best),
		PlannedCandidates: predictedCandidates(m, x, x.Planned.Candidates),
		Warnings:          message.Blockers(x.Warnings),
		WritesNeed:        needed, Zone: m.Zone(), HomeZone: m.Options.HomeZone,
		SyncSet: syncSetMessage(m, s.reader.view(st).unsuitability),
	}, nil
}

// predictedCandidates converts candidates of the prediction x for m, and adds the fields of predictions.
func predictedCandidates(m *raftfsm.Master, x Explanation, candidates []raftfsm.Candidate) []*sentinelv1.Candidate {
	out := candidateMessages(candidates)
	for i, c := range candidates {
		out[i].Zone, out[i].Saving = m.ZoneOf(c.Addr), slices.Contains(x.Saving, c.Addr)
		for _, h := range x.Harms[c.Addr] {
			out[i].Harms = append(out[i].Harms, &sentinelv1.Harm{Code: h.Code, Detail: h.Detail})
		}
	}
	return out
}

// blockerDetails returns the human-readable texts of failover blockers or warnings, without their
// codes.
func blockerDetails(in []Blocker) []string {
	var out []string
	for _, b := range in {
		out = append(out, b.Detail)
	}
	return out
}
