package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// plaintextFallback connects to other nodes while tls-cluster is optional by default. It falls back
// to plaintext after any failed handshake, because the cluster may never have used its certificates
// between nodes, and must keep working. The zero value has no connections.
type plaintextFallback struct {
	mu   sync.Mutex
	open map[*plaintextConn]struct{}
}

// plaintextConn is a connection to another node that was opened after TLS had failed.
type plaintextConn struct {
	net.Conn
	owner *plaintextFallback
	host  string
	cause error
}

// dialer returns a function that tries TLS first, and logs each fallback.
func (f *plaintextFallback) dialer(dial certs.DialFunc, own *certs.Store, log *slog.Logger) certs.DialFunc {
	sparse := sparselog.New(log)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		var cause error
		conn, err := certs.DialerWithFallback(dial, own.CheckedClient, func(err error) bool {
			cause = err
			return true
		})(ctx, network, address)
		if err != nil || cause == nil {
			return conn, err
		}
		host, _, _ := net.SplitHostPort(address) // The TLS dialer has already parsed it.
		sparse.Warn(host, "connection to another node is not encrypted because the tls handshake failed",
			"address", address, "error", cause)
		return f.track(&plaintextConn{Conn: conn, owner: f, host: host, cause: cause}), nil
	}
}

// track includes c in the warnings until it is closed, and returns it.
func (f *plaintextFallback) track(c *plaintextConn) net.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open == nil {
		f.open = map[*plaintextConn]struct{}{}
	}
	f.open[c] = struct{}{}
	return c
}

// Close implements [net.Conn].
func (c *plaintextConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// warnings returns one warning for each host with an open plaintext connection.
func (f *plaintextFallback) warnings() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	byHost := map[string]string{}
	for c := range f.open {
		byHost[c.host] = max(byHost[c.host], c.cause.Error()) // The choice must not depend on the map's order.
	}
	var out []string
	for host, cause := range byHost {
		out = append(out, fmt.Sprintf("tls-cluster: Redis passwords travel to the node at %s in plaintext, because "+
			"the TLS handshake failed (%s); upgrade that node, or correct the certificates and restart it", host, cause))
	}
	slices.Sort(out)
	return out
}
