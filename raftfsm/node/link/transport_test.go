package link

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// listen opens a port of this machine.
func listen(t *testing.T) (net.Listener, raftfsm.Addr) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr, err := raftfsm.ParseAddr(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return l, addr
}

// slowConn takes a while for each 64 KB.
type slowConn struct {
	net.Conn
	each time.Duration
}

func (c slowConn) Write(p []byte) (n int, err error) {
	for piece := range slices.Chunk(p, 64<<10) {
		if len(piece) == 64<<10 {
			time.Sleep(c.each)
		}
		k, err := c.Conn.Write(piece)
		if n += k; err != nil {
			return n, err
		}
	}
	return n, nil
}

// A large entry arrives over a slow network even if the request timeout is short. Otherwise it
// would block all later entries.
func TestTransportSendsLargeEntries(t *testing.T) {
	transports := slowTransports(t, time.Second/4, 40*time.Millisecond) // 1.6 MB/s
	go func() {
		for rpc := range transports[1].Consumer() {
			req := rpc.Command.(*raft.AppendEntriesRequest)
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true, LastLog: uint64(len(req.Entries[0].Data))},
				nil)
		}
	}()
	for _, size := range []int{1, 1 << 20, 1} {
		req := &raft.AppendEntriesRequest{Term: 7, Entries: []*raft.Log{{Data: make([]byte, size)}}}
		var resp raft.AppendEntriesResponse
		if err := transports[0].AppendEntries("n2-b", transports[1].LocalAddr(), req, &resp); err != nil ||
			resp.LastLog != uint64(size) {
			t.Errorf("got %d bytes: %+v, %v; want no error and %v", size, resp, err, uint64(size))
		}
	}
}

// slowTransports are those of two nodes, n1-a and n2-b; the first sends slowly.
func slowTransports(t *testing.T, timeout, each time.Duration) []*Transport {
	t.Helper()
	var out []*Transport
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	t.Cleanup(cancel)
	for _, id := range []string{"n1-a", "n2-b"} {
		l, addr := listen(t)
		link := New(l, authOf(id, "s3cret"), addr, nil, slog.New(slog.DiscardHandler))
		wg.Go(func() { _ = link.Run(ctx) })
		link.Open("c1")
		dial := link.dialer
		link.dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return slowConn{conn, each}, err
		}
		tr := NewTransport(link, timeout, hclog.NewNullLogger())
		t.Cleanup(func() { _ = tr.Close() })
		out = append(out, tr)
	}
	return out
}

// All connections to a node are opened with the first request, stay open while requests are sent to it,
// and are closed when the requests stop, as after its removal.
func TestTransportClosesIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialling, accepting, _ := linkPair(t, slog.New(slog.DiscardHandler))
		accepting.Open("c1")
		from, to := NewTransport(dialling, time.Second, hclog.NewNullLogger()),
			NewTransport(accepting, time.Second, hclog.NewNullLogger())
		defer func() { _, _ = from.Close(), to.Close() }()
		var takes atomic.Int64
		go func() {
			for {
				select {
				case rpc := <-to.Consumer():
					time.Sleep(time.Duration(takes.Load()))
					rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				case <-t.Context().Done():
					return
				}
			}
		}()
		open := func() (conns []*trackedConn) {
			synctest.Wait()
			dialling.mu.Lock()
			defer dialling.mu.Unlock()
			return slices.Collect(maps.Keys(dialling.live))
		}
		var first []*trackedConn
		for range 10 {
			for _, size := range []int{1, bulkSize} {
				req := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, size)}}}
				if err := from.AppendEntries("n2-b", "n2:1", req, new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
			}
			if first == nil {
				first = open()
			}
			time.Sleep(senderIdleTimeout - time.Second)
		}
		// The requests were sequential, but a heartbeat must never wait for a new connection.
		const want = maxConnsPerNode + 1 // Large requests have their own connection.
		isNew := func(c *trackedConn) bool { return !slices.Contains(first, c) }
		if now := open(); len(first) != want || len(now) != want || slices.ContainsFunc(now, isNew) {
			t.Errorf("connections %v, and after nine more rounds %v; want the same %d", first, now, want)
		}
		takes.Store(int64(senderIdleTimeout + time.Second))
		req := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, bulkSize)}}}
		if err := from.AppendEntries("n2-b", "n2:1", req, new(raft.AppendEntriesResponse)); err != nil {
			t.Errorf("a slow request: %v; want no error", err)
		}
		takes.Store(0)
		time.Sleep(senderIdleTimeout)
		if left := open(); len(left) != 0 || len(from.senders) != 0 {
			t.Errorf("%d connections and %d senders are left %v after the last request; want none", len(left),
				len(from.senders), senderIdleTimeout)
		}
		if err := from.AppendEntries("n2-b", "n2:1", new(raft.AppendEntriesRequest),
			new(raft.AppendEntriesResponse)); err != nil {
			t.Errorf("after a while: %v; want no error", err)
		}
	})
}

func TestTransportBindsConnectionsToServers(t *testing.T) {
	var links []*Link
	var transports []*Transport
	var wg sync.WaitGroup
	for _, id := range []string{"n1-a", "n2-b"} {
		l, addr := listen(t)
		link := New(l, authOf(id, "s3cret"), addr, nil, slog.New(slog.DiscardHandler))
		wg.Go(func() {
			if err := link.Run(t.Context()); err != nil {
				t.Error(err)
			}
		})
		link.Open("c1")
		links = append(links, link)
		transports = append(transports, NewTransport(link, time.Second, hclog.NewNullLogger()))
	}
	go func() {
		for rpc := range transports[1].Consumer() {
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
		}
	}()
	to := transports[1].LocalAddr()
	for range 3 {
		var resp raft.AppendEntriesResponse
		if err := transports[0].AppendEntries("n2-b", to, &raft.AppendEntriesRequest{Term: 7}, &resp); err != nil ||
			resp.Term != 7 {
			t.Errorf("to the right server: %+v, %v; want no error and term 7", resp, err)
		}
		err := transports[0].AppendEntries("n3-c", to, &raft.AppendEntriesRequest{Term: 7}, &resp)
		if err == nil || !strings.Contains(err.Error(), "this is node n2-b") {
			t.Errorf("to a server that is not there: %v; want an error and this is node n2-b in it", err)
		}
	}
	if _, err := transports[0].AppendEntriesPipeline("n2-b", to); !errors.Is(err,
		raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("pipelining: %v; want %v", err, raft.ErrPipelineReplicationNotSupported)
	}
	if got := transports[0].EncodePeer("n2-b", to); string(got) != string(to) {
		t.Errorf("a peer is encoded as %q, want its plain address %q", got, to)
	}
	for _, tr := range transports {
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	}
	wg.Wait()
	for i, l := range links {
		if len(l.live) != 0 {
			t.Errorf("link %d has %d connections after Close", i, len(l.live))
		}
	}
}
