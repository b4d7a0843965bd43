package api

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/api/status"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// view converts one state to protobuf messages. It copies each field explicitly and never copies a
// secret.
type view struct {
	st *raftfsm.State
	// fleet adds this node's observations. If it is nil, messages show only the replicated state.
	fleet Fleet
	now   time.Time
}

// parseAddress validates and converts a required address, so nil is an error. It does not resolve
// host names. what names the field in errors.
func parseAddress(what string, a *sentinelv1.Address) (raftfsm.Addr, error) {
	if a == nil {
		return raftfsm.Addr{}, apierror.Invalid("%s: an address is required", what)
	}
	if a.GetPort() > 65535 {
		return raftfsm.Addr{}, apierror.Invalid("%s: port %d: must be 1 to 65535", what, a.GetPort())
	}
	if n := len(a.GetHost()); n > 253 {
		return raftfsm.Addr{},
			apierror.Invalid("%s: host %s is %d characters long; the limit is 253", what, apierror.Echo(a.GetHost()), n)
	}
	addr, err := raftfsm.NewAddr(a.GetHost(), int(a.GetPort()))
	if err != nil {
		return raftfsm.Addr{}, apierror.Invalid("%s: %v", what, err)
	}
	return addr, nil
}

// ageMs returns the milliseconds since at, or -1 if at is zero.
func ageMs(now, at time.Time) int64 {
	if at.IsZero() {
		return -1
	}
	return max(0, now.Sub(at).Milliseconds())
}

// master converts a master with its instances and its running failover. The history is only
// counted.
func (v view) master(m *raftfsm.Master) *sentinelv1.Master {
	down := v.st.DownVotes(m, m.Address)
	out := &sentinelv1.Master{
		Name: m.Name, Address: message.Address(m.Address), Announced: message.Address(v.st.Announced(m.Address)),
		Epoch:    m.Epoch,
		Revision: m.Revision, Generation: m.Generation,
		Status: v.status(m), Options: optionsMessage(v.st, m.Options),
		DownVotes: uint32(down), Voters: uint32(v.st.Voters()), OdownAt: message.Timestamp(m.ODownAtMs),
		Pause: message.Pause(m.Pause), Hold: message.Pause(m.Hold),
		ReplicaCount: uint32(max(0, len(m.Instances)-1)), HistoryCount: uint32(len(m.History)),
		SyncSet: syncSetMessage(m, v.unsuitability), Zone: m.Zone(),
	}
	for _, p := range m.FailbackSuspensions {
		if !p.Expired(v.now.UnixMilli()) {
			out.FailbackSuspensions = append(out.FailbackSuspensions, message.Pause(p))
		}
	}
	if m.Failover != nil {
		out.Failover = v.failover(m.Name, m.Failover)
	}
	for _, in := range m.Instances {
		out.Instances = append(out.Instances, v.instance(m, in))
	}
	for _, c := range m.Disputed() {
		out.Conflicts = append(out.Conflicts,
			&sentinelv1.AddressConflict{Address: message.Address(c.Addr), Owner: c.Other})
	}
	return out
}

// syncSetMessage converts the in-sync set of m, and returns nil if it has none.
func syncSetMessage(
	m *raftfsm.Master,
	unsuitability func(*raftfsm.Master, raftfsm.Addr) raftfsm.Unsuitability,
) *sentinelv1.SyncSet {
	s := m.Sync
	if s == nil {
		return nil
	}
	out := &sentinelv1.SyncSet{
		Version: s.Version, MasterRunId: s.MasterRunID, ResetAt: message.Timestamp(s.ResetAtMs),
	}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, &sentinelv1.SyncReplica{
			Address: message.Address(r.Addr), Listed: message.Address(r.Listed), RunId: r.RunID, Joining: r.Joining,
			Unsuitable: !unsuitability(m, r.Addr).IsZero(),
		})
	}
	return out
}

