// Package policy decides whether an operator's request is safe to carry out. Each rule is a pure
// function that returns nil or the API error that refuses the request.
package policy

import (
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckManualFailover refuses to fail over a master that is not objectively down, unless force is
// set. If only one node cannot reach the master, clients may still be writing to it, and a failover
// would lose those writes.
func CheckManualFailover(m *raftfsm.Master, force bool) error {
	if force || m.IsODown() {
		return nil
	}
	return apierror.New(
		codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY,
		"master %s at %s is not objectively down; use a switchover to move it without losing writes, or force a failover, which may lose writes",
		m.Name,
		m.Address,
	)
}

// CheckRemoveNode refuses to remove the only voter. Unless force is set, it also refuses if fewer
// voters would remain than the quorum of some master.
func CheckRemoveNode(st *raftfsm.State, id string, force bool) error {
	if st.IsVoter(id) && st.Voters() == 1 {
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
			"node %s is the only voter and cannot be removed", st.NodeName(id))
	}
	if masters := st.MastersNeedingVoter(id); len(masters) > 0 && !force {
		return apierror.New(
			codes.FailedPrecondition,
			sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
			"%s would remain after removing node %s, which is below the failover quorum of these masters: %s; nothing was changed. "+
				"Lower their quorum or add a voter first, or force the removal",
			text.Count(st.Voters()-1, "voter"),
			st.NodeName(id),
			text.JoinFirstFew(masters, ", "),
		)
	}
	return nil
}

// CheckDrainNode refuses to drain the member with the given Raft ID unless another voter is
// reachable and not drained.
func CheckDrainNode(st *raftfsm.State, id string, reachable func(id string) bool) error {
	canLead := func(v raftfsm.Server) bool {
		return v.Voter && v.ID != id && !st.Drained(v.ID) && reachable(v.ID)
	}
	if slices.ContainsFunc(st.Servers(), canLead) {
		return nil
	}
	return apierror.New(
		codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
		"no voter other than node %s is reachable and able to become the leader; nothing was changed. Start or undrain another node first",
		st.NodeName(id),
	)
}

// DrainedWithZone returns the refusal to let a member of a drained zone lead.
func DrainedWithZone(st *raftfsm.State, raftID string) error {
	zone := st.NodeZone(raftID)
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
		"node %s stays drained, because its zone %s is drained; nothing was changed. "+
			"First run: sentinelctl zone undrain %s", st.NodeName(raftID), zone, zone)
}

// CheckNotLastReplica refuses to take the instance at a out of service if it is the only promotable
// replica of m. An instance that is not promotable is never refused.
func CheckNotLastReplica(m *raftfsm.Master, a raftfsm.Addr, promotable []raftfsm.Addr) error {
	if len(promotable) == 0 || slices.ContainsFunc(promotable, func(x raftfsm.Addr) bool { return x != a }) {
		return nil
	}
	return apierror.New(
		codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_LAST_REPLICA,
		"%s is the last healthy replica of %s, so no replica would be eligible for promotion without it; see sentinelctl explain %s",
		a,
		m.Name,
		text.Args(m.Name),
	)
}

// CheckForget refuses to forget the last member of the in-sync set in strict mode. It allows that if
// the master is down or has restarted, because clients then get no replies anyway, and forgetting
// the members is a way to recover. observedRunID is the run ID from this node's latest probe of the
// master, or "". It shows a restart before the state does.
func CheckForget(m *raftfsm.Master, a raftfsm.Addr, observedRunID string) error {
	if !m.IsLastStrictMember(a) {
		return nil
	}
	master, _ := m.Instance(m.Address)
	restarted := master.RunID != m.Sync.MasterRunID || observedRunID != "" && observedRunID != m.Sync.MasterRunID
	if restarted || m.IsODown() {
		return nil
	}
	alternative := ", or first run: sentinelctl set " + text.Args(m.Name, raftfsm.SyncOption+"="+raftfsm.SyncOn)
	if m.MayBeStale() {
		alternative = ""
	}
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_LAST_REPLICA,
		"%s is the last member of the in-sync set of %s, and with %s strict no client would get a reply without it; "+
			"nothing was changed. Wait until another replica is in sync%s",
		a, m.Name, raftfsm.SyncOption, alternative)
}

// CheckDiscard refuses to discard a quarantine if the request names another master or generation,
// if the instance is not quarantined, or if the master is down. In the last case the quarantined
// instance may have the only copy of the data.
func CheckDiscard(
	m *raftfsm.Master,
	status sentinelv1.MasterStatus,
	in raftfsm.Instance,
	req *sentinelv1.DiscardQuarantineRequest,
) error {
	switch {
	case req.GetName() != m.Name:
		return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
			"%s belongs to master %s, not to %s; nothing was changed", in.Addr, m.Name, apierror.Echo(req.GetName()))
	case in.Quarantine == nil:
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_QUARANTINED,
			"%s of master %s is not quarantined; nothing was changed", in.Addr, m.Name)
	case req.GetExpectedGeneration() != 0 && req.GetExpectedGeneration() != m.Generation:
		return apierror.New(
			codes.Aborted,
			sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
			"master %s has changed in the meantime, so %s stays quarantined; check sentinelctl status and repeat the command",
			m.Name,
			in.Addr,
		)
	case status == sentinelv1.MasterStatus_MASTER_STATUS_SDOWN, status == sentinelv1.MasterStatus_MASTER_STATUS_ODOWN:
		return apierror.New(
			codes.FailedPrecondition,
			sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN,
			"master %s is down, so %s may have the only copy of the data; nothing was changed. Restore the master first: sentinelctl explain %s",
			m.Name,
			in.Addr,
			text.Args(m.Name),
		)
	}
	return nil
}
