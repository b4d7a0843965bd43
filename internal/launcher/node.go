package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// NodeOptions configure a node. The zero value is a single-node cluster on free ports.
type NodeOptions struct {
	// Name is the node-id, which must be unique in the launcher. The default is node-PORT.
	Name string
	// Binary is the path of sentineld. The default comes from [FindNode].
	Binary string
	// Host is the bind address. The default is 127.0.0.1.
	Host string
	// Port is the Sentinel protocol port. The default is a free port for which the ports 100, 200
	// and 300 above it are also free.
	Port int
	// GRPCPort, RaftPort and HTTPPort default to Port plus 100, 200 and 300.
	GRPCPort, RaftPort, HTTPPort int
	// Peers are the gRPC addresses of all nodes, including this one. If there are none,
	// cluster-peers is not set.
	Peers []string
	// BootstrapExpect applies only with Peers. The default is the number of peers.
	BootstrapExpect int
	// Config holds extra configuration lines, which override those of the launcher.
	Config []string
	// Env is added to the environment, as NAME=VALUE.
	Env []string
}

// Node is a sentineld process.
type Node struct {
	*Process
	options NodeOptions
	dir     string
}

// Node creates a sentineld node with its directory and configuration file, without starting it. If
// o.Port is 0, it allocates free ports.
func (l *Launcher) Node(o NodeOptions) (*Node, error) {
	var err error
	if o.Binary == "" {
		if o.Binary, err = FindNode(); err != nil {
			return nil, err
		}
	}
	if o.Binary, err = filepath.Abs(o.Binary); err != nil {
		return nil, fmt.Errorf("find %s: %w", o.Binary, err)
	}
	o.Host = cmp.Or(o.Host, loopback)
	if o.Port == 0 {
		if o.Port, err = l.block.allocNodePorts(); err != nil {
			return nil, err
		}
	}
	o.Name = cmp.Or(o.Name, fmt.Sprintf("node-%d", o.Port))
	o.GRPCPort = cmp.Or(o.GRPCPort, o.Port+100)
	o.RaftPort = cmp.Or(o.RaftPort, o.Port+200)
	o.HTTPPort = cmp.Or(o.HTTPPort, o.Port+300)
	dir, err := l.createDir(o.Name)
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Name, err)
	}
	conf := filepath.Join(dir, "sentineld.conf")
	if err := writeLines(conf, o.configLines(data)); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Name, err)
	}
	n := &Node{options: o, dir: dir}
	n.Process = &Process{
		name: o.Name, path: o.Binary, args: []string{conf}, env: o.Env, dir: dir,
		logPath: filepath.Join(dir, "log"), ready: []string{n.Addr()},
	}
	return n, l.add(n.Process)
}

// configLines returns the lines of sentineld.conf. data is the path of the data directory.
func (o *NodeOptions) configLines(data string) []string {
	lines := []string{
		fmt.Sprintf("node-id %s", o.Name),
		"bind " + o.Host,
		fmt.Sprintf("port %d", o.Port),
		fmt.Sprintf("grpc-port %d", o.GRPCPort),
		fmt.Sprintf("raft-port %d", o.RaftPort),
		fmt.Sprintf("http-port %d", o.HTTPPort),
		fmt.Sprintf("dir %q", data),
	}
	if len(o.Peers) > 0 {
		lines = append(lines,
			"cluster-peers "+strings.Join(o.Peers, " "),
			fmt.Sprintf("bootstrap-expect %d", cmp.Or(o.BootstrapExpect, len(o.Peers))))
	}
	return append(lines, o.Config...)
}

// Addr returns the address of the Sentinel protocol.
func (n *Node) Addr() string { return n.addrWithPort(n.options.Port) }

// GRPCAddr returns the address for sentinelctl and other nodes.
func (n *Node) GRPCAddr() string { return n.addrWithPort(n.options.GRPCPort) }

// HTTPAddr returns the address of the metrics and health endpoints.
func (n *Node) HTTPAddr() string { return n.addrWithPort(n.options.HTTPPort) }

func (n *Node) addrWithPort(port int) string {
	return net.JoinHostPort(n.options.Host, strconv.Itoa(port))
}

// Dir returns the directory that contains sentineld.conf, the log and the data directory.
func (n *Node) Dir() string { return n.dir }

// Binary returns the absolute path of sentineld.
func (n *Node) Binary() string { return n.options.Binary }

// ConfigPath returns the path of sentineld.conf.
func (n *Node) ConfigPath() string { return filepath.Join(n.dir, "sentineld.conf") }

const loopback = "127.0.0.1"

func loopbackAddr(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }

// ClusterOptions are common to the nodes of a cluster.
type ClusterOptions struct {
	// Prefix is followed by a number to form each node's name. The default is "n".
	Prefix string
	// Binary, Config and Env are as in [NodeOptions].
	Binary string
	Config []string
	Env    []string
	// Hosts has one bind address per node. The default is 127.0.0.1 for all.
	Hosts []string
}

// Cluster is a set of nodes that are configured as each other's peers.
type Cluster struct {
	Nodes []*Node
}

// Cluster creates n nodes with the same cluster-peers line, without starting them.
func (l *Launcher) Cluster(n int, o ClusterOptions) (*Cluster, error) {
	hosts := o.Hosts
	if len(hosts) == 0 {
		hosts = slices.Repeat([]string{loopback}, n)
	}
	ports := make([]int, n)
	peers := make([]string, n)
	for i := range ports {
		p, err := l.block.allocNodePorts()
		if err != nil {
			return nil, err
		}
		ports[i], peers[i] = p, net.JoinHostPort(hosts[i], strconv.Itoa(p+100))
	}
	c := &Cluster{}
	for i, p := range ports {
		node, err := l.Node(NodeOptions{
			Name: fmt.Sprintf("%s%d", cmp.Or(o.Prefix, "n"), i+1), Binary: o.Binary, Host: hosts[i], Port: p,
			Peers: peers, Config: o.Config, Env: o.Env,
		})
		if err != nil {
			return nil, err
		}
		c.Nodes = append(c.Nodes, node)
	}
	return c, nil
}

// Start starts all nodes concurrently and waits until each responds. It does not wait for a leader.
func (c *Cluster) Start(ctx context.Context) error {
	return c.each(func(n *Node) error { return n.Start(ctx) })
}

// Stop stops all nodes gracefully and concurrently.
func (c *Cluster) Stop() error {
	return c.each(func(n *Node) error { return n.Stop() })
}

// each calls do for all nodes concurrently, waits for all calls, and joins their errors.
func (c *Cluster) each(do func(*Node) error) error {
	errs := make([]error, len(c.Nodes))
	var wg sync.WaitGroup
	for i, n := range c.Nodes {
		wg.Go(func() { errs[i] = do(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Addrs returns the Sentinel protocol address of each node.
func (c *Cluster) Addrs() []string { return c.list((*Node).Addr) }

// GRPCAddrs returns the gRPC address of each node.
func (c *Cluster) GRPCAddrs() []string { return c.list((*Node).GRPCAddr) }

// list returns one address for each node, in the order of c.Nodes. addr selects which of a node's
// addresses is listed.
func (c *Cluster) list(addr func(*Node) string) []string {
	out := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		out[i] = addr(n)
	}
	return out
}
