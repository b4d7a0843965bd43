package node

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// Status is a snapshot of a node's Raft status.
type Status struct {
	// Role is one of leader, follower, candidate, none, joining, observer and removed.
	Role        string
	RaftID      string
	NodeID      string
	LeaderID    string
	Leader      raftfsm.Addr // the leader's Raft address
	Term        uint64
	CommitIndex uint64
	// AppliedIndex is the index of this node's state. Raft's own applied index may be higher.
	AppliedIndex uint64
	// LastContact is the result of [Node.LastContact].
	LastContact time.Duration
	// ClusterID is the cluster's public ID. Until this node has state, it is the ID of the cluster
	// that admitted it.
	ClusterID string
	// Peers is the number of members, including this node and non-voters.
	Peers int
	// Planned is the number of nodes that this node's configuration names. Forming is set if this node has
	// recently founded the cluster, and some of those nodes have never joined.
	Planned int
	Forming bool
	// Waiting explains why this node cannot start or has no cluster yet. It is empty once the node
	// runs as a member.
	Waiting string
	// Loading is set while the local state cannot be served to clients, because it is too old or cannot
	// be trusted.
	Loading   bool
	Integrity Integrity
	// FsyncP50 is the median duration of the recent log writes, or 0 before the first.
	FsyncP50 time.Duration
	// FsyncSamples is the number of writes that FsyncP50 covers.
	FsyncSamples int
	// Delays extend the time limits of requests that involve other nodes.
	Delays timing.Delays
}

// Status returns this node's Raft status from local data, without contacting another node. It also
// works before Raft has started and after the node was removed.
func (n *Node) Status() Status {
	s := n.State()
	st := Status{
		Role: "none", RaftID: string(n.server.self), NodeID: n.o.NodeID, AppliedIndex: s.Index(),
		LastContact: n.LastContact(),
		ClusterID:   cmp.Or(s.Cluster().PublicID, n.server.id.Get().ClusterID), Peers: len(s.Servers()),
		Loading: !n.reader.canServe(s), Integrity: n.server.integrity.status(), Delays: n.server.delays(),
	}
	st.FsyncP50, st.FsyncSamples = n.storage.disk.medianLatency()
	st.Waiting, st.Planned, st.Forming = n.formation.Waiting(), n.formation.Planned(), n.formation.IsForming()
	if why := n.storage.diskFullReason.Load(); why != nil {
		st.Waiting = *why
	}
	r := n.server.raft.Load()
	switch {
	case n.server.isRemoved() && !n.server.integrity.isRepairPending():
		st.Role = "removed"
	case r == nil && n.running.Load() && st.Integrity.DamagedFile == "" && st.Integrity.CloneOf == "":
		st.Role = "joining"
	case r != nil:
		st.Role = n.role(r)
	}
	if r != nil {
		addr, id := n.server.leader(r)
		st.LeaderID, st.Term, st.CommitIndex = string(id), r.CurrentTerm(), r.CommitIndex()
		st.Leader, _ = raftfsm.ParseAddr(string(addr))
	}
	return st
}

// Leading reports whether this node is the leader. It returns false while the log store is stalled,
// or the state cannot be trusted.
func (n *Node) Leading() bool {
	r := n.server.raft.Load()
	return r != nil && n.server.raftState(r) == raft.Leader && n.server.isFitToLead() && !n.server.isRemoved()
}

// Leader returns the Raft ID of the current leader, or "" if none is known.
func (n *Node) Leader() string {
	return n.server.leaderID()
}

// role returns the value of Status.Role for a running Raft. A leader that is not fit to lead has
// the role "none".
func (n *Node) role(r *raft.Raft) string {
	switch n.server.raftState(r) {
	case raft.Leader:
		if !n.server.isFitToLead() {
			return "none"
		}
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Shutdown:
		return "none"
	case raft.Follower:
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.ID == n.server.self && s.Suffrage == raft.Voter {
			return "follower"
		}
	}
	if n.o.Observer {
		return "observer"
	}
	return "joining"
}

// RaftStats returns the statistics of hashicorp/raft under their original names. The map is empty
// while Raft is not running.
func (n *Node) RaftStats() map[string]string {
	if r := n.server.raft.Load(); r != nil {
		return r.Stats()
	}
	return map[string]string{}
}
