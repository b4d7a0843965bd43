package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxStatusBytes limits the size of another node's status with all its findings.
const maxStatusBytes = 64 << 20

// statusReporter builds this node's status and merges it with those of the other members.
type statusReporter struct {
	node      Node
	failovers Failovers
	fleet     Fleet
	version   string
	reader    *stateReader
	forwarder *forwarder
	// examiner is nil unless [Server.SetExaminer] was called.
	examiner   Examiner
	deployment doctor.Deployment
}

// GetStatus returns this node's status. Unless the consistency is LOCAL, it includes the problems
// that the leader and the other members report. It never fails, even without a leader.
func (s *clusterService) GetStatus(
	ctx context.Context,
	req *sentinelv1.GetStatusRequest,
) (*sentinelv1.GetStatusResponse, error) {
	out, list := s.reporter.Findings(ctx, req)
	// PruneAndSort drops findings whose cause is also listed. A node that requests all findings
	// needs those too, because it may check the cause again and find it resolved.
	if !req.GetAllFindings() || !isForwarded(ctx) {
		list.PruneAndSort()
	}
	if !req.GetAllFindings() {
		list.Truncate()
	}
	if isForwarded(ctx) && s.node.State().FeatureLevel() < raftfsm.TypedReasonsLevel {
		list.UseFrozenEffects()
	}
	if !isForwarded(ctx) {
		s.reporter.deployment.Adapt(s.node.State(), list.Findings)
	}
	out.Verdict = verdictMessage(list, out.GetHealthy())
	return out, nil
}

// Findings returns the status without its Verdict field, and the unsorted findings for that field.
// Unless the consistency is LOCAL, it queries the other members and merges their findings with this
// node's.
func (r *statusReporter) Findings(
	ctx context.Context,
	req *sentinelv1.GetStatusRequest,
) (*sentinelv1.GetStatusResponse, *doctor.List) {
	here := r.node.Status()
	leads := here.Role == RoleLeader
	local := req.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL
	out, list := r.localStatus(leads || !isForwarded(ctx) && (local || here.LeaderID == ""), req.GetNames())
	if !isForwarded(ctx) {
		list.Add(doctor.CheckLeader(here))
	}
	if local {
		out.Local, list.Partial = !leads, !leads
		return out, list
	}
	query := &sentinelv1.GetStatusRequest{
		Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, Names: req.GetNames(), AllFindings: req.GetAllFindings(),
	}
	st, leader := r.node.State(), out
	var wg sync.WaitGroup
	if !leads {
		wg.Go(func() { leader = r.leaderStatus(ctx, query) })
	}
	statuses, unreachable := r.memberStatuses(ctx, st, query)
	wg.Wait()
	delete(unreachable, leader.GetRaftId())
	switch {
	case leads || leader == nil:
	case leader.GetVerdict() == nil: // The leader runs v0.10.0 or older.
		_, list = r.localStatus(true, req.GetNames())
		list.Partial = true
		list.Add(findingsFromStatus(leader).Findings)
	default:
		// The leader's findings come first, because they explain why a master that is down is not
		// replaced.
		own := list.Findings
		list = findingsFromStatus(leader)
		list.Add(own)
	}
	all := problemList{st: st, hasLeader: hasRecentLeader(out)}
	all.add(sentinelv1.ProblemsOf(leader)...)
	all.add(out.GetProblemDetails()...)
	for _, v := range st.Servers() {
		if v.ID != leader.GetRaftId() {
			all.add(sentinelv1.ProblemsOf(statuses[v.ID])...)
			list.Add(findingsFromStatus(statuses[v.ID]).Findings)
		}
	}
	out.Local, out.Heard = leader == nil, leader.GetHeard()
	out.Warnings, out.MastersWithoutReplica = leader.GetWarnings(), leader.GetMastersWithoutReplica()
	unanswered := doctor.CheckResponses(doctor.Responses{
		State: st, Asker: here, Leader: leader != nil, Heard: out.GetHeard(), Silent: unreachable,
		Findings: list.Findings,
	})
	list.Add(unanswered)
	all.addFindings(unanswered)
	all.writeTo(out)
	out.Healthy = out.GetHealthy() && leader != nil
	return out, list
}

