package observed

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// View is the complete input of a decision about one group. A decision depends on nothing else.
type View struct {
	State  *raftfsm.State
	Master *raftfsm.Master
	// Observe returns this node's latest observation of an instance.
	Observe Observer
	Now     time.Time
	// Self is the Raft server ID of the node that decides.
	Self string
	// Renewed holds the nodes that have renewed their reports in the current leadership. Only their
	// votes can begin or continue an automatic failover.
	Renewed map[string]bool
	// Reachable holds the Raft server IDs of the nodes that the leader has had recent contact with.
	// It is nil if this node is not the leader. Leadership is only offered to these nodes.
	Reachable []string
	// TransferredAt is when this node last handed over leadership, for any group.
	TransferredAt time.Time
	// NotProbing holds the nodes that have no reply from the group's master but do not consider it
	// down either. Only the leader knows this about other nodes.
	NotProbing []string
	// UnawareOfSwitch holds the nodes that may not know yet that the open failover has switched the
	// master, and so still send clients to the old master. It is only set on the leader.
	UnawareOfSwitch []string
	// Leader is the Raft server ID of the leader, or "" if this node has no contact with one.
	Leader string
	// BrakeReason explains why this node distrusts its own probes and withholds its down votes. It
	// is "" normally.
	BrakeReason string
	// AllowOldInfo accepts INFO up to [IdleInfoAge] as fresh. Such an INFO is good enough to
	// predict a failover, but not to perform one.
	AllowOldInfo bool
	// ReadingDelay is the time that network latency adds to reading a new INFO from every instance
	// of the group. It is 0 in a LAN.
	ReadingDelay time.Duration
	// Predicted is set if the master is alive and the view only simulates its failure. The replicas
	// have then not been read since the simulated failure.
	Predicted bool
	// LeadershipIndex is the log index at which the current leadership began. Votes up to this
	// index were cast under an earlier leader.
	LeadershipIndex uint64
	Memory          Memory
}

// Observer returns an observation that is never nil, and must not be modified. The rules call it hundreds of times per
// decision, and an observation is too large to copy that often.
type Observer func(raftfsm.Addr) (*detector.Observation, bool)

// Memoize returns an Observer that calls observe only once per instance. Otherwise a reading that arrives
// during a decision would make the decision mix two moments. The result is not safe for concurrent use.
func Memoize(observe func(raftfsm.Addr) (detector.Observation, bool), instances int) Observer {
	type seen struct {
		of raftfsm.Addr
		o  detector.Observation
		ok bool
	}
	all := make([]seen, 0, instances)
	return func(a raftfsm.Addr) (*detector.Observation, bool) {
		for i := range all {
			if all[i].of == a {
				return &all[i].o, all[i].ok
			}
		}
		all = append(all, seen{of: a})
		last := &all[len(all)-1]
		last.o, last.ok = observe(a)
		return &last.o, last.ok
	}
}

// WithObservation returns a view in which this node has the observation o of the instance at a.
func (v View) WithObservation(a raftfsm.Addr, o detector.Observation) View {
	observe := v.Observe
	v.Observe = func(of raftfsm.Addr) (*detector.Observation, bool) {
		if of == a {
			return &o, true
		}
		return observe(of)
	}
	return v
}

// WithInstanceUp returns a view in which this node does not consider the instance at a down.
func (v View) WithInstanceUp(a raftfsm.Addr) View {
	o, _ := v.Observe(a)
	if !o.Down {
		return v
	}
	up := *o
	up.Down = false
	return v.WithObservation(a, up)
}

// MasterRecord returns the state's record of the committed master.
func (v View) MasterRecord() raftfsm.Instance {
	in, _ := v.Master.Instance(v.Master.Address)
	return in
}

// MasterIsReplica reports whether the committed master has the replica role, both in the state and
// in the last INFO that this node read.
func (v View) MasterIsReplica() bool {
	i, _ := v.Info(v.Master.Address)
	return i != nil && i.Role == raftfsm.RoleReplica && v.MasterRecord().Role == raftfsm.RoleReplica
}

// DuplicateOf returns the address that represents the server at a, if a is only a second address of that server.
// See [detector.Duplicates].
func (v View) DuplicateOf(a raftfsm.Addr) (original raftfsm.Addr, isDuplicate bool) {
	original, isDuplicate = v.duplicates()[a]
	return original, isDuplicate
}

func (v View) duplicates() map[raftfsm.Addr]raftfsm.Addr {
	return detector.Duplicates(v.Master, func(a raftfsm.Addr) detector.Process {
		o, _ := v.Observe(a)
		return o.Process()
	})
}

// Instances returns the instances that take part in replication and in automatic decisions: all but
// the quarantined ones and duplicate addresses. The caller must not change the slice.
func (v View) Instances() []raftfsm.Instance { return v.participants(v.Master.Instances) }

// Replicas returns [View.Instances] without the committed master.
func (v View) Replicas() []raftfsm.Instance { return v.participants(v.Master.Replicas()) }

// participants returns the instances that are neither quarantined nor duplicates. It copies the slice only if it
// must drop an instance.
func (v View) participants(all []raftfsm.Instance) []raftfsm.Instance {
	duplicates := v.duplicates()
	omitted := func(in raftfsm.Instance) bool {
		_, isDuplicate := duplicates[in.Addr]
		return in.Quarantine != nil || isDuplicate
	}
	if !slices.ContainsFunc(all, omitted) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), omitted)
}

// AllAddrs returns the addresses of all instances, including the master and quarantined instances.
func (v View) AllAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		out = append(out, in.Addr)
	}
	return out
}

// ReplicaAddrs returns [View.AllAddrs] without the committed master.
func (v View) ReplicaAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Replicas() {
		out = append(out, in.Addr)
	}
	return out
}

// StaleAddrs returns the instances, including quarantined ones, that respond but have no fresh
// INFO.
func (v View) StaleAddrs() []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		if _, fresh := v.Info(in.Addr); !fresh && v.Responds(in.Addr) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// Failovers returns the open failover and the past failovers of the group, newest first.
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

// DownByQuorum reports whether a quorum of nodes considers an instance down. The state machine lets
// only an operator adopt such an instance as the master.
func (v View) DownByQuorum(a raftfsm.Addr) bool {
	return v.State.DownVotes(v.Master, a) >= v.Master.Options.Quorum
}

// HasDownVote reports whether a node has voted an instance down, for any cause.
func (v View) HasDownVote(node string, a raftfsm.Addr) bool {
	for _, vote := range v.Master.Votes {
		if vote.Node == node && vote.Instance == a {
			return true
		}
	}
	return false
}

// NoMasterSince returns when the committed master was first seen to be objectively down or, failing
// that, to be a replica. It returns zero if the group has a working master.
func (v View) NoMasterSince() time.Time {
	if v.Memory.Master.DownSince.IsZero() {
		return v.Memory.Master.ReplicaSince
	}
	return v.Memory.Master.DownSince
}

// MasterChanged reports whether the committed master has changed since the memory was last updated.
func (v View) MasterChanged() bool { return v.Memory.Master.Addr != v.Master.Address }
