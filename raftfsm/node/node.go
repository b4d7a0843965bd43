package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// Node is a member of a cluster, or a node that is about to join or bootstrap one. It creates its
// parts, runs their goroutines, and provides their operations to other packages. Its methods may be
// called concurrently.
type Node struct {
	o         Options
	log       *slog.Logger
	hooks     hooks
	link      *link.Link // nil in tests that have their own transport
	peerUsers *peerUsers // nil if link is
	formation *formation.Formation

	// Each part depends only on parts that are listed before it.
	storage    *storage
	server     *raftServer
	client     *peerClient
	leader     *leaderRole
	handover   *handover
	proposer   *proposer
	reader     *reader
	membership *membership
	registrar  *registrar
	finder     *leaderFinder
	admission  *admission
	reporter   *reporter
	comparer   *comparer
	repairer   *repairer
	clocks     *clockMonitor
	foreign    *foreignNodeMonitor
	clones     cloneRegistry

	running atomic.Bool
	// loaded is closed once the state from before a restart has been loaded, as far as that is
	// possible without a leader.
	loaded   chan struct{}
	loadOnce sync.Once
}

// New validates the options and locks the data directory. It starts no goroutines. The caller must
// call either [Node.Run] or [Node.Close], which release the lock.
func New(o Options) (*Node, error) { return newNode(o, hooks{}) }

// newNode is [New] with hooks for tests.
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
	if h.caller == nil {
		h.caller = link.Caller
	}
	if h.resolve == nil {
		h.resolve = formation.SystemResolver
	}
	if h.now == nil {
		h.now = time.Now
	}
	n := &Node{o: o, log: o.Log.With("component", "node"), hooks: h, loaded: make(chan struct{})}
	file, err := openIntegrityFile(o.Dir, id.Get().RaftID, n.log)
	if err != nil {
		return nil, errors.Join(err, id.Close())
	}
	if record := file.get(); record.Repair != nil {
		// A repaired node must never found a cluster, and cluster-peers may be empty on a former founder.
		n.o.BootstrapExpect = 0
		if id.Get().ClusterID == "" {
			n.o.Peers = slices.Concat(o.Peers, record.Peers)
		}
	}
	var creds *link.Credentials
	if h.transport == nil {
		n.peerUsers = loadPeerUsers(&n.o, id.Get().ClusterID != "", n.log)
		auth := link.Auth{
			ClusterName: o.ClusterName, Secret: o.Secret, SecondarySecret: o.SecondarySecret, RaftID: id.Get().RaftID,
			CheckUser: n.peerUsers.check,
		}
		n.link = link.New(o.RaftListener, auth, o.Raft, o.DialContext, n.log)
		creds = link.NewCredentials(auth, n.log)
	}
	conns := h.peers
	if conns == nil {
		conns = link.NewPool(creds, o.DialContext, o.Timing)
	}
	n.wire(id, file, conns, creds)
	return n, nil
}

// wire creates the parts of the node in dependency order.
func (n *Node) wire(id *identity.Identity, file *integrityFile, conns peerPool, creds *link.Credentials) {
	o, log, stopping := &n.o, n.log, make(chan struct{})
	n.storage = &storage{o: o, log: log, stopping: stopping, disk: diskMonitor{stallLimit: stallLimit}}
	server := &raftServer{
		o: o, log: log, storage: n.storage, id: id, self: id.Get().RaftID, acks: newAckTracker(o.Stalled),
		processID: rand.Text(), stopping: stopping, removed: make(chan struct{}),
	}
	server.fsm = newFSM(&appliedMemory{}, server.onPublished)
	server.fsm.alter = o.AlterCommand
	server.integrity = newIntegrity(o, log, file, server.fsm.changed.signal)
	client := &peerClient{o: o, log: log, server: server, resolve: n.hooks.resolve, conns: conns, creds: creds}
	leader := &leaderRole{o: o, log: log, server: server, reestablish: make(chan struct{}, 1)}
	n.server, n.client, n.leader = server, client, leader

	n.handover = &handover{o: o, log: log, server: server, leader: leader}
	n.proposer = &proposer{server: server, client: client, leader: leader}
	n.reader = &reader{log: log, server: server, client: client, leader: leader}
	n.reader.readIndexes.fetch = n.reader.fetchReadIndex
	n.reader.minIndex.Store(indexUnknown)
	n.reader.unconfirmed.Store(o.Zone != "")

	n.membership = &membership{
		o: o, log: log, server: server, client: client, leader: leader, changeLock: make(chan struct{}, 1),
	}
	n.registrar = &registrar{o: o, log: log, server: server, proposer: n.proposer}
	n.registrar.resp.Store(&o.RESP)
	n.finder = &leaderFinder{o: o, log: log, server: server, client: client, registrar: n.registrar}
	n.formation = formation.New(id, formation.Options{
		NodeID: o.NodeID, ClusterName: o.ClusterName, Expect: o.BootstrapExpect, Peers: o.Peers,
		Self: n.registrar.registration(), Dial: conns.Dial, Resolve: n.hooks.resolve,
		CheckPeers: n.checkNewCluster, Now: n.hooks.now, Log: log,
	})
	n.admission = &admission{
		o: o, log: log, server: server, client: client, leader: leader, membership: n.membership,
		formation: n.formation, now: n.hooks.now, refusals: sparselog.New(log),
	}

	n.reporter = &reporter{o: o, log: log, server: server, client: client, leader: leader}
	n.comparer = &comparer{log: log, server: server, client: client, leader: leader, requested: make(chan struct{}, 1)}
	n.repairer = &repairer{o: o, log: log, server: server, client: client}
	n.clocks = &clockMonitor{log: log, server: server, client: client, now: n.hooks.now}
	n.foreign = &foreignNodeMonitor{log: log, server: server, client: client}
}

// Close releases the resources of a node that was never run. It returns an error if [Node.Run] was
// called.
func (n *Node) Close() error {
	if !n.running.CompareAndSwap(false, true) {
		return errors.New("node: Run was called; it closes the node")
	}
	var err error
	if n.link != nil {
		err = n.link.Close()
	}
	return errors.Join(err, n.client.conns.Close(), n.server.id.Close())
}

// Rekey sets the cluster secret and the secondary secret for new connections, and reports whether
// either has changed. Open connections are not affected.
func (n *Node) Rekey(secret, secondary raftfsm.Secret) (changed bool) {
	n.client.creds.Rekey(secret, secondary)
	return n.link.Rekey(secret, secondary)
}

// Credentials returns the client and server credentials for gRPC connections between nodes. A
// server that uses them also accepts other clients, without authentication. Use [FromNode] to
// distinguish the two.
func (n *Node) Credentials() credentials.TransportCredentials { return n.client.creds }

// FromNode reports whether the call in ctx came over a connection that a node of the cluster
// opened.
func FromNode(ctx context.Context) bool {
	_, ok := link.Caller(ctx)
	return ok
}

// RaftID returns this node's Raft server ID, which was generated when its data directory was
// initialized.
func (n *Node) RaftID() string { return string(n.server.self) }

// Timing returns the node's raft-timing profile.
func (n *Node) Timing() timing.Profile { return n.o.Timing }

// State returns the latest applied state, which may be out of date.
func (n *Node) State() *raftfsm.State { return n.server.fsm.State() }

// Changed returns a channel that is closed when the state changes. To avoid missing a change, call
// Changed before [Node.State].
func (n *Node) Changed() <-chan struct{} { return n.server.fsm.Changed() }

// Removed returns a channel that is closed when this node learns that it was removed from its
// cluster.
func (n *Node) Removed() <-chan struct{} { return n.server.removed }
