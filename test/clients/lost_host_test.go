package clients

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/docs"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const (
	// guideDownAfter is the down-after-milliseconds of the figures in docs/guides/clients.md.
	guideDownAfter = 6 * time.Second
	// maxLostHostOutage is the longest outage with the guide's settings, including guideDownAfter.
	maxLostHostOutage = 15 * time.Second

	// The guide's blocks contain these placeholders, which serve as the passwords.
	sentinelPassword = "SENTINEL_PASSWORD"
	redisPassword    = "REDIS_PASSWORD"

	clientHost = network.Subnet + "4"
	// enclosedEnv is set in the child process that has its own namespaces. It is the path of sentineld.
	enclosedEnv = "CLIENTS_ENCLOSED_SENTINELD"
)

var withoutSettings = flag.Bool("default-settings", false,
	"remove the timeouts and retries from the blocks of docs/guides/clients.md, and only report the outages")

// TestGuideSettingsRecoverFromLostHost runs the code blocks of docs/guides/clients.md, and drops all
// packets of the host that has the master, the Raft leader and the node that every client uses.
func TestGuideSettingsRecoverFromLostHost(t *testing.T) {
	if *useRedisSentinel {
		tier.Elsewhere(t, "the guide's figures apply to sentineld; run it without -redis-sentinel")
	}
	needClients(t)
	for _, announce := range []string{"no", "yes"} {
		t.Run("announce-proxy="+announce, func(t *testing.T) {
			t.Parallel() // The two clusters mostly wait, and no other test runs beside them.
			if os.Getenv(enclosedEnv) == "" {
				runInNamespaces(t)
				return
			}
			loseHost(t, announce)
		})
	}
}

