package link

import (
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Transport is Raft's transport over a Link. It binds each connection to a server id, which raft.NetworkTransport cannot: that dials,
// and pools, by address alone. Raft itself sees plain addresses.
type Transport struct {
	*raft.NetworkTransport // for what others send to this node
	link                   *Link
	timeout                time.Duration
	log                    hclog.Logger

	mu      sync.Mutex
	senders map[route]*sender // nil after Close
}

const (
	// bulkSize is the size of entries, in bytes, from which on a request may take bulkFactor times as long as others. An entry that never
	// arrives in time would hold up all later ones for ever. With these numbers 8 MB need 7 Mbit/s.
	bulkSize   = 256 << 10
	bulkFactor = 10
	// senderIdleTimeout is how long a sender is kept after its last request. A leader sends to each member several times a second.
	senderIdleTimeout = 5 * time.Second
)

// route is what a sender is for. Large entries have connections of their own.
type route struct {
	target raft.ServerAddress // ID@HOST:PORT
	bulk   bool
}

// sender sends requests to one node. Its connections end with it: raft.NetworkTransport keeps those to a node that is gone, with a buffer of
// 256 KB each, for as long as it runs.
type sender struct {
	*raft.NetworkTransport
	calls     int         // under way; guarded by Transport.mu, like the timer
	idleTimer *time.Timer // closes the sender
}

func (s *sender) close() {
	s.idleTimer.Stop()
	_ = s.Close()
	s.CloseStreams()
}

// dialOnlyStream dials and accepts nothing.
type dialOnlyStream struct {
	*Link
	timeout time.Duration
	closed  chan struct{}
}

// Dial implements raft.StreamLayer. Connecting takes no longer for large entries.
func (o dialOnlyStream) Dial(address raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	return o.Link.Dial(address, o.timeout)
}

// Accept implements net.Listener.
func (o dialOnlyStream) Accept() (net.Conn, error) {
	<-o.closed
	return nil, net.ErrClosed
}

// Close implements net.Listener. The link stays open.
func (o dialOnlyStream) Close() error {
	close(o.closed)
	return nil
}

// NewTransport returns a transport without pipelining, which gives each exchange a time limit. It starts goroutines: call it while Run
// runs.
func NewTransport(l *Link, timeout time.Duration, log hclog.Logger) *Transport {
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: l, Logger: log, Timeout: timeout, MaxRPCsInFlight: 1,
		}),
		link: l, timeout: timeout, log: log, senders: map[route]*sender{},
	}
}

// newSender returns a sender for a route. The caller holds mu.
func (t *Transport) newSender(to route) *sender {
	config := &raft.NetworkTransportConfig{
		Stream: dialOnlyStream{t.link, t.timeout, make(chan struct{})}, Logger: t.log, Timeout: t.timeout, MaxPool: 3, MaxRPCsInFlight: 1,
	}
	if to.bulk {
		config.Timeout, config.MaxPool = bulkFactor*t.timeout, 1
	}
	s := &sender{NetworkTransport: raft.NewNetworkTransportWithConfig(config)}
	s.idleTimer = time.AfterFunc(senderIdleTimeout, func() { t.closeIdle(to, s) })
	return s
}

// send has the sender of a route make a request.
func (t *Transport) send(to route, request func(*sender) error) error {
	t.mu.Lock()
	if t.senders == nil {
		t.mu.Unlock()
		return raft.ErrTransportShutdown
	}
	s := t.senders[to]
	if s == nil {
		s = t.newSender(to)
		t.senders[to] = s
	}
	s.calls++
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		s.calls--
		if t.senders != nil {
			s.idleTimer.Reset(senderIdleTimeout)
		}
	}()
	return request(s)
}

// closeIdle closes a sender that makes no request.
func (t *Transport) closeIdle(to route, s *sender) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.calls == 0 && t.senders[to] == s {
		delete(t.senders, to)
		s.close()
	}
}

// isBulk reports whether the entries of a request are large.
func isBulk(req *raft.AppendEntriesRequest) bool {
	size := 0
	for _, e := range req.Entries {
		size += len(e.Data)
	}
	return size >= bulkSize
}

func joinTarget(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}

func cutTarget(a raft.ServerAddress) (id raft.ServerID, address string, ok bool) {
	i := strings.LastIndexByte(string(a), '@')
	if i < 0 {
		return "", "", false
	}
	return raft.ServerID(a[:i]), string(a[i+1:]), true
}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	to := route{joinTarget(id, target), isBulk(req)}
	return t.send(to, func(s *sender) error { return s.AppendEntries(id, to.target, req, resp) })
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	to := route{target: joinTarget(id, target)}
	return t.send(to, func(s *sender) error { return s.RequestVote(id, to.target, req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	to := route{target: joinTarget(id, target)}
	return t.send(to, func(s *sender) error { return s.RequestPreVote(id, to.target, req, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	to := route{target: joinTarget(id, target)}
	return t.send(to, func(s *sender) error { return s.InstallSnapshot(id, to.target, req, resp, data) })
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	to := route{target: joinTarget(id, target)}
	return t.send(to, func(s *sender) error { return s.TimeoutNow(id, to.target, req, resp) })
}

// Close implements raft.WithClose. It closes the link too.
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.senders {
		s.close()
	}
	t.senders = nil
	return err
}