// unsuitability returns why the replica at a is unsuitable for synchronous mode, according to the state and
// this node's observations.
func (v view) unsuitability(m *raftfsm.Master, a raftfsm.Addr) raftfsm.Unsuitability {
	return lineage.Unsuitability(v.observed(m), a, nil)
}

// observed returns m in the form that the rules of a failover take, without a leader's memory.
func (v view) observed(m *raftfsm.Master) observed.View {
	return observed.View{
		State: v.st, Master: m, Now: v.now,
		Observe: func(a raftfsm.Addr) (*Observation, bool) { return new(v.observe(a)), true },
	}
}

// status returns the most severe status of the recorded master.
func (v view) status(m *raftfsm.Master) sentinelv1.MasterStatus {
	return status.OfMaster(v.st, m, v.observe(m.Address))
}

// observe returns this node's latest observation of an instance, or the zero value if the node does
// not probe the instance.
func (v view) observe(a raftfsm.Addr) Observation {
	if v.fleet == nil {
		return Observation{}
	}
	o, _ := v.fleet.Observe(a)
	return o
}

// instance converts an instance of m, with the votes against it, this node's observation and its state.
func (v view) instance(m *raftfsm.Master, in raftfsm.Instance) *sentinelv1.Instance {
	out := &sentinelv1.Instance{
		Address: message.Address(in.Addr), Announced: message.Address(v.st.Announced(in.Addr)),
		Role: sentinelv1.Role_ROLE_REPLICA, ReportedRole: sentinelv1.Role(in.Role), RunId: in.RunID,
		ReplId: in.ReplID, ReplId2: in.ReplID2, SecondOffset: in.SecondOffset, SyncedReplId: in.SyncedReplID,
		Unconfirmed: in.Unconfirmed, Maintenance: message.Pause(in.Maintenance), ResolvedIp: in.IP,
		Quarantine: quarantineMessage(in.Quarantine), Zone: in.Zone, ZoneSource: sentinelv1.ZoneSource(in.ZoneSource),
		Detached: in.Detached,
	}
	if in.Addr == m.Address {
		out.Role = sentinelv1.Role_ROLE_MASTER
	}
	for _, vote := range m.VotesAgainst(in.Addr) {
		out.Votes = append(out.Votes, &sentinelv1.Vote{
			NodeId: v.st.NodeName(vote.Node), RaftId: vote.Node, Cause: sentinelv1.Cause(vote.Cause),
			Since: message.Timestamp(vote.SinceMs), ReportedAt: message.Timestamp(vote.ReportedAtMs),
			Instance: message.Address(in.Addr),
			Counts:   raftfsm.CountsAsDown(vote.Cause) && v.st.IsVoter(vote.Node),
		})
	}
	if u := v.unsuitability(m, in.Addr); !u.IsZero() {
		out.Unsuitability = &sentinelv1.Unsuitability{Code: u.Code, Detail: u.Detail}
	}
	out.Observation = v.observation(m, in.Addr)
	var switchedAt time.Time
	if f := m.LastSwitch(); f != nil {
		switchedAt = time.UnixMilli(f.SwitchedAtMs)
	}
	out.State = inventory.State(out, v.observe(in.Addr), switchedAt)
	return out
}

