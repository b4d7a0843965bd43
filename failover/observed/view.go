package observed

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// View is everything that a decision about one group may look at. Decisions are functions of it alone.
type View struct {
	State  *raftfsm.State
	Master *raftfsm.Master
	// Observe gives what this node last saw of an instance.
	Observe func(raftfsm.Addr) (detector.Observation, bool)
	Now     time.Time
	// Self is the Raft server id of the node that decides.
	Self string
	// Renewed holds the nodes that stood by their reports in the present leadership. Nobody else's vote opens or continues
	// an automatic failover.
	Renewed map[string]bool
	// Reachable holds the Raft server ids of the members that the leader heard lately; nil where this node does not lead. Nobody
	// else is offered leadership.
	Reachable []string
	// NotProbing are, on the leader, members that have neither an answer from the group's master nor a verdict on it.
	NotProbing []string
	// UnawareOfSwitch are, on the leader, members that may not know yet of the switch of the open failover, and send clients to the old master.
	UnawareOfSwitch []string
	// Leader is the Raft server id of the leader that this node hears; "" for none.
	Leader string
	// BrakeReason is why this node withholds its verdicts, doubting itself; "" where it does not.
	BrakeReason string
	// AllowOldInfo: INFO may be as old as it is where nothing happens. That is enough to tell what would be, and not to act on.
	AllowOldInfo bool
	// Predicted: the master lives, and the view shows it dead to tell what would be. The replicas were not read since.
	Predicted bool
	// LeadershipIndex is the index of the state with which the present leadership began; votes up to it are older than it.
	LeadershipIndex uint64
	Memory          Memory
}

// MasterRecord returns what the state knows of the committed master.
func (v View) MasterRecord() raftfsm.Instance {
	in, _ := v.Master.Instance(v.Master.Address)
	return in
}

// MasterIsReplica reports whether the committed master says of itself that it is a replica: in the state, and by the last
// INFO that this node read.
func (v View) MasterIsReplica() bool {
	i, _ := v.Info(v.Master.Address)
	return i != nil && i.Role == raftfsm.RoleReplica && v.MasterRecord().Role == raftfsm.RoleReplica
}

// Instances returns the instances that take part in replication and in automatic decisions: all but the quarantined ones. The caller must not change the slice.
func (v View) Instances() []raftfsm.Instance {
	quarantined := func(in raftfsm.Instance) bool { return in.Quarantine != nil }
	if !slices.ContainsFunc(v.Master.Instances, quarantined) {
		return v.Master.Instances
	}
	return slices.DeleteFunc(slices.Clone(v.Master.Instances), quarantined)
}

// Replicas returns [View.Instances] without the committed master.
func (v View) Replicas() []raftfsm.Instance {
	return slices.DeleteFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool { return in.Quarantine != nil })
}

// AllAddrs returns the addresses of all instances, the master among them.
func (v View) AllAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		out = append(out, in.Addr)
	}
	return out
}

// ReplicaAddrs returns the addresses of all but the master.
func (v View) ReplicaAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Replicas() {
		out = append(out, in.Addr)
	}
	return out
}

// StaleAddrs returns those that answer and were not read lately.
func (v View) StaleAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		if _, fresh := v.Info(in.Addr); !fresh && v.Responds(in.Addr) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// Failovers returns those of the group, the newest first.
func (v View) Failovers() []*raftfsm.Failover {
	var out []*raftfsm.Failover
	if v.Master.Failover != nil {
		out = append(out, v.Master.Failover)
	}
	for _, f := range slices.Backward(v.Master.History) {
		out = append(out, f)
	}
	return out
}

// DownByQuorum reports whether the quorum holds an instance down. The state machine lets nobody but an operator adopt such a one.
func (v View) DownByQuorum(a raftfsm.Addr) bool {
	return v.State.DownVotes(v.Master, a) >= v.Master.Options.Quorum
}

// HasDownVote reports whether a node holds an instance down, for whatever cause.
func (v View) HasDownVote(node string, a raftfsm.Addr) bool {
	for _, vote := range v.Master.Votes {
		if vote.Node == node && vote.Instance == a {
			return true
		}
	}
	return false
}

// NoMasterSince returns since when the group has had no master; zero where it has one.
func (v View) NoMasterSince() time.Time {
	if v.Memory.Master.DownSince.IsZero() {
		return v.Memory.Master.ReplicaSince
	}
	return v.Memory.Master.DownSince
}

// MasterChanged reports whether the committed master is another one than at the last look.
func (v View) MasterChanged() bool { return v.Memory.Master.Addr != v.Master.Address }
