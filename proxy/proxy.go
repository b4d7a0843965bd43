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

// Options of a proxy. All but Dial are required.
type Options struct {
	Source Source
	// Listen opens the port of a service.
	Listen func(ctx context.Context, s Service) (net.Listener, error)
	// Dial reaches an instance; nil is the system's TCP. Where the proxy speaks TLS to its clients and the instance speaks it too, secure is set.
	Dial func(ctx context.Context, addr string, secure bool) (net.Conn, error)
	// Limit is how many clients may be served at the moment.
	Limit func() int
	Log   *slog.Logger
}

// Proxy serves any number of ports.
type Proxy struct {
	options  Options
	settings atomic.Pointer[Settings]
	changed  chan struct{} // holds one sign that settings are new
	open     atomic.Int64  // clients, of all services

	mu       sync.Mutex
	services map[Service]*service
}

// New validates the options and starts nothing.
func New(o Options, s Settings) (*Proxy, error) {
	if o.Source == nil || o.Listen == nil || o.Limit == nil || o.Log == nil {
		return nil, errors.New("proxy: Source, Listen, Limit and Log are required")
	}
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	o.Log = o.Log.With("component", "proxy")
	p := &Proxy{options: o, changed: make(chan struct{}, 1), services: map[Service]*service{}}
	p.Set(s)
	return p, nil
}

// Set changes the settings. Services that are not among them end, with their grace; the others go on.
func (p *Proxy) Set(s Settings) {
	s.Services = slices.Clone(s.Services)
	p.settings.Store(&s)
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// Open counts the clients of all services.
func (p *Proxy) Open() int { return int(p.open.Load()) }

// Reopen closes the port of a service and its connections, and has Listen open it anew.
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
	s.registry.closeAll()
}

// Run serves until ctx ends and the last connection has ended, within its grace.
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

// reconcile ends the services that are not wanted any more and begins those that are new.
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
