// Package fakenode is an in-memory cluster member for unit tests.
//
// A [Node] has no Raft log, network or goroutines: it applies each command to the real state
// machine immediately. It therefore also works in the virtual time of testing/synctest. A test
// builds the replicated state by committing commands, and simulates the role of the node and its
// failures with [Node.Set]. For any other behavior, embed the Node and override a method.
package fakenode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ErrNoLeader is the error of [Node.LeaderConn] if no connection to a leader is set.
var ErrNoLeader = errors.New("no leader")

// Behavior is everything that a node returns apart from the replicated state.
type Behavior struct {
	// Status is returned by Status. Its RaftID is also the proposer of the node's commands.
	Status doctor.NodeStatus
	// Age is the age of the state that Local returns.
	Age time.Duration
	// BlockReads makes Read wait until its context is done, as on a node without a quorum.
	BlockReads bool
	// LocalErr, ReadErr and ProposeErr make Local, Read and Propose fail. A failed proposal is not
	// committed.
	LocalErr, ReadErr, ProposeErr error
	// Leader is returned by LeaderConn.
	Leader *grpc.ClientConn
	// Peers are returned by NodeConn, by Raft ID.
	Peers map[string]*grpc.ClientConn
}

// Node implements api.Node if Contact is api.Contact. The type is a parameter because this package
// cannot import api, whose own tests import this package. All methods are safe for concurrent use.
type Node[Contact any] struct {
	mu       sync.Mutex
	state    *raftfsm.State
	changed  chan struct{}
	log      []*raftlogv1.Command
	behavior Behavior
	contacts map[string]Contact
}

// New returns a node that has founded the cluster b.Status.ClusterID, at the feature level of this
// build. The cluster has no members yet: see [Node.SetVoters] and [Node.Register].
func New[Contact any](t testing.TB, clusterName string, b Behavior) *Node[Contact] {
	t.Helper()
	n := NewAtBaseLevel[Contact](t, clusterName, b)
	n.SetFeatureLevel(t, raftfsm.Level)
	return n
}

// NewAtBaseLevel is like [New], but the cluster has not raised its feature level yet.
func NewAtBaseLevel[Contact any](t testing.TB, clusterName string, b Behavior) *Node[Contact] {
	t.Helper()
	n := &Node[Contact]{state: raftfsm.New(), changed: make(chan struct{}), behavior: b}
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_FoundCluster{FoundCluster: &raftlogv1.FoundCluster{
		ClusterId: b.Status.ClusterID, ClusterName: clusterName,
	}}})
	return n
}

// Set changes the behavior of the node. It does not wake the callers of Changed; [Node.Publish]
// does. The function runs with the node locked, so it must not call the node's methods.
func (n *Node[Contact]) Set(change func(*Behavior)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.behavior)
}

// SetContacts sets the result of Contacts.
func (n *Node[Contact]) SetContacts(contacts map[string]Contact) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.contacts = contacts
}

// SetServers replaces the Raft configuration.
func (n *Node[Contact]) SetServers(servers ...raftfsm.Server) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.publish(raftfsm.ApplyServers(n.state, n.state.Index()+1, servers))
}

// Publish replaces the state and wakes the callers of Changed, as if the node had installed a
// snapshot.
func (n *Node[Contact]) Publish(st *raftfsm.State) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.publish(st)
}

func (n *Node[Contact]) publish(st *raftfsm.State) {
	n.state = st
	close(n.changed)
	n.changed = make(chan struct{})
}

// Commit applies a command regardless of ProposeErr. If the state machine refuses the command, the
// refusal is in the result, not in the error.
func (n *Node[Contact]) Commit(c *raftlogv1.Command) (raftfsm.Result, error) {
	return n.CommitAs(n.Self(), time.Now(), c)
}

// CommitAs is Commit for a command that another member proposed, at the given time by its own clock.
func (n *Node[Contact]) CommitAs(proposer string, at time.Time, c *raftlogv1.Command) (raftfsm.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	c, err := logEntry(proposer, at, c)
	if err != nil {
		return raftfsm.Result{}, err
	}
	st, res := raftfsm.Apply(n.state, n.state.Index()+1, c)
	n.log = append(n.log, c)
	n.publish(st)
	return res, nil
}

