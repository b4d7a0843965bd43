package diagnosis

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/api/status"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// stateTimeout is how long a request waits for a leader to confirm the state.
	stateTimeout = time.Second
	// examineTimeout is how long another node may take to examine itself. That usually takes little
	// more than reachTimeout.
	examineTimeout = 3 * time.Second
	// findingsPerMessage keeps a message below a tenth of the size that gRPC clients accept.
	findingsPerMessage = 500
)

// Diagnose collects facts, passes them to package doctor, and streams the findings. A node or an
// instance that fails becomes a finding instead of an error.
func (s *Service) Diagnose(
	req *sentinelv1.DiagnoseRequest,
	stream grpc.ServerStreamingServer[sentinelv1.DiagnoseResponse],
) error {
	limit := s.node.Status().Delays.ForQuery(timing.Request)
	if deadline, ok := stream.Context().Deadline(); ok {
		limit = time.Until(deadline)
	}
	// Leave a tenth of the time for sending the findings.
	ctx, cancel := context.WithTimeout(stream.Context(), limit*9/10)
	defer cancel()
	st, age, local := s.freshestState(ctx, req.GetConsistency())
	masters, err := api.MastersNamed(st, req.GetNames())
	if err != nil {
		return err
	}
	findings, summary := s.diagnose(ctx, st, req.GetNames(), masters)
	head := func(more []*sentinelv1.Finding, summary *sentinelv1.DiagnosisSummary) *sentinelv1.DiagnoseResponse {
		return &sentinelv1.DiagnoseResponse{
			ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Local: local,
			NodeId:   s.node.Status().NodeID,
			Findings: more, Summary: summary,
		}
	}
	if !req.GetIncludePassed() {
		findings = slices.DeleteFunc(findings, func(f doctor.Finding) bool { return f.Severity == doctor.OK })
	}
	for part := range slices.Chunk(findings, findingsPerMessage) {
		var out []*sentinelv1.Finding
		for _, f := range part {
			out = append(out, status.FindingMessage(f))
		}
		if err := stream.Send(head(out, nil)); err != nil {
			return err
		}
	}
	return stream.Send(head(nil, summary))
}

// freshestState returns the state that a leader confirms within stateTimeout, or else this node's own state.
func (s *Service) freshestState(
	ctx context.Context, c sentinelv1.Consistency,
) (st *raftfsm.State, ageMs int64, local bool) {
	ctx, cancel := context.WithTimeout(ctx, s.node.Status().Delays.ForExchange(stateTimeout))
	defer cancel()
	return s.api.FreshestState(ctx, c)
}

// diagnose examines all nodes and checks the instances of masters, in parallel. It returns these
// fresh findings merged with those of a status request, ordered by subject; they replace the
// findings that the leader has cached. It also invalidates this node's cache. names are the master
// names in the request, or empty for all masters.
func (s *Service) diagnose(
	ctx context.Context,
	st *raftfsm.State,
	names []string,
	masters []*raftfsm.Master,
) ([]doctor.Finding, *sentinelv1.DiagnosisSummary) {
	if s.node.Status().Integrity.NeedsRepair() {
		masters = nil // The instances would be compared with a wrong state.
	}
	facts := s.baseFacts(st)
	facts.SyncErrors = s.syncErrorsFor(masters...)
	facts.Masters = masters
	var wg sync.WaitGroup
	wg.Go(func() { facts.Nodes = s.examineAllNodes(ctx, st, names) })
	wg.Go(func() { facts.Groups = s.checkGroups(ctx, masters) })
	current := s.api.Collect(ctx, &sentinelv1.GetStatusRequest{Names: names, AllFindings: true})
	wg.Wait()
	s.cache.invalidate(masters)
	facts.Known, facts.Evidence = current.List.Findings, current.Evidence
	if s.users != nil {
		facts.Users = s.users()
	}
	list := doctor.Diagnose(facts)
	s.api.ExplainFindings(list, names)
	return list.Findings, summarize(facts, list, current.Status.GetHealthy())
}

