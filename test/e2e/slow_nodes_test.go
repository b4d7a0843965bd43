package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/served"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const (
	// relayHost is the loopback address that the nodes of a [slowLab] announce.
	relayHost = "127.0.1.1"
	// slowLimit is the time limit of a wait that involves slow disks.
	slowLimit = 2 * time.Minute
)

// slowLab is a cluster whose nodes reach each other with TLS, through relays that delay the traffic.
type slowLab struct {
	*testLab
	roundTrip time.Duration
	// byteTime is how long the relays take for one byte, in nanoseconds. All connections share that bandwidth.
	byteTime atomic.Int64
	sending  sync.Mutex
}

// newSlowLab starts three nodes, and waits until they have formed a cluster.
func newSlowLab(t *testing.T, raftTiming string, roundTrip time.Duration) *slowLab {
	t.Helper()
	tier.LongOnly(t)
	l, dir := &slowLab{testLab: newEmptyLab(t), roundTrip: roundTrip}, t.TempDir()
	if code, _, stderr := execute(t, paths.ctl, "tls", "init", "--dir", dir, relayHost); code != 0 {
		t.Fatal(stderr)
	}
	l.must(os.WriteFile(filepath.Join(dir, "secret"), []byte("a secret of enough letters\n"), 0o600))
	var err error
	l.Cluster, err = l.stage.NewCluster(3, launcher.ClusterOptions{Binary: paths.node, Config: []string{
		"raft-timing " + raftTiming, "announce-ip " + relayHost, "cluster-secret-file " + filepath.Join(dir, "secret"),
		"tls-cluster optional", // The test's own clients use plaintext.
		"tls-cert-file " + filepath.Join(dir, relayHost, "node.crt"),
		"tls-key-file " + filepath.Join(dir, relayHost, "node.key"), "tls-ca-cert-file " + filepath.Join(dir, "ca.crt"),
	}})
	l.must(err)
	for _, n := range l.Nodes {
		config, err := os.ReadFile(n.ConfigPath())
		l.must(err)
		l.must(n.WriteConfig([]byte(strings.ReplaceAll(string(config), "127.0.0.1:", relayHost+":"))))
		port := int(lab.Address(n.Addr()).GetPort())
		for _, offset := range []int{0, 100, 200, 300} {
			l.relay(port + offset)
		}
	}
	l.must(l.Start(t.Context()))
	l.waitFormed()
	return l
}

// relay forwards a port of relayHost to the same port of 127.0.0.1.
func (l *slowLab) relay(port int) {
	l.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(relayHost, strconv.Itoa(port)))
	l.must(err)
	l.stage.Own(listener)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func() {
				defer client.Close()
				l.sleep(l.roundTrip) // the TCP handshake
				server, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
				if err != nil {
					return
				}
				go copyDelayed(server, &relayedConn{Conn: client, lab: l}, l.roundTrip/2)
				copyDelayed(client, &relayedConn{Conn: server, lab: l}, l.roundTrip/2)
			}()
		}
	}()
}

// relayedConn reads at the bandwidth of its lab. It fails for plaintext, to which a node falls back if a restart of
// its peer interrupts the TLS handshake.
type relayedConn struct {
	net.Conn
	lab     *slowLab
	started bool
}

func (c *relayedConn) Read(b []byte) (int, error) {
	const tlsHandshake = 0x16
	n, err := c.Conn.Read(b)
	if n > 0 && !c.started {
		c.started = true
		if b[0] != tlsHandshake {
			return 0, errors.New("the connection does not use TLS")
		}
	}
	c.lab.sending.Lock()
	defer c.lab.sending.Unlock()
	c.lab.sleep(time.Duration(int64(n) * c.lab.byteTime.Load()))
	return n, err
}

// followers returns the nodes other than the leader.
func (l *slowLab) followers() []*node { return l.Without(l.leader()).Nodes }

