package api

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is this member of the cluster, as the API needs it.
type Node interface {
	// State is the latest applied state, without any promise of freshness.
	State() *raftfsm.State
	// Changed is closed when the state after the present one is applied. Take the channel first, then the state.
	Changed() <-chan struct{}
	// Local is State with the promise that it is no older than any answer given before, and the time since a leader was
	// heard; negative for never.
	Local() (*raftfsm.State, time.Duration, error)
	// Read is a state that includes every command committed before the call.
	Read(ctx context.Context) (*raftfsm.State, error)
	// Propose commits a command, from any node, and returns after it is applied here. It completes the header, all but the
	// actor.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	Status() NodeStatus
	// LastContact is the time since a leader was heard: 0 on the leader, negative for never.
	LastContact() time.Duration
	// Contacts are those with the members, by Raft id, where this node has its own: on the leader, by what they acknowledge,
	// and on a node that hears no leader, by whether they answered it last. Nil where it has none.
	Contacts() map[string]Contact
	// LeaderConn leads to the API of the present leader. The connection is the Node's.
	LeaderConn(ctx context.Context) (*grpc.ClientConn, error)
	// NodeConn leads to the API of another member. The connection is the Node's. It may be down, and then a call says why.
	NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error)
	// RemoveNode takes a member out, unless may refuses it by the state that the removal is made upon; leader only.
	RemoveNode(ctx context.Context, raftID string, may func(*raftfsm.State) error) error
	// TransferLeadership hands leadership to a voter that is heard, has caught up and is not drained, "" to any such; leader only.
	TransferLeadership(ctx context.Context, raftID string) error
}

// Proxies are the ports of this node that lead Redis clients to masters and replicas.
type Proxies interface {
	Status() []proxy.Status
	// Try says why the port of another one cannot be opened.
	Try(ctx context.Context, p raftfsm.Proxy) error
	// OfFile reports whether the node's file has it.
	OfFile(p raftfsm.Proxy) bool
}

// RoleLeader is the Role of the node that leads, roleRemoved that of one that was removed from its cluster.
const (
	RoleLeader  = "leader"
	roleRemoved = "removed"
)

// NodeStatus is a node's account of its part in Raft, at one moment.
type NodeStatus = doctor.NodeStatus

// Examiner has what examinations have found, which take too long to make for each answer.
type Examiner interface {
	// Own returns the findings about this node's files.
	Own() []doctor.Finding
	// Remembered returns, on the leader, the findings of its last examinations of the nodes and of these masters.
	Remembered(masters []*raftfsm.Master) []doctor.Finding
	// Successors visits a master and replicas, and returns the problems that each of them would bring in its place.
	Successors(ctx context.Context, m *raftfsm.Master, replicas []raftfsm.Addr) []doctor.Finding
}

// Contact is what a node knows of its contact with a member.
type Contact struct {
	Heard bool
	// At is when the member gave its last sign of life; zero for none that is known.
	At time.Time
}

// Observation is what this node last saw of an instance.
type Observation = detector.Observation

// LagAge is how old a reading of an instance may be for the lag of a replica: INFO is read every 10 s where nothing
// happens, and every 15 s at least where thousands are watched.
const LagAge = 20 * time.Second

// Lag is how many bytes of its master's stream the replica a lacked when both were last read; -1 for unknown.
func Lag(a raftfsm.Addr, master, replica Observation, now time.Time) int64 {
	return candidates.Behind(a, master, replica, now, LagAge)
}

// Fleet is what this node sees of the instances. It is nil on a node that probes nothing.
type Fleet interface {
	Observe(a raftfsm.Addr) (Observation, bool)
	// Probed counts the instances that are probed.
	Probed() int
	// Withheld is why this node has no verdict, on any instance or on some; "" where it judges all.
	Withheld() string
}

// Order is a failover that an operator ordered.
type Order = failover.Order

// Failovers carries out the failover policy: the leader can begin a failover, and any node can explain one.
type Failovers interface {
	// Begin measures the instances and commits the failover of an order. What the state machine or the policy refuses is a
	// [raftfsm.Refusal].
	Begin(ctx context.Context, o Order) (raftfsm.Result, error)
	// Rehearse returns the failover that Begin would commit, and refuses what Begin would. It changes nothing.
	Rehearse(ctx context.Context, o Order) (*raftfsm.Failover, error)
	// Explain says which replica would be promoted now, from what this node observes.
	Explain(ctx context.Context, st *raftfsm.State, m *raftfsm.Master) (Explanation, error)
	// Glance is Explain from the latest readings of this node. It asks no instance and is cheap.
	Glance(st *raftfsm.State, m *raftfsm.Master) Explanation
	// Ready reports whether a failover would succeed, from the latest readings of this node. Every answer that calls a master healthy goes by it.
	Ready(st *raftfsm.State, m *raftfsm.Master) Readiness
}

// Explanation is what a failover and a switchover would do now.
type Explanation = failover.Explanation

// Blocker is one thing that stands in the way.
type Blocker = failover.Blocker

// Readiness says whether a failover of a master would succeed.
type Readiness = failover.Readiness

// Failure is the kind of an error of a [Node].
type Failure uint8

// The failures.
const (
	// FailureOther: none of the following.
	FailureOther Failure = iota
	// FailureNoLeader: no leader; nothing was appended.
	FailureNoLeader
	// FailureUnknownOutcome: the command may or may not be committed.
	FailureUnknownOutcome
	// FailureLoading: the node has not caught up with its cluster.
	FailureLoading
	// FailureRemoved: the node was removed from its cluster.
	FailureRemoved
	// FailureRefused: the present state of the cluster forbids the change; nothing was changed.
	FailureRefused
)