// baseFacts returns the facts that need no examination: the time, this node's name, the leader, the
// feature level, the number of voters and the cluster-wide proxies.
func (s *Service) baseFacts(st *raftfsm.State) doctor.Facts {
	self := s.node.Status()
	out := doctor.Facts{
		Now: time.Now(), QueriedNode: self.NodeID, Level: st.FeatureLevel(), Voters: st.Voters(), Proxies: st.Proxies(),
		State: st,
	}
	if self.LeaderID != "" {
		out.Leader = st.NodeName(self.LeaderID)
	}
	return out
}

// examineAllNodes asks every member, and this node, to examine itself, in parallel.
func (s *Service) examineAllNodes(ctx context.Context, st *raftfsm.State, names []string) []doctor.Node {
	self, members := s.node.Status(), st.Servers()
	if self.Integrity.HasStoppedRaft() {
		members = nil // This node does not know the current members.
	}
	if !slices.ContainsFunc(members, func(v raftfsm.Server) bool { return v.ID == self.RaftID }) {
		// This node has no cluster, or was removed from it.
		members = append(slices.Clone(members), raftfsm.Server{ID: self.RaftID})
	}
	out := make([]doctor.Node, len(members))
	var wg sync.WaitGroup
	for i, v := range members {
		wg.Go(func() { out[i] = s.examineMember(ctx, st, v.ID, names) })
	}
	wg.Wait()
	return out
}