// runInNamespaces runs the current test again in a child process with its own namespaces.
func runInNamespaces(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	var out bytes.Buffer
	code, err := network.Enclose(t.Context(), &out, &out, []string{
		"-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$", "-test.v", "-test.timeout=5m",
		fmt.Sprint("-default-settings=", *withoutSettings),
	}, enclosedEnv+"="+sentineld(t))
	t.Logf("output of the child process:\n%s", &out)
	switch {
	case errors.Is(err, os.ErrPermission):
		t.Skip(err)
	case err != nil:
		t.Fatal(err)
	case code != 0 || !strings.Contains(out.String(), "--- PASS: "+t.Name()):
		t.Errorf("the child process did not pass; exit code %d", code)
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func loseHost(t *testing.T, announce string) {
	t.Helper()
	must(t, network.SettleIn())
	h := newGuideHosts(t, announce)
	lost, survivors := h.hosts[0], h.hosts[1:]
	libraries := guideLibraries(t, h.hosts)

	// go-redis uses the node that responds first, so only one node is reachable while the clients start.
	for _, host := range survivors {
		must(t, h.net.Refuse(host, false, clientHost))
	}
	clients := slices.Concat(h.start(t, libraries, "sequential"), h.start(t, libraries, "concurrent"))
	if late := awaitWrites(t, clients, time.Now(), lab.Limit); len(late) > 0 {
		t.Fatalf("%s does not write; last: %v", late[0].prefix, late[0].last())
	}
	if n := proxyConnections(t, h.leader); announce == "yes" && n < int64(len(clients)) {
		t.Fatalf("the proxy of %s has %d connections for %d clients", lost, n, len(clients))
	}
	for _, host := range survivors {
		must(t, h.net.Admit(host))
	}

	// ARP keeps working, so that no "host unreachable" error helps the clients.
	begun := time.Now()
	must(t, h.net.BreakLink(lost, clientHost), h.net.BreakLink(lost, survivors[0]), h.net.BreakLink(lost, survivors[1]))
	site := &lab.Site{Group: h.group, Master: h.group.Servers[0]}
	promoted, err := site.Promoted(t.Context())
	must(t, err)
	seen := time.Now()
	t.Logf("a replica was promoted after %.1f s", seen.Sub(begun).Seconds())

	// A client that starts now finds the lost node first in its list.
	newcomers := h.start(t, libraries, "new")
	all := slices.Concat(clients, newcomers)
	limit := maxLostHostOutage
	if *withoutSettings {
		limit = lab.Limit
	}
	late := awaitWrites(t, all, seen, limit)
	if len(late) == 0 {
		late = awaitWrites(t, all, time.Now(), limit) // A client that recovered early may have stalled again.
	}
	for _, c := range all {
		if slices.Contains(late, c) {
			t.Logf("%s: no recovery; errors: %v", c.prefix, c.errorCounts(begun))
			if !*withoutSettings {
				t.Errorf("%s has not recovered %v after the promotion", c.prefix, limit)
			}
			continue
		}
		outage := c.outage(begun, time.Now())
		if slices.Contains(newcomers, c) {
			outage = max(outage, c.acked(seen)[0].at.Sub(seen))
		}
		t.Logf("%s: outage %.1f s; errors: %v", c.prefix, outage.Seconds(), c.errorCounts(begun))
		if outage > maxLostHostOutage && !*withoutSettings {
			t.Errorf("%s wrote nothing for %v, want at most %v", c.prefix, outage, maxLostHostOutage)
		}
		waitWritesTo(t, site, c, promoted, seen)
	}
}

// awaitWrites waits until every client has had writes acknowledged for a second after from, and
// returns the clients that have not within the limit.
func awaitWrites(t *testing.T, clients []*client, from time.Time, limit time.Duration) (late []*client) {
	t.Helper()
	poll := lab.Poll
	poll.Limit = limit
	_ = poll.Until(t.Context(), func(context.Context) error { // The caller reports the late clients.
		late = slices.DeleteFunc(slices.Clone(clients), func(c *client) bool {
			must(t, c.catchUp())
			acked := c.acked(from)
			return len(acked) > 0 && acked[len(acked)-1].at.Sub(acked[0].at) >= time.Second
		})
		if len(late) > 0 {
			return errors.New("a client does not write")
		}
		return nil
	})
	return late
}

// guideHosts is the setup of the guide: three hosts that each have a node with a proxy and a Redis
// server, and a fourth host for the clients.
type guideHosts struct {
	lab   *lab.Lab
	net   *network.Network
	group *lab.Group
	// hosts begins with the host of the leader and the master.
	hosts  []string
	leader *lab.Node
}

func newGuideHosts(t *testing.T, announce string) *guideHosts {
	t.Helper()
	net, err := network.New()
	must(t, err)
	h := &guideHosts{lab: lab.ForTest(t), net: net}
	must(t, net.Join(clientHost, 4))
	var peers []string
	for i := 1; i <= 3; i++ {
		host := fmt.Sprint(network.Subnet, i)
		must(t, net.Join(host, i))
		h.hosts, peers = append(h.hosts, host), append(peers, host+":26479")
	}
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte(strings.Repeat("secret", 8)), 0o600))
	cluster := &lab.Cluster{}
	for _, host := range h.hosts {
		n, err := h.lab.NewNode(launcher.NodeOptions{
			Name: "node-" + host, Binary: os.Getenv(enclosedEnv), Host: host, Port: 26379, Peers: peers,
			Config: []string{
				"requirepass " + sentinelPassword, "cluster-secret-file " + secret, "proxy " + lab.MasterName + " 6400",
			},
		})
		must(t, err)
		n.API, err = lab.Dial(n.Node, sdk.WithLogin("", sentinelPassword))
		must(t, err)
		h.lab.Own(n.API)
		cluster.Nodes = append(cluster.Nodes, n)
	}
	must(t, cluster.Start(t.Context()))
	lab.Poll.For(t, "the cluster has formed", cluster.Formed)
	h.leader, err = cluster.Leader(t.Context())
	must(t, err)
	first := slices.Index(cluster.Nodes, h.leader)
	h.hosts = slices.Concat(h.hosts[first:], h.hosts[:first])

	h.group = h.lab.NewGroup(lab.MasterName)
	h.group.Password = redisPassword
	for i, host := range h.hosts {
		o := launcher.RedisOptions{
			Name: "redis-" + host, Host: host, Port: 6379,
			Config: []string{"requirepass " + redisPassword, "masterauth " + redisPassword},
		}
		if i > 0 {
			o.ReplicaOf = h.group.Servers[0].At
		}
		_, err := h.group.Add(o)
		must(t, err)
	}
	must(t, h.group.Start(t.Context()))
	lab.Poll.For(t, "the replicas are connected", func(ctx context.Context) error {
		return h.group.Replicating(ctx, h.group.Servers[0])
	})
	must(t, h.leader.Monitor(t.Context(), h.group, &sentinelv1.MasterOptions{
		Quorum: new(int32(2)), DownAfterMs: new(guideDownAfter.Milliseconds()), AuthPass: new(redisPassword),
	}))
	lab.Poll.For(t, "the group has settled", func(ctx context.Context) error {
		return cluster.Settled(ctx, h.group, h.group.Servers[0])
	})
	setOptions(t, h.leader, &sentinelv1.MasterOptions{AnnounceProxy: &announce})
	for _, n := range cluster.Nodes {
		lab.Poll.For(t, n.Name()+" has the option", func(ctx context.Context) error {
			m, err := n.Master(ctx, lab.MasterName)
			if got := m.GetOptions().GetAnnounceProxy(); err == nil && (got == "yes") != (announce == "yes") {
				return fmt.Errorf("announce-proxy is %q", got)
			}
			return err
		})
	}
	return h
}

