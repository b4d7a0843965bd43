package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	fixture "github.com/raftsentinel/raftsentinel/internal/launcher"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// process is a node as the daemon runs it: bolt in a directory, Raft and gRPC over loopback TCP.
type process struct {
	*Node
	t          *testing.T
	name, dir  string
	raft, grpc string // addresses, once known
	peers      []string
	secret     string // "" for the common one
	server     *grpc.Server
	serving    sync.WaitGroup
	stop       context.CancelFunc
	done       chan error
}

func listen(t *testing.T, at string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func parseAddr(t *testing.T, s string) raftfsm.Addr {
	t.Helper()
	a, err := raftfsm.ParseAddr(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func (p *process) start() {
	p.t.Helper()
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("NODE_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node",
			p.name)
	}
	rl, gl := listen(p.t, p.raft), listen(p.t, p.grpc)
	n, err := New(Options{
		NodeID: p.name, ClusterName: "test", Dir: p.dir, Peers: p.peers, BootstrapExpect: len(p.peers),
		Secret: raftfsm.NewSecret(cmp.Or(p.secret, "a secret that nobody guesses")), RaftListener: rl,
		Raft: parseAddr(p.t, p.raft), GRPC: parseAddr(p.t, p.grpc),
		Version: "test", Log: log,
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.Node = n
	p.server = grpc.NewServer(grpc.Creds(n.Credentials()))
	peerv1.RegisterPeerServiceServer(p.server, n.PeerServer())
	p.serving.Go(func() { _ = p.server.Serve(gl) })
	ctx, cancel := context.WithCancel(context.Background())
	p.stop, p.done = cancel, make(chan error, 1)
	go func() { p.done <- n.Run(ctx) }()
}

func (p *process) end() {
	p.t.Helper()
	if p.stop == nil {
		return
	}
	p.stop()
	if err := <-p.done; err != nil {
		p.t.Errorf("%s: Run: %v", p.name, err)
	}
	p.server.Stop()
	p.serving.Wait() // If Serve begins after Stop, it closes the listener itself.
	p.stop = nil
}

// realTime polls in the tests that use real sockets and disks.
var realTime = wait.Poller{Limit: time.Minute, Interval: 5 * time.Millisecond}

// mustMonitor proposes to monitor a master until the cluster, which may be electing, accepts it.
func (p *process) mustMonitor(number int) {
	p.t.Helper()
	realTime.True(p.t, fmt.Sprintf("%s proposes m%d", p.name, number), func() bool {
		res, err := p.Propose(p.t.Context(), monitor(fmt.Sprintf("m%d", number), 100+number))
		return err == nil && res.Code == raftfsm.OK
	})
}

// startProcesses starts three nodes, and stops them when the test finishes. Their ports are
// reserved for the whole test and lie outside the ephemeral range, so no other socket can take one
// while its node is stopped.
func startProcesses(t *testing.T) []*process {
	t.Helper()
	ports, err := fixture.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := ports.Close(); err != nil {
			t.Error(err)
		}
	})
	address := func() string {
		port, err := ports.Port()
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("127.0.0.1:%d", port)
	}
	var procs []*process
	var peers []string
	for i := range 3 {
		p := &process{t: t, name: fmt.Sprintf("n%d", i), dir: t.TempDir(), raft: address(), grpc: address()}
		procs, peers = append(procs, p), append(peers, p.grpc)
	}
	t.Cleanup(func() {
		for _, p := range procs {
			p.end()
		}
	})
	for _, p := range procs {
		p.peers = peers
		p.start()
	}
	return procs
}

func TestClusterOnRealDisksAndSocketsSurvivesRestarts(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := startProcesses(t)
	allRegistered := func() bool {
		for _, p := range procs {
			s, _, err := p.Local()
			if err != nil || s.Voters() != 3 {
				return false
			}
			for _, v := range s.Servers() {
				if _, ok := s.Node(v.ID); !ok {
					return false
				}
			}
		}
		return true
	}
	realTime.True(t, "three voters, all registered", allRegistered)
	for i, p := range procs {
		p.mustMonitor(i)
	}
	if _, err := New(Options{
		NodeID: "n0", ClusterName: "test", Dir: procs[0].dir, RaftListener: listen(t, "127.0.0.1:0"),
		Raft: parseAddr(t, procs[0].raft), GRPC: parseAddr(t, procs[0].grpc),
	}); err == nil || !strings.Contains(err.Error(), procs[0].dir) {
		t.Errorf("a second process in the same dir: %v; want an error that names %v", err, procs[0].dir)
	}

	next := 3
	for count := 1; count <= 3; count++ {
		for _, p := range procs[:count] {
			p.end()
		}
		for _, p := range procs[:count] {
			p.start()
		}
		realTime.True(t, fmt.Sprintf("all registered after a restart of %d nodes", count), allRegistered)
		procs[0].mustMonitor(next)
		next++
		for _, p := range procs {
			if s, err := p.Read(t.Context()); err != nil || s.MasterCount() != next {
				realTime.True(t, "a linearizable read shows every write", func() bool {
					s, err := p.Read(t.Context())
					return err == nil && s.MasterCount() == next
				})
			}
		}
	}

	answered := make([]uint64, 3)
	for i, p := range procs {
		s, _, err := p.Local()
		if err != nil {
			t.Fatal(err)
		}
		answered[i] = s.Index()
	}
	for _, p := range procs {
		p.end()
	}
	for i, p := range procs {
		p.start()
		realTime.True(t, p.name+" serves local reads without peers", func() bool {
			_, _, err := p.Local()
			return err == nil
		})
		if s, _, err := p.Local(); err != nil || s.Index() < answered[i] || s.MasterCount() != next {
			t.Errorf("%s alone: index %d after it has served index %d, %v; want an index of at least %v and %v masters",
				p.name, s.Index(), answered[i], err, answered[i], next)
		}
		if _, err := p.Propose(t.Context(), monitor("x", 200)); !errors.Is(err, ErrNoLeader) {
			t.Errorf("%s alone: propose: %v; want %v", p.name, err, ErrNoLeader)
		}
		p.end()
	}
	for _, p := range procs {
		p.start()
	}
	realTime.True(t, "all registered again", allRegistered)
	procs[0].mustMonitor(next)
	if st := procs[0].Status(); st.FsyncP50 <= 0 || st.FsyncSamples == 0 || st.ClusterID == "" {
		t.Errorf("status %+v; want a cluster ID and an fsync latency", st)
	}
}

// TestLeaderConnFailsIfTheLeadersPortIsClosed checks that a follower does not offer a connection to a
// leader that it cannot reach. A change that failed on such a connection would have an unknown outcome,
// although nothing was sent.
func TestLeaderConnFailsIfTheLeadersPortIsClosed(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	procs := startProcesses(t)
	for _, p := range procs {
		realTime.True(t, p.name+" connects to the leader", func() bool {
			_, err := p.LeaderConn(t.Context())
			return err == nil
		})
	}
	for _, p := range procs {
		p.server.Stop() // Raft has its own port, so the leader remains known.
	}
	for _, p := range procs {
		realTime.True(t, p.name+" knows the leader, and reports ErrNoLeader", func() bool {
			_, err := p.LeaderConn(t.Context())
			return errors.Is(err, ErrNoLeader) && p.Status().LeaderID != ""
		})
	}
}

// A node without a directory immediately forms a single-node cluster.
func TestNodeWithoutADirectoryFormsASingleNodeCluster(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	n, err := New(Options{
		NodeID: "dev", ClusterName: "dev", Timing: timing.Dev, RaftListener: l, Raft: parseAddr(t, l.Addr().String()),
		GRPC: parseAddr(t, "127.0.0.1:1"),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	p := &process{Node: n, t: t, name: "dev"}
	begun := time.Now()
	p.mustMonitor(1)
	t.Logf("ready after %v", time.Since(begun))
	if s, age, err := n.Local(); err != nil || age != 0 || s.MasterCount() != 1 {
		t.Errorf("local: age %v, %v; want one master, age 0, and no error", age, err)
	}
	if got := raisedLevel(t, n); got != raftfsm.Level {
		t.Errorf("level %d; want %v", got, raftfsm.Level)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// raisedLevel waits until the feature level is that of this build, and returns the last one.
func raisedLevel(t *testing.T, n *Node) uint32 {
	t.Helper()
	limit := time.After(10 * time.Second)
	for {
		changed := n.Changed()
		level := n.State().FeatureLevel()
		if level == raftfsm.Level {
			return level
		}
		select {
		case <-changed:
		case <-limit:
			return level
		}
	}
}

// Close releases the directory and the port of a node that never ran.
func TestCloseWithoutRunReleasesDirectoryAndPort(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		l := listen(t, "127.0.0.1:0")
		at := l.Addr().String()
		n, err := New(Options{
			NodeID: "n1", ClusterName: "test", Dir: dir, RaftListener: l, Raft: parseAddr(t, at),
			GRPC: parseAddr(t, "127.0.0.1:1"),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		_ = listen(t, at).Close()
		if err := n.Run(t.Context()); err == nil {
			t.Error("Run succeeded on a closed node, want an error")
		}
	}
}

// While the cluster secret is being changed, the leader cannot reach a node that has the other
// secret. That node is still running, so it is not removed as dead.
func TestRemoveDeadNodesKeepsNodeWithOtherSecret(t *testing.T) {
	t.Parallel()
	procs := lostCluster(t)
	other := procs[2]
	other.secret = "the next one"
	for _, p := range procs {
		p.start()
	}
	leader := func() *process {
		var found *process
		realTime.True(t, "a leader", func() bool {
			for _, p := range procs[:2] {
				if p.leader.slot.get() != nil {
					found = p
				}
			}
			return found != nil
		})
		return found
	}
	l := leader()
	s := l.State()
	dead, ok := s.Node(other.RaftID())
	if !ok {
		t.Fatal("not registered")
	}
	if err := l.membership.removeUnreachable(t.Context(), s, dead); err == nil ||
		!strings.Contains(err.Error(), "secrets differ") || !isMember(l.State(), other.Node.server.self) {
		t.Errorf("got %v; members %v; want an error because the secrets differ, and %s still a member", err,
			l.State().Servers(), other.Node.server.self)
	}
	other.end()
	realTime.True(t, "the node is removed once it has stopped", func() bool {
		l := leader()
		return l.membership.removeUnreachable(t.Context(), l.State(), dead) == nil &&
			!isMember(l.State(), other.Node.server.self)
	})
}
