package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// peerPool provides connections to other nodes by gRPC address. [link.Pool] implements it.
type peerPool interface {
	Client(ctx context.Context, address string) (peerv1.PeerServiceClient, error)
	Warm(address string)
	Conn(address string) (*grpc.ClientConn, error)
	Fault(address string) error
	ReadyConn(ctx context.Context, address string) (*grpc.ClientConn, error)
	Dial(address string) (peerv1.PeerServiceClient, io.Closer, error)
	Close() error
}

// peerClient finds the other nodes, including the leader, and calls their peer service.
type peerClient struct {
	o       *Options
	log     *slog.Logger
	server  *raftServer
	resolve formation.Resolver

	conns peerPool
	// creds is nil in tests that have their own transport.
	creds *link.Credentials
}

// leaderAddr returns the gRPC address of the current leader. It returns ErrNoLeader if the leader
// or its address is unknown, and ErrRemoved if this node was removed.
func (pc *peerClient) leaderAddr() (raftfsm.Addr, error) {
	if pc.server.isRemoved() {
		return raftfsm.Addr{}, ErrRemoved
	}
	r := pc.server.raft.Load()
	if r == nil {
		return raftfsm.Addr{}, fmt.Errorf("%w: this node has not joined a cluster yet", ErrNoLeader)
	}
	_, id := pc.server.leader(r)
	if id == "" {
		return raftfsm.Addr{}, ErrNoLeader
	}
	node, ok := pc.server.state().Node(string(id))
	if !ok {
		return raftfsm.Addr{}, fmt.Errorf("%w: the address of %s is not known yet", ErrNoLeader, id)
	}
	return node.GRPC, nil
}

// leaderClient connects to the leader. It returns ErrNoLeader if the leader is unknown,
// unreachable, or this node itself.
func (pc *peerClient) leaderClient(ctx context.Context) (peerv1.PeerServiceClient, error) {
	a, err := pc.leaderAddr()
	if err != nil {
		return nil, err
	}
	if a == pc.o.GRPC {
		return nil, fmt.Errorf("%w: leadership is changing", ErrNoLeader)
	}
	c, err := pc.conns.Client(ctx, a.String())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return c, nil
}

// LeaderConn returns a gRPC connection to the current leader, for requests that only the leader can
// serve. On the leader, the connection goes to the node itself. LeaderConn waits for the connection
// to be ready, but not for an election. It returns ErrNoLeader if the leader is unknown or
// unreachable. The Node owns the connection.
func (n *Node) LeaderConn(ctx context.Context) (*grpc.ClientConn, error) {
	a, err := n.client.leaderAddr()
	if err != nil {
		return nil, err
	}
	ctx, cancel := n.server.cancelOnNewLeader(ctx)
	defer cancel()
	cc, err := n.client.conns.ReadyConn(ctx, a.String())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return cc, nil
}

// NodeConn returns a gRPC connection to the member with the given Raft ID. The Node owns the
// connection. If the connection is not ready, NodeConn tries to reconnect. If that fails,
// it returns a [connfault.Fault] if the cause is known. Otherwise, calls on the connection return the error.
func (n *Node) NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error) {
	node, ok := n.State().Node(raftID)
	if !ok {
		return nil, fmt.Errorf("the address of %s is not known", raftID)
	}
	cc, err := n.client.conns.Conn(node.GRPC.String())
	if err != nil {
		return nil, err
	}
	retries, cancel := context.WithTimeout(ctx, n.server.delays().ForQuery(timing.Query))
	defer cancel()
	for s := cc.GetState(); s != connectivity.Ready && s != connectivity.Shutdown; s = cc.GetState() {
		cc.Connect() // only affects an idle connection, such as one that has failed
		wait := ctx  // The first attempt has its own limit.
		if s == connectivity.TransientFailure {
			wait = retries
		}
		if !cc.WaitForStateChange(wait, s) {
			break
		}
	}
	if err := n.client.conns.Fault(node.GRPC.String()); err != nil {
		return nil, err
	}
	return cc, nil
}

// memberClient connects to a registered member.
func (pc *peerClient) memberClient(ctx context.Context, id raft.ServerID) (peerv1.PeerServiceClient, error) {
	node, registered := pc.server.state().Node(string(id))
	if !registered {
		return nil, fmt.Errorf("%s has not registered yet", id)
	}
	return pc.conns.Client(ctx, node.GRPC.String())
}

// isObserver asks a member whether it is an observer. The role is part of the member's own
// configuration and is not recorded in the log.
func (pc *peerClient) isObserver(ctx context.Context, id raft.ServerID) (bool, error) {
	node, registered := pc.server.state().Node(string(id))
	if !registered {
		return false, fmt.Errorf("%s has not registered yet", id)
	}
	d, err := pc.describe(ctx, node.GRPC.String())
	if err == nil && d.GetRaftId() != node.RaftID {
		err = fmt.Errorf("a different node, %s, is running at %s", d.GetRaftId(), node.GRPC)
	}
	return d.GetObserver(), err
}

