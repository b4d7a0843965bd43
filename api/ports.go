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

// Node is the API's interface to the local Raft node.
type Node interface {
	// State returns the latest applied state, which may be stale.
	State() *raftfsm.State
	// Changed returns a channel that is closed when the next state is applied. Get the channel
	// before the state, or a change between the two calls is missed.
	Changed() <-chan struct{}
	// Local is like State, but guarantees that the state is not older than any response given
	// before. It also returns the time since the last contact with a leader, which is negative if
	// there has been none.
	Local() (*raftfsm.State, time.Duration, error)
	// Read returns a state that includes every command that was committed before the call.
	Read(ctx context.Context) (*raftfsm.State, error)
	// Propose commits a command and returns after this node has applied it. It works on any node.
	// It fills in the command's header, except for the actor.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	Status() NodeStatus
	// LastContact returns the time since the last contact with a leader. It is 0 on the leader, and
	// negative if there has been no contact.
	LastContact() time.Duration
	// Contacts returns this node's contact with each member, by Raft ID. The leader derives it from
	// the members' acknowledgements, and a node without a leader from whether each member responded
	// to its last request. Any other node returns nil.
	Contacts() map[string]Contact
	// LeaderConn returns a connection to the API of the current leader. It fails if the leader is
	// unknown or unreachable. The Node owns the connection.
	LeaderConn(ctx context.Context) (*grpc.ClientConn, error)
	// NodeConn returns a connection to the API of another member. The Node owns the connection. If
	// the connection is down, NodeConn or a call on the connection returns the cause.
	NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error)
	// RemoveNode removes a member, unless may returns an error for the state that the removal is
	// based on. It works only on the leader.
	RemoveNode(ctx context.Context, raftID string, may func(*raftfsm.State) error) error
	// TransferLeadership transfers leadership to a voter that is reachable, up to date and not
	// drained. An empty raftID selects any such voter. It works only on the leader.
	TransferLeadership(ctx context.Context, raftID string) error
}

// Proxies is the API's interface to this node's proxy ports, which route Redis clients to masters
// and replicas.
type Proxies interface {
	Status() []proxy.Status
	// CheckPort returns an error if this node could not open the port of a new proxy.
	CheckPort(ctx context.Context, p raftfsm.Proxy) error
	// IsFromFile reports whether the proxy is defined in the node's configuration file.
	IsFromFile(p raftfsm.Proxy) bool
}

// RoleLeader is the role of the leader. roleRemoved is the role of a node that has been removed
// from its cluster.
const (
	RoleLeader  = "leader"
	roleRemoved = "removed"
)

// NodeStatus is a snapshot of a node's Raft status.
type NodeStatus = doctor.NodeStatus

// Examiner provides the findings of checks that are too slow to run for every status request.
type Examiner interface {
	// LocalFindings returns the findings about this node's own files and work.
	LocalFindings() []doctor.Finding
	// CachedFindings returns the findings of the leader's latest checks of the nodes and the given
	// masters.
	CachedFindings(masters []*raftfsm.Master) []doctor.Finding
	// CheckCandidates inspects a master and the given replicas, and returns the problems that each
	// replica would cause if it became the master.
	CheckCandidates(ctx context.Context, m *raftfsm.Master, replicas []raftfsm.Addr) []doctor.Finding
	// CheckSyncSetup inspects a group in synchronous mode. It returns the findings that weaken the
	// promise, and descriptions of the facts that it could not read.
	CheckSyncSetup(ctx context.Context, st *raftfsm.State, m *raftfsm.Master) (found []doctor.Finding, unknown []string)
}

// Contact describes whether a member is reachable.
type Contact struct {
	Reachable bool
	// At is the time of the last contact with the member, or zero if none is known.
	At time.Time
}

// Observation is the result of this node's latest probes of an instance.
type Observation = detector.Observation

// MaxLagAge is the maximum age of the INFO replies from which replication lag is computed. An idle
// instance is sent INFO every 10 s, and at least every 19 s.
const MaxLagAge = 20 * time.Second

// Lag returns the replication lag of the replica a in bytes, according to the latest observations
// of the replica and its master. It returns -1 if the lag is unknown.
func Lag(a raftfsm.Addr, master, replica Observation, now time.Time) int64 {
	return candidates.LagBytes(a, &master, &replica, now, MaxLagAge)
}

// Fleet provides this node's observations of the instances. It is nil on a node that does not
// probe.
type Fleet interface {
	Observe(a raftfsm.Addr) (Observation, bool)
	// Probed returns the number of instances that are probed.
	Probed() int
	// WithholdReason returns why this node does not vote on some or all instances, or "" if it
	// votes on all.
	WithholdReason() string
	// InMassFailure reports whether many masters have just failed, so that routine work should wait.
	InMassFailure() bool
}

// Order is a failover or switchover that an operator has requested.
type Order = failover.Order

// Failovers is the API's interface to the failover policy. Only the leader can begin a failover,
// but any node can explain one.
type Failovers interface {
	// Begin measures the instances and commits the failover for an order. If the state machine or
	// the policy refuses, the error is a [raftfsm.Refusal].
	Begin(ctx context.Context, o Order) (raftfsm.Result, error)
	// DryRun is a dry run of Begin. It returns the failover that Begin would commit, or the same
	// refusal.
	DryRun(ctx context.Context, o Order) (*raftfsm.Failover, error)
	// Explain returns what a failover and a switchover would do now, according to this node's
	// observations.
	Explain(ctx context.Context, st *raftfsm.State, m *raftfsm.Master) (Explanation, error)
	// ExplainCached is like Explain, but uses only this node's latest observations. It queries no
	// instance and is cheap.
	ExplainCached(st *raftfsm.State, m *raftfsm.Master) Explanation
	// Ready reports whether a failover would succeed, according to this node's latest observations.
	// Every response that reports a master as healthy is based on this result.
	Ready(st *raftfsm.State, m *raftfsm.Master) Readiness
	// WithoutZone predicts what would happen to a group if a zone were lost. Once ctx is done, it no
	// longer queries instances, and uses the latest observations.
	WithoutZone(ctx context.Context, st *raftfsm.State, m *raftfsm.Master, zone string) ZoneLoss
}

// ZoneLoss describes a group after the loss of a zone.
type ZoneLoss = failover.ZoneLoss

// Explanation describes what a failover and a switchover would do now.
type Explanation = failover.Explanation

// Blocker is a condition that prevents a failover or switchover.
type Blocker = failover.Blocker

// Readiness describes whether a failover of a master would succeed.
type Readiness = failover.Readiness

// Failure classifies an error of a [Node].
type Failure uint8

// The classes of errors.
const (
	// FailureOther is any error that has no other class.
	FailureOther Failure = iota
	// FailureNoLeader means that there is no leader. Nothing was appended to the log.
	FailureNoLeader
	// FailureUnknownOutcome means that the command may or may not have been committed.
	FailureUnknownOutcome
	// FailureLoading means that the node has not caught up with its cluster.
	FailureLoading
	// FailureRemoved means that the node has been removed from its cluster.
	FailureRemoved
	// FailureRefused means that the cluster's current state forbids the change. Nothing was
	// changed.
	FailureRefused
)
