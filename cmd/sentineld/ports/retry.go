package ports

import (
	"errors"
	"log/slog"
	"net"
	"time"
)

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

// WithRetry returns a listener whose Accept retries until l is closed. The directive names the port in the log.
func WithRetry(l net.Listener, directive string, log *slog.Logger) net.Listener {
	return &patient{Listener: l, port: directive, log: log}
}
