package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// gatedStore is a log store whose writes hang while its gate is shut. The gate is a channel:
// waiting for a mutex would stop the virtual clock.
type gatedStore struct {
	*raft.InmemStore
	gate chan error
}

func newGatedStore() *gatedStore {
	g := &gatedStore{InmemStore: raft.NewInmemStore(), gate: make(chan error, 1)}
	g.open(nil)
	return g
}

func (g *gatedStore) shut() {
	if err := <-g.gate; err != nil {
		panic("the gate was shut")
	}
}
func (g *gatedStore) open(err error) { g.gate <- err }

func (g *gatedStore) StoreLogs(logs []*raft.Log) error {
	err := <-g.gate
	g.gate <- err
	if err != nil {
		return err
	}
	return g.InmemStore.StoreLogs(logs)
}

type nullFSM struct{}

func (nullFSM) Apply(*raft.Log) any                  { return nil }
func (nullFSM) Snapshot() (raft.FSMSnapshot, error)  { return nil, errors.New("none") }
func (nullFSM) Restore(snapshot io.ReadCloser) error { return snapshot.Close() }

type stallNode struct {
	raft  *raft.Raft
	store *gatedStore
	disk  *diskMonitor
}

// stallCluster starts three in-memory Raft servers. A leader stops sending if a write takes longer
// than limit.
func stallCluster(t *testing.T, limit time.Duration) []*stallNode {
	t.Helper()
	const size = 3
	var nodes []*stallNode
	var transports []*raft.InmemTransport
	var servers []raft.Server
	for i := range size {
		addr, transport := raft.NewInmemTransportWithTimeout(raft.ServerAddress(fmt.Sprintf("n%d", i)), time.Second)
		transports = append(transports, transport)
		servers = append(servers, raft.Server{ID: raft.ServerID(addr), Address: addr})
	}
	for i, a := range transports {
		for j, b := range transports {
			if i != j {
				a.Connect(b.LocalAddr(), b)
			}
		}
		store := newGatedStore()
		disk := &diskMonitor{stallLimit: limit}
		timed := monitoredLogStore{store, disk}
		conf := raft.DefaultConfig()
		conf.LocalID = servers[i].ID
		conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 500*time.Millisecond,
			500*time.Millisecond, 250*time.Millisecond
		conf.Logger = hclog.NewNullLogger()
		snaps := raft.NewInmemSnapshotStore()
		if err := raft.BootstrapCluster(conf, timed, store, snaps, a,
			raft.Configuration{Servers: servers}); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(conf, nullFSM{}, timed, store, snaps, stallTransport{a, disk.stalled})
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, &stallNode{raft: r, store: store, disk: disk})
	}
	return nodes
}

// leaderBut waits until a node other than except is the leader and accepts a command, and returns how
// long that took.
func leaderOtherThan(
	t *testing.T,
	nodes []*stallNode,
	except *stallNode,
	within time.Duration,
) (leader *stallNode, took time.Duration) {
	t.Helper()
	begun := time.Now()
	err := wait.Poller{Limit: within}.Until(t.Context(), func(context.Context) error {
		for _, n := range nodes {
			if n != except && n.raft.State() == raft.Leader && n.raft.Apply([]byte("x"), time.Second).Error() == nil {
				leader = n
				return nil
			}
		}
		return ErrNoLeader
	})
	if err != nil {
		return nil, within
	}
	return leader, time.Since(begun)
}

func stopAll(t *testing.T, nodes []*stallNode) {
	t.Helper()
	for _, n := range nodes {
		if err := n.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	}
}

func TestLeaderWithHangingStoreIsReplaced(t *testing.T) {
	for _, tc := range []struct {
		name  string
		limit time.Duration
		want  bool
	}{
		{"stall limit of a second", time.Second, true},
		{"no stall limit", time.Hour, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := stallCluster(t, tc.limit)
				defer stopAll(t, nodes)
				old, _ := leaderOtherThan(t, nodes, nil, 10*time.Second)
				if old == nil {
					t.Fatal("no first leader")
				}
				old.store.shut()
				pending := old.raft.Apply([]byte("hangs"), time.Second)
				next, took := leaderOtherThan(t, nodes, old, 10*time.Minute)
				switch {
				case tc.want && next == nil:
					t.Error("no other node leads")
				case tc.want && took > 3*time.Second:
					t.Errorf("took over after %v, want at most 3s", took)
				case !tc.want && next != nil:
					t.Errorf("another took over after %v: this test proves nothing", took)
				}
				old.store.open(nil)
				err := pending.Error()
				if tc.want && err == nil {
					t.Error("a deposed leader's command was committed")
				}
				time.Sleep(5 * time.Second)
				if got, _ := leaderOtherThan(t, nodes, nil, time.Minute); got == nil {
					t.Error("no leader after the store recovered")
				}
				if old.disk.stalled() {
					t.Error("still stalled after the write returned")
				}
				time.Sleep(5 * time.Second)
				for _, n := range nodes {
					if want, got := n.raft.LastIndex(), old.raft.LastIndex(); want != got {
						t.Errorf("the old leader has index %d, want %d", got, want)
					}
				}
			})
		})
	}
}

func TestShortDiskStallKeepsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stallCluster(t, time.Second)
		defer stopAll(t, nodes)
		old, _ := leaderOtherThan(t, nodes, nil, 10*time.Second)
		term := old.raft.CurrentTerm()
		old.store.shut()
		pending := old.raft.Apply([]byte("late"), time.Second)
		time.Sleep(900 * time.Millisecond)
		old.store.open(nil)
		if err := pending.Error(); err != nil {
			t.Errorf("the late command: %v", err)
		}
		time.Sleep(10 * time.Second)
		if old.raft.State() != raft.Leader || old.raft.CurrentTerm() != term {
			t.Errorf("a stall of 900 ms cost the leadership: %v in term %d, was %d", old.raft.State(),
				old.raft.CurrentTerm(), term)
		}
	})
}

func TestLeaderWithFullDiskIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stallCluster(t, time.Second)
		defer stopAll(t, nodes)
		old, _ := leaderOtherThan(t, nodes, nil, 10*time.Second)
		old.store.shut()
		old.store.open(errors.New("no space left on device"))
		if err := old.raft.Apply([]byte("x"), time.Second).Error(); err == nil {
			t.Error("a command was committed by a leader that cannot write")
		}
		// It has the longest log, and may be elected and step down again.
		if next, took := leaderOtherThan(t, nodes, old, time.Minute); next == nil {
			t.Errorf("no other node leads after %v", took)
		}
	})
}

func TestMedianWriteLatencyUsesTheLatestSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := newGatedStore()
		d := &diskMonitor{}
		s := monitoredLogStore{inner, d}
		if got, samples := d.medianLatency(); got != 0 || samples != 0 {
			t.Errorf("before the first write, the median is %v of %d samples; want 0 of 0", got, samples)
		}
		for i := range 3 * latencySamples {
			inner.shut()
			done := make(chan error)
			go func() { done <- s.StoreLogs([]*raft.Log{{Index: uint64(i + 1)}}) }()
			synctest.Wait()
			time.Sleep(time.Duration(i) * time.Millisecond)
			inner.open(nil)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		// The latest 128 writes took 256 to 383 ms.
		if got, samples := d.medianLatency(); got != 320*time.Millisecond || samples != 128 {
			t.Errorf("the median is %v of %d samples, want 320ms of 128", got, samples)
		}
	})
}