// status returns the status that a node knows without asking the others.
func (l *slowLab) status(n *node) *sentinelv1.GetStatusResponse {
	l.t.Helper()
	s, err := n.Cluster.GetStatus(l.t.Context(),
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	l.must(err)
	return s
}

// failOver kills the first master of a group, and waits until the running nodes report another one.
func (l *slowLab) failOver(s *group) {
	l.t.Helper()
	began := time.Now()
	l.must(s.Servers[0].Kill())
	l.eventually("a new master", slowLimit, func(ctx context.Context) error {
		return lab.Each(l.Running(), func(n *node) error {
			at, err := lab.LookUp(ctx, n.Client, s.Name)
			if err == nil && at == s.Servers[0].At {
				err = fmt.Errorf("%s reports the old master", n.Name())
			}
			return err
		})
	})
	l.t.Logf("the failover took %v", time.Since(began))
}

// At the longest supported round trips, the cluster forms, keeps its leader, replaces a node, and fails over after it
// has lost its leader.
func TestDistantNodesWithTLS(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for raftTiming, roundTrip := range map[string]time.Duration{
		"default": 200 * time.Millisecond, "wan": 400 * time.Millisecond,
	} {
		t.Run(raftTiming, func(t *testing.T) {
			l := newSlowLab(t, raftTiming, roundTrip)
			s := l.newGroup("m", groupOptions{})
			term, follower := l.status(l.leader()).GetTerm(), l.followers()[0]
			l.sleep(20 * time.Second) // The idle connections between the followers close.
			l.must(served.Ask(t.Context(), follower, s.Name))

			l.must(follower.Kill())
			l.must(os.RemoveAll(dataDir(follower)))
			l.must(os.Mkdir(dataDir(follower), 0o700))
			l.must(follower.Start(t.Context()))
			l.eventually("the new node votes", slowLimit, l.Formed)
			s.waitSettled(s.Servers[0])
			if now := l.status(l.leader()).GetTerm(); now != term {
				t.Errorf("the term went from %d to %d; want no election", term, now)
			}

			leader := l.leader()
			l.must(leader.Freeze()) // Like a lost host, it closes no connection.
			l.Cluster = l.Without(leader)
			l.failOver(s)
		})
	}
}

// With the slowest supported disks and link, the nodes elect a leader, a node that needs a snapshot catches up, and
// it then forms a majority with the leader.
func TestSlowDisksAndLinkWithTLS(t *testing.T) {
	if _, err := exec.LookPath("strace"); err != nil && tier.Long() {
		t.Skip("slowing down fsync needs strace")
	}
	l := newSlowLab(t, "default", 0)
	s := l.newGroup("m", groupOptions{})
	leader, behind := l.leader(), l.followers()[0]
	l.must(behind.Kill())
	l.compactLog(leader, s)

	l.byteTime.Store(int64(8 * time.Microsecond))
	for _, n := range l.Running() {
		l.must(n.Kill())
	}
	for _, n := range l.Nodes {
		l.must(n.Via("strace", "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
			"-e", "inject=fsync,fdatasync:delay_exit=500ms"))
	}
	began := time.Now()
	l.must(l.Start(t.Context()))
	l.eventually("a leader", slowLimit, l.Formed)
	leader = l.leader()
	l.eventually("the node catches up", slowLimit, func(context.Context) error {
		got, want := l.status(behind).GetCommitIndex(), l.status(leader).GetCommitIndex()
		if got < want || !hasSnapshot(behind) {
			return fmt.Errorf("its commit index is %d, and the leader's is %d", got, want)
		}
		return nil
	})
	t.Logf("caught up %v after the start; the leader's writes take %.0f ms", time.Since(began),
		l.status(leader).GetFsyncP50Ms())
	l.must(l.Without(leader).Without(behind).Nodes[0].Kill())
	l.failOver(s)
}

// compactLog makes so many changes that the running nodes delete the start of their logs.
func (l *slowLab) compactLog(leader *node, s *group) {
	l.t.Helper()
	const clients, changesPerClient = 20, 175
	var value atomic.Int64
	l.must(lab.Each(slices.Repeat([]*node{leader}, clients), func(n *node) (err error) {
		for i := 0; i < changesPerClient && err == nil; i++ {
			err = n.Client.Do(l.t.Context(), "SENTINEL", "SET", s.Name, "failover-timeout", 100_000+value.Add(1)).Err()
		}
		return err
	}))
	l.sleep(21 * time.Second) // Raft checks at least every 20 s whether a snapshot is due.
}

func hasSnapshot(n *node) bool {
	found, _ := filepath.Glob(filepath.Join(dataDir(n), "snapshots", "*[0-9]", "state.bin"))
	return len(found) > 0
}
