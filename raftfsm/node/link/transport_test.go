package link

import (
	"bytes"
	"context"
	"errors"
	"io"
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
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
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

// slowConn writes to a link of 1 Mbit/s.
type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (n int, err error) {
	for piece := range slices.Chunk(p, 12_500) {
		time.Sleep(time.Duration(len(piece)) * 8 * time.Microsecond)
		k, err := c.Conn.Write(piece)
		if n += k; err != nil {
			return n, err
		}
	}
	return n, nil
}

// slowTransport returns a transport that sends at 1 Mbit/s to the node n2-b. That node responds to each request when
// the duration in takes has passed.
func slowTransport(t *testing.T, takes time.Duration) *Transport {
	t.Helper()
	dialling, accepting, _ := linkPair(t, slog.New(slog.DiscardHandler))
	accepting.Open("c1")
	dial := dialling.dialer
	dialling.dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return slowConn{conn}, err
	}
	from := NewTransport(dialling, timing.Default, hclog.NewNullLogger())
	to := NewTransport(accepting, timing.Default, hclog.NewNullLogger())
	t.Cleanup(func() { _, _ = from.Close(), to.Close() })
	go func() {
		select {
		case rpc := <-to.Consumer():
			if rpc.Reader != nil {
				_, _ = io.Copy(io.Discard, rpc.Reader)
			}
			select {
			case <-time.After(takes):
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			case <-t.Context().Done():
			}
		case <-t.Context().Done():
		}
	}()
	return from
}

// A request that could never finish in time would block all later ones. A node that does not respond must still be
// noticed.
func TestTransportWaitsForProgressOnly(t *testing.T) {
	const size = 20 << 20
	heartbeat := func(tr *Transport) error {
		return tr.AppendEntries("n2-b", "n2:1", &raft.AppendEntriesRequest{Term: 7}, new(raft.AppendEntriesResponse))
	}
	entry := func(size int) func(*Transport) error {
		return func(tr *Transport) error {
			req := &raft.AppendEntriesRequest{Term: 7, Entries: []*raft.Log{{Data: make([]byte, size)}}}
			return tr.AppendEntries("n2-b", "n2:1", req, new(raft.AppendEntriesResponse))
		}
	}
	snapshot := func(size int) func(*Transport) error {
		return func(tr *Transport) error {
			return tr.InstallSnapshot("n2-b", "n2:1", &raft.InstallSnapshotRequest{Term: 7, Size: int64(size)},
				new(raft.InstallSnapshotResponse), bytes.NewReader(make([]byte, size)))
		}
	}
	for name, c := range map[string]struct {
		send  func(*Transport) error
		takes time.Duration
		fails bool
	}{
		"a large entry":                   {send: entry(size / 4)},
		"a large snapshot":                {send: snapshot(size)},
		"an entry for a slow disk":        {send: entry(1), takes: 3 * timing.Write},
		"a snapshot for a slow disk":      {send: snapshot(1), takes: 20 * timing.Fsync},
		"a heartbeat without a response":  {send: heartbeat, takes: 1100 * time.Millisecond, fails: true},
		"an entry without any response":   {send: entry(1), takes: 5 * time.Second, fails: true},
		"a snapshot without any response": {send: snapshot(1), takes: 2 * time.Minute, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := c.send(slowTransport(t, c.takes))
				if c.fails != (err != nil) {
					t.Errorf("got the error %v; want an error: %v", err, c.fails)
				}
				time.Sleep(timing.Default.Connect()) // The spare connections may still be opening.
			})
		})
	}
}

// All connections to a node are opened with the first request, stay open while requests are sent to it,
// and are closed when the requests stop, as after its removal.
func TestTransportClosesIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialling, accepting, _ := linkPair(t, slog.New(slog.DiscardHandler))
		accepting.Open("c1")
		from, to := NewTransport(dialling, timing.Default, hclog.NewNullLogger()),
			NewTransport(accepting, timing.Default, hclog.NewNullLogger())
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
			for _, req := range []*raft.AppendEntriesRequest{{Entries: []*raft.Log{{}}}, {}} {
				if err := from.AppendEntries("n2-b", "n2:1", req, new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			if first == nil {
				first = open()
			}
			time.Sleep(senderIdleTimeout - time.Second)
		}
		// The requests were sequential, but a heartbeat must never wait for a new connection.
		const want = maxConnsPerNode
		isNew := func(c *trackedConn) bool { return !slices.Contains(first, c) }
		if now := open(); len(first) != want || len(now) != want || slices.ContainsFunc(now, isNew) {
			t.Errorf("connections %v, and after nine more rounds %v; want the same %d", first, now, want)
		}
		takes.Store(int64(senderIdleTimeout + time.Second))
		req := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, 256<<10)}}}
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
		transports = append(transports, NewTransport(link, timing.Default, hclog.NewNullLogger()))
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
