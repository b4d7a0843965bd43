package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// monitor is a cluster, or a set of Redis Sentinels.
type monitor struct {
	// clients has the Sentinel ports that need every change: that of one node, or those of all Sentinels.
	clients []*redis.Client
	// cluster and node are nil with Redis Sentinel. node is the node that the application and the test ask.
	cluster *lab.Cluster
	node    *lab.Node
	// proxyHost is the address of the node whose proxies the application uses.
	proxyHost string
}

// startMonitor starts the cluster, or the Redis Sentinels, that the stories share.
func (w *world) startMonitor(ctx context.Context, v variant) (*monitor, error) {
	if !v.redisSentinel {
		return w.startCluster(ctx, "", "127.0.0.")
	}
	sentinels, err := w.lab.NewRedisSentinel()
	if err != nil {
		return nil, err
	}
	m := &monitor{}
	for _, addr := range sentinels.Addrs() {
		m.clients = append(m.clients, w.lab.Login(addr, "", ""))
	}
	return m, sentinels.Start(ctx)
}

func (m *monitor) use(node *lab.Node) { m.node, m.clients = node, []*redis.Client{node.Client} }

// change sends a SENTINEL command that changes the configuration.
func (m *monitor) change(ctx context.Context, args ...any) error {
	patient := lab.Poll
	patient.CheckLimit = lab.Limit / 2 // Turning synchronous mode on waits for a member.
	return lab.Each(m.clients, func(c *redis.Client) error {
		return patient.Until(ctx, func(ctx context.Context) error {
			err := c.WithTimeout(patient.CheckLimit).Do(ctx, append([]any{"SENTINEL"}, args...)...).Err()
			if redis.HasErrorPrefix(err, "Duplicate") || args[0] == "REMOVE" && redis.HasErrorPrefix(err, "No such") {
				return nil // An attempt that timed out has succeeded.
			}
			return err
		})
	})
}

// add monitors a group, and waits until it could be failed over.
func (m *monitor) add(ctx context.Context, g *group) error {
	if err := errors.Join(m.change(ctx, "MONITOR", g.name, g.master.host, redisPort, 2),
		m.change(ctx, append([]any{"SET", g.name}, g.story.options()...)...)); err != nil {
		return err
	}
	return lab.Each(m.clients, func(c *redis.Client) error {
		return lab.Poll.Until(ctx, func(ctx context.Context) error {
			fields := redis.NewMapStringStringCmd(ctx, "SENTINEL", "MASTER", g.name)
			if err := c.Process(ctx, fields); err != nil {
				return err
			}
			if f := fields.Val(); f["num-slaves"] != fmt.Sprint(len(g.instances)-1) || f["num-other-sentinels"] != "2" {
				return fmt.Errorf("got %v", f)
			}
			return nil
		})
	})
}

// remove stops monitoring a group.
func (m *monitor) remove(ctx context.Context, g *group) (err error) {
	if g.story.hasOption("fence") || g.story.hasOption("sync-replication") {
		err = m.change(ctx, "SET", g.name, g.story.safetyOption[0], "off")
	}
	return errors.Join(err, m.change(ctx, "REMOVE", g.name))
}

// addProxy opens a proxy for a group, and returns a client of it.
func (m *monitor) addProxy(ctx context.Context, g *group) (*redis.Client, error) {
	port := uint32(10000 + g.number%10000)
	request := &sentinelv1.AddProxyRequest{Proxy: &sentinelv1.Proxy{Name: g.name, Port: port}}
	err := lab.Poll.Until(ctx, func(ctx context.Context) error {
		_, err := m.node.Admin.AddProxy(ctx, request)
		return err
	})
	return connect("tcp", fmt.Sprint(m.proxyHost, ":", port)), err
}

// record returns the cluster's record of a group, or nil with Redis Sentinel.
func (m *monitor) record(ctx context.Context, g *group) (record *sentinelv1.Master, err error) {
	if m.node != nil {
		err = lab.Poll.Until(ctx, func(ctx context.Context) (err error) {
			record, err = m.node.Master(ctx, g.name)
			return err
		})
	}
	return record, err
}

// logDecisions adds the cluster's events about a group to the log of its story.
func (m *monitor) logDecisions(ctx context.Context, g *group) {
	if m.node == nil {
		return
	}
	events, err := m.node.Events(ctx, g.name)
	if err != nil {
		g.logf("the cluster's events are unavailable: %v", err)
	}
	for _, e := range events {
		if kind := e.GetKind(); e.GetAt().AsTime().After(g.began) && !strings.Contains(kind, "sdown") {
			line := fmt.Sprintf("  cluster: %s %s %s", kind, e.GetInstance().GetHost(), e.GetDetail())
			g.logAt(e.GetAt().AsTime(), line)
		}
	}
}
