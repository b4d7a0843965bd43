package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// nodeOutage stops nodes together with the fault of an event. A story with such an event has its own cluster, so
// that no other story is affected.
type nodeOutage struct {
	// all is false if only the leader stops.
	all bool
	// clean is true for SIGTERM, and false for SIGKILL.
	clean bool
	// returnLast is true if the nodes start after the instances.
	returnLast bool
}

func (s *story) restartsNodes() bool {
	return slices.ContainsFunc(s.events, func(e event) bool { return e.nodes != nil })
}

// startCluster starts three nodes. Their names begin with prefix, and their addresses with subnet.
func (w *world) startCluster(ctx context.Context, prefix, subnet string) (*monitor, error) {
	const port, grpcPort = 26379, 26479
	var hosts, peers []string
	for i := range 3 {
		hosts = append(hosts, fmt.Sprint(subnet, 11+i))
		peers = append(peers, fmt.Sprint(hosts[i], ":", grpcPort))
	}
	m := &monitor{cluster: &lab.Cluster{}, proxyHost: hosts[0]}
	for i, host := range hosts {
		node, err := w.lab.NewNode(launcher.NodeOptions{
			Name: fmt.Sprint(prefix, "n", i+1), Binary: w.sentineld, Host: host, Port: port, GRPCPort: grpcPort,
			Peers:  peers,
			Config: []string{"failover-brake 0"}, // The brake would make one story depend on the faults of the others.
		})
		if err != nil {
			return nil, err
		}
		m.cluster.Nodes = append(m.cluster.Nodes, node)
	}
	m.use(m.cluster.Nodes[0])
	err := m.cluster.Start(ctx)
	if err == nil {
		err = lab.Poll.Until(ctx, m.cluster.Formed)
	}
	if err != nil {
		return nil, errors.Join(err, m.close(true))
	}
	return m, nil
}

// close kills the nodes of a cluster.
func (m *monitor) close(keepFiles bool) error {
	return lab.Each(m.cluster.Nodes, func(n *lab.Node) error {
		err := errors.Join(n.Kill(), n.API.Close(), n.Client.Close())
		if keepFiles {
			return err
		}
		return errors.Join(err, os.RemoveAll(n.Dir()))
	})
}

// prepareOutage chooses the nodes of an outage, and returns the function that stops them.
func (g *group) prepareOutage(ctx context.Context, o *nodeOutage) (stop func() error) {
	m := g.monitor
	nodes, what := m.cluster.Nodes, "all nodes"
	if !o.all {
		leader, err := m.cluster.Leader(ctx)
		if err != nil { // An earlier outage is still in effect.
			leader = m.node
		}
		nodes, what = []*lab.Node{leader}, "the leader"
	}
	signal, end := "SIGKILL", (*lab.Node).Kill
	if o.clean {
		signal, end = "SIGTERM", (*lab.Node).Stop
	}
	g.logf("%s is sent to %s", signal, what)
	for _, in := range g.instances {
		in.unprovenAt = time.Now()
	}
	return func() error {
		err := lab.Each(nodes, end)
		if running := m.cluster.Running(); len(running) > 0 && !m.node.Running() {
			m.use(running[0])
		}
		return err
	}
}

func (g *group) startNodes(ctx context.Context) error {
	g.logf("the nodes start")
	return g.step(func() error { return g.monitor.cluster.Start(ctx) })
}

// checkNodes returns an error unless the story's own cluster, if it has one, has a leader that all nodes know.
func (g *group) checkNodes(ctx context.Context) error {
	if !g.story.restartsNodes() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Poll.CheckLimit)
	defer cancel()
	return g.monitor.cluster.Formed(ctx)
}
