package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
)

const (
	// listenRetryDelay is the delay after a port could not be opened.
	listenRetryDelay = 2 * time.Second
	// acceptRetryDelay is the delay after a failed Accept, for example for lack of descriptors.
	acceptRetryDelay = 10 * time.Millisecond
	// dialTimeout limits one attempt to connect to an instance.
	dialTimeout = 2 * time.Second
	// sessionTimeout limits a connection attempt together with the proxy's own first commands. That takes up to eight
	// round trips, and the longest supported one is 400 ms.
	sessionTimeout = 5 * time.Second
	// handshakeTimeout limits a client's TLS handshake.
	handshakeTimeout = 3 * time.Second
	// warnInterval is the minimum time between two warnings about unserved clients.
	warnInterval = time.Minute
)

// reconnectBackoff is how long a client or a barrier avoids an instance after failed connections.
var reconnectBackoff = backoff.Policy{First: 50 * time.Millisecond, Max: time.Second}

var (
	errNotOpen      = errors.New("the port is not open yet")
	errOtherAddress = errors.New("the client and the barrier connection reached different IP addresses")
)

// maxClientsReply is the error that Redis sends when it is at maxclients.
const maxClientsReply = "-ERR max number of clients reached\r\n"

// service serves one port.
type service struct {
	Service
	proxy    *Proxy
	log      *slog.Logger
	registry *registry
	verdicts *verdicts
	count    counters
	clients  sync.WaitGroup
	drains   sync.WaitGroup
	// serving is canceled when the service stops taking new clients.
	serving      context.Context
	stopServing  context.CancelFunc
	lastWarnedMs atomic.Int64 // Unix time in milliseconds

	mu        sync.Mutex
	listener  net.Listener
	listenErr error
}

// newService returns a service whose port is not open yet. run opens it. The caller must hold p.mu.
func newService(p *Proxy, spec Service) *service {
	s := &service{
		Service: spec, proxy: p, log: p.options.Log.With("master", spec.Name, "port", spec.Address(), "to", spec.To),
		verdicts: newVerdicts(),
	}
	s.registry = newRegistry(spec.To, func() Group { return p.options.Source.Group(spec.Name) })
	if spec.To != Replicas {
		s.registry.gate = p.acquireGate(spec.Name, s.registry)
	}
	s.serving, s.stopServing = context.WithCancel(context.Background())
	s.listenErr = errNotOpen
	return s
}

// stop closes the port, so that it can be reopened immediately, and drops the clients that are
// still waiting for an instance. It does not close or wait for established connections.
func (s *service) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopServing()
	if s.listener != nil {
		_ = s.listener.Close()
	}
}

// run accepts clients until stop is called, and reopens the port if necessary. It then waits for
// the remaining clients, and drains them when the grace period expires. Canceling ctx does not
// stop the service.
func (s *service) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { s.watchSource(ctx) })
	watching.Go(s.watchExposure)
	for s.serving.Err() == nil {
		if l := s.listen(); l != nil {
			s.accept(l)
		}
	}
	s.awaitClients()
	cancel()
	watching.Wait()
	s.drains.Wait()
	if g := s.registry.gate; g != nil {
		s.proxy.releaseGate(g, s.registry)
	}
}

// awaitClients returns when the clients of a stopped service have left. It drains those that outlast
// the grace period.
func (s *service) awaitClients() {
	left := make(chan struct{})
	go func() {
		defer close(left)
		s.clients.Wait()
	}()
	wait(context.Background(), s.proxy.settings.Load().Grace, left)
	for at, links := range s.registry.removeAll() {
		plan := replicaStopDrain
		if at.isMaster {
			plan = stopDrain
		}
		s.drains.Go(s.proxy.beginDrain(s.Name, at, links, plan).run)
	}
	<-left
}

// retire drains the links to a master that is being replaced, and closes those to a replica.
func (s *service) retire(at target, links []*link) {
	s.log.Info("closing connections to an instance that is no longer a valid target", "connections", len(links),
		"instance", at.Addr)
	if at.isMaster {
		s.drains.Go(s.proxy.beginDrain(s.Name, at, links, asyncFailoverDrain).run)
		return
	}
	s.count.switched.Add(int64(len(links)))
	closeLinks(links)
}

// watchSource retires the obsolete connections after every change of the source, until ctx is done.
func (s *service) watchSource(ctx context.Context) {
	for {
		changed := s.proxy.options.Source.Changed()
		for at, links := range s.registry.removeObsolete() {
			s.retire(at, links)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// listen tries once to open the port. If that fails, it records the error, waits for
// listenRetryDelay and returns nil, so that a busy port never stops the process. It also returns
// nil if the service has stopped.
func (s *service) listen() net.Listener {
	l, err := s.proxy.options.Listen(s.serving, s.Service)
	s.mu.Lock()
	before := s.listenErr
	s.listenErr = err
	if err == nil && s.serving.Err() != nil {
		_ = l.Close()
		l = nil
	}
	s.listener = l
	s.mu.Unlock()
	switch {
	case s.serving.Err() != nil:
		return nil
	case err == nil:
		s.log.Info("proxy is listening", "clients_at_most", s.proxy.options.Limit())
		return l
	case before == nil || before.Error() != err.Error():
		s.log.Error("proxy failed to listen; retrying", "error", err)
	}
	wait(s.serving, listenRetryDelay, nil)
	return nil
}

// wait returns after d, when changed is closed, or when ctx is done.
func wait(ctx context.Context, d time.Duration, changed <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	case <-changed:
	}
}

// accept serves each client of l in its own goroutine, until l is closed or the service stops.
// After any other accept error, it counts a refused client, waits briefly and continues.
func (s *service) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			s.clients.Go(func() { s.serve(c) })
		case s.serving.Err() != nil:
			return
		case errors.Is(err, net.ErrClosed):
			return // run opens the port again
		default:
			s.refuse("failed to accept a client connection", err)
			wait(s.serving, acceptRetryDelay, nil)
		}
	}
}

