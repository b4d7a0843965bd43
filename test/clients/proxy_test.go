package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// newProxies starts a group and three nodes, each with a proxy. Its last result has the addresses
// of the proxies.
func newProxies(t *testing.T, lines ...string) (*lab.Lab, *lab.Site, []string) {
	t.Helper()
	s := newLab(t)
	d, err := s.NewSentineld(sentineld(t), lines...)
	if err != nil {
		t.Fatal(err)
	}
	var at []string
	for _, n := range d.Nodes {
		port, err := s.Port()
		if err != nil {
			t.Fatal(err)
		}
		if err := n.AppendConfig(fmt.Sprintf("proxy %s %d", lab.MasterName, port)); err != nil {
			t.Fatal(err)
		}
		at = append(at, fmt.Sprintf("127.0.0.1:%d", port))
	}
	return s, startSite(t, s, d), at
}

// roleCheckConfig is the usual HAProxy configuration for Redis in charts and guides, which checks
// the role of each server.
const roleCheckConfig = `global
	maxconn 1000
defaults
	mode tcp
	timeout connect 1s
	timeout client 1h
	timeout server 1h
	timeout check 1s
listen redis
	bind 127.0.0.1:%d
	option tcp-check
	tcp-check send PING\r\n
	tcp-check expect string +PONG
	tcp-check send info\ replication\r\n
	tcp-check expect string role:master
	tcp-check send QUIT\r\n
	tcp-check expect string +OK
	default-server inter 1s on-marked-down shutdown-sessions
`

func withHealthCheck(servers []string) []string {
	var out []string
	for _, server := range servers {
		out = append(out, server+" check")
	}
	return out
}

func newBalancer(t *testing.T, s *lab.Lab, name, config string, servers []string) (addr string) {
	t.Helper()
	port, err := s.Port()
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(config, port)
	for i, server := range servers {
		text += fmt.Sprintf("\tserver r%d %s\n", i+1, server)
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, s, name, "-db", "-f", path)
	// HAProxy considers every server healthy until its first checks have finished.
	lab.Poll.For(t, name+" has found the master", func(context.Context) error {
		if err := checkRunning(p); err != nil {
			return err
		}
		for range 6 { // more attempts than there are servers
			if err := runExpecting(t.Context(), "OK", "redis-cli", "-p", strconv.Itoa(port), "SET", "found",
				"x"); err != nil {
				return err
			}
		}
		return nil
	})
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// runExpecting runs a program from [clientsDir]. It returns the output as an error unless the
// program succeeds and prints want.
func runExpecting(ctx context.Context, want, name string, args ...string) error {
	// redis-benchmark waits forever for some replies.
	ctx, cancel := context.WithTimeout(ctx, maxOutage)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(clientsDir, name), args...).CombinedOutput()
	text := string(out)
	if err == nil && strings.Contains(text, want) {
		return nil
	}
	// Skip the progress output of redis-benchmark.
	if i := strings.LastIndex(text, "Error"); i > 0 {
		text = text[i:]
	}
	return errors.Join(errors.New(strings.TrimSpace(text)), err)
}

// startPlainClients starts programs that know only one address. It returns those that write keys
// separately from the others. The name of each program starts with way.
func startPlainClients(t *testing.T, s *lab.Lab, way, addr string) (writers, others []*client) {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	python := func(name, step string) *client {
		return startScript(t, s, way+name, "python3", "plain.py", []string{addr}, "STEP="+step)
	}
	cli := way + "redis-cli"
	writers = []*client{
		python("redis-py", "set"),
		startScript(t, s, way+"phpredis-sessions", "php", "session.php", []string{addr}),
		startLoop(t, cli, func(ctx context.Context, n int) error {
			return runExpecting(ctx, "OK", "redis-cli", "-h", host, "-p", port, "SET", fmt.Sprint(cli, ":", n), "x")
		}),
	}
	return writers, []*client{
		python("subscriber", "subscribe"), python("brpop", "pop"),
		startLoop(t, way+"redis-benchmark", func(ctx context.Context, _ int) error {
			return runExpecting(ctx, "requests per second", "redis-benchmark", "-h", host, "-p", port, "-c", "5", "-n",
				"500", "-t", "set", "-q")
		}),
	}
}

// feed uses a Sentinel client to publish numbers to the subscribers, and to push them to the lists
// of the other clients.
func feed(t *testing.T, sentinels []string, to []*client) {
	t.Helper()
	c := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: lab.MasterName, SentinelAddrs: sentinels})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		_ = c.Close()
	})
	wg.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			for _, client := range to {
				if strings.HasSuffix(client.prefix, "subscriber") {
					c.Publish(ctx, client.prefix, n)
				} else {
					c.LPush(ctx, client.prefix, n)
				}
			}
			time.Sleep(writeEvery)
		}
	})
}

