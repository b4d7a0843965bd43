package link

import (
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// Transport is Raft's transport over a Link. It binds each connection to a server ID.
// raft.NetworkTransport cannot do that, because it dials and pools connections by address alone, so
// Transport passes it addresses of the form ID@HOST:PORT. Raft itself sees plain addresses.
type Transport struct {
	*raft.NetworkTransport // receives requests from other nodes
	link                   *Link
	profile                timing.Profile
	log                    hclog.Logger

	mu sync.Mutex
	// senders is keyed by ID@HOST:PORT, and is nil after Close.
	senders map[raft.ServerAddress]*sender
}

const (
	// snapshotTimeout is how long a follower may take to install a snapshot that it has received. It needs about ten
	// fsyncs, and has to decode the whole state. After a timeout, the leader sends the whole snapshot again.
	snapshotTimeout = time.Minute
	// senderIdleTimeout is how long a sender is kept after its last request. A leader sends to each
	// member several times a second.
	senderIdleTimeout = 5 * time.Second
)

// sender sends requests to one node, and closes its connections when it becomes idle. A shared
// raft.NetworkTransport would keep the connections to a departed node, with a 256 KB buffer each,
// for as long as it runs.
type sender struct {
	// heartbeats has the connection that detects a failure. The responses to the other requests wait for the node's
	// disk, and get more time.
	heartbeats, requests *raft.NetworkTransport

	calls     int         // requests in progress; guarded by Transport.mu, as is idleTimer
	idleTimer *time.Timer // calls closeIdle
	spares    *spareConns
}

// close stops the idle timer, and closes the sender and its pooled connections. The Link stays
// open.
func (s *sender) close() {
	s.idleTimer.Stop()
	for _, t := range []*raft.NetworkTransport{s.heartbeats, s.requests} {
		_ = t.Close()
		t.CloseStreams()
	}
	s.spares.discard()
}

// dialOnlyStream is the raft.StreamLayer of a sender. It dials through the Link and never accepts a
// connection.
type dialOnlyStream struct {
	*Link
	connectTimeout, timeout time.Duration
	spares                  *spareConns
	closed                  chan struct{}
}

// Dial implements raft.StreamLayer. It uses a spare connection if one is ready.
func (o dialOnlyStream) Dial(address raft.ServerAddress, _ time.Duration) (conn net.Conn, err error) {
	if conn = o.spares.take(); conn == nil {
		if conn, err = o.Link.Dial(address, o.connectTimeout); err != nil {
			return nil, err
		}
	}
	return &progressConn{Conn: conn, timeout: o.timeout}, nil
}

// Accept implements net.Listener. It blocks until Close is called, and then fails.
func (o dialOnlyStream) Accept() (net.Conn, error) {
	<-o.closed
	return nil, net.ErrClosed
}

// Close implements net.Listener. The link stays open.
func (o dialOnlyStream) Close() error {
	close(o.closed)
	return nil
}

// NewTransport returns a transport without pipelining. It starts goroutines, and must be called while [Link.Run] is
// running.
func NewTransport(l *Link, profile timing.Profile, log hclog.Logger) *Transport {
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: l, Logger: log, MaxRPCsInFlight: 1,
		}),
		link: l, profile: profile, log: log, senders: map[raft.ServerAddress]*sender{},
	}
}

// newOutbound returns a transport that only sends, and keeps up to conns connections. Its timeout is that of a
// [progressConn], because Raft's own would include the transfer.
func (t *Transport) newOutbound(spares *spareConns, conns int, timeout time.Duration) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: dialOnlyStream{t.link, t.profile.Connect(), timeout, spares, make(chan struct{})}, Logger: t.log,
		MaxPool: conns, MaxRPCsInFlight: 1,
	})
}

// newSender returns a sender for a node. The caller must hold mu.
func (t *Transport) newSender(to raft.ServerAddress) *sender {
	s := &sender{spares: &spareConns{}}
	s.heartbeats = t.newOutbound(s.spares, 1, t.profile.Response())
	s.requests = t.newOutbound(s.spares, maxConnsPerNode-1, t.profile.Response()+timing.VoteWrites*timing.Write)
	s.idleTimer = time.AfterFunc(senderIdleTimeout, func() { t.closeIdle(to, s) })
	return s
}

// send calls request with the sender for a node, and creates the sender if necessary. After Close,
// it returns raft.ErrTransportShutdown.
func (t *Transport) send(to raft.ServerAddress, request func(*sender) error) error {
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
	err := request(s)
	if err != nil {
		s.spares.discard() // if the node has restarted, each of them would fail another request
	}
	return err
}

// sendAsCandidate is like send, and also opens the connections that this node needs if it wins.
func (t *Transport) sendAsCandidate(to raft.ServerAddress, request func(*sender) error) error {
	return t.send(to, func(s *sender) error {
		t.openSpares(to, s)
		return request(s)
	})
}

// openSpares opens the connections of a sender that concurrent requests will need, unless they are open.
func (t *Transport) openSpares(to raft.ServerAddress, s *sender) {
	s.spares.fill(func() (net.Conn, error) { return t.link.Dial(to, t.profile.Connect()) })
}

// closeIdle closes a sender unless it has a request in progress.
func (t *Transport) closeIdle(to raft.ServerAddress, s *sender) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.calls == 0 && t.senders[to] == s {
		delete(t.senders, to)
		s.close()
	}
}

// IsHeartbeat reports whether a request has neither entries nor a commit index.
func IsHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// joinTarget returns the address ID@HOST:PORT.
func joinTarget(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}

// cutTarget splits an address of the form ID@HOST:PORT.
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
	to := joinTarget(id, target)
	return t.send(to, func(s *sender) error {
		via := s.requests
		if IsHeartbeat(req) {
			via = s.heartbeats
		}
		err := via.AppendEntries(id, to, req, resp)
		if err == nil {
			t.openSpares(to, s) // The follower may have joined or restarted since the election.
		}
		return err
	})
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	to := joinTarget(id, target)
	return t.sendAsCandidate(to, func(s *sender) error { return s.requests.RequestVote(id, to, req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	to := joinTarget(id, target)
	return t.sendAsCandidate(to, func(s *sender) error { return s.requests.RequestPreVote(id, to, req, resp) })
}

// InstallSnapshot implements raft.Transport. It opens a connection of its own, because Raft closes it afterwards.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	via := t.newOutbound(&spareConns{}, 0, snapshotTimeout)
	defer func() { _ = via.Close() }()
	return via.InstallSnapshot(id, joinTarget(id, target), req, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	to := joinTarget(id, target)
	return t.send(to, func(s *sender) error { return s.requests.TimeoutNow(id, to, req, resp) })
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
