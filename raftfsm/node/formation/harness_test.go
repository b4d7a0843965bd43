package formation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// harness is a network in memory with nodes without state. Node i has the address 10.0.0.i:1.
type harness struct {
	t  *testing.T
	mu sync.Mutex
	// cut reports whether a call from one node to another is lost. It and after are called with mu
	// held.
	cut func(from, to *testNode) bool
	// after is called between handling a call and responding to it. If it returns an error, the
	// response is lost.
	after func(from, to *testNode, method string) error
	// names maps the host names that resolve to their addresses. It is guarded by mu.
	names map[string][]string
	nodes map[string]*testNode
}

type testNode struct {
	h       *harness
	name    string
	address string
	dir     string
	expect  int
	peers   []string
	refusal func(string) string
	ahead   time.Duration // offset of the node's clock
	log     bytes.Buffer
	// These fields belong to the current run.
	id        *identity.Identity
	formation *Formation
	up        bool
	stop      context.CancelFunc
	done      chan struct{}
	// Results.
	cluster string
	founded int
	members map[string]bool // of the cluster that it founded
	err     error
}

func newHarness(t *testing.T, size, expect int) (*harness, []*testNode) {
	h := &harness{t: t, nodes: map[string]*testNode{}}
	var all []*testNode
	var peers []string
	for i := 1; i <= size; i++ {
		peers = append(peers, fmt.Sprintf("10.0.0.%d:1", i))
	}
	for i, p := range peers {
		n := &testNode{
			h: h, name: fmt.Sprintf("n%d", i+1), address: p, dir: t.TempDir(), expect: expect, peers: peers,
			refusal: func(string) string { return "" },
		}
		h.nodes[p] = n
		all = append(all, n)
	}
	t.Cleanup(func() {
		for _, n := range all {
			n.crash()
		}
	})
	return h, all
}

