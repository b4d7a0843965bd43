package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Options configures a Proxy. Source, Listen, Limit and Log are required.
type Options struct {
	Source Source
	// Listen opens the port of a service.
	Listen func(ctx context.Context, s Service) (net.Listener, error)
	// Dial connects to an instance, and defaults to plain TCP. secure is true if the proxy
	// terminates TLS for its clients and the instance also uses TLS.
	Dial func(ctx context.Context, addr string, secure bool) (net.Conn, error)
	// DialBarrier opens a barrier connection to the master of the named group. The connection must
	// show the given version of the in-sync set before DialBarrier returns.
	DialBarrier func(ctx context.Context, name string, master Backend, version uint64) (BarrierConn, error)
	// Confirm returns the named group with every change that was committed before the call. Without
	// DialBarrier and Confirm, a master in synchronous mode is not served.
	Confirm func(ctx context.Context, name string) (Group, error)
	// DialInspector connects to the master of the named group for a drain. If it is nil or fails,
	// blocked clients are closed without being unblocked.
	DialInspector func(ctx context.Context, name string, master Backend) (Inspector, error)
	// IsLocalOnly reports whether an instance of the named group needs no password and accepts only
	// local clients. Remote clients of such an instance are refused, unless [Settings.Allow] names them.
	// If it is nil, no instance counts as local-only.
	IsLocalOnly func(ctx context.Context, name string, instance Backend) (bool, error)
	// IsExempt reports whether a service serves the remote clients of a local-only instance anyway, and
	// only reports that. It should return true until the answer is known, because the periodic check for
	// exposed instances stops at the first false. It may be nil.
	IsExempt func(Service) bool
	// Limit returns the current maximum number of clients, for all services together.
	Limit func() int
	Log   *slog.Logger
}

// Proxy serves any number of ports.
type Proxy struct {
	options  Options
	settings atomic.Pointer[Settings]
	changed  chan struct{} // signals new settings to Run; capacity 1
	open     atomic.Int64  // the number of clients of all services

	mu       sync.Mutex
	services map[Service]*service
	gates    map[string]*gate // by master name
}

// New checks that the required options are set, and returns a Proxy. The settings are not
// validated. If o.Dial is nil, instances are dialed without TLS. No port opens before [Proxy.Run].
func New(o Options, s Settings) (*Proxy, error) {
	if o.Source == nil || o.Listen == nil || o.Limit == nil || o.Log == nil {
		return nil, errors.New("proxy: Source, Listen, Limit and Log are required")
	}
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	if o.DialBarrier == nil || o.Confirm == nil {
		o.DialBarrier = func(context.Context, string, Backend, uint64) (BarrierConn, error) {
			return nil, errors.New("this proxy does not support synchronous mode")
		}
	}
	if o.IsLocalOnly == nil {
		o.IsLocalOnly = func(context.Context, string, Backend) (bool, error) { return false, nil }
	}
	if o.IsExempt == nil {
		o.IsExempt = func(Service) bool { return false }
	}
	o.Log = o.Log.With("component", "proxy")
	p := &Proxy{
		options: o, changed: make(chan struct{}, 1), services: map[Service]*service{}, gates: map[string]*gate{},
	}
	p.Set(s)
	return p, nil
}

// Set replaces the settings without validating them, and Run applies them asynchronously. New
// services start. Removed services close their ports immediately and their connections after the
// grace period. The others keep their connections.
func (p *Proxy) Set(s Settings) {
	s.Services = slices.Clone(s.Services)
	p.settings.Store(&s)
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// OpenClients returns the number of connected clients of all services.
func (p *Proxy) OpenClients() int { return int(p.open.Load()) }

// Reopen closes the port and the connections of a service, without a grace period. The service then
// calls Listen again in the background. An unknown service is ignored.
func (p *Proxy) Reopen(which Service) {
	p.mu.Lock()
	s := p.services[which]
	p.mu.Unlock()
	if s == nil {
		return
	}
	s.mu.Lock()
	if s.listener != nil {
		_ = s.listener.Close()
	}
	s.mu.Unlock()
	for _, links := range s.registry.removeAll() {
		closeLinks(links)
	}
}

// Run serves until ctx is done. It then closes the ports, and returns when all connections have
// closed, at the latest after the grace period and a drain. It always returns nil; [Proxy.Status]
// reports the ports that cannot be opened.
func (p *Proxy) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		p.reconcile(ctx, &running, p.settings.Load().Services)
		select {
		case <-ctx.Done():
			p.reconcile(ctx, &running, nil)
			return nil
		case <-p.changed:
		}
	}
}

// reconcile stops the services that are not in wanted, and starts those that are not running yet.
func (p *Proxy) reconcile(ctx context.Context, running *sync.WaitGroup, wanted []Service) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for spec, s := range p.services {
		if !slices.Contains(wanted, spec) {
			s.stop()
			delete(p.services, spec)
		}
	}
	for _, spec := range wanted {
		if p.services[spec] == nil {
			s := newService(p, spec)
			p.services[spec] = s
			running.Go(func() { s.run(context.WithoutCancel(ctx)) })
		}
	}
}