// TestPlainProgramsFollowFailoversThroughProxy runs programs without Sentinel support through a crash, a
// switchover and a forced failover, using a node's proxy. It logs the results with HAProxy for
// comparison.
func TestPlainProgramsFollowFailoversThroughProxy(t *testing.T) {
	s, l, at := newProxies(t)
	writers, others := startPlainClients(t, s, "proxy:", at[2])
	hisWriters, hisOthers := startPlainClients(t, s, "haproxy:",
		newBalancer(t, s, "haproxy", roleCheckConfig, withHealthCheck(l.Group.Addrs())))
	feed(t, l.Addrs(), []*client{others[0], others[1], hisOthers[0], hisOthers[1]})
	ours := slices.Concat(writers, others)
	all := slices.Concat(ours, hisWriters, hisOthers)
	for _, round := range []struct {
		name     string
		harm     func() error
		lossless bool
	}{
		{"crash", func() error { return l.Group.KillAfterReplication(t.Context(), l.Master) }, true},
		{"switchover", func() error { return l.SentinelFailover(t.Context()) }, true},
		{"forced failover", func() error { return l.Failover(t.Context()) }, false},
	} {
		waitProgress(t, all, time.Now(), 5)
		begun := time.Now()
		if err := round.harm(); err != nil {
			t.Fatalf("%s: %v", round.name, err)
		}
		promoted, err := l.Promoted(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", round.name, err)
		}
		seen := time.Now()
		for _, c := range writers {
			waitWritesTo(t, l, c, promoted, seen)
		}
		waitProgress(t, all, seen, 3)
		for _, c := range all {
			t.Logf("| %s | %s | %d ms | %v |", round.name, c.prefix, c.outage(begun, time.Now()).Milliseconds(),
				c.errorCounts(begun))
		}
		for _, c := range ours {
			for text := range c.errorCounts(begun) {
				if strings.Contains(strings.ToLower(text), "read only") {
					t.Errorf("%s: %s was routed to a replica: %s", round.name, c.prefix, text)
				}
			}
		}
		if err := l.Settle(t.Context()); err != nil {
			t.Fatalf("after %s: %v", round.name, err)
		}
		for _, c := range slices.Concat(writers, hisWriters) {
			total, lost := c.lost(t, l, begun.Add(-time.Second))
			t.Logf("%s: of %d acknowledged writes of %s %d are lost", round.name, total, c.prefix, lost)
			if round.lossless && lost > 0 && slices.Contains(writers, c) {
				t.Errorf("%s: %d acknowledged writes of %s are lost", round.name, lost, c.prefix)
			}
		}
	}
}

// waitProgress waits until each client has completed the given number of steps at or after from.
func waitProgress(t *testing.T, clients []*client, from time.Time, steps int) {
	t.Helper()
	for _, c := range clients {
		lab.Poll.For(t, c.prefix+" makes progress", func(context.Context) error {
			if err := c.catchUp(); err != nil {
				return err
			}
			if n := len(c.acked(from)); n < steps {
				return fmt.Errorf("%d steps since %v; last: %v", n, from, c.last())
			}
			return nil
		})
	}
}

// documentedConfig returns the HAProxy configuration from a documentation page. words has pairs of
// old and new strings, which put the ports of the test in place of the documented ones.
func documentedConfig(t *testing.T, page string, words ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, sample, found := strings.Cut(string(text), "```\ndefaults\n")
	sample, _, _ = strings.Cut(sample, "```")
	for i := 0; i < len(words); i += 2 {
		if !strings.Contains(sample, words[i]) {
			found = false
		}
	}
	if !found {
		t.Fatalf("docs/%s has no configuration of HAProxy with %q", page, words)
	}
	return "global\n\tmaxconn 1000\ndefaults\n" + strings.NewReplacer(words...).Replace(sample)
}

// newProxyBalancer starts HAProxy in front of the nodes' proxies, with the configuration from the
// proxy guide, and returns its address.
func newProxyBalancer(t *testing.T, s *lab.Lab, nodes []*lab.Node, proxies []string) string {
	t.Helper()
	words := []string{"bind :6400", "bind 127.0.0.1:%d", "master=mymaster", "master=" + lab.MasterName}
	for i, n := range nodes {
		words = append(words, fmt.Sprintf("10.0.0.%d:6400", i+1), proxies[i]+" port "+portOf(n.HTTPAddr()))
	}
	return newBalancer(t, s, "haproxy", documentedConfig(t, "guides/proxy.md", words...), nil)
}

