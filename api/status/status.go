// Package status builds the response of GetStatus. It gathers this node's findings, merges them with
// those of the other members, and derives the health of the cluster from the result.
package status

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is the local Raft node.
type Node interface {
	State() *raftfsm.State
	Status() doctor.NodeStatus
	// Local returns an error if the node answers no lookups.
	Local() (*raftfsm.State, time.Duration, error)
}

// Failovers predicts a failover from this node's latest observations, without querying an instance.
type Failovers interface {
	Ready(st *raftfsm.State, m *raftfsm.Master) failover.Readiness
	ExplainCached(st *raftfsm.State, m *raftfsm.Master) failover.Explanation
}

// Fleet provides this node's observations of the instances.
type Fleet interface {
	Observe(a raftfsm.Addr) (detector.Observation, bool)
	Probed() int
	WithholdReason() string
}

// Examiner provides the cached findings of checks that are too slow to run for every request.
type Examiner interface {
	LocalFindings() []doctor.Finding
	CachedFindings(masters []*raftfsm.Master) []doctor.Finding
}

// Peers queries the other nodes for their statuses.
type Peers interface {
	// LeaderStatus returns the leader's status, or nil if no leader responds in time.
	LeaderStatus(ctx context.Context, query *sentinelv1.GetStatusRequest) *sentinelv1.GetStatusResponse
	// MemberStatuses returns the statuses of the other members that responded in time, and the
	// reason for each of the others. Both maps are keyed by Raft ID.
	MemberStatuses(
		ctx context.Context, st *raftfsm.State, query *sentinelv1.GetStatusRequest,
	) (statuses map[string]*sentinelv1.GetStatusResponse, unreachable map[string]connfault.Fault)
}

// Reporter builds this node's status and merges it with those of the other members.
type Reporter struct {
	Node      Node
	Failovers Failovers
	Peers     Peers
	// Fleet is nil on a node that does not probe. Examiner may be nil too.
	Fleet    Fleet
	Examiner Examiner
	// Logins returns the record of the logins of this node's clients.
	Logins func() doctor.LoginFacts
	// MastersNamed returns the masters that a request names. If a name is unknown, it returns the
	// known masters and an error.
	MastersNamed func(st *raftfsm.State, names []string) ([]*raftfsm.Master, error)
	Deployment   doctor.Deployment
	Version      string
	StartedAt    time.Time
}

// Status returns this node's status. Unless the consistency is LOCAL, it includes the problems that
// the leader and the other members report. forwarded is true if another node sent the request.
func (r *Reporter) Status(
	ctx context.Context,
	req *sentinelv1.GetStatusRequest,
	forwarded bool,
) *sentinelv1.GetStatusResponse {
	report := r.Collect(ctx, req, forwarded)
	out, list := report.Status, report.List
	if forwarded {
		// PruneAndSort drops findings whose cause is also listed. A node that requests all findings
		// needs those too, because it may check the cause again and find it resolved.
		if !req.GetAllFindings() {
			list.PruneAndSort()
		}
		own := report.Evidence.Nodes[0]
		addDoubts(own, list.Findings)
		out.Evidence, list.Services.Failing = evidenceMessage(own), list.FailingMasters()
	} else {
		list.Judge(report.Evidence)
		r.Explain(list, req.GetNames())
		out.Backups = backupStatuses(r.Node.State(), req.GetNames())
	}
	if !req.GetAllFindings() {
		list.Truncate()
	}
	out.Verdict = VerdictMessage(list, out.GetHealthy())
	return out
}

// Explain finds the common causes in a pruned list, and adapts its advice to this node's platform. names
// are the masters that the list covers, or empty for all.
func (r *Reporter) Explain(list *doctor.List, names []string) {
	st := r.Node.State()
	if len(names) == 0 && !r.Node.Status().Integrity.NeedsRepair() {
		list.FindCommonCauses(
			doctor.ClusterView{Now: time.Now(), State: st, Platform: r.Deployment.Platform, Seen: r.observe})
	}
	r.Deployment.Adapt(st, list.Findings)
	r.Deployment.Adapt(st, list.CommonCauses)
}

// Report is a status without its Verdict field, and the input for that field.
type Report struct {
	Status *sentinelv1.GetStatusResponse
	// List has the findings, unsorted.
	List     *doctor.List
	Evidence doctor.Evidence
}

// Collect returns this node's report. Unless the consistency is LOCAL, it queries the other members, and merges
// their findings and evidence with this node's.
func (r *Reporter) Collect(ctx context.Context, req *sentinelv1.GetStatusRequest, forwarded bool) Report {
	here := r.Node.Status()
	leads := here.Role == roleLeader
	local := req.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL
	own := r.localReport(here, leads || !forwarded && (local || here.LeaderID == ""), req.GetNames())
	out, list, evidence := own.Status, own.List, own.Evidence
	if !forwarded {
		list.Add(doctor.CheckLeader(here))
	}
	if local || here.Integrity.HasStoppedRaft() {
		out.Local, list.Partial = !leads, !leads
		return own
	}
	query := &sentinelv1.GetStatusRequest{
		Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, Names: req.GetNames(), AllFindings: req.GetAllFindings(),
	}
	st, leader := r.Node.State(), out
	var wg sync.WaitGroup
	if !leads {
		wg.Go(func() { leader = r.Peers.LeaderStatus(ctx, query) })
	}
	statuses, unreachable := r.Peers.MemberStatuses(ctx, st, query)
	wg.Wait()
	delete(unreachable, leader.GetRaftId())
	// A verdict is pruned and truncated, so the problems of a node are taken from its problem_details.
	problems := out.GetProblemDetails()
	if !leads && leader != nil {
		// The leader's findings come first, because they explain why a master that is down is not
		// replaced.
		list = listFromVerdict(leader.GetVerdict())
		list.Add(own.List.Findings)
		statuses[leader.GetRaftId()] = leader
		problems = slices.Concat(leader.GetProblemDetails(), problems)
	}
	for _, v := range st.Servers() {
		if member := statuses[v.ID]; v.ID != leader.GetRaftId() {
			list.Add(listFromVerdict(member.GetVerdict()).Findings)
			problems = append(problems, member.GetProblemDetails()...)
		}
	}
	found := doctor.CheckResponses(doctor.Responses{
		State: st, Asker: here, Leader: leader != nil, Heard: leader.GetHeard(), Silent: unreachable,
		Findings: list.Findings,
	})
	list.Add(found)
	setHealth(out, st, append(problems, problemsOf(st, found, here.LeaderID != "")...))
	// These fields are valid only as the leader reports them.
	out.Local, out.Heard = leader == nil, leader.GetHeard()
	out.Warnings, out.MastersWithoutReplica = leader.GetWarnings(), leader.GetMastersWithoutReplica()
	evidence.Nodes = append(evidence.Nodes, memberEvidence(st, here.RaftID, statuses, leader.GetHeard())...)
	evidence.Local = here.Role == roleRemoved || here.Integrity.NeedsRepair()
	return Report{Status: out, List: list, Evidence: evidence}
}