func (n *testNode) start() {
	id, err := identity.Open(n.dir, n.name, "prod")
	if err != nil {
		n.h.t.Fatal(err)
	}
	addr, err := netip.ParseAddrPort(n.address)
	if err != nil {
		n.h.t.Fatal(err)
	}
	self := &raftlogv1.RegisterNode{
		RaftId: string(id.Get().RaftID), NodeId: n.name,
		Grpc: &raftlogv1.Address{Host: addr.Addr().String(), Port: uint32(addr.Port())},
	}
	f := New(id, Options{
		NodeID: n.name, ClusterName: "prod", Expect: n.expect, Peers: n.peers, Self: self, Dial: n.dial,
		Resolve: n.h.resolve, Now: n.now, Log: slog.New(slog.NewTextHandler(&n.log, nil)),
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	n.h.mu.Lock()
	n.id, n.formation, n.up, n.stop, n.done = id, f, true, cancel, done
	n.h.mu.Unlock()
	go func() {
		defer close(done)
		if rec := id.Get(); rec.ClusterID != "" {
			n.enter(rec.ClusterID, rec.Founding)
			return
		}
		cluster, founded, err := f.Run(ctx)
		if err != nil {
			n.err = err
			return
		}
		n.enter(cluster, founded)
	}()
}

func (n *testNode) now() time.Time {
	n.h.mu.Lock()
	defer n.h.mu.Unlock()
	return time.Now().Add(n.ahead)
}

func (h *harness) resolve(_ context.Context, host string) ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []netip.Addr
	for _, a := range h.names[host] {
		out = append(out, netip.MustParseAddr(a))
	}
	if out == nil {
		return nil, errors.New("no such host")
	}
	return out, nil
}

func (n *testNode) enter(cluster string, founded bool) {
	n.h.mu.Lock()
	defer n.h.mu.Unlock()
	n.cluster = cluster
	if founded && n.members == nil {
		n.founded++
		n.members = map[string]bool{string(n.id.Get().RaftID): true}
	}
}

// crash stops a node. It keeps what is on its disk.
func (n *testNode) crash() {
	n.h.mu.Lock()
	up := n.up
	n.up = false
	n.h.mu.Unlock()
	if !up {
		return
	}
	n.stop()
	<-n.done
	if err := n.id.Close(); err != nil {
		n.h.t.Error(err)
	}
}

func (n *testNode) dial(address string) (peerv1.PeerServiceClient, io.Closer, error) {
	return memClient{from: n, address: address}, io.NopCloser(nil), nil
}

// memClient calls another node of the harness.
type memClient struct {
	peerv1.PeerServiceClient
	from    *testNode
	address string
}

var errUnreachable = connfault.Fault{Kind: connfault.Refused, Text: "dial tcp 10.0.0.9:1: connection refused"}

// find returns the node at the address after 1 ms, or an error if none is reachable.
func (w memClient) find(ctx context.Context) (*testNode, *Formation, error) {
	select {
	case <-time.After(time.Millisecond):
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	h := w.from.h
	h.mu.Lock()
	defer h.mu.Unlock()
	to := h.nodes[w.address]
	if to == nil || !to.up || !w.from.up || (h.cut != nil && to != w.from && h.cut(w.from, to)) {
		if why := w.from.refusal(w.address); why != "" {
			return nil, nil, connfault.Fault{Kind: connfault.Rejected, Text: "node at " + w.address + ": " + why}
		}
		return nil, nil, errUnreachable
	}
	return to, to.formation, nil
}

func (w memClient) answer(to *testNode, method string) error {
	w.from.h.mu.Lock()
	defer w.from.h.mu.Unlock()
	if w.from.h.after != nil {
		return w.from.h.after(w.from, to, method)
	}
	return nil
}

func (w memClient) Describe(
	ctx context.Context,
	_ *peerv1.DescribeRequest,
	_ ...grpc.CallOption,
) (*peerv1.DescribeResponse, error) {
	to, f, err := w.find(ctx)
	if err != nil {
		return nil, err
	}
	d := f.describeSelf()
	return &peerv1.DescribeResponse{
		ClusterName: d.clusterName, NodeId: d.nodeID, RaftId: string(d.raftID), ClusterId: d.clusterID,
		BootstrapExpect: uint32(d.expect),
		PromisedTo:      string(d.promisedTo), Removed: d.removed, NowMs: f.o.Now().UnixMilli(),
	}, w.answer(to, "describe")
}

func (w memClient) Promise(
	ctx context.Context,
	req *peerv1.PromiseRequest,
	_ ...grpc.CallOption,
) (*peerv1.PromiseResponse, error) {
	to, f, err := w.find(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := f.Promise(req)
	if err == nil {
		err = w.answer(to, "promise")
	}
	return resp, err
}

// Join succeeds on the founder. Other nodes return the founder's address.
func (w memClient) Join(
	ctx context.Context,
	req *peerv1.JoinRequest,
	_ ...grpc.CallOption,
) (*peerv1.JoinResponse, error) {
	to, _, err := w.find(ctx)
	if err != nil {
		return nil, err
	}
	to.h.mu.Lock()
	defer to.h.mu.Unlock()
	if to.members == nil {
		for _, n := range to.h.nodes {
			if n.members != nil && n.cluster == to.cluster {
				return &peerv1.JoinResponse{
					NotLeader: true, Reason: "this node is not the leader", LeaderGrpc: n.formation.o.Self.GetGrpc(),
				}, nil
			}
		}
		return &peerv1.JoinResponse{NotLeader: true, Reason: "this node is not the leader"}, nil
	}
	to.members[req.GetNode().GetRaftId()] = true
	return &peerv1.JoinResponse{ClusterId: to.cluster, Admitted: true}, nil
}

// wantOneCluster fails unless all are members of one cluster that one node has founded once.
func wantOneCluster(t *testing.T, all []*testNode) {
	t.Helper()
	founders := 0
	for _, n := range all {
		founders += n.founded
		if n.cluster == "" || n.cluster != all[0].cluster {
			t.Errorf("%s is in cluster %q, %s in %q\n%s", n.name, n.cluster, all[0].name, all[0].cluster,
				n.log.String())
		}
	}
	if founders != 1 {
		t.Errorf("the cluster was bootstrapped %d times; want 1", founders)
	}
	for _, n := range all {
		if n.members != nil && len(n.members) != len(all) {
			t.Errorf("the founder %s has %d members of %d", n.name, len(n.members), len(all))
		}
	}
}

// wantNoCluster fails if a node has a cluster, or has not logged the reason the given number of times.
func wantNoCluster(t *testing.T, n *testNode, why string, times int) {
	t.Helper()
	if n.cluster != "" {
		t.Errorf("%s is in cluster %q", n.name, n.cluster)
	}
	if got := strings.Count(n.log.String(), why); got != times {
		t.Errorf("%s logged %q %d times, want %d:\n%s", n.name, why, got, times, n.log.String())
	}
}