// start starts a writer with each library on the clients' host. A writer sends a SET every 50 ms. It
// waits for each reply, unless the mode is "concurrent". Both matter: one stalled command stops a
// sequential writer, and the traffic of a concurrent writer keeps an idle timeout from expiring.
func (h *guideHosts) start(t *testing.T, libraries []guideLibrary, mode string) (clients []*client) {
	t.Helper()
	for _, l := range libraries {
		name := l.name + "-" + mode
		p, err := h.lab.Program(launcher.ProgramOptions{
			Name: name, Path: l.command[0], Args: slices.Concat(l.command[1:], []string{name, mode}),
		})
		must(t, err)
		must(t, p.Via(network.On(clientHost)...))
		must(t, p.Launch())
		clients = append(clients, &client{prefix: name, read: (&outputReader{process: p}).read})
	}
	return clients
}

// guideLibrary is a program that consists of a block of the guide and a file in testdata/writers.
type guideLibrary struct {
	name    string
	command []string
}

// tuning matches the lines of the guide's blocks that change a timeout or a retry.
var tuning = regexp.MustCompile(`(?im)^.*(timeout|retr(y|ies)|interval).*\n`)

// guideLibraries creates the programs. Only the addresses differ from the guide.
func guideLibraries(t *testing.T, hosts []string) []guideLibrary {
	t.Helper()
	dir := t.TempDir()
	must(t, os.Symlink(filepath.Join(clientsDir, "node_modules"), filepath.Join(dir, "node_modules")))
	addresses := strings.NewReplacer("10.0.0.1", hosts[0], "10.0.0.2", hosts[1], "10.0.0.3", hosts[2])
	source := func(heading, extension string) string {
		block := docs.CodeBlocks(t, filepath.Join("..", "..", "docs", "guides", "clients.md"), heading, 1)[0]
		block = addresses.Replace(block)
		if *withoutSettings {
			block = tuning.ReplaceAllString(block, "")
		}
		before, after, found := strings.Cut(read(t, filepath.Join("testdata", "writers", "writer"+extension)),
			"// The guide's block, which defines client, replaces this line.")
		if !found {
			before, after = "", before
		}
		path := filepath.Join(dir, heading+extension)
		must(t, os.WriteFile(path, []byte(before+block+after), 0o600))
		return path
	}
	goRedis := filepath.Join(dir, "go-redis")
	if out, err := exec.Command("go", "build", "-o", goRedis, source("go-redis", ".go")).CombinedOutput(); err != nil {
		t.Fatalf("build the block for go-redis: %v\n%s", err, out)
	}
	node, python := filepath.Join(clientsDir, "node"), source("redis-py", ".py")
	libraries := []guideLibrary{
		{"redis-py", []string{filepath.Join(clientsDir, "python3"), python}},
		{"ioredis", []string{node, source("ioredis", ".mjs")}},
		{"node-redis", []string{node, source("node-redis", ".mjs")}},
		{"go-redis", []string{goRedis}},
	}
	if tier.Long() {
		// Unlike Debian's version, this one retries by default.
		recent := filepath.Join(clientsDir, "..", "redis-py", "bin", "python3")
		if _, err := os.Stat(recent); err != nil {
			t.Fatalf("redis-py 7.4 is missing. Install it with: TEST_LONG=1 make clients (%v)", err)
		}
		libraries = append(libraries, guideLibrary{"redis-py-7.4", []string{recent, python}})
	}
	return libraries
}
