package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/credentials"

	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// Errors that callers distinguish.
var (
	// ErrNoLeader means that no leader was found in time, and that nothing was appended.
	ErrNoLeader = errors.New("no leader")
	// ErrNotLeader means that this node does not lead, and that nothing was appended.
	ErrNotLeader = errors.New("not the leader")
	// ErrUnknownOutcome means that the command may or may not be committed: look at the state.
	ErrUnknownOutcome = errors.New("unknown outcome")
	// ErrLoading means that the state is still older than what this node has answered before, or than what the leader had a second ago.
	ErrLoading = errors.New("this node has not caught up with the cluster")
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = identity.ErrRemoved
	// ErrLeadershipLost is the cause with which the context of a leadership ends.
	ErrLeadershipLost = errors.New("leadership lost")
	// ErrQuorum means that the change would leave the cluster without a majority of voters that take entries.
	ErrQuorum = errors.New("the cluster would lose its quorum")
	// ErrChanging means that another change of the members did not end in time.
	ErrChanging = errors.New("another membership change is in progress")
	// ErrDiskFull means that this node takes no change of the configuration, and that nothing was appended.
	ErrDiskFull = errors.New("the disk is full")
	// ErrInUse means that another process has the data directory.
	ErrInUse = identity.ErrInUse
	// ErrNoSuccessor means that the named voter, or any, cannot take leadership over, and that nothing was tried.
	ErrNoSuccessor = errors.New("leadership cannot be transferred")
	// ErrNotTaken means that the voter did not take leadership over, and that this node leads on.
	ErrNotTaken = errors.New("leadership was not taken over")
	// errStopped ends Run, because the state would diverge from that of the other nodes.
	errStopped = errors.New("this node is stopping so that its state does not diverge from the other nodes; run the version that wrote the entry")
	// errStopping is the cause with which everything ends after the context of Run.
	errStopping = errors.New("the node is stopping")
)

// Timing holds Raft's timeouts. It must be the same on all nodes.
type Timing struct {
	Heartbeat, Election, Lease time.Duration
}

// The timings of the raft-timing directive and of --dev.
var (
	TimingDefault = Timing{500 * time.Millisecond, 500 * time.Millisecond, 250 * time.Millisecond}
	TimingLAN     = Timing{200 * time.Millisecond, 200 * time.Millisecond, 100 * time.Millisecond}
	TimingWAN     = Timing{time.Second, time.Second, 500 * time.Millisecond}
	TimingDev     = Timing{50 * time.Millisecond, 50 * time.Millisecond, 50 * time.Millisecond}
)

// Options of a node. The Node owns RaftListener once New has returned without an error.
type Options struct {
	NodeID      string
	ClusterName string
	// Dir has the log, the snapshots and the identity; "" keeps everything in memory and founds a cluster of one node at once.
	Dir string
	// Peers are HOST:GRPCPORT, looked up at each attempt.
	Peers []string
	// BootstrapExpect is how many nodes without state must promise each other; 0 = only join.
	BootstrapExpect int
	// Observer joins a cluster and never votes; it founds none, whatever BootstrapExpect says.
	Observer bool
	// Secret authenticates nodes to each other; zero = loopback only.
	Secret raftfsm.Secret
	// Timing of elections; zero = TimingDefault.
	Timing Timing
	// StallLimit is how long the log store may hang before a leader stops sending; 0 = 1 s.
	StallLimit time.Duration
	// RaftListener accepts Raft connections. Announced addresses are what other nodes dial.
	RaftListener net.Listener
	// DialContext reaches other nodes; nil dials TCP.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	Raft        raftfsm.Addr
	GRPC        raftfsm.Addr
	RESP        raftfsm.Addr
	HTTP        raftfsm.Addr
	Version     string
	// ConfirmsVote reports whether what this node has observed since its start confirms a vote of its own; nil = always. Votes that are known only
	// from the log, or that are out of date, are not renewed.
	ConfirmsVote func(raftfsm.Vote) bool
	// Probes returns what this node reports to the leader about its probes of the masters in a state; nil = it reports nothing.
	Probes func(*raftfsm.State) Probes
	// WrapStores lets a test make the stores in Dir slow or faulty; nil = they are used as they are.
	WrapStores WrapStores
	Log        *slog.Logger
}

