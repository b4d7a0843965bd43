package ports

import (
	"crypto/tls"
	"net"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// WithTLS returns a listener that serves TLS. If plain is true, it also accepts plaintext clients.
func WithTLS(l net.Listener, config *tls.Config, plain bool) net.Listener {
	return &certs.Listener{Listener: l, Config: config, Plain: func() bool { return plain }}
}

// These replies are sent to plaintext clients of a port that requires TLS.
const (
	respTLSRequired = "-ERR this port requires TLS\r\n"
	httpTLSRequired = "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS: use https://\n"
)

// HTTPS returns a listener that serves TLS, and responds to plain HTTP requests with an error.
func HTTPS(l net.Listener, own *certs.Store) net.Listener {
	return requireTLS(l, own.ServerWithoutClientAuth("http/1.1"), httpTLSRequired)
}

// requireTLS returns a listener that serves TLS, and sends refusal to plaintext clients.
func requireTLS(l net.Listener, config *tls.Config, refusal string) net.Listener {
	return &certs.Listener{Listener: l, Config: config, Plain: func() bool { return false }, Refusal: refusal}
}