// leaderStatus returns the leader's status, or nil if no leader responds in time.
func (r *statusReporter) leaderStatus(
	ctx context.Context,
	query *sentinelv1.GetStatusRequest,
) *sentinelv1.GetStatusResponse {
	return queryLeader(ctx,
		r.forwarder, func(ctx context.Context, leader sentinelv1.ClusterServiceClient) *sentinelv1.GetStatusResponse {
			out, err := leader.GetStatus(ctx, query, grpc.MaxCallRecvMsgSize(maxStatusBytes))
			if err != nil || out.GetRole() != sentinelv1.NodeRole_NODE_ROLE_LEADER {
				return nil
			}
			return out
		})
}

// localStatus returns the status and findings that this node knows without querying other nodes. If
// names is not empty, only those masters are included, and unknown names are ignored.
//
// checkReadiness adds whether each failover would succeed. The leader normally checks readiness,
// because it knows which voters are reachable. Another node checks readiness only if the leader's
// result is not used.
func (r *statusReporter) localStatus(
	checkReadiness bool,
	names []string,
) (*sentinelv1.GetStatusResponse, *doctor.List) {
	st, status := r.node.State(), r.node.Status()
	masters, _ := MastersNamed(st, names) // Unknown names are ignored.
	out := &sentinelv1.GetStatusResponse{
		ClusterId: status.ClusterID, Revision: st.Index(), AgeMs: contactAgeMs(status.LastContact),
		ClusterName: st.Cluster().Name,
		NodeId:      status.NodeID, RaftId: status.RaftID, Role: RoleMessage(status), LeaderRaftId: status.LeaderID,
		Term: status.Term, CommitIndex: status.CommitIndex, AppliedIndex: status.AppliedIndex,
		Members: uint32(len(st.Servers())), Voters: uint32(st.Voters()), Loading: status.Loading, Version: r.version,
		FeatureLevel: st.FeatureLevel(), FsyncP50Ms: float64(status.FsyncP50) / float64(time.Millisecond),
		Masters: uint32(len(masters)), Epoch: st.Epoch(), Heard: status.Heard,
		UptimeMs: time.Since(r.reader.createdAt).Milliseconds(),
		Drained:  st.DrainedNodes(), Versions: runningVersions(st),
	}
	if r.fleet != nil {
		out.InstancesProbed = uint32(r.fleet.Probed())
	}
	if status.LeaderID != "" {
		out.LeaderNodeId = st.NodeName(status.LeaderID)
	}
	v, unjudged := r.reader.view(st), 0
	found := doctor.CheckRaftStatus(st, status)
	if checkReadiness {
		found = append(found, doctor.CheckZones(st, r.deployment.Platform)...)
	}
	for _, m := range masters {
		countMaster(out, v, m)
		w := doctor.MasterView{
			Now: v.now, State: st, Master: m, Node: status.NodeID, IsLeader: status.Role == RoleLeader, Seen: v.observe,
			Platform:  r.deployment.Platform,
			Successor: func() raftfsm.Addr { return r.failovers.ExplainCached(st, m).Choice.Best },
		}
		if checkReadiness {
			w.Ready = new(r.failovers.Ready(st, m))
			countReadiness(out, m, *w.Ready)
		}
		found = append(found, doctor.CheckMaster(w)...)
		if o := v.observe(m.Address); !o.HasEvidence() {
			unjudged++
		}
	}
	if r.fleet != nil {
		found = append(found, doctor.CheckProbes(status.NodeID, unjudged, len(masters), r.fleet.WithholdReason())...)
	}
	all := problemList{st: st, hasLeader: hasRecentLeader(out)}
	for i := range found {
		found[i].Settling = found[i].Settling && all.hasLeader
	}
	all.addFindings(found)
	all.writeTo(out)
	list := &doctor.List{}
	list.Add(found)
	if r.examiner != nil {
		list.Add(r.examiner.LocalFindings())
		if status.Role == RoleLeader {
			list.Add(r.examiner.CachedFindings(masters))
		}
	}
	return out, list
}

