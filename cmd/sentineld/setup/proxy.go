package setup

import (
	"context"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// ProxySettings returns the proxy settings of c. With tls-proxy, the ports use the server
// certificate in own.
func ProxySettings(c *config.Config, own *certs.Store) proxy.Settings {
	s := proxy.Settings{
		Wait: time.Duration(c.Proxy.Wait) * time.Second, Grace: time.Duration(c.Proxy.Grace) * time.Second,
		Allow: c.Proxy.Allow, BindsLoopbackOnly: !c.BindsBeyondLoopback(),
	}
	if c.TLS.Proxy {
		s.TLS = own.Server()
	}
	for _, v := range c.Proxy.Services {
		s.Services = append(s.Services, proxy.Service(v))
	}
	return s
}

// ProxyDialer returns the function with which a proxy connects to instances. If its secure argument
// is true, that function uses TLS with the client configuration of own.
func ProxyDialer(
	dial certs.DialFunc,
	own *certs.Store,
) func(ctx context.Context, addr string, secure bool) (net.Conn, error) {
	overTLS := certs.Dialer(dial, own.Client, func() bool { return false })
	return func(ctx context.Context, addr string, secure bool) (net.Conn, error) {
		if secure {
			return overTLS(ctx, "tcp", addr)
		}
		return dial(ctx, "tcp", addr)
	}
}