// isRunning reports whether a registered node responds at its gRPC address with its own Raft ID,
// and does not consider itself removed.
func (pc *peerClient) isRunning(ctx context.Context, node *raftfsm.Node) bool {
	d, err := pc.describe(ctx, node.GRPC.String())
	return err == nil && d.GetRaftId() == node.RaftID && !d.GetRemoved()
}

// describe calls Describe on the node at a gRPC address.
func (pc *peerClient) describe(ctx context.Context, address string) (*peerv1.DescribeResponse, error) {
	c, err := pc.conns.Client(ctx, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, pc.o.Timing.Response())
	defer cancel()
	return c.Describe(ctx,
		&peerv1.DescribeRequest{ClusterName: pc.o.ClusterName, NodeId: pc.o.NodeID, RaftId: string(pc.server.self)})
}

// memberAddresses returns the gRPC addresses that the other members have registered.
func (pc *peerClient) memberAddresses() []string { return pc.memberAddressesIn(pc.server.state()) }

// memberAddressesIn is memberAddresses for a state that need not be published.
func (pc *peerClient) memberAddressesIn(s *raftfsm.State) (out []string) {
	for v := range s.Nodes() {
		if v.RaftID != string(pc.server.self) {
			out = append(out, v.GRPC.String())
		}
	}
	return out
}

// peerAddresses returns the gRPC addresses at which other nodes may be found: the addresses that
// members have registered, and the addresses that cluster-peers currently resolves to.
func (pc *peerClient) peerAddresses(ctx context.Context) []string {
	return pc.peerAddressesIn(ctx, pc.server.state())
}

// peerAddressesIn is peerAddresses for a state that need not be published.
func (pc *peerClient) peerAddressesIn(ctx context.Context, s *raftfsm.State) []string {
	out := pc.memberAddressesIn(s)
	found := make([][]netip.AddrPort, len(pc.o.Peers))
	var wg sync.WaitGroup
	for i, p := range pc.o.Peers {
		wg.Go(func() {
			if a, err := raftfsm.ParseAddr(p); err == nil && a != pc.o.GRPC {
				found[i], _ = pc.resolve.Addresses(ctx, a) // the next call retries a failed lookup
			}
		})
	}
	wg.Wait()
	for _, a := range slices.Concat(found...) {
		if p := a.String(); p != pc.o.GRPC.String() && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// handshakeRefusal connects to a member's gRPC address and returns the reason if the node there
// refuses the handshake, as it does while the cluster secret is being changed. Such a node is not
// dead. It returns nil if no node responds or if the handshake succeeds.
func (pc *peerClient) handshakeRefusal(ctx context.Context, node *raftfsm.Node) error {
	if pc.creds == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pc.o.Timing.Connect())
	defer cancel()
	dial := pc.o.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", node.GRPC.String())
	if err != nil {
		return nil // nothing is listening
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	return pc.creds.Check(conn)
}

// reportRetryDelay is the delay before the next report if the leader could not be reached.
const reportRetryDelay = 100 * time.Millisecond

// reportToLeader calls send with a client for the leader, until ctx is done. It does so as soon as
// another node becomes the leader, and again after each delay that send returns. It does nothing
// while this node is the leader or no leader is known.
func (pc *peerClient) reportToLeader(
	ctx context.Context, r *raft.Raft,
	send func(context.Context, *raftfsm.State, peerv1.PeerServiceClient) (pause time.Duration, err error),
) {
	var reportedTo raft.ServerID
	for due := time.Now(); ; {
		leaderChanged, wait := pc.server.leaderChanged.next(), (<-chan time.Time)(nil)
		if _, id := pc.server.leader(r); id != "" && id != pc.server.self {
			if id != reportedTo || !time.Now().Before(due) {
				call, cancel := context.WithTimeout(ctx, pc.o.Timing.Response())
				call, stop := pc.server.cancelOnNewLeader(call)
				pause := reportRetryDelay
				leader, err := pc.leaderClient(call)
				if err == nil {
					pause, err = send(call, pc.server.state(), leader)
				}
				if err != nil {
					pc.log.Debug("cannot renew reports with the leader", "error", err)
				}
				stop()
				cancel()
				reportedTo, due = id, time.Now().Add(pause)
			}
			wait = time.After(time.Until(due))
		}
		select {
		case <-ctx.Done():
			return
		case <-wait:
		case <-leaderChanged:
		}
	}
}
