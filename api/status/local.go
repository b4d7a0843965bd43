package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Local returns the status that this node knows without querying other nodes, and without its
// Verdict field. checkReadiness adds whether each failover would succeed.
func (r *Reporter) Local(checkReadiness bool) *sentinelv1.GetStatusResponse {
	return r.localReport(r.Node.Status(), checkReadiness, nil).Status
}

// localReport returns the report that this node can make without querying other nodes. If
// names is not empty, only those masters are included, and unknown names are ignored.
//
// checkReadiness adds whether each failover would succeed. The leader normally checks readiness,
// because it knows which voters are reachable. Another node checks readiness only if the leader's
// result is not used.
func (r *Reporter) localReport(status doctor.NodeStatus, checkReadiness bool, names []string) Report {
	st := r.Node.State()
	masters, _ := r.MastersNamed(st, names) // Unknown names are ignored.
	out := &sentinelv1.GetStatusResponse{
		ClusterId: status.ClusterID, Revision: st.Index(), AgeMs: ContactAgeMs(status.LastContact),
		ClusterName: st.Cluster().Name,
		NodeId:      status.NodeID, RaftId: status.RaftID, Role: RoleMessage(status), LeaderRaftId: status.LeaderID,
		Term: status.Term, CommitIndex: status.CommitIndex, AppliedIndex: status.AppliedIndex,
		Members: uint32(len(st.Servers())), Voters: uint32(st.Voters()), Loading: status.Loading, Version: r.Version,
		FeatureLevel: st.FeatureLevel(), FsyncP50Ms: float64(status.FsyncP50) / float64(time.Millisecond),
		Masters: uint32(len(masters)), Epoch: st.Epoch(), Heard: status.Heard,
		UptimeMs: time.Since(r.StartedAt).Milliseconds(),
		Drained:  st.DrainedNodes(), Versions: runningVersions(st),
		Diverged: status.Integrity.Diverged, Damaged: status.Integrity.IsDamaged(),
	}
	if at := status.Integrity.VerifiedAt; !at.IsZero() {
		out.LastVerifiedMs = new(max(0, time.Since(at).Milliseconds()))
	}
	if r.Fleet != nil {
		out.InstancesProbed = uint32(r.Fleet.Probed())
	}
	if status.LeaderID != "" {
		out.LeaderNodeId = st.NodeName(status.LeaderID)
	}
	now, unjudged := time.Now(), 0
	found := doctor.CheckRaftStatus(st, status)
	for _, m := range masters {
		countMaster(out, m, OfMaster(st, m, r.observe(m.Address)))
	}
	trusted := !status.Integrity.NeedsRepair()
	if !trusted {
		masters = nil // Findings from a wrong state would contradict those of the other nodes.
	}
	if checkReadiness && trusted {
		found = append(found, doctor.CheckZones(st, r.Deployment.Platform)...)
		found = append(found, doctor.CheckStateBackup(st, now)...)
	}
	logins := r.Logins()
	found = append(found, doctor.CheckLogins(status.NodeID, logins)...)
	own, evidence := r.ownEvidence(status, logins), doctor.Evidence{Local: true}
	for _, m := range masters {
		w := doctor.MasterView{
			Now: now, State: st, Master: m, Node: status.NodeID, IsLeader: status.Role == roleLeader, Seen: r.observe,
			Platform:  r.Deployment.Platform,
			Successor: func() raftfsm.Addr { return r.Failovers.ExplainCached(st, m).Choice.Best },
		}
		if checkReadiness {
			w.Ready = new(r.Failovers.Ready(st, m))
			if slices.ContainsFunc(w.Ready.Blockers, isNoReplica) {
				out.MastersWithoutReplica++
			}
			out.Warnings = append(out.Warnings, warningsOf(m, w.Ready)...)
		}
		found = append(found, doctor.CheckMaster(w)...)
		own.Masters[m.Name], evidence.Masters = doctor.ReadMaster(w), append(evidence.Masters, m.Name)
		if o := r.observe(m.Address); !o.HasEvidence() {
			unjudged++
		}
	}
	if r.Fleet != nil && trusted {
		found = append(found, doctor.CheckProbes(status.NodeID, unjudged, len(masters), r.Fleet.WithholdReason())...)
	}
	for i := range found {
		found[i].Settling = found[i].Settling && hasRecentLeader(out)
	}
	list := &doctor.List{}
	list.Add(found)
	if r.Examiner != nil {
		list.Add(slices.DeleteFunc(slices.Clone(r.Examiner.LocalFindings()), func(f doctor.Finding) bool {
			isSubject := func(m *raftfsm.Master) bool { return m.Name == f.Subject.Master }
			return f.Subject.Master != "" && !slices.ContainsFunc(masters, isSubject)
		}))
		if status.Role == roleLeader {
			list.Add(r.Examiner.CachedFindings(masters))
		}
	}
	out.Warnings = out.GetWarnings()[:min(len(out.GetWarnings()), maxProblems)]
	setHealth(out, st, problemsOf(st, found, status.LeaderID != ""))
	evidence.Nodes = []doctor.NodeEvidence{own}
	return Report{Status: out, List: list, Evidence: evidence}
}

// observe returns this node's latest observation of an instance, or the zero value if the node does
// not probe the instance.
func (r *Reporter) observe(a raftfsm.Addr) (o detector.Observation) {
	if r.Fleet != nil {
		o, _ = r.Fleet.Observe(a)
	}
	return o
}

func isNoReplica(b failover.Blocker) bool { return b.Code == failover.BlockNoReplica }

// countMaster adds a master to the counter for its state (OK, SDOWN, ODOWN and so on), and to the
// counters of paused masters, held masters and open failovers that apply. A held master never
// counts as OK.
func countMaster(out *sentinelv1.GetStatusResponse, m *raftfsm.Master, status sentinelv1.MasterStatus) {
	switch status {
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