// examineMember returns the self-examination of the member with the given Raft ID. If the member
// cannot be queried, the result holds the reason.
func (s *Service) examineMember(ctx context.Context, st *raftfsm.State, id string, names []string) doctor.Node {
	self := s.node.Status()
	if id == self.RaftID {
		return nodeFromResponse(st, s.examineSelf(ctx, names), doctor.Clock{})
	}
	out := doctor.Node{ID: st.NodeName(id), RaftID: id, Zone: st.NodeZone(id)}
	known, registered := st.Node(id)
	if !registered {
		out.Unregistered = true
		return out
	}
	out.Version, out.MaxLevel = known.Version, known.MaxLevel
	limit := self.Delays.ForQuery(examineTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := s.node.NodeConn(ctx, id)
	if err != nil {
		out.Fault = api.CallFault(err, limit)
		return out
	}
	sent := time.Now()
	seen, err := sentinelv1.NewDiagnoseServiceClient(conn).ExamineNode(ctx,
		&sentinelv1.ExamineNodeRequest{Names: names})
	switch {
	case err != nil:
		out.Fault = api.CallFault(err, limit)
	case seen.GetRaftId() != id:
		out.Fault = api.IdentityFault(out.ID, seen.GetNodeId(), seen.GetRole())
	default:
		return nodeFromResponse(st, seen,
			clockOffset(sent, time.Now(), seen.GetAskedAt().AsTime(), seen.GetAnsweredAt().AsTime()))
	}
	return out
}

// clockOffset estimates the offset of another node's clock from a request and its response, as NTP
// does (RFC 5905, section 8). Equal delays in both directions cancel out. The uncertainty is half
// of the round trip.
func clockOffset(sent, received, theirReceived, theirSent time.Time) doctor.Clock {
	roundTrip := received.Sub(sent) - theirSent.Sub(theirReceived)
	return doctor.Clock{
		Ahead:  (theirReceived.Sub(sent) + theirSent.Sub(received)) / 2,
		Margin: max(0, roundTrip/2),
	}
}

// nodeFromResponse converts a node's self-examination to the facts that package doctor takes.
func nodeFromResponse(st *raftfsm.State, r *sentinelv1.ExamineNodeResponse, clock doctor.Clock) doctor.Node {
	c, d := r.GetConfig(), r.GetDisk()
	out := doctor.Node{
		ID: r.GetNodeId(), RaftID: r.GetRaftId(), Version: r.GetVersion(), MaxLevel: r.GetMaxLevel(),
		Role:   strings.ToLower(strings.TrimPrefix(r.GetRole().String(), "NODE_ROLE_")),
		Leader: r.GetLeaderNodeId(), Clock: clock, Zone: st.NodeZone(r.GetRaftId()), Damaged: r.GetDamaged(),
		Config: doctor.Config{
			File: c.GetFile(), Faults: c.GetFaults(), Warnings: c.GetWarnings(), ReloadPending: c.GetReloadPending(),
			RestartPending: c.GetRestartPending(), ClusterName: c.GetClusterName(), RaftTiming: c.GetRaftTiming(),
			BootstrapExpect: int(c.GetBootstrapExpect()), Peers: c.GetClusterPeers(),
		},
		Disk: doctor.Disk{
			Dir: d.GetDir(), Unknown: d.GetError(), Memory: d.GetMemory(), Free: d.GetFreeBytes(),
			Size:       d.GetSizeBytes(),
			FreeInodes: d.GetFreeInodes(), Inodes: d.GetInodes(),
			FsyncP50:     time.Duration(d.GetFsyncP50Ms() * float64(time.Millisecond)),
			FsyncSamples: int(d.GetFsyncSamples()),
		},
		Probes: r.GetProbes(), MoreUnreached: r.GetMoreUnreached(),
		ClientsKnown: r.GetGrpcClients() != nil, MastersWithClients: r.GetGrpcClients().GetMasters(),
	}
	if end := c.GetCertificateEnd(); end != nil {
		out.Config.CertificateExpiry = end.AsTime()
	}
	for _, p := range c.GetProxies() {
		out.Config.Proxies = append(out.Config.Proxies, doctor.Proxy{
			Master: p.GetMaster(), Port: p.GetPort(), Unknown: p.GetUnknown(), ListenError: p.GetError(),
			Restricted: p.GetRestricted(), Exposes: p.GetExposes(),
		})
	}
	for _, p := range r.GetFaultyProxies() {
		out.StandaloneProxies = append(out.StandaloneProxies, doctor.StandaloneProxy{
			Name: p.GetName(), Address: p.GetAddress(), Master: p.GetMaster(), Exposes: p.GetExposes(),
			HiddenCommands: p.GetHiddenCommands(),
		})
	}
	out.Config.ScriptFaults = c.GetScriptFaults()
	for _, e := range c.GetEditedOptions() {
		out.Config.EditedOptions = append(out.Config.EditedOptions, doctor.EditedOption{
			Master: e.GetMaster(), Name: e.GetName(), File: e.GetFileValue(), Cluster: e.GetClusterValue(),
		})
	}
	if known, ok := st.Node(r.GetRaftId()); ok {
		if !doctor.IsWitness(st, known) {
			out.Drain = known.Drain
		}
	}
	for _, p := range r.GetPorts() {
		out.Ports = append(out.Ports, doctor.Port{
			Node: st.NodeName(p.GetRaftId()),
			Kind: strings.ToLower(strings.TrimPrefix(p.GetKind().String(), "PORT_KIND_")),
			Addr: message.Addr(p.GetAddress()), DialError: p.GetError(),
			Refused: p.GetRefused(), Unresolved: p.GetUnresolved(),
			Attempts: int(p.GetAttempts()), Failures: int(p.GetFailures()),
		})
	}
	for _, n := range r.GetUnresolved() {
		out.Unresolved = append(out.Unresolved,
			doctor.UnresolvedHost{Host: n.GetHost(), Master: n.GetMaster(), Error: n.GetError()})
	}
	for _, u := range r.GetUnreached() {
		out.Unreached = append(out.Unreached, doctor.Unreached{
			Master: u.GetMaster(), Addr: message.Addr(u.GetAddress()), Reason: u.GetReason(),
			Rejected: u.GetRejected(),
		})
	}
	return out
}

// summarize counts the findings, and the nodes and instances that a diagnosis covered.
func summarize(f doctor.Facts, list *doctor.List, healthy bool) *sentinelv1.DiagnosisSummary {
	c, verdict := list.Count(), status.VerdictMessage(list, healthy)
	out := &sentinelv1.DiagnosisSummary{
		Nodes: uint32(len(f.Nodes)), Problems: uint32(c.Problems), Warnings: uint32(c.Warnings),
		Passed: uint32(c.Passed), Headline: verdict.GetHeadline(), FailingMasters: verdict.GetFailingMasters(),
		CommonCauses: verdict.GetCommonCauses(), Service: verdict.GetService(),
		ServedMasters: verdict.GetServedMasters(), UnknownMasters: verdict.GetUnknownMasters(),
	}
	for _, n := range f.Nodes {
		if !n.Unregistered && n.Fault.Text == "" {
			out.NodesAnswered++
		}
	}
	for _, s := range f.Groups {
		for _, in := range s.Instances {
			out.Instances++
			if !in.Unvisited {
				out.InstancesVisited++
			}
		}
	}
	return out
}