// refuse counts a rejected client and logs the reason, at most once per warnInterval. It does not
// close the connection.
func (s *service) refuse(why string, err error) {
	s.count.refused.Add(1)
	s.warnNotServing(why, err)
}

// warnNotServing logs why clients are not served, at most once per warnInterval.
func (s *service) warnNotServing(why string, err error) {
	now := time.Now().UnixMilli()
	if last := s.lastWarnedMs.Load(); now-last >= warnInterval.Milliseconds() &&
		s.lastWarnedMs.CompareAndSwap(last, now) {
		s.log.Warn("proxy is not serving some clients", "reason", why, "error", err, "refused", s.count.refused.Load(),
			"unserved", s.count.unserved.Load())
	}
}

// serve handles one client until it disconnects. It applies the allowlist and the client limit,
// terminates TLS if configured, connects to an instance and relays the traffic.
func (s *service) serve(client net.Conn) {
	defer func() { _ = underlyingConn(client).Close() }()
	settings := s.proxy.settings.Load()
	s.count.accepted.Add(1)
	if !settings.allows(client.RemoteAddr()) {
		s.refuse("the client's address is not in proxy-allow", nil)
		return
	}
	defer s.proxy.open.Add(-1)
	if s.proxy.open.Add(1) > int64(s.proxy.options.Limit()) {
		s.refuse("too many clients are connected", nil)
		if settings.TLS == nil {
			_, _ = client.Write([]byte(maxClientsReply))
		}
		return
	}
	s.count.open.Add(1)
	defer s.count.open.Add(-1)
	if settings.TLS != nil {
		secure, err := s.handshake(client, settings.TLS)
		if err != nil {
			s.refuse("TLS handshake failed", err)
			return
		}
		client = secure
	}
	// Dial in a separate goroutine. Dialing needs a larger stack than copying, and this goroutine
	// would keep that stack for as long as the client is connected.
	found := make(chan *link)
	go func() { found <- s.connect(client, settings) }()
	l := <-found
	if l == nil {
		return
	}
	defer s.registry.release(l)
	l.relay(&s.count)
}

// handshake performs the TLS handshake with a client, and returns the TLS connection. It gives up
// after handshakeTimeout or when the service stops.
func (s *service) handshake(client net.Conn, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.serving, handshakeTimeout)
	defer cancel()
	over := tls.Server(client, config)
	return over, over.HandshakeContext(ctx)
}

// connect connects a client to an instance, retrying for up to settings.Wait. It returns nil if
// that time expires, the client disconnects or is refused, or the service stops. A half-close can
// count as a disconnect; see [halfCloseWindow]. After a success, the caller must release the link
// and close its server connection.
func (s *service) connect(client net.Conn, settings *Settings) *link {
	s.count.waiting.Add(1)
	defer s.count.waiting.Add(-1)
	ctx, cancel := context.WithTimeout(s.serving, settings.Wait)
	defer cancel()
	began := time.Now()
	var failed map[string]time.Time
	why := errors.New("no instance is available")
	delays := reconnectBackoff.Start()
	for ctx.Err() == nil {
		l, dialCtx, changed := s.registry.reserve(ctx, failed)
		if l == nil {
			stop := watchDisconnect(client, cancel)
			wait(ctx, nextRetryDelay(failed, settings.Wait), changed)
			stop()
			continue
		}
		server, err := s.dial(dialCtx, l, settings.TLS != nil)
		if err == nil {
			if err = s.checkLocalOnly(dialCtx, settings, client, server, l.target.Backend); err != nil {
				_ = underlyingConn(server).Close()
			}
		}
		late := time.Since(began) >= halfCloseWindow && hasDisconnected(client)
		if err == nil && !late && s.registry.attach(l, client, server) {
			return l
		}
		s.registry.release(l)
		if err == nil {
			_ = underlyingConn(server).Close()
		}
		switch {
		case errors.Is(err, errLocalOnly):
			s.denyRemoteClient(client, l.target.TLS && settings.TLS == nil)
			return nil
		case late:
			cancel()
		case err != nil:
			if failed == nil {
				failed = map[string]time.Time{}
			}
			failed[l.target.Addr], why = time.Now().Add(delays.Next()), err
		}
	}
	if s.serving.Err() == nil {
		s.count.unserved.Add(1)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			s.warnNotServing("no instance could be reached within proxy-wait", why)
		}
	}
	return nil
}

// nextRetryDelay returns the time until the next failed address may be retried, but at most
// longest. failed maps each address to its retry time. Times in the past are ignored.
func nextRetryDelay(failed map[string]time.Time, longest time.Duration) time.Duration {
	for _, at := range failed {
		if d := time.Until(at); d > 0 {
			longest = min(longest, d)
		}
	}
	return longest
}

// dial makes one attempt, limited to dialTimeout, to connect to an instance. It requests TLS only
// if secure is set and the instance requires TLS. In synchronous mode, the connection must reach
// the same host as the barrier connection.
func (s *service) dial(ctx context.Context, l *link, secure bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	server, err := s.proxy.options.Dial(ctx, l.target.Addr, secure && l.target.TLS)
	if b := l.barrier.Load(); err == nil && b != nil && !b.covers(l.target, server) {
		_ = underlyingConn(server).Close()
		return nil, errOtherAddress
	}
	return server, err
}
