package e2e

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// attachThrough starts a replica of a proxy's address. The replica does not announce its IP address.
// If port is 0, a free port is used.
func (s *group) attachThrough(p *proxyClient, host string, port int) *server {
	s.t.Helper()
	v := s.add(launcher.RedisOptions{Name: host, Host: host, Port: port, Config: []string{`replica-announce-ip ""`}})
	// Redis 6 does not have the setting, and connects from its bind address.
	if err := v.Client.ConfigSet(s.t.Context(), "bind-source-addr", host).Err(); err != nil &&
		!strings.Contains(err.Error(), "Unsupported CONFIG parameter") {
		s.t.Fatal(err)
	}
	s.pointTo(v, p)
	return v
}

// pointTo makes a server a replica of a proxy's address.
func (s *group) pointTo(v *server, p *proxyClient) {
	s.t.Helper()
	s.must(v.Client.Do(s.t.Context(), "REPLICAOF", "127.0.0.1", p.port()).Err())
}

// TestReplicaOfAnnouncedProxyIsRepointed attaches replicas through the proxy of a node, and through a
// standalone proxy. The cluster must find them at their own addresses, and repoint them.
func TestReplicaOfAnnouncedProxyIsRepointed(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{replicas: 1, masterHost: "127.0.0.2"})
	master, ofNode := s.Servers[0], l.newProxyClient()
	l.reloadWith(l.Nodes[0], "proxy m "+ofNode.port())
	ofNode.waitRoutesTo(master)
	l.ctl(l.Nodes[0], 0, "set", "m", "announce-proxy=yes")
	s.attachThrough(ofNode, "127.0.0.3", 0)
	s.waitSettled(master)

	standalone := l.startStandaloneProxy("standalone", "")
	standalone.waitRoutesTo(master)
	l.ctl(l.Nodes[0], 0, "set", "m", "announce-proxy="+standalone.at)
	s.attachThrough(standalone.proxyClient, "127.0.0.4", 0)
	s.waitSettled(master)

	m, err := l.leader().Master(t.Context(), "m")
	l.must(err)
	l.must(s.Complete(m))
	if events := formatEvents(l.events("m")); !strings.Contains(events, "replicating through the proxy") {
		t.Errorf("no event names the proxy as the cause:\n%s", events)
	}
}

// TestReplicaOfProxyIsRepointedInSyncMode attaches a replica that has the port of a member on the proxy's
// host. The master would list both under one address.
func TestReplicaOfProxyIsRepointedInSyncMode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newSyncGroup("strict", groupOptions{masterHost: "127.0.0.2", downAfter: 10 * time.Minute})
	master, members, p := s.Servers[0], s.Servers[1:3], s.proxies[0]
	l.ctl(l.Nodes[0], 0, "set", "m", "announce-proxy=yes")

	// The leader repoints nothing during a pause, so the replica stays on the proxy.
	l.ctl(l.Nodes[0], 0, "pause", "m")
	added := s.attachThrough(p, "127.0.0.4", members[0].Port())
	finding := s.waitDoctorFinding("replica_through_proxy", added.Addr(), p.at, "get-master-addr")
	s.checkNotFound("copied_address", "instance_silent", "replica_behind_proxy")
	s.finish(s.writeThrough(p), master)
	s.waitMembers(members...)
	s.runCommands(finding)
	l.ctl(l.Nodes[0], 0, "resume", "m")
	s.waitMembers(s.Servers[1:]...)

	rdb := filepath.Join(t.TempDir(), "dump.rdb")
	if out, err := exec.CommandContext(t.Context(), "redis-cli", "-p", p.port(), "--rdb", rdb).
		CombinedOutput(); err != nil {
		t.Errorf("redis-cli --rdb through the proxy: %v: %s", err, out)
	}

	// The proxy holds the handshake of the last member, which must not take down-after to resolve.
	l.must(launcher.KillAll(added.Process, members[1].Process))
	s.waitMembers(members[0])
	s.pointTo(members[0], p)
	l.eventually("the last member is repointed", waitLimit, func(ctx context.Context) error {
		return s.Replicating(ctx, master)
	})
	s.finish(s.writeThrough(p), master)
}

// TestReplicaOfTLSPassThroughProxyIsDiagnosed attaches a replica through a proxy that cannot read its
// handshake. A finding must name the cause, and its fix must work.
func TestReplicaOfTLSPassThroughProxyIsDiagnosed(t *testing.T) {
	tier.LongOnly(t)
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster is formed")
	master := f.startServers()[0]
	f.adminCtl("monitor", "m", "127.0.0.1", strconv.Itoa(master.Port()), "2")
	p := f.newProxyClient()
	standalone, err := f.stage.Program(launcher.ProgramOptions{Name: "proxy", Path: paths.node, Args: []string{
		"proxy", "--proxy", "m", p.port(), "--endpoints", f.endpoints[0], "--tls-cluster", "yes",
		"--tls-cert-file", f.file("node.example", "node.crt"), "--tls-key-file", f.file("node.example", "node.key"),
		"--tls-ca-cert-file", f.file("ca.crt"), "--password-file", f.passwordFile("door"),
	}})
	f.must(err)
	f.must(standalone.Launch())
	f.adminCtl("set", "m", "down-after-milliseconds=1000", "announce-proxy="+p.at)

	o := launcher.RedisOptions{Host: "127.0.0.4", Port: f.port(), ReplicaOf: p.at}
	o.Config = append(f.tlsDirectives(o.Port), `replica-announce-ip ""`)
	replica, err := f.stage.Redis(o)
	f.must(err)
	f.must(replica.Launch())
	listedAs := net.JoinHostPort("127.0.0.1", strconv.Itoa(o.Port))
	f.waitStatus(listedAs+" is probably not the real address", "replica-announce-ip", "sentinelctl forget "+listedAs)

	config := f.clientTLS()
	config.ServerName = "node.example"
	client := f.stage.Connect(&redis.Options{Addr: replica.Addr(), TLSConfig: config})
	f.must(client.ConfigSet(t.Context(), "replica-announce-ip", o.Host).Err())
	f.must(client.ClientKillByFilter(t.Context(), "TYPE", "master").Err())
	f.eventually("the replica is repointed", waitLimit, func(context.Context) error {
		if out := f.adminCtl("replicas", "m"); strings.Count(out, master.Addr()) != 3 {
			return fmt.Errorf("the replicas are:\n%s", out)
		}
		return nil
	})
	f.adminCtl("forget", listedAs)
	f.waitStatus("No problems found")
}
