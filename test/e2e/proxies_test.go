package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// proxyClient is a Redis client that knows only the address of a sentineld proxy.
type proxyClient struct {
	*testLab
	at string
	*redis.Client
}

func (l *testLab) newProxyClient() *proxyClient {
	l.t.Helper()
	port, err := l.stage.Port()
	l.must(err)
	f := &proxyClient{testLab: l, at: fmt.Sprintf("127.0.0.1:%d", port)}
	f.Client = l.client(f.at, "")
	return f
}

func (f *proxyClient) port() string { return strings.TrimPrefix(f.at, "127.0.0.1:") }

// waitRoutesTo waits until the proxy routes to the server.
func (f *proxyClient) waitRoutesTo(v *server) {
	f.t.Helper()
	f.eventually("the proxy at "+f.at+" routes to "+v.Addr(), waitLimit, func(ctx context.Context) error {
		info, err := f.InfoMap(ctx, "server").Result()
		if err == nil && info["Server"]["tcp_port"] != fmt.Sprint(v.Port()) {
			err = fmt.Errorf("it routes to port %s", info["Server"]["tcp_port"])
		}
		return err
	})
}

func readyz(n *node) (int, string) { return getHealth(n, "/readyz") }

func getHealth(n *node, path string) (int, string) {
	r, err := http.Get("http://" + n.HTTPAddr() + path)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = r.Body.Close() }()
	text, err := io.ReadAll(r.Body)
	return r.StatusCode, fmt.Sprint(string(text), err)
}

// TestProxiesRouteToCurrentMasterAndReplicas checks that a node's proxy and a standalone proxy route
// clients to the current master and its replicas while masters and nodes die.
func TestProxiesRouteToCurrentMasterAndReplicas(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("m", groupOptions{})
	last := l.Nodes[2]
	master, readers, alone, aloneReaders := l.newProxyClient(), l.newProxyClient(), l.newProxyClient(),
		l.newProxyClient()
	l.reloadWith(last, "proxy m "+master.port(), "proxy m "+readers.port()+" replicas")
	endpoints := l.GRPCAddrs()
	p, err := l.stage.Program(launcher.ProgramOptions{
		Name: "alone", Path: paths.node,
		Args: append([]string{
			"proxy", "--proxy", "m", alone.port(), "--proxy", "m", aloneReaders.port(), "replicas", "--endpoints",
		}, endpoints...),
	})
	l.must(err)
	l.must(p.Launch())
	master.waitRoutesTo(s.Servers[0])
	alone.waitRoutesTo(s.Servers[0])
	l.eventually("readers reach a replica", waitLimit, func(ctx context.Context) error {
		role, err := readers.Do(ctx, "ROLE").Slice()
		if err == nil && role[0] != "slave" {
			err = fmt.Errorf("the readers reach a %v", role[0])
		}
		return err
	})
	s.checkFrozenReplicaDisconnects(readers)
	s.waitSettled(s.Servers[0])
	s.checkFrozenReplicaDisconnects(aloneReaders)

	l.must(s.Servers[0].Kill())
	next := s.waitNewMaster(s.Servers[0])
	master.waitRoutesTo(next)
	alone.waitRoutesTo(next)
	l.must(s.Servers[0].Restart(t.Context()))
	s.waitSettled(next)

	// Without a majority, the proxy routes to the last known master, and /readyz makes load
	// balancers prefer another node.
	l.must(launcher.KillAll(l.Nodes[0].Process, l.Nodes[1].Process))
	l.eventually("the surviving node is not ready", waitLimit, func(context.Context) error {
		if code, text := readyz(last); code != http.StatusServiceUnavailable {
			return fmt.Errorf("/readyz is %d: %s", code, text)
		}
		return nil
	})
	master.waitRoutesTo(next)
	l.must(last.Kill())
	alone.waitRoutesTo(next)
	if err := master.Ping(t.Context()).Err(); err == nil {
		t.Error("the proxy of a killed node still responds")
	}
	l.must(p.Stop())
}

