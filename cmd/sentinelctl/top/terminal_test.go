package top

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/programs"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// poll waits for tmux and the cluster.
var poll = wait.Poller{Limit: 2 * time.Minute, Interval: 20 * time.Millisecond}

// terminal is a tmux of 80 columns and 24 lines with one program in it.
type terminal struct {
	path, socket string
	// names replaces what differs from run to run.
	names *strings.Replacer
}

func (m *terminal) do(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), m.path,
		append([]string{"-N", "-S", m.socket}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("tmux %q: %v: %s", args, err, out)
	}
	return string(out)
}

var (
	spaces = regexp.MustCompile(`(?m)^ +| +$| +( )`)
	times  = regexp.MustCompile(`(\d\d-\d\d )?\d\d:\d\d:\d\d(\.\d{3})?`)
	cut    = regexp.MustCompile(`(?m)\S*\.\.$`) // an address that the line has no room for
	// The wording of advice and warnings is tested in the package that produces it. Warnings also
	// depend on the machine.
	advice   = regexp.MustCompile(`(?m)^   no client impact\n(   \S.*\n)+|^ \d+ more \(F5\): warning.*\n`)
	warnings = regexp.MustCompile(`; \d+ warnings?\b.*`)
	// The length of a period, and so the wrapping of its description, differs from run to run.
	period    = regexp.MustCompile(`\d+ s before the switch[^)]*\)`)
	durations = regexp.MustCompile(`\d+(\.\d+)? ms`)
)

// screen returns the normalized text of the terminal, up to the line that starts with end.
func (m *terminal) screen(t *testing.T, end string) string {
	t.Helper()
	text := m.names.Replace(m.do(t, "capture-pane", "-p"))
	text, _, _ = strings.Cut(text, "\n "+end)
	text = warnings.ReplaceAllString(text, "")
	text = cut.ReplaceAllString(advice.ReplaceAllString(text, ""), "..")
	text = period.ReplaceAllString(text, "N s before the switch ..")
	text = durations.ReplaceAllString(times.ReplaceAllString(text, "TIME"), "N ms")
	return strings.TrimSpace(spaces.ReplaceAllString(text, "$1"))
}

// shows waits until the terminal shows want, up to the line that starts with end.
func (m *terminal) shows(t *testing.T, what, end, want string) {
	t.Helper()
	want = strings.TrimSpace(want)
	m.matches(t, what, end, want, func(got string) bool { return got == want })
}

// begins waits until the first line starts with want.
func (m *terminal) begins(t *testing.T, what, want string) {
	t.Helper()
	m.matches(t, what, "EVENTS", want, func(got string) bool { return strings.HasPrefix(got, want) })
}

// matches waits until is accepts the screen. The failure message shows want.
func (m *terminal) matches(t *testing.T, what, end, want string, is func(string) bool) {
	t.Helper()
	began := time.Now()
	poll.Within(20*time.Second).For(t, what, func(context.Context) error {
		if got := m.screen(t, end); !is(got) {
			return fmt.Errorf("got\n%s\nwant\n%s", got, want)
		}
		return nil
	})
	t.Logf("%s: shown after %v", what, time.Since(began).Round(time.Millisecond))
}

const list = `
Clients are served. No problems found
sentineld: 1 of 1 masters ok, 0 down, 0 failing over; leader LEADER; TIME UTC`

const before = `
Clients are served. No problems found
orders ok A epoch 0 quorum 2 of 3
INSTANCE ROLE STATUS REPLICA OF LINK LAG PING
A master ok - - - N ms
B replica ok A up 0 B N ms
C replica ok A up 0 B N ms
FAILOVER CANDIDATE
B; writes lost: unknown
not chosen: C: its replica-priority is 100; B has
10, and the lower value wins
FAILOVERS
none recorded`

const crashed = `
Clients are served. 1 problem needs attention
orders problem B epoch 1 quorum 2 of 3
problem: master orders: replica A is down: connection refused
redis-cli A PING
INSTANCE ROLE STATUS REPLICA OF LINK LAG PING
A replica sdown - - - ?
seen as down by n1 (refused), n2 (refused), n3 (refused)
B master ok - - - N ms
C replica ok B up 0 B N ms
FAILOVER CANDIDATE
C; writes lost: unknown
warning: replica A is down: connection refused
not chosen: A: it is down: connection refused
FAILOVERS EPOCH KIND TO OUTCOME TOOK FROM
TIME 1 automatic B completed N ms A
writes lost: at most N s before the switch ..`

const moved = `
Clients are served. 1 problem needs attention
orders problem C epoch 2 quorum 2 of 3
problem: master orders: replica A is down: connection refused
redis-cli A PING
INSTANCE ROLE STATUS REPLICA OF LINK LAG PING
A replica sdown - - - ?
seen as down by n1 (refused), n2 (refused), n3 (refused)
B replica ok C up 0 B N ms
C master ok - - - N ms
FAILOVER CANDIDATE
B; writes lost: unknown
warning: replica A is down: connection refused
not chosen: A: it is down: connection refused
FAILOVERS EPOCH KIND TO OUTCOME TOOK FROM
TIME 2 planned C completed N ms B
writes lost: 0 B
TIME 1 automatic B completed N ms A
writes lost: at most N s before the switch ..`

