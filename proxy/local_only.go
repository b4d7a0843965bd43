package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"
)

const (
	// verdictLifetime is how long the result of [Options.IsLocalOnly] decides about new clients.
	verdictLifetime = 5 * time.Second
	// exposureInterval is how often an exempt service checks whether it exposes an instance.
	exposureInterval = 2 * time.Second
	// quietVerdictLifetime is how long an exempt service waits before it checks an instance again
	// that it did not expose.
	quietVerdictLifetime = time.Minute
)

// localOnlyReply has the error code that Redis sends in protected mode.
const localOnlyReply = "-DENIED Redis has no password and accepts only local clients, so this proxy refuses " +
	"remote clients too. Set a password on Redis, or list the networks of the clients in proxy-allow.\r\n"

var errLocalOnly = errors.New("the instance has no password and accepts only local clients; " +
	"set a password on it, or list the networks of the clients in proxy-allow")

// verdict is one result of [Options.IsLocalOnly].
type verdict struct {
	localOnly bool
	err       error
	at        time.Time
}

// verdicts caches which instances of a service are local-only.
type verdicts struct {
	checking chan struct{} // a semaphore that allows one check at a time
	mu       sync.Mutex
	byAddr   map[string]verdict
}

func newVerdicts() *verdicts {
	return &verdicts{checking: make(chan struct{}, 1), byAddr: map[string]verdict{}}
}

// last returns the latest verdict on an instance, or the zero verdict if there is none.
func (c *verdicts) last(addr string) verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byAddr[addr]
}

// store records a verdict and returns the previous one. A failed check keeps the previous result.
func (c *verdicts) store(addr string, localOnly bool, err error) (previous, current verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, current = c.byAddr[addr], verdict{localOnly: localOnly, err: err, at: time.Now()}
	if err != nil && !previous.at.IsZero() {
		current.localOnly = previous.localOnly
		if previous.err == nil {
			current.err = nil
		}
	}
	c.byAddr[addr] = current
	return previous, current
}

// decides reports whether new clients can be admitted or refused without another check.
func (v verdict) decides() bool { return v.err == nil && time.Since(v.at) < verdictLifetime }

// needsNoReport reports whether an exempt service can skip the check.
func (v verdict) needsNoReport() bool {
	age := time.Since(v.at)
	return age < verdictLifetime || !v.localOnly && age < quietVerdictLifetime
}

// verdictOn returns the cached verdict on an instance if it is usable, and otherwise checks the instance.
func (s *service) verdictOn(ctx context.Context, at Backend, usable func(verdict) bool) verdict {
	if v := s.verdicts.last(at.Addr); usable(v) {
		return v
	}
	select {
	case s.verdicts.checking <- struct{}{}:
		defer func() { <-s.verdicts.checking }()
	case <-ctx.Done():
		return verdict{err: ctx.Err()}
	}
	if v := s.verdicts.last(at.Addr); usable(v) {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	localOnly, err := s.proxy.options.IsLocalOnly(ctx, s.Name, at)
	previous, current := s.verdicts.store(at.Addr, localOnly, err)
	if current.localOnly && !previous.localOnly && s.isExempt() {
		s.log.Warn("proxy lets remote clients into an instance that has no password and accepts only local clients; "+
			"set a password on the instance, or list the networks of the clients in proxy-allow", "instance", at.Addr)
	}
	return current
}

func (s *service) isExempt() bool { return s.proxy.options.IsExempt(s.Service) }

// checkLocalOnly returns errLocalOnly if the client must not use the connection to the instance,
// because the instance would mistake a remote client for a local one. Any other error means that the
// instance could not be checked. An exempt service never waits for the check.
func (s *service) checkLocalOnly(ctx context.Context, settings *Settings, client, server net.Conn, at Backend) error {
	if len(settings.Allow) > 0 || !isLoopbackPeer(server) || isLoopbackPeer(client) {
		return nil
	}
	if s.isExempt() {
		// This finds the host names that resolve to a loopback address, which watchExposure skips.
		if !s.verdicts.last(at.Addr).needsNoReport() {
			s.clients.Go(func() { s.verdictOn(s.serving, at, verdict.needsNoReport) })
		}
		return nil
	}
	switch v := s.verdictOn(ctx, at, verdict.decides); {
	case v.err != nil:
		return fmt.Errorf("cannot check whether %s accepts remote clients: %w", at.Addr, v.err)
	case v.localOnly:
		return errLocalOnly
	}
	return nil
}

// denyRemoteClient sends localOnlyReply, unless the client expects a TLS handshake with the instance.
// It then discards the client's input for a moment, because closing a socket with unread input
// would discard the reply.
func (s *service) denyRemoteClient(client net.Conn, passesTLSThrough bool) {
	s.refuse("the client is remote", errLocalOnly)
	if passesTLSThrough {
		return
	}
	_ = client.SetDeadline(time.Now().Add(lingerQuiet))
	_, _ = client.Write([]byte(localOnlyReply))
	_, _ = io.Copy(io.Discard, client)
}

// watchExposure checks the loopback instances of an exempt service until the service stops, so that an
// exposure is reported before a remote client uses it.
func (s *service) watchExposure() {
	for s.serving.Err() == nil && s.isExempt() {
		if s.admitsAnyHost() {
			for _, at := range s.backends(s.registry.group()) {
				if host, _, _ := net.SplitHostPort(
					at.Addr,
				); isLoopbackHost(host) ||
					s.verdicts.last(at.Addr).localOnly {
					s.verdictOn(s.serving, at, verdict.needsNoReport)
				}
			}
		}
		wait(s.serving, exposureInterval, nil)
	}
}

// exposedInstance returns the address of a local-only instance that remote clients can use through
// the service, or "" if none is known.
func (s *service) exposedInstance(g Group) string {
	for _, at := range s.backends(g) {
		if s.verdicts.last(at.Addr).localOnly && s.admitsAnyHost() && s.isExempt() {
			return at.Addr
		}
	}
	return ""
}

// admitsAnyHost reports whether other hosts can connect to the port, and no allowlist restricts them.
func (s *service) admitsAnyHost() bool {
	settings := s.proxy.settings.Load()
	loopbackOnly := isLoopbackHost(s.Host) || s.Host == "" && settings.BindsLoopbackOnly
	return len(settings.Allow) == 0 && !loopbackOnly
}

// backends returns the instances of g that the service may route to.
func (s *service) backends(g Group) (all []Backend) {
	if s.To != Replicas {
		all = append(all, g.Master)
	}
	if s.To != Master {
		all = append(all, g.Replicas...)
	}
	return all
}

// isLoopbackHost reports whether host is "localhost" or a loopback IP address.
func isLoopbackHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// isLoopbackPeer reports whether the other end of c has a loopback address.
func isLoopbackPeer(c net.Conn) bool {
	if at, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		return at.IP.IsLoopback()
	}
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	return isLoopbackHost(host)
}