// observation returns this node's observation of an instance of m, including the replication lag of
// a replica. It returns nil if the node does not probe the instance.
func (v view) observation(m *raftfsm.Master, a raftfsm.Addr) *sentinelv1.Observation {
	if v.fleet == nil {
		return nil
	}
	o, ok := v.fleet.Observe(a)
	if !ok {
		return nil
	}
	out := &sentinelv1.Observation{
		Down: o.Down, Connected: o.Connected, AuthRejected: o.AuthRejected, LastReplyAgeMs: ageMs(v.now, o.LastReply),
		PingMs: float64(o.PingTime) / float64(time.Millisecond), InfoAgeMs: ageMs(v.now, o.InfoAt),
		PingPendingMs: ageMs(v.now, o.LastPingSent), LagBytes: -1, TlsError: o.TLSError, LastError: o.Fault,
		SavesNothing: o.SavesNothing,
	}
	if o.Down {
		out.Cause, out.DownSince = sentinelv1.Cause(o.CurrentCause()), timestamppb.New(o.DownSince)
	}
	if o.Info == nil {
		return out
	}
	out.Version, out.OffsetBytes, out.Loading = o.Info.Version, o.Info.Offset, o.Info.Loading
	out.RunId, out.UptimeMs, out.ValkeyVersion = o.Info.RunID, o.Info.Uptime.Milliseconds(), o.Info.Valkey
	out.Priority, out.UnsavedData = int32(o.Info.Priority), doctor.UnsavedData(o.Info)
	if o.Info.Keys >= 0 {
		out.Keys = new(o.Info.Keys)
	}
	if o.Info.Role != raftfsm.RoleReplica {
		return out
	}
	follows, err := o.Info.MasterAddr()
	if err == nil {
		out.Follows = message.Address(follows)
	}
	out.LinkUp, out.LinkDownMs = o.Info.MasterLinkUp, linkDownMs(o.Info)
	if owner, ours := v.st.Owner(follows); ours && (owner.Name != m.Name || follows != m.Address) {
		// It replicates from another known instance, so its lag behind this master is unknown.
		return out
	}
	master, _ := v.fleet.Observe(m.Address)
	out.LagBytes = Lag(a, master, o, v.now)
	return out
}

// linkDownMs returns how long a replica's link to its master has been down: 0 if the link is up,
// and -1 if Redis reports no duration.
func linkDownMs(in *detector.Info) int64 {
	switch {
	case in.MasterLinkUp:
		return 0
	case in.MasterLinkDown < 0:
		return -1
	}
	return in.MasterLinkDown.Milliseconds()
}

// failover converts a running or finished failover of the named master.
func (v view) failover(master string, f *raftfsm.Failover) *sentinelv1.Failover {
	out := &sentinelv1.Failover{
		OperationId: f.OperationID, Master: master, Epoch: f.Epoch, Kind: sentinelv1.FailoverKind(f.Kind),
		From: message.Address(f.From), To: message.Address(f.To), Switched: f.Switched, Reason: f.Reason,
		Candidates: candidateMessages(f.Candidates), Outcome: sentinelv1.FailoverOutcome(f.Outcome),
		EndReason: f.EndReason,
		LossKind:  sentinelv1.LossKind(f.Loss.Kind), LossBytes: lossBytes(f.Loss),
		LeaderNodeId: v.st.NodeName(f.Leader),
		Replaces:     f.Replaces, OdownAt: message.Timestamp(f.ODownAtMs), BegunAt: message.Timestamp(f.BegunAtMs),
		SwitchedAt: message.Timestamp(f.SwitchedAtMs),
		EndedAt:    message.Timestamp(f.EndedAtMs), BegunRevision: f.BegunIndex, SwitchedRevision: f.SwitchedIndex,
		EndedRevision: f.EndedIndex,
		Actor:         v.st.NodeName(f.Actor), MaxWaitMs: f.MaxWaitMs, KeptWrites: f.Kept, Drill: f.Drill,
		KeptFiles: f.KeptFiles.Paths, KeptDatabaseUnknown: f.KeptFiles.DatabaseUnknown,
		Durability: sentinelv1.Durability(f.Durability), Failback: f.Failback,
		LastInSyncAt: message.Timestamp(f.LastInSyncAtMs), LossDescription: doctor.DescribeLoss(f),
	}
	if m, known := v.st.Master(master); known && f.Kept != "" {
		out.KeptWritesOnMaster = lineage.RegainedWritesOf(m, f)
	}
	for _, vote := range f.Votes {
		out.Votes = append(out.Votes, &sentinelv1.FailoverVote{
			NodeId: v.st.NodeName(vote.Node), Cause: sentinelv1.Cause(vote.Cause),
			Since:      message.Timestamp(vote.SinceMs),
			ReportedAt: message.Timestamp(vote.ReportedAtMs),
		})
	}
	for _, step := range f.Steps {
		out.Steps = append(out.Steps, &sentinelv1.Step{
			Name: step.Name, Instance: message.Address(step.Instance), AtMs: step.AtMs, TookMs: step.TookMs,
			Detail: step.Detail,
		})
	}
	return out
}