// checkFrozenReplicaDisconnects freezes the replica to which an idle reader is connected. The proxy
// must close the connection, so that the reader reconnects.
func (s *group) checkFrozenReplicaDisconnects(readers *proxyClient) {
	s.t.Helper()
	c, err := net.Dial("tcp", readers.at)
	s.must(err)
	defer func() { _ = c.Close() }()
	s.must(c.SetDeadline(time.Now().Add(waitLimit)))
	_, err = c.Write([]byte("CONFIG GET port\r\n"))
	s.must(err)
	var port int
	_, err = fmt.Fscanf(c, "*2\r\n$4\r\nport\r\n$5\r\n%d\r\n", &port)
	s.must(err)
	i := slices.IndexFunc(s.Servers, func(v *server) bool { return v.Port() == port })
	s.must(s.Servers[i].Signal(syscall.SIGSTOP))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		s.t.Errorf("the reader of a frozen replica got %v; want its connection to be closed", err)
	}
	s.must(s.Servers[i].Signal(syscall.SIGCONT))
}

// TestDoctorReportsMisconfiguredProxies configures proxies with a port that is in use, the port of a
// stopped Redis, and an unknown master name. The node must keep working, and doctor must report each
// fault.
func TestDoctorReportsMisconfiguredProxies(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{})
	n := l.Nodes[0]
	wrong := l.newProxyClient()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	defer func() { _ = taken.Close() }()
	replica := s.Servers[1]
	l.must(replica.Kill())
	inUse, ofRedis := taken.Addr().(*net.TCPAddr).Port, replica.Port()
	l.reloadWith(n, fmt.Sprintf("proxy m %d", inUse), fmt.Sprintf("proxy m %d", ofRedis), "proxy n "+wrong.port())
	l.eventually("doctor finds both faults", waitLimit, func(context.Context) error {
		d, _ := l.doctor(n)
		for _, words := range []string{
			fmt.Sprintf("port %d is in use", inUse),
			fmt.Sprintf("port %d belongs to Redis instance %s of m", ofRedis, replica.At),
		} {
			if !d.hasFinding("proxy_closed", words) {
				return fmt.Errorf("no finding contains %q: %+v", words, d.Findings)
			}
		}
		if !d.hasFinding("proxy_unknown") {
			return fmt.Errorf("doctor finds %v", d.codes())
		}
		return nil
	})
	if code, text := readyz(n); code != http.StatusServiceUnavailable || !strings.Contains(text, "is in use") {
		t.Errorf("/readyz is %d: %s; want 503 and the port that is taken", code, text)
	}
	l.must(replica.Restart(t.Context()))
	s.waitSettled(s.Servers[0])
	if err := wrong.Ping(t.Context()).Err(); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a client of an unknown master got %v; want its connection to wait and then be closed", err)
	}
	// The proxy would now route to itself.
	l.ctl(n, 0, "monitor", "n", "127.0.0.1", wrong.port(), "2")
	l.eventually("the proxy closes the port", waitLimit, func(context.Context) error {
		if d, _ := l.doctor(n); !d.hasFinding("proxy_closed", "belongs to Redis instance "+wrong.at+" of n") {
			return fmt.Errorf("doctor finds %+v", d.Findings)
		}
		return nil
	})
}

