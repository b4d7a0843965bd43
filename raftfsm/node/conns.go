package node

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
)

// peers are the other nodes by their gRPC addresses. [link.Pool] implements it.
type peers interface {
	Client(ctx context.Context, address string) (peerv1.PeerServiceClient, error)
	Warm(address string)
	Conn(address string) (*grpc.ClientConn, error)
	Dial(address string) (peerv1.PeerServiceClient, io.Closer, error)
	Close() error
}

// leaderAddr returns the gRPC address of the present leader.
func (n *Node) leaderAddr() (raftfsm.Addr, error) {
	if n.isRemoved() {
		return raftfsm.Addr{}, ErrRemoved
	}
	r := n.raft.Load()
	if r == nil {
		return raftfsm.Addr{}, fmt.Errorf("%w: this node has not joined a cluster yet", ErrNoLeader)
	}
	_, id := r.LeaderWithID()
	if id == "" {
		return raftfsm.Addr{}, ErrNoLeader
	}
	node, ok := n.State().Node(string(id))
	if !ok {
		return raftfsm.Addr{}, fmt.Errorf("%w: the address of %s is not known yet", ErrNoLeader, id)
	}
	return node.GRPC, nil
}

// leaderClient connects to a leader other than this node.
func (n *Node) leaderClient(ctx context.Context) (peerv1.PeerServiceClient, error) {
	a, err := n.leaderAddr()
	if err != nil {
		return nil, err
	}
	if a == n.o.GRPC {
		return nil, fmt.Errorf("%w: leadership is changing", ErrNoLeader)
	}
	c, err := n.conns.Client(ctx, a.String())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return c, nil
}

// LeaderConn returns a gRPC connection to the present leader, for requests that only it can answer; ErrNoLeader without one. The Node owns the
// connection. On the leader it connects to the node itself.
func (n *Node) LeaderConn(context.Context) (*grpc.ClientConn, error) {
	a, err := n.leaderAddr()
	if err != nil {
		return nil, err
	}
	return n.conns.Conn(a.String())
}

// NodeConn returns a gRPC connection to another member, by its Raft id. The Node owns it. It tries again to connect where that failed before;
// where it fails again, a call on the connection returns the error.
func (n *Node) NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error) {
	node, ok := n.State().Node(raftID)
	if !ok {
		return nil, fmt.Errorf("the address of %s is not known", raftID)
	}
	cc, err := n.conns.Conn(node.GRPC.String())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, link.ConnectLimit)
	defer cancel()
	for s := cc.GetState(); s != connectivity.Ready && s != connectivity.Shutdown; s = cc.GetState() {
		cc.Connect() // this only affects an idle connection, as it is after a failure
		if !cc.WaitForStateChange(ctx, s) {
			break
		}
	}
	return cc, nil
}