// lossBytes returns the size of the lost writes, which may be only a lower bound. It returns nil if
// neither is known.
func lossBytes(l raftfsm.Loss) *int64 {
	if l.Kind != raftfsm.LossExact && l.Kind != raftfsm.LossLowerBound {
		return nil
	}
	return &l.Bytes
}

// candidateMessages converts the replicas that were considered for a promotion, both chosen and
// rejected, to API messages in the same order.
func candidateMessages(in []raftfsm.Candidate) []*sentinelv1.Candidate {
	var out []*sentinelv1.Candidate
	for _, c := range in {
		out = append(out, &sentinelv1.Candidate{
			Address: message.Address(c.Addr), Chosen: c.Chosen, Rejection: c.Rejection, Detail: c.Detail,
			OffsetBytes: c.Offset,
			Priority:    int32(c.Priority), RunId: c.RunID, AgeMs: c.AgeMs, BehindBytes: c.BehindBytes,
			BehindMs: c.BehindMs,
		})
	}
	return out
}

// event converts an event and adds its Sentinel payload.
func (v view) event(e raftfsm.Event) *sentinelv1.Event {
	return &sentinelv1.Event{
		Cursor: v.cursor(e.Cursor), Kind: e.Kind, At: message.Timestamp(e.AtMs), Master: e.Master,
		Instance: message.Address(e.Instance),
		Role:     sentinelv1.Role(e.Role), MasterAddress: message.Address(e.MasterAddr), NodeId: v.st.NodeName(e.Node),
		Actor: cmp.Or(e.By, v.st.NodeName(e.Actor)), Epoch: e.Epoch, From: message.Address(e.From),
		To:    message.Address(e.To),
		Cause: sentinelv1.Cause(e.Cause), Detail: e.Detail, OffsetMs: e.OffsetMs, Payload: Payload(e),
	}
}

func (v view) cursor(c raftfsm.Cursor) *sentinelv1.EventCursor {
	return &sentinelv1.EventCursor{ClusterId: v.st.Cluster().PublicID, Index: c.Index, Ordinal: c.Ordinal}
}

// node converts the cluster member s to its API message. status is the status of the local node,
// not of s. contacts are the leader's last contacts with the members, or nil if they are unknown.
func (v view) node(s raftfsm.Server, status NodeStatus, contacts map[string]Contact) *sentinelv1.Node {
	out := &sentinelv1.Node{
		RaftId: s.ID, Voter: s.Voter, Leader: s.ID == status.LeaderID, Self: s.ID == status.RaftID,
	}
	if contacts != nil {
		c := contacts[s.ID]
		out.Heard = new(c.Reachable)
		if !c.At.IsZero() {
			out.LastContactMs = new(max(0, v.now.Sub(c.At).Milliseconds()))
		}
	}
	if a, err := raftfsm.ParseAddr(s.Address); err == nil {
		out.Raft = message.Address(a)
	}
	for m := range v.st.Masters() {
		for _, vote := range m.Votes {
			if vote.Node == s.ID {
				out.Votes++
			}
		}
	}
	n, ok := v.st.Node(s.ID)
	if !ok {
		return out
	}
	out.Registered, out.NodeId, out.Version, out.FeatureLevel, out.Drain = true, n.NodeID, n.Version, n.MaxLevel,
		message.Pause(v.st.DrainOf(n))
	out.Zone = n.Zone
	out.Raft, out.Grpc, out.Resp, out.Http = message.Address(n.Raft), message.Address(n.GRPC), message.Address(n.RESP),
		message.Address(n.HTTP)
	return out
}