// countReadiness adds a master's failover warnings to a status, and counts the master if it has no
// replica. Neither makes the cluster unhealthy. It omits the warning that writes are refused, and
// any warnings beyond maxProblems.
func countReadiness(out *sentinelv1.GetStatusResponse, m *raftfsm.Master, ready Readiness) {
	if slices.ContainsFunc(ready.Blockers, func(b Blocker) bool { return b.Code == failover.BlockNoReplica }) {
		out.MastersWithoutReplica++
	}
	for _, b := range ready.Warnings {
		if b.Code != failover.BlockWritesRefused && len(out.GetWarnings()) < maxProblems {
			out.Warnings = append(out.Warnings, fmt.Sprintf("master %s: %s", m.Name, b.Detail))
		}
	}
}

// countMaster adds a master to the counter for its state (OK, SDOWN, ODOWN and so on), and to the
// counters of paused masters, held masters and open failovers that apply. A held master never
// counts as OK.
func countMaster(out *sentinelv1.GetStatusResponse, v view, m *raftfsm.Master) {
	switch v.status(m) {
	case sentinelv1.MasterStatus_MASTER_STATUS_ODOWN:
		out.MastersOdown++
	case sentinelv1.MasterStatus_MASTER_STATUS_SDOWN:
		out.MastersSdown++
	case sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED:
		out.MastersAuthRejected++
	case sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN:
		out.MastersUnknown++
	case sentinelv1.MasterStatus_MASTER_STATUS_OK, sentinelv1.MasterStatus_MASTER_STATUS_UNSPECIFIED:
		if m.Hold == nil {
			out.MastersOk++
		}
	}
	if m.Pause != nil {
		out.MastersPaused++
	}
	if m.Hold != nil {
		out.MastersHeld++
	}
	if m.Failover != nil {
		out.FailoversOpen++
	}
}

// runningVersions groups the members by their registered version, sorted by feature level and
// version.
func runningVersions(st *raftfsm.State) []*sentinelv1.RunningVersion {
	var out []*sentinelv1.RunningVersion
	for _, v := range st.Servers() {
		n, registered := st.Node(v.ID)
		if !registered {
			continue
		}
		at, found := slices.BinarySearchFunc(out, n, func(r *sentinelv1.RunningVersion, n *raftfsm.Node) int {
			return cmp.Or(cmp.Compare(r.GetFeatureLevel(), n.MaxLevel), cmp.Compare(r.GetVersion(), n.Version))
		})
		if !found {
			out = slices.Insert(out, at, &sentinelv1.RunningVersion{Version: n.Version, FeatureLevel: n.MaxLevel})
		}
		out[at].NodeIds = append(out[at].NodeIds, n.NodeID)
	}
	return out
}

// memberStatuses queries the other members. It returns the statuses of those that responded in
// time, and the reason for each of the others. Both maps are keyed by Raft ID, and are empty for a
// forwarded request.
func (r *statusReporter) memberStatuses(
	ctx context.Context, st *raftfsm.State, query *sentinelv1.GetStatusRequest,
) (statuses map[string]*sentinelv1.GetStatusResponse, unreachable map[string]string) {
	statuses, unreachable = map[string]*sentinelv1.GetStatusResponse{}, map[string]string{}
	var mu sync.Mutex
	errs := r.forwarder.callOtherMembers(ctx, st,
		memberStatusTimeout, func(ctx context.Context, n *raftfsm.Node, conn *grpc.ClientConn) error {
			member, err := sentinelv1.NewClusterServiceClient(conn).GetStatus(ctx, query,
				grpc.MaxCallRecvMsgSize(maxStatusBytes))
			if err == nil && member.GetRaftId() == n.RaftID {
				mu.Lock()
				defer mu.Unlock()
				statuses[n.RaftID] = member
			}
			return err
		})
	for n := range st.Nodes() {
		switch err, asked := errs[n.NodeID]; {
		case !asked || statuses[n.RaftID] != nil || n.RaftID == r.node.Status().RaftID:
		case err != nil:
			unreachable[n.RaftID] = DescribeCallError(err, memberStatusTimeout)
		default:
			unreachable[n.RaftID] = "a different node is running at its address"
		}
	}
	return statuses, unreachable
}