// TestTopInARealTerminal runs sentinelctl top in a real terminal on a real cluster, through a
// crash, a switchover and the loss of all nodes.
func TestTopInARealTerminal(t *testing.T) {
	tier.Extended(t)
	path, err := exec.LookPath("tmux")
	if err != nil {
		t.Fatalf("%v; scripts/get-tmux.sh installs it", err)
	}
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Fatalf("%v; scripts/get-redis.sh installs one", err)
	}
	sentineld, err := programs.Sentineld()
	if err != nil {
		t.Fatal(err)
	}
	sentinelctl, err := programs.Sentinelctl()
	if err != nil {
		t.Fatal(err)
	}
	h := lab.ForTest(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	servers := startRedis(ctx, t, h)
	nodes, err := h.NewCluster(3, launcher.ClusterOptions{Binary: sentineld})
	if err != nil {
		t.Fatal(err)
	}
	if err := nodes.Start(ctx); err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(nodes.GRPCAddrs())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	leader := monitor(ctx, t, c, servers[0])

	m := &terminal{path: path, socket: filepath.Join(h.Dir(), "tmux"), names: strings.NewReplacer(
		servers[0].Addr(), "A", servers[1].Addr(), "B", servers[2].Addr(), "C", "leader "+leader, "leader LEADER",
		"-h "+strings.Replace(servers[0].Addr(), ":", " -p ", 1), "A",
	)}
	server, err := h.Program(launcher.ProgramOptions{
		Name: "terminal", Path: path, Args: []string{"-S", m.socket, "-f", "/dev/null", "-D"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(ctx); err != nil {
		t.Fatal(err)
	}
	if err := poll.Until(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", m.socket)
		if err != nil {
			return err
		}
		return conn.Close()
	}); err != nil {
		t.Fatalf("tmux does not listen: %v: %s", err, server.Log(2000))
	}
	m.do(t, "new-session", "-d", "-x", "80", "-y", "24",
		sentinelctl+" top --endpoints "+strings.Join(nodes.GRPCAddrs(), ",")+"; echo exit $?; exec cat")
	m.shows(t, "the list", "NODE", list)
	m.do(t, "send-keys", "F3", "ord", "Enter", "Enter")
	m.shows(t, "the master", "EVENTS", before)

	if err := servers[0].Kill(); err != nil {
		t.Fatal(err)
	}
	m.shows(t, "the crash, measured from the kill, with down-after 1 s", "EVENTS", crashed)

	if _, err := c.Switchover(ctx, &sentinelv1.SwitchoverMasterRequest{
		Name: "orders", To: &sentinelv1.Address{Host: "127.0.0.1", Port: uint32(servers[2].Port())},
	}); err != nil {
		t.Fatal(err)
	}
	m.shows(t, "the switchover, measured from the request", "EVENTS", moved)

	if err := lab.Each(nodes.Nodes, (*lab.Node).Stop); err != nil {
		t.Fatal(err)
	}
	m.begins(t, "no node left", "No response for ")
	if err := nodes.Start(ctx); err != nil {
		t.Fatal(err)
	}
	m.begins(t, "a node responds again", "Clients are served. 1 problem needs attention")
	// The new processes have never reached the dead instance.
	m.shows(t, "the nodes are back", "EVENTS", strings.Replace(moved, "sdown - - -", "sdown ? ? ?", 1))
	m.do(t, "send-keys", "q")
	m.begins(t, "top exits", "exit 0")
}

// startRedis starts a master and two replicas, of which the first is preferred.
func startRedis(ctx context.Context, t *testing.T, l *lab.Lab) []*lab.Server {
	t.Helper()
	g, err := l.StartGroup(ctx, "orders", 2)
	if err == nil {
		err = g.Servers[1].Client.ConfigSet(ctx, "replica-priority", "10").Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	return g.Servers
}

// monitor starts monitoring the master once the cluster has formed, and returns the leader's name.
func monitor(ctx context.Context, t *testing.T, c *client.Client, master *lab.Server) string {
	t.Helper()
	if err := poll.Until(ctx, func(ctx context.Context) error {
		s, err := sentinelv1.NewClusterServiceClient(c).GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err == nil && (!s.GetHealthy() || s.GetVoters() != 3) {
			return fmt.Errorf("%d voters, problems: %v", s.GetVoters(), s.GetProblems())
		}
		return err
	}); err != nil {
		t.Fatalf("the cluster did not form: %v", err)
	}
	_, err := sentinelv1.NewAdminServiceClient(c).MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: "orders", Address: &sentinelv1.Address{Host: "127.0.0.1", Port: uint32(master.Port())},
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(2)), DownAfterMs: new(int64(1000))},
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := sentinelv1.NewClusterServiceClient(c).GetStatus(ctx, &sentinelv1.GetStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return s.GetLeaderNodeId()
}
