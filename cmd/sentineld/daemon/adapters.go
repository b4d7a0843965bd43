package daemon

import (
	"context"
	"errors"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/api/resp"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// nodeAdapter adapts the Raft node to the interfaces of the packages that use it.
type nodeAdapter struct{ *node.Node }

// Self returns this node's Raft server ID.
func (m nodeAdapter) Self() string { return m.RaftID() }

// Renewed returns the set of nodes that have confirmed their reports under the current leadership.
func (m nodeAdapter) Renewed() map[string]bool {
	renewals := m.Renewals()
	out := make(map[string]bool, len(renewals))
	for id := range renewals {
		out[id] = true
	}
	return out
}

// Status returns the node's status in the form that package api uses.
func (m nodeAdapter) Status() api.NodeStatus {
	st := m.Node.Status()
	return api.NodeStatus{
		Role: st.Role, RaftID: st.RaftID, NodeID: st.NodeID, LeaderID: st.LeaderID, Term: st.Term,
		CommitIndex:  st.CommitIndex,
		AppliedIndex: st.AppliedIndex, LastContact: st.LastContact, ClusterID: st.ClusterID, Peers: st.Peers,
		Loading: st.Loading, FsyncP50: st.FsyncP50, FsyncSamples: st.FsyncSamples,
		Heard: m.Heard(), Lagging: m.Lagging(), Joining: m.Joining(), Awaited: m.Awaited(),
		Planned: st.Planned, Forming: st.Forming, SkewedClocks: m.SkewedClocks(),
		ForeignNodes: m.ForeignNodes(), Clones: m.Clones(),
		Waiting: st.Waiting, Integrity: doctor.Integrity(st.Integrity),
		Delays: st.Delays, Distant: m.DistantMembers(), SupportedRoundTrip: m.Timing().RoundTrip(),
	}
}

// Contacts returns the node's contacts with the members in the form that package api uses.
func (m nodeAdapter) Contacts() map[string]api.Contact {
	contacts := m.Node.Contacts()
	if contacts == nil {
		return nil
	}
	out := make(map[string]api.Contact, len(contacts))
	for id, c := range contacts {
		out[id] = api.Contact(c)
	}
	return out
}

// classifyNodeError maps an error of package node to a failure kind of package api.
func classifyNodeError(err error) api.Failure {
	switch {
	case errors.Is(err, node.ErrNoLeader), errors.Is(err, node.ErrNotLeader):
		return api.FailureNoLeader
	case errors.Is(err, node.ErrUnknownOutcome):
		return api.FailureUnknownOutcome
	case errors.Is(err, node.ErrLoading):
		return api.FailureLoading
	case errors.Is(err, node.ErrRemoved):
		return api.FailureRemoved
	case errors.Is(err, node.ErrQuorum), errors.Is(err, node.ErrChanging), errors.Is(err, node.ErrNoSuccessor),
		errors.Is(err, node.ErrNotTaken),
		errors.Is(err, node.ErrDiskFull):
		return api.FailureRefused
	}
	return api.FailureOther
}

// executorDialer opens the executor's connections to Redis instances.
type executorDialer struct{ dialer *redisconn.Dialer }

// dial opens the failover executor's connection to the Redis instance a of group m, with name as
// the client name.
func (c executorDialer) dial(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	name string,
) (procedure.Conn, error) {
	conn, err := c.dialer.Dial(ctx, redisconn.TargetOf(m, a), name)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// scriptsAdapter exposes the script queue to the Sentinel protocol.
type scriptsAdapter struct{ *notify.Scripts }

// Pending implements resp.Scripts. It returns the jobs in the script queue.
func (j scriptsAdapter) Pending() []resp.Script {
	var out []resp.Script
	for _, job := range j.Scripts.Pending() {
		out = append(out, resp.Script(job))
	}
	return out
}