// TestOneAddressForAllProxiesSurvivesNodeFailures puts HAProxy in front of the proxies of all nodes. The
// programs must keep working while nodes are killed and restarted one after the other, and without a
// majority.
func TestOneAddressForAllProxiesSurvivesNodeFailures(t *testing.T) {
	t.Parallel()
	s, l, at := newProxies(t)
	nodes := l.Watcher.(*lab.Sentineld).Nodes
	writers, others := startPlainClients(t, s, "", newProxyBalancer(t, s, nodes, at))
	feed(t, l.Addrs(), others[:2])
	all := slices.Concat(writers, others)
	for i, round := range []struct {
		name string
		harm func(n *lab.Node) error
	}{
		{"a node is killed", func(n *lab.Node) error { return n.Kill() }},
		{"a node is upgraded", func(n *lab.Node) error { return n.Stop() }},
	} {
		for _, n := range tier.Pick(nodes[i:i+1], nodes) {
			waitProgress(t, all, time.Now(), 5)
			begun := time.Now()
			if err := round.harm(n); err != nil {
				t.Fatal(err)
			}
			if err := n.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := l.Settle(t.Context()); err != nil {
				t.Fatal(err)
			}
			waitProgress(t, all, time.Now(), 3)
			for _, c := range all {
				t.Logf("| %s | %s | %s | %d ms | %v |", round.name, n.Name(), c.prefix,
					c.outage(begun, time.Now()).Milliseconds(), c.errorCounts(begun))
			}
		}
	}
	for _, c := range writers {
		if total, lost := c.lost(t, l, time.Time{}); lost > 0 {
			t.Errorf("of %d acknowledged writes of %s %d are lost", total, c.prefix, lost)
		}
	}
	checkWithoutMajority(t, nodes, all)
}

// checkWithoutMajority kills all nodes except the last, and checks that the clients keep working.
func checkWithoutMajority(t *testing.T, nodes []*lab.Node, all []*client) {
	t.Helper()
	for _, n := range nodes[:len(nodes)-1] {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	last := nodes[len(nodes)-1]
	lab.Poll.For(t, "the last node has lost contact with the leader", func(context.Context) error {
		r, err := http.Get("http://" + last.HTTPAddr() + "/v1/masters/" + lab.MasterName)
		if err != nil {
			return err
		}
		_ = r.Body.Close()
		age, err := strconv.Atoi(r.Header.Get("Sentineld-Age-Ms"))
		if err == nil && age < 12_000 {
			err = fmt.Errorf("its last contact was %d ms ago", age)
		}
		return err
	})
	waitProgress(t, all, time.Now(), 5)
}

// TestHAProxyRoutesDirectlyToTheMaster checks that HAProxy can route directly to Redis by asking the
// nodes for the master, through a crash and without a majority.
func TestHAProxyRoutesDirectlyToTheMaster(t *testing.T) {
	t.Parallel()
	s, l, _ := newProxies(t)
	third := l.Group.Servers[2].Client // The HAProxy configuration has only the first two servers.
	if err := third.ConfigSet(t.Context(), "replica-priority", "0").Err(); err != nil {
		t.Fatal(err)
	}
	nodes, checks, reads := l.Watcher.(*lab.Sentineld).Nodes, freePort(t, s), freePort(t, s)
	words := []string{
		"bind :6379", "bind 127.0.0.1:%d", "bind :6380", "bind 127.0.0.1:" + reads, "26670", checks, "%[", "%%[",
	}
	for i, n := range nodes {
		words = append(words, fmt.Sprintf("10.0.0.%d:26679", i+1), n.HTTPAddr())
	}
	for i, addr := range l.Group.Addrs()[:2] {
		words = append(words, fmt.Sprintf("10.0.0.%d:6379", i+11), addr)
	}
	at := newBalancer(t, s, "haproxy", documentedConfig(t, "reference/http-api.md", words...), nil)
	writer := startLoop(t, "redis-cli", func(ctx context.Context, n int) error {
		return runExpecting(ctx, "OK", "redis-cli", "-p", portOf(at), "SET", fmt.Sprint("redis-cli:", n), "x")
	})
	reader := startLoop(t, "reader", func(ctx context.Context, _ int) error {
		return runExpecting(ctx, "slave", "redis-cli", "-p", reads, "ROLE")
	})
	waitProgress(t, []*client{writer, reader}, time.Now(), 5)
	if err := l.Master.Kill(); err != nil {
		t.Fatal(err)
	}
	promoted, err := l.Promoted(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	waitWritesTo(t, l, writer, promoted, time.Now())
	if err := l.Settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	checkWithoutMajority(t, nodes, []*client{writer, reader})
}
