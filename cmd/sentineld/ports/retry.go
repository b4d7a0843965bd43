package ports

import (
	"errors"
	"log/slog"
	"net"
	"time"
)

const (
	// acceptRetryDelay is the delay after a failed Accept. acceptLogInterval is the minimum time
	// between two log lines about such failures.
	acceptRetryDelay  = 50 * time.Millisecond
	acceptLogInterval = time.Minute
)

// retryListener retries Accept until the listener is closed. Other errors, such as running out of
// descriptors or memory, are temporary and must not stop the node.
type retryListener struct {
	net.Listener
	directive  string
	log        *slog.Logger
	lastLogged time.Time // used only by the single goroutine that accepts
}

// Accept blocks until there is a connection or the listener is closed. Other errors are logged, at
// most once per acceptLogInterval, and retried.
func (p *retryListener) Accept() (net.Conn, error) {
	for {
		c, err := p.Listener.Accept()
		if err == nil || errors.Is(err, net.ErrClosed) {
			return c, err
		}
		if now := time.Now(); p.lastLogged.IsZero() || now.Sub(p.lastLogged) >= acceptLogInterval {
			p.lastLogged = now
			p.log.Warn("cannot accept connections; new connections are queued", "port", p.directive, "error", err)
		}
		time.Sleep(acceptRetryDelay)
	}
}

// WithRetry returns a listener whose Accept retries until l is closed. directive names the port in
// the log.
func WithRetry(l net.Listener, directive string, log *slog.Logger) net.Listener {
	return &retryListener{Listener: l, directive: directive, log: log}
}