// Node is a member of a cluster, or a node that joins or founds one.
type Node struct {
	o         Options
	log       *slog.Logger
	id        *identity.Identity
	self      raft.ServerID
	creds     *link.Credentials // nil like link
	link      *link.Link        // nil in tests that have their own transport
	formation *formation.Formation
	// diskFull is why this node waits for space on its disk; nil while it does not.
	diskFull atomic.Pointer[string]
	// lowOnDisk is set while the disk has less than logRoom free.
	lowOnDisk atomic.Bool
	fsm       *fsm
	disk      disk
	// mainLoop observes Raft's main loop, which is busy from the time of a probe until it answers.
	mainLoop watchdog.Loop
	acks     *ackBook
	contacts contacts
	moves    moves
	// skewedClocks and foreignNodes are what this node has found as leader; nil on any other node.
	skewedClocks atomic.Pointer[map[string]time.Duration]
	foreignNodes atomic.Pointer[[]string]
	refusals     *sparselog.Logger // of nodes that are not admitted
	// changing is held by the change of the members that is under way.
	changing chan struct{}
	// observers are, on the leader, the members that answered that they are observers.
	observers atomic.Pointer[[]raft.ServerID]
	conns     peers
	hooks     hooks
	running   atomic.Bool
	stopping  chan struct{} // closed when Run begins to stop
	stopOnce  sync.Once
	// loaded is closed when the state from before a restart is loaded, as far as that needs no leader.
	loaded   chan struct{}
	loadOnce sync.Once

	// raft is nil until this node has a cluster, and again after it was removed from it.
	raft atomic.Pointer[raft.Raft]
	// minIndex is the index from which on clients may get the state; math.MaxUint64 while it is unknown.
	minIndex atomic.Uint64
	// leaderHad is the index that the leader's state had a second ago or longer: an older state is not for clients while a leader is heard.
	leaderHad atomic.Uint64
	// removed is closed when this node learns that it is no longer a member.
	removed    chan struct{}
	removeOnce sync.Once

	// resp is the address that this node announces for the Sentinel protocol; announced wakes register when it changes.
	resp      atomic.Pointer[raftfsm.Addr]
	announced broadcast

	leads          scope
	leaderIndex    confirmer     // asks the leader for the read index, while this node follows
	leaderChanged  broadcast     // signals a change of the leader, and of this node's leadership
	reestablish    chan struct{} // asks for a new scope where this node still leads
	futures        tally         // of calls that wait for Raft's answer
	trans          atomic.Pointer[raftTransport]
	commitNotifier atomic.Pointer[commitNotifier]
	liveness       atomic.Pointer[livenessTransport]
}

// hooks replace parts of a Node in tests. The zero value replaces nothing.
type hooks struct {
	identity  *identity.Identity
	stores    func() (*stores, error)
	transport func() raftTransport
	peers     peers
	// caller returns the node that a call came from.
	caller  func(ctx context.Context) (raft.ServerID, bool)
	resolve formation.Resolver
	// now is the wall clock that is compared with those of other nodes.
	now func() time.Time
	// voters, unless it is nil, replaces formation: every node of the test begins with this configuration.
	voters []raft.Server
}

// New validates the options and starts nothing; it locks the directory, which Run releases.
func New(o Options) (*Node, error) { return newNode(o, hooks{}) }

func newNode(o Options, h hooks) (*Node, error) {
	if err := o.complete(h); err != nil {
		return nil, err
	}
	id := h.identity
	if id == nil {
		var err error
		id, err = identity.Open(o.Dir, o.NodeID, o.ClusterName)
		if errors.Is(err, ErrInUse) {
			err = fmt.Errorf("%w; give each node its own data directory", err)
		}
		if err != nil {
			return nil, err
		}
	}
	n := &Node{
		o: o, log: o.Log.With("component", "node"), id: id, self: id.Get().RaftID, acks: newAckBook(), hooks: h,
		refusals: sparselog.New(o.Log.With("component", "node")),
		stopping: make(chan struct{}), loaded: make(chan struct{}), removed: make(chan struct{}), reestablish: make(chan struct{}, 1),
		changing: make(chan struct{}, 1), disk: disk{limit: o.StallLimit},
	}
	n.leaderIndex.ask = n.askLeader
	n.minIndex.Store(minIndexUnknown)
	n.resp.Store(&n.o.RESP)
	auth := link.Auth{ClusterName: o.ClusterName, Secret: o.Secret, RaftID: n.self}
	if h.transport == nil {
		n.link = link.New(o.RaftListener, auth, o.Raft, o.DialContext, n.log)
		n.creds = link.NewCredentials(auth, n.log)
	}
	if n.hooks.caller == nil {
		n.hooks.caller = link.Caller
	}
	if n.hooks.resolve == nil {
		n.hooks.resolve = formation.SystemResolver
	}
	if n.hooks.now == nil {
		n.hooks.now = time.Now
	}
	n.conns = h.peers
	if n.conns == nil {
		n.conns = link.NewPool(n.creds, o.DialContext)
	}
	n.fsm = newFSM(&appliedMemory{}, n.applied)
	refusal := func(string) string { return "" }
	if n.creds != nil {
		refusal = n.creds.Refusal
	}
	n.formation = formation.New(id, formation.Options{
		NodeID: o.NodeID, ClusterName: o.ClusterName, Expect: o.BootstrapExpect, Peers: o.Peers, Self: n.registration(),
		Dial: n.conns.Dial, Resolve: n.hooks.resolve, Refusal: refusal, Now: n.hooks.now, Log: n.log,
	})
	return n, nil
}