// TestProxyAddWithDownNodeAndPortConflict checks that proxy add opens a port on every node, including a
// node that was down, and is refused if the port belongs to a Redis instance on any node's host.
func TestProxyAddWithDownNodeAndPortConflict(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, _, hosts, further := newHosts(t, 1)
	s := l.newGroup("m", groupOptions{replicas: 1, masterHost: further[0], replicaHost: hosts[2]})
	down := l.Nodes[1]

	taken := fmt.Sprint(s.Servers[1].Port())
	l.must(s.Servers[1].Kill()) // The replica will need its port again.
	// Ask a remote node, and the node on the replica's host.
	for _, asked := range []*node{l.Nodes[0], l.Nodes[2]} {
		want := "node " + l.Nodes[2].Name() + ": port " + taken + " belongs to Redis instance " +
			s.Servers[1].At + " of m"
		l.eventually("proxy add is refused because of the port", waitLimit, func(context.Context) error {
			if out := l.ctl(asked, 4, "proxy", "add", "m", taken); !strings.Contains(out, want) {
				// The feature level may not allow the command yet.
				return fmt.Errorf("got %q, want it to contain %q", out, want)
			}
			return nil
		})
	}
	l.must(s.Servers[1].Restart(t.Context()))
	s.waitSettled(s.Servers[0])
	l.must(down.Kill())
	l.leader() // If the killed node was the leader, the election can take longer than a change waits.
	port, err := l.stage.Port()
	l.must(err)
	at := fmt.Sprint(port)
	for _, want := range [][]string{
		{
			"port " + at + " on every node routes to m (master)",
			"could not check whether node " + down.Name() + " can open port " + at,
		}, {"nothing was changed"},
	} {
		out := l.ctl(l.Nodes[0], 0, "proxy", "add", "m", at)
		for _, words := range want {
			if !strings.Contains(out, words) {
				t.Errorf("got %q, want it to contain %q", out, words)
			}
		}
	}
	text, err := os.ReadFile(down.ConfigPath())
	l.must(err)
	// The cluster's proxy takes precedence over this line.
	l.must(os.WriteFile(down.ConfigPath(), append(text, "proxy m "+at+" replicas\n"...), 0o600))
	l.must(down.Launch())
	var fronts []*proxyClient
	for _, host := range hosts {
		f := &proxyClient{testLab: l, at: host + ":" + at}
		f.Client = l.client(f.at, "")
		f.waitRoutesTo(s.Servers[0])
		fronts = append(fronts, f)
	}
	if out := l.ctl(down, 0, "proxy", "list"); !strings.Contains(out, "  cluster  ") || !strings.Contains(out, at) {
		t.Errorf("got %q, want the cluster-wide proxy in it", out)
	}
	l.must(s.Servers[0].Kill())
	next := s.waitNewMaster(s.Servers[0])
	for _, f := range fronts {
		f.waitRoutesTo(next)
	}
	if out, want := l.ctl(l.Nodes[0], 0, "proxy", "remove",
		at), "node "+down.Name()+" still serves port "+at; !strings.Contains(out, want) {
		t.Errorf("got %q, want it to contain %q", out, want)
	}
	for _, f := range []*proxyClient{fronts[0], fronts[2]} {
		f.waitClosed()
	}
}

// TestProxyAddAndRemoveApplyToEveryNode checks that proxy add opens the same port on every node, and
// that proxy remove closes it.
func TestProxyAddAndRemoveApplyToEveryNode(t *testing.T) {
	tier.Extended(t)
	hosts := []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}
	l := newLabOn(t, hosts)
	s := l.newGroup("m", steady)
	port := l.newProxyClient().port()
	s.sentinelctl("proxy", "add", s.Name, port)
	var fronts []*proxyClient
	for _, host := range hosts {
		at := net.JoinHostPort(host, port)
		f := &proxyClient{testLab: l, at: at, Client: l.client(at, "")}
		f.waitRoutesTo(s.Servers[0])
		fronts = append(fronts, f)
	}
	l.ctl(l.Nodes[1], 0, "proxy", "remove", port)
	for _, f := range fronts {
		f.waitClosed()
	}
}

// waitClosed waits until the proxy's port refuses connections.
func (f *proxyClient) waitClosed() {
	f.t.Helper()
	f.eventually("nothing listens at "+f.at, waitLimit, func(ctx context.Context) error {
		if err := f.Ping(ctx).Err(); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("got %w", cmp.Or(err, errors.New("a response")))
		}
		return nil
	})
}
