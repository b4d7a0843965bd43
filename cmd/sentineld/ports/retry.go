package ports

import (
	"errors"
	"log/slog"
	"net"
	"time"
)

const (
	// acceptRetryDelay is the pause after a connection could not be accepted; sayAgain is how often the log says so.
	acceptRetryDelay  = 50 * time.Millisecond
	acceptLogInterval = time.Minute
)

// retryListener accepts until it is closed. What else keeps it from that, want of descriptors or memory, passes and must not end the node.
type retryListener struct {
	net.Listener
	directive  string
	log        *slog.Logger
	lastLogged time.Time // its one accepting goroutine alone uses it
}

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

// WithRetry returns a listener whose Accept retries until l is closed. The directive names the port in the log.
func WithRetry(l net.Listener, directive string, log *slog.Logger) net.Listener {
	return &retryListener{Listener: l, directive: directive, log: log}
}