// Close releases what New has taken, where [Node.Run] will not be called.
func (n *Node) Close() error {
	if !n.running.CompareAndSwap(false, true) {
		return errors.New("node: Run was called; it closes the node")
	}
	var err error
	if n.link != nil {
		err = n.link.Close()
	}
	return errors.Join(err, n.conns.Close(), n.id.Close())
}

// complete checks the options and sets defaults.
func (o *Options) complete(h hooks) error {
	var errs []error
	if o.NodeID == "" {
		errs = append(errs, errors.New("node-id is empty"))
	}
	if o.ClusterName == "" {
		errs = append(errs, errors.New("cluster-name is empty"))
	}
	if o.RaftListener == nil && h.transport == nil {
		errs = append(errs, errors.New("no listener for Raft"))
	}
	if o.Raft.IsZero() || o.GRPC.IsZero() {
		errs = append(errs, errors.New("the addresses to announce for Raft and gRPC must be given"))
	}
	if o.BootstrapExpect < 0 {
		errs = append(errs, fmt.Errorf("bootstrap-expect %d: must be 0 or more", o.BootstrapExpect))
	}
	switch {
	case o.Observer && len(o.Peers) == 0:
		errs = append(errs, errors.New("an observer needs other nodes: set cluster-peers"))
	case o.Observer:
		o.BootstrapExpect = 0
	case o.Dir == "" && h.stores == nil:
		o.BootstrapExpect, o.Peers = 1, nil
	}
	if o.Timing == (Timing{}) {
		o.Timing = TimingDefault
	}
	if t := o.Timing; t.Lease > t.Heartbeat || t.Heartbeat > t.Election || t.Lease < 5*time.Millisecond {
		errs = append(errs, fmt.Errorf("raft timing %v: expected 5ms ≤ lease ≤ heartbeat ≤ election", t))
	}
	if o.StallLimit <= 0 {
		o.StallLimit = time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	return nil
}

// registration returns what this node registers in the state.
func (n *Node) registration() *raftlogv1.RegisterNode {
	return &raftlogv1.RegisterNode{
		RaftId: string(n.self), NodeId: n.o.NodeID, Raft: n.o.Raft.Proto(), Grpc: n.o.GRPC.Proto(), Resp: n.resp.Load().Proto(),
		Http: n.o.HTTP.Proto(), Version: n.o.Version, MaxLevel: raftfsm.Level,
	}
}

// AnnounceRESP changes the address that this node announces for the Sentinel protocol; the zero Addr means that it does not serve it. The others
// learn it from the log.
func (n *Node) AnnounceRESP(a raftfsm.Addr) {
	n.resp.Store(&a)
	n.announced.wake()
}

// Rekey has the connections that are opened from now on authenticate with a cluster secret, and reports whether it is another than before. Open
// connections stay.
func (n *Node) Rekey(secret raftfsm.Secret) (changed bool) {
	n.creds.Rekey(secret)
	return n.link.Rekey(secret)
}

// Credentials returns the credentials of gRPC connections between nodes, for both sides. A server with them admits other clients too, without
// authentication: see [FromNode].
func (n *Node) Credentials() credentials.TransportCredentials { return n.creds }

// FromNode reports whether the call in ctx came over a connection that a node of the cluster opened.
func FromNode(ctx context.Context) bool {
	_, ok := link.Caller(ctx)
	return ok
}

// RaftID returns this node's Raft server id, which was made with its directory.
func (n *Node) RaftID() string { return string(n.self) }

// State returns the latest applied state, which may be out of date.
func (n *Node) State() *raftfsm.State { return n.fsm.State() }

// Changed returns a channel that is closed when the state changes. Take the channel first, then the state.
func (n *Node) Changed() <-chan struct{} { return n.fsm.Changed() }

// applied is called after each publication, by its goroutine.
func (n *Node) applied(b batch) {
	if c := n.commitNotifier.Load(); c != nil {
		c.notifyAll()
	}
	if isMember(b.before, n.self) && !isMember(b.after, n.self) {
		n.becomeRemoved()
	}
}

func isMember(s *raftfsm.State, id raft.ServerID) bool {
	return slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.ID == string(id) })
}

// becomeRemoved ends this node's membership, for good.
func (n *Node) becomeRemoved() {
	n.removeOnce.Do(func() {
		n.log.Warn("removed from the cluster; to join again, empty this node's data directory", "raft_id", n.self)
		close(n.removed)
	})
}

// Removed returns a channel that is closed once this node was removed from its cluster.
func (n *Node) Removed() <-chan struct{} { return n.removed }

func (n *Node) isRemoved() bool {
	select {
	case <-n.removed:
		return true
	default:
		return false
	}
}
