package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/conf"
)

// listen binds one port on all configured addresses. An address marked optional may be missing from the machine, or be covered by * before it.
func listen(
	ctx context.Context, open func(ctx context.Context, network, address string) (net.Listener, error), c *conf.Config, directive string, port int,
) (net.Listener, error) {
	var all []net.Listener
	for _, b := range c.Bind {
		host := b.Host
		if host == "*" {
			host = ""
		}
		l, err := open(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		switch {
		case err == nil:
			all = append(all, l)
			if port == 0 {
				port = l.Addr().(*net.TCPAddr).Port
			}
		case b.Optional && (isMissing(err) || slices.ContainsFunc(all, isEverywhere)):
		default:
			return nil, errors.Join(bindError(c, directive, b.Host, port, err), closeAll(all))
		}
	}
	if len(all) == 0 {
		return nil, placed(c, "bind", fmt.Errorf("none of the addresses is available on this machine for %s %d", directive, port))
	}
	if len(all) == 1 {
		return all[0], nil
	}
	return newFanIn(all), nil
}

// isMissing reports whether an address could not be listened on because the machine does not have it.
func isMissing(err error) bool {
	_, unresolved := errors.AsType[*net.DNSError](err)
	_, unsuited := errors.AsType[*net.AddrError](err)
	return unresolved || unsuited || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}

func isEverywhere(l net.Listener) bool {
	at, ok := l.Addr().(*net.TCPAddr)
	return ok && at.IP.IsUnspecified()
}

// bindError says which directive to change. It is no [ErrConfig]: ports become free, and at a boot addresses and name
// servers may come later.
func bindError(c *conf.Config, directive, host string, port int, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		at := ""
		if p := c.Place(directive); p.File != "" {
			at = p.String() + ": "
		}
		return fmt.Errorf("%s%s %d is in use at %s by another process (find it with ss -ltnp); stop that process, or choose a different %s: %w",
			at, directive, port, host, directive, err)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return placed(c, "bind", fmt.Errorf("%s is not an address of this machine; to make the address optional, write -%[1]s: %w", host, err))
	}
	if dns := (*net.DNSError)(nil); errors.As(err, &dns) {
		return placed(c, "bind", err)
	}
	return fmt.Errorf("%s %d at %s: %w", directive, port, host, err)
}

const (
	// acceptAgain is the pause after a connection could not be accepted; sayAgain is how often the log says so.
	acceptAgain = 50 * time.Millisecond
	sayAgain    = time.Minute
)

// patient accepts until it is closed. What else keeps it from that, want of descriptors or memory, passes and must not end the node.
type patient struct {
	net.Listener
	port string
	log  *slog.Logger
	said time.Time // its one accepting goroutine alone uses it
}

func (p *patient) Accept() (net.Conn, error) {
	for {
		c, err := p.Listener.Accept()
		if err == nil || errors.Is(err, net.ErrClosed) {
			return c, err
		}
		if now := time.Now(); p.said.IsZero() || now.Sub(p.said) >= sayAgain {
			p.said = now
			p.log.Warn("cannot accept connections; new connections are queued", "port", p.port, "error", err)
		}
		time.Sleep(acceptAgain)
	}
}

// fanIn is one listener over several. Its accepting goroutines start with the first Accept and end with Close.
type fanIn struct {
	all    []net.Listener
	start  sync.Once
	stop   sync.Once
	conns  chan accepted
	closed chan struct{}
	err    error
}

func newFanIn(all []net.Listener) *fanIn {
	return &fanIn{all: all, conns: make(chan accepted), closed: make(chan struct{})}
}

func (f *fanIn) Accept() (net.Conn, error) {
	f.start.Do(func() {
		for _, l := range f.all {
			go f.accept(l)
		}
	})
	select {
	case a := <-f.conns:
		return a.conn, a.err
	case <-f.closed:
		return nil, net.ErrClosed
	}
}

// accepted is a connection, or the error of Accept, after which the caller waits a little.
type accepted struct {
	conn net.Conn
	err  error
}

func (f *fanIn) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		select {
		case f.conns <- accepted{c, err}:
		case <-f.closed:
			if c != nil {
				_ = c.Close()
			}
			return
		}
	}
}

// Close closes all listeners.
func (f *fanIn) Close() error {
	f.stop.Do(func() {
		close(f.closed)
		f.err = closeAll(f.all)
	})
	return f.err
}

// Addr is the address of the first listener.
func (f *fanIn) Addr() net.Addr { return f.all[0].Addr() }

func closeAll(all []net.Listener) error {
	errs := make([]error, 0, len(all))
	for _, l := range all {
		errs = append(errs, l.Close())
	}
	return errors.Join(slices.Clip(errs)...)
}
