package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// partitionGroup is a master with two replicas and a standalone proxy. Relays carry every
// connection that crosses the partition:
//
//	client -> proxy -> toMaster -> master
//	          proxy -> toNode   -> a node
//	replicas, nodes -> toMaster -> master
type partitionGroup struct {
	name        string
	synchronous bool

	// master's own address is used only by the demo's checks. The address of toMaster is monitored.
	master           *launcher.Redis
	toMaster, toNode *relay
	proxyAddr        string
	processes        []*launcher.Process
}

// close stops the processes and the relays of a group, even if it was only partly started.
func (g *partitionGroup) close() error {
	err := launcher.KillAll(g.processes...)
	for _, r := range []*relay{g.toMaster, g.toNode} {
		if r != nil {
			r.close()
		}
	}
	return err
}

// freeAddr returns a loopback address with a free port.
func (d *demo) freeAddr() (string, error) {
	port, err := d.launcher.Port()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), err
}

// relayTo starts a relay to target on a free port.
func (d *demo) relayTo(ctx context.Context, target string) (*relay, error) {
	addr, err := d.freeAddr()
	if err != nil {
		return nil, err
	}
	return startRelay(ctx, addr, target)
}

// startGroupServers starts the master and its replicas, monitors them, and waits until every node
// sees them in sync.
func (d *demo) startGroupServers(ctx context.Context, g *partitionGroup) (err error) {
	if g.master, err = d.startGroupServer(ctx, g, ""); err != nil {
		return err
	}
	if g.toMaster, err = d.relayTo(ctx, g.master.Addr()); err != nil {
		return err
	}
	for range 2 {
		if _, err := d.startGroupServer(ctx, g, g.toMaster.addr()); err != nil {
			return err
		}
	}
	return d.monitor(ctx, g.name, g.toMaster.addr())
}

// startGroupServer starts one Redis server. If replicaOf is empty, the server is a master.
func (d *demo) startGroupServer(ctx context.Context, g *partitionGroup, replicaOf string) (*launcher.Redis, error) {
	r, err := d.launcher.Redis(launcher.RedisOptions{ReplicaOf: replicaOf})
	if err != nil {
		return nil, err
	}
	g.processes = append(g.processes, r.Process)
	return r, r.Start(ctx)
}

// enableSync sets sync-replication=on, and waits until every node lists both replicas as members of
// the in-sync set.
func (d *demo) enableSync(ctx context.Context, name string) error {
	if _, err := sentinelv1.NewAdminServiceClient(d.clusterClient).UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
		Name: name, Options: &sentinelv1.MasterOptions{SyncReplication: new("on")},
	}); err != nil {
		return fmt.Errorf("set sync-replication: %w", err)
	}
	return await(ctx, "both replicas are members of the in-sync set", 10*time.Second, func(ctx context.Context) error {
		return d.checkEveryNode(ctx, name, func(m *sentinelv1.Master) error {
			if r := m.GetSyncSet().GetReplicas(); len(r) != 2 || r[0].GetJoining() || r[1].GetJoining() {
				return errors.New("a replica is not a member yet")
			}
			return nil
		})
	})
}

// startGroupProxy starts the standalone proxy, and waits until the master responds through it.
func (d *demo) startGroupProxy(ctx context.Context, g *partitionGroup) (err error) {
	if g.toNode, err = d.relayTo(ctx, d.nodes.Nodes[0].GRPCAddr()); err != nil {
		return err
	}
	if g.proxyAddr, err = d.freeAddr(); err != nil {
		return err
	}
	proxy, err := d.launcher.Program(launcher.ProgramOptions{
		Name: "proxy-" + g.name, Path: d.nodes.Nodes[0].Binary(),
		Args: []string{
			"proxy", "--endpoints", g.toNode.addr(), "--proxy", g.name, g.proxyAddr, "--redis-no-password",
			// The writer's connection must stay open until the failover has finished, even on a slow machine.
			"--proxy-wait", "30",
		},
	})
	if err != nil {
		return err
	}
	g.processes = append(g.processes, proxy)
	if err := proxy.Launch(); err != nil {
		return err
	}
	if err := await(ctx, "the proxy serves the master", 10*time.Second, func(ctx context.Context) error {
		return withRedis(g.proxyAddr, func(c *redis.Client) error { return c.Ping(ctx).Err() })
	}); err != nil {
		return fmt.Errorf("%w; last log output of the proxy:\n%s", err, proxy.Log(logTailBytes))
	}
	return nil
}

// cut disconnects the master and the proxy from the replicas and the nodes. The proxy keeps its
// connections to the master: the writer's connection and, in synchronous mode, the barrier
// connection.
func (g *partitionGroup) cut(ctx context.Context) error {
	var clients string
	if err := withRedis(g.master.Addr(), func(c *redis.Client) (err error) {
		clients, err = c.ClientList(ctx).Result()
		return err
	}); err != nil {
		return err
	}
	keep, want := proxyConnections(clients), 1
	if g.synchronous {
		want = 2
	}
	if len(keep) != want {
		return fmt.Errorf("the proxy has %d connections to the master, expected %d", len(keep), want)
	}
	g.toNode.cut()
	g.toMaster.cut(keep...)
	return nil
}

// proxyConnections returns the client addresses of the proxy's connections in the output of CLIENT
// LIST.
func proxyConnections(clientList string) (addrs []string) {
	for line := range strings.Lines(clientList) {
		fields := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			key, value, _ := strings.Cut(field, "=")
			fields[key] = value
		}
		if name := fields["name"]; name == keyWriterName || strings.HasPrefix(name, redisconn.BarrierPrefix) {
			addrs = append(addrs, fields["addr"])
		}
	}
	return addrs
}