// MustCommit is Commit, but fails the test if the command is refused.
func (n *Node[Contact]) MustCommit(t testing.TB, c *raftlogv1.Command) raftfsm.Result {
	t.Helper()
	res, err := n.Commit(c)
	if err := cmp.Or(err, res.Err()); err != nil {
		t.Fatalf("commit %T: %v", c.GetOp(), err)
	}
	return res
}

// Log returns all committed commands, oldest first, including those that the state machine refused.
func (n *Node[Contact]) Log() []*raftlogv1.Command {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log)
}

// Apply returns the state after a command of the given proposer, and fails the test if the command
// is refused. No node changes. With [Node.Publish], a test can make many commands visible in one
// step.
func Apply(t testing.TB, st *raftfsm.State, proposer string, c *raftlogv1.Command) *raftfsm.State {
	t.Helper()
	c, err := logEntry(proposer, time.Now(), c)
	if err != nil {
		t.Fatal(err)
	}
	st, res := raftfsm.Apply(st, st.Index()+1, c)
	if err := res.Err(); err != nil {
		t.Fatalf("apply %T: %v", c.GetOp(), err)
	}
	return st
}

// logEntry returns a copy of the command as the state machine would read it from the Raft log: with
// a complete header, encoded and decoded.
func logEntry(proposer string, at time.Time, c *raftlogv1.Command) (*raftlogv1.Command, error) {
	c = proto.CloneOf(c)
	if c.GetHeader() == nil {
		c.Header = &raftlogv1.Header{}
	}
	c.Header.Level, c.Header.Proposer, c.Header.ProposedAtMs = raftfsm.LevelOf(c), proposer, at.UnixMilli()
	data, err := raftfsm.Encode(c)
	if err != nil {
		return nil, err
	}
	return raftfsm.Decode(data)
}

func (n *Node[Contact]) current() Behavior {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.behavior
}

// State returns the latest state.
func (n *Node[Contact]) State() *raftfsm.State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.state
}

// Changed returns a channel that is closed when the next state is published.
func (n *Node[Contact]) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// Local returns the latest state, Age and LocalErr.
func (n *Node[Contact]) Local() (*raftfsm.State, time.Duration, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.state, n.behavior.Age, n.behavior.LocalErr
}

// Read returns the latest state and ReadErr, unless BlockReads is set.
func (n *Node[Contact]) Read(ctx context.Context) (*raftfsm.State, error) {
	b := n.current()
	if b.BlockReads {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.State(), b.ReadErr
}

// Propose commits a command, unless ProposeErr is set.
func (n *Node[Contact]) Propose(_ context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	if err := n.current().ProposeErr; err != nil {
		return raftfsm.Result{}, err
	}
	return n.Commit(c)
}

// Status returns the status that was set. It does not follow the state.
func (n *Node[Contact]) Status() doctor.NodeStatus { return n.current().Status }

// Self returns the Raft ID in the status.
func (n *Node[Contact]) Self() string { return n.Status().RaftID }

// LastContact returns the time since the last contact with a leader, from the status.
func (n *Node[Contact]) LastContact() time.Duration { return n.Status().LastContact }

// Contacts returns the contacts that were set, or nil.
func (n *Node[Contact]) Contacts() map[string]Contact {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.contacts
}

// LeaderConn returns Leader, or [ErrNoLeader].
func (n *Node[Contact]) LeaderConn(context.Context) (*grpc.ClientConn, error) {
	if conn := n.current().Leader; conn != nil {
		return conn, nil
	}
	return nil, ErrNoLeader
}

// NodeConn returns a connection from Peers.
func (n *Node[Contact]) NodeConn(_ context.Context, raftID string) (*grpc.ClientConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if conn := n.behavior.Peers[raftID]; conn != nil {
		return conn, nil
	}
	return nil, fmt.Errorf("no connection to %s", raftID)
}

// RemoveNode is not supported, because it is an operation of Raft.
func (*Node[Contact]) RemoveNode(context.Context, string, func(*raftfsm.State) error) error {
	return errors.ErrUnsupported
}

// TransferLeadership is not supported, because it is an operation of Raft.
func (*Node[Contact]) TransferLeadership(context.Context, string) error { return errors.ErrUnsupported }
