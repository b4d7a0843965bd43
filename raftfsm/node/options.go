package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// Options configures a node. Once New has succeeded, the Node owns RaftListener.
type Options struct {
	NodeID      string
	ClusterName string
	// Dir is the data directory, which holds the log, the snapshots and the identity. If Dir is "",
	// everything is kept in memory, and a node that is not an observer ignores Peers and
	// immediately bootstraps a single-node cluster.
	Dir string
	// Peers lists other nodes as HOST:GRPCPORT. Names are resolved again for each attempt.
	Peers []string
	// BootstrapExpect is the number of nodes without state that must agree to bootstrap a cluster.
	// With 0, the node only joins an existing cluster.
	BootstrapExpect int
	// Observer makes the node join a cluster without ever voting. An observer ignores
	// BootstrapExpect.
	Observer bool
	// Zone is the availability zone or data centre of the node. It may be empty.
	Zone string
	// Secret authenticates nodes to each other. Without a secret, only loopback connections are
	// accepted.
	Secret raftfsm.Secret
	// SecondarySecret, if set, is also accepted from other nodes, so that Secret can be rotated.
	SecondarySecret raftfsm.Secret
	// Timing holds the limits that detect a failure. The zero value means [timing.Default].
	Timing timing.Profile
	// RaftListener accepts Raft connections. Other nodes dial the announced address, Raft.
	RaftListener net.Listener
	// DialContext opens connections to other nodes. Nil means plain TCP.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Raft, GRPC, RESP and HTTP are the addresses that the node announces.
	Raft    raftfsm.Addr
	GRPC    raftfsm.Addr
	RESP    raftfsm.Addr
	HTTP    raftfsm.Addr
	Version string
	// ConfirmsVote reports whether the node's observations since its start support one of its own
	// down votes. Votes that are out of date or known only from the log are not renewed. Nil
	// confirms every vote.
	ConfirmsVote func(raftfsm.Vote) bool
	// Probes returns the probe status that the node reports to the leader for the masters in a
	// state. If it is nil, the node sends no such reports.
	Probes func(*raftfsm.State) Probes
	// Stalled returns for how long, in total, this process has been stopped or starved of CPU time. Nil means that
	// it never is.
	Stalled func() time.Duration
	// InMassFailure reports whether this node is busy with many failovers. Nil means that it never is.
	InMassFailure func() bool
	// WrapStores lets a test make the stores in Dir slow or faulty. It may be nil.
	WrapStores WrapStores
	// AlterCommand lets a test make the node diverge, by changing a command before it is applied. It may
	// be nil.
	AlterCommand func(*raftlogv1.Command)
	Log          *slog.Logger
}

// hooks replace parts of a Node in tests. The zero value replaces nothing.
type hooks struct {
	identity  *identity.Identity
	stores    func() (*stores, error)
	transport func() raftTransport
	peers     peerPool
	// caller returns the node that made a gRPC call.
	caller  func(ctx context.Context) (raft.ServerID, bool)
	resolve formation.Resolver
	// now is the wall clock that is compared with those of other nodes.
	now func() time.Time
	// voters, if not nil, is the configuration that the node bootstraps with, instead of running
	// formation.
	voters []raft.Server
}

// complete checks the options and sets defaults in place. It also overrides BootstrapExpect for an
// observer, and both BootstrapExpect and Peers for any other node without a data directory.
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
	if o.Timing == (timing.Profile{}) {
		o.Timing = timing.Default
	}
	if t := o.Timing; t.Heartbeat > t.Election || t.Heartbeat < 5*time.Millisecond {
		errs = append(errs, fmt.Errorf("raft timing %v: expected 5ms ≤ heartbeat ≤ election", t))
	}
	if o.Stalled == nil {
		o.Stalled = func() time.Duration { return 0 }
	}
	if o.InMassFailure == nil {
		o.InMassFailure = func() bool { return false }
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	return nil
}
