package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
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

// hooks replace parts of a Node in tests. The zero value replaces nothing.
type hooks struct {
	identity  *identity.Identity
	stores    func() (*stores, error)
	transport func() raftTransport
	peers     peerPool
	// caller returns the node that a call came from.
	caller  func(ctx context.Context) (raft.ServerID, bool)
	resolve formation.Resolver
	// now is the wall clock that is compared with those of other nodes.
	now func() time.Time
	// voters, unless it is nil, replaces formation: every node of the test begins with this configuration.
	voters []raft.Server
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

// HeardWithin returns for how long a member counts as heard after its last acknowledgement.
func (t Timing) HeardWithin() time.Duration { return max(time.Second, 2*t.Heartbeat) }
