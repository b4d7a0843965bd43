package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Cluster is a set of sentineld nodes. Its checks ignore nodes that do not run.
type Cluster struct {
	Nodes []*Node
}

// NewCluster creates nodes that are configured as each other's peers and do not run yet.
func (l *Lab) NewCluster(size int, o launcher.ClusterOptions) (*Cluster, error) {
	made, err := l.Cluster(size, o)
	if err != nil {
		return nil, err
	}
	c := &Cluster{}
	for _, process := range made.Nodes {
		n, err := l.adopt(process)
		if err != nil {
			return nil, err
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, nil
}

// Start starts the nodes that do not run, and waits until each responds. It does not wait for a
// leader.
func (c *Cluster) Start(ctx context.Context) error {
	return Each(c.Nodes, func(n *Node) error {
		if n.Running() {
			return nil
		}
		return n.Start(ctx)
	})
}

// Running returns the nodes that have a process, including frozen ones.
func (c *Cluster) Running() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Running() })
}

// Without returns a view of the cluster that leaves out one node, such as a frozen one.
func (c *Cluster) Without(left *Node) *Cluster {
	return &Cluster{Nodes: slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == left })}
}

// Addrs returns the address of each node's Sentinel port.
func (c *Cluster) Addrs() []string { return c.list((*Node).Addr) }

// GRPCAddrs returns the address of each node's gRPC port.
func (c *Cluster) GRPCAddrs() []string { return c.list((*Node).GRPCAddr) }

func (c *Cluster) list(addr func(*Node) string) []string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, addr(n))
	}
	return addrs
}

// Formed checks that every running node has the same leader, and knows all nodes as registered
// voters.
func (c *Cluster) Formed(ctx context.Context) error {
	running := c.Running()
	if len(running) == 0 {
		return errors.New("no node runs")
	}
	leader := ""
	for _, n := range running {
		status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name(), err)
		}
		voters, err := n.Voters(ctx)
		if err != nil {
			return err
		}
		own := status.GetLeaderNodeId()
		if own == "" || leader != "" && leader != own || status.GetLoading() || len(voters) != len(c.Nodes) {
			return fmt.Errorf("%s: leader %q, others report %q, loading %v, %d voters registered", n.Name(), own,
				leader, status.GetLoading(), len(voters))
		}
		leader = own
	}
	return nil
}

// Voters returns the Raft IDs of the registered voters in the node's local state.
func (n *Node) Voters(ctx context.Context) ([]string, error) {
	r, err := n.Cluster.ListNodes(ctx,
		&sentinelv1.ListNodesRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name(), err)
	}
	var ids []string
	for _, member := range r.GetNodes() {
		if member.GetRegistered() && member.GetVoter() {
			ids = append(ids, member.GetRaftId())
		}
	}
	return ids, nil
}

// Leader returns the running node that reports the leader role.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	for _, n := range c.Running() {
		status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err == nil && status.GetRole() == sentinelv1.NodeRole_NODE_ROLE_LEADER {
			return n, nil
		}
	}
	return nil, errors.New("no node is the leader")
}

// Monitor adds a group to the cluster through this node, with the group's first server as its
// master. It waits until the cluster accepts changes.
func (n *Node) Monitor(ctx context.Context, g *Group, options *sentinelv1.MasterOptions) error {
	return Poll.Until(ctx, func(ctx context.Context) error {
		_, err := n.Admin.MonitorMaster(ctx,
			&sentinelv1.MonitorMasterRequest{Name: g.Name, Address: Address(g.Servers[0].At), Options: options})
		return err
	})
}

// Settled checks that a group is stable with the given master. Every running node reports that
// master and no open failover, hold or pause; every running server is up and known to be in sync;
// and the servers themselves agree.
func (c *Cluster) Settled(ctx context.Context, g *Group, master *Server) error {
	for _, n := range c.Running() {
		if err := n.Settled(ctx, g, master); err != nil {
			return err
		}
	}
	return g.Replicating(ctx, master)
}

// Settled is the part of [Cluster.Settled] that concerns one node.
func (n *Node) Settled(ctx context.Context, g *Group, master *Server) error {
	m, err := n.Master(ctx, g.Name)
	if err != nil {
		return err
	}
	if err := g.Stable(m, master); err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	return nil
}

// Address converts HOST:PORT to its form in the API. It panics on an invalid address, which is a
// mistake in the test.
func Address(hostport string) *sentinelv1.Address {
	host, port, err := net.SplitHostPort(hostport)
	number, portErr := strconv.ParseUint(port, 10, 16)
	if err := errors.Join(err, portErr); err != nil {
		panic(fmt.Sprintf("address %q: %v", hostport, err))
	}
	return &sentinelv1.Address{Host: host, Port: uint32(number)}
}
