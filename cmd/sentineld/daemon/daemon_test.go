package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// If New fails, it closes what it has opened: the ports are free and the directory is unlocked.
func TestFailedNewReleasesPortsAndDirectory(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(w *harness, c *config.Config)
		want  string
		fault bool // of the configuration
	}{
		{"log file", func(w *harness, c *config.Config) {
			c.LogFile = filepath.Join(w.dir, "none", "log")
		}, "logfile", false},
		{"secret file", func(w *harness, c *config.Config) {
			c.ClusterSecretFile = filepath.Join(w.dir, "none")
		}, "cluster-secret-file", true},
		{"secret file's line", func(w *harness, c *config.Config) {
			*c = *w.config(1, 1, "cluster-secret-file "+filepath.Join(w.dir, "none"))
		}, "test.conf:6: cluster-secret-file: stat ", true},
		{"no address to announce", func(_ *harness, c *config.Config) {
			c.Bind = []config.Bind{{Host: "*"}}
			c.Peers = []string{"192.0.2.1:99999"}
		}, "announce-ip", false},
		{"Sentinel port", func(w *harness, c *config.Config) { w.occupyPort(c.Port) }, "port 26379 is in use", false},
		{"gRPC port", func(w *harness, c *config.Config) {
			w.occupyPort(c.GRPCPort)
		}, "grpc-port 26479 is in use", false},
		{"Raft port", func(w *harness, c *config.Config) {
			w.occupyPort(c.RaftPort)
		}, "raft-port 26579 is in use", false},
		{"dir", func(w *harness, c *config.Config) { c.Dir = filepath.Join(w.dir, "none", "n1") }, "dir: mkdir", true},
		{"node", func(_ *harness, c *config.Config) { c.NodeID = "" }, "node-id", false},
		{"locked dir", func(w *harness, c *config.Config) {
			other := w.config(2, 1)
			other.Dir = c.Dir
			if _, err := New(w.options(other)); err != nil {
				w.t.Fatal(err)
			}
		}, "another sentineld is using it", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				good, bad := w.config(1, 1), w.config(1, 1)
				c.spoil(w, bad)
				before := len(w.net.Listening("127.0.1.1"))
				_, err := New(w.options(bad))
				if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, setup.ErrConfig) != c.fault {
					t.Fatalf("New: %v, want %q", err, c.want)
				}
				if open := w.net.Listening("127.0.1.1"); len(open) != before {
					t.Errorf("got open ports %v, want %d as before", open, before)
				}
				if before > 0 || c.name == "locked dir" {
					return
				}
				w.run(good).stopAndCheck()
			})
		})
	}
}

// occupyPort occupies a port of the node under test.
func (w *harness) occupyPort(port int) {
	w.t.Helper()
	if _, err := w.net.Listen(context.Background(), "tcp",
		net.JoinHostPort("127.0.1.1", strconv.Itoa(port))); err != nil {
		w.t.Fatal(err)
	}
}

// Run returns promptly whenever it is stopped, even with connected clients, and leaks no goroutine.
func TestRunReturnsPromptlyWheneverItIsStopped(t *testing.T) {
	for _, after := range []time.Duration{
		0, 20 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second, time.Minute,
	} {
		simulate(t, func(t *testing.T, w *harness) {
			alone := w.run(w.config(1, 1))
			waits := w.run(w.config(2, 3)) // This node finds no peers.
			ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
			defer cancel()
			if after > 0 {
				idle, err := alone.connect(ctx)
				if err != nil {
					t.Fatal(err)
				}
				defer idle.Close()
				cc := watch(ctx, t, w, alone)
				defer cc.Close()
			}
			time.Sleep(after)
			alone.stopAndCheck()
			waits.stopAndCheck()
		})
	}
}

// Three nodes that are stopped together all exit promptly.
func TestThreeNodesStoppedTogetherExitPromptly(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		var nodes []*runner
		for i := range 3 {
			nodes = append(nodes, w.run(w.config(i+1, 3)))
		}
		w.waitUntil("a cluster", func() bool {
			return nodes[0].State().Voters() == 3 && nodes[0].Status().LeaderID != ""
		})
		for _, n := range nodes {
			n.stop()
		}
		for _, n := range nodes {
			n.stopAndCheck()
		}
	})
}

// watch keeps a stream of the API open.
func watch(ctx context.Context, t *testing.T, w *harness, r *runner) *grpc.ClientConn {
	t.Helper()
	_, at := r.Addr()
	cc, err := grpc.NewClient("passthrough:///"+at.String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, a string) (net.Conn, error) {
			return w.net.From("127.0.2.1")(ctx, "tcp", a)
		}))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := sentinelv1.NewSentinelServiceClient(cc).WatchEvents(ctx, &sentinelv1.WatchEventsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for err == nil {
			_, err = stream.Recv()
		}
	}()
	return cc
}

// A missing data directory is created, accessible only to its owner. Its parents are not created.
func TestNewCreatesAPrivateDataDirectory(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		c := w.config(1, 1)
		c.Dir = filepath.Join(w.dir, "fresh")
		w.run(c).stopAndCheck()
		if info, err := os.Stat(c.Dir); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("got %v, %v; want permissions %#o", info, err, 0o700)
		}
	})
}
