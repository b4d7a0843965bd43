// Package standalone wires and runs `sentineld proxy`: a proxy without a node, which gets the
// addresses of the masters from a cluster over gRPC.
package standalone

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/logging"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/proxy/source"
)

// Options configures a standalone proxy.
type Options struct {
	// Config is the result of [conf.ParseProxy]. Reload reads it again on SIGHUP.
	Config *conf.Config
	Reload func() (*conf.Config, []conf.Warning, error)
	Stderr io.Writer
	// User and Password authenticate the proxy to the nodes. If both are empty, it sends no
	// credentials.
	User, Password string
}

// server holds the components of a standalone proxy.
type server struct {
	options Options
	log     *slog.Logger
	certs   *certs.Store
	source  *source.Remote
	proxy   *proxy.Proxy
}

// Run runs a standalone proxy until ctx is done or its HTTP server fails. It keeps no state on
// disk.
func Run(ctx context.Context, o Options) error {
	c := o.Config
	output, err := logging.Open(o.Stderr, c.LogFile)
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }()
	var level slog.LevelVar
	level.Set(logging.Level(c.LogLevel))
	a := &server{options: o, log: logging.NewLogger(output, c, &level)}
	if a.certs, err = certs.New(setup.CertFiles(c.TLS)); err != nil {
		return setup.ConfigError(c, "tls-cert-file", err)
	}
	cluster, err := client.Dial(c.Peers, a.dialOptions()...)
	if err != nil {
		return errors.Join(setup.ErrConfig, err)
	}
	defer func() { _ = cluster.Close() }()
	a.source = source.NewRemote(cluster, c, a.log)
	listenTCP := new(net.ListenConfig).Listen
	listenProxy := func(ctx context.Context, s proxy.Service) (net.Listener, error) {
		return ports.ListenProxy(ctx, listenTCP, c, s)
	}
	a.proxy, err = proxy.New(proxy.Options{
		Source: a.source, Listen: listenProxy, Dial: setup.ProxyDialer(new(net.Dialer).DialContext, a.certs), Limit: maxClients, Log: a.log,
	}, setup.ProxySettings(c, a.certs))
	if err != nil {
		return err
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if c.HTTPPort != 0 {
		l, err := ports.Listen(ctx, listenTCP, c, "http-port", c.HTTPPort)
		if err != nil {
			return err
		}
		if c.TLS.HTTP {
			l = ports.HTTPS(l, a.certs)
		}
		gate := access.New(a.log)
		gate.Set(c.Users)
		s := web.NewAlone(web.AloneOptions{
			Proxies: a.proxy.Status, Ready: a.source.Ready, Access: gate, Protected: c.ProtectedMode, Version: version.String(), Log: a.log,
			Places: access.NewPlaces("http", func() int { return reservedDescriptors / 2 }, 1, a.log),
		})
		serving.Go(func() { cancel(s.Run(ctx, l)) })
	}
	a.log.Info("starting standalone proxy", "version", version.String(), "endpoints", cluster.Endpoints())
	serving.Go(func() { a.source.Run(ctx) })
	serving.Go(func() { a.reloadOnSignal(ctx) })
	err = a.proxy.Run(ctx)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		err = errors.Join(err, cause)
	}
	a.log.Info("stopped")
	return err
}

// dialOptions returns the credentials and TLS options for the connection to the nodes.
func (a *server) dialOptions() (opts []grpc.DialOption) {
	if a.options.User != "" || a.options.Password != "" {
		opts = append(opts, client.WithLogin(a.options.User, a.options.Password))
	}
	if a.options.Config.TLS.Cluster == conf.ClusterYes {
		opts = append(opts, client.WithTLS(a.certs.Client("")))
	}
	return opts
}

// reloadOnSignal applies the proxy directives and reloads the certificates on each SIGHUP, until
// ctx is done.
func (a *server) reloadOnSignal(ctx context.Context) {
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	for {
		select {
		case <-ctx.Done():
			return
		case <-hup:
		}
		next, _, err := a.options.Reload()
		if err == nil {
			err = a.certs.Use(setup.CertFiles(next.TLS))
		}
		if err != nil {
			a.log.Error("configuration reload failed; nothing was changed", "error", err)
			continue
		}
		a.source.SetConfig(next)
		a.proxy.Set(setup.ProxySettings(next, a.certs))
		a.log.Info("configuration reloaded; proxy directives and certificates were applied, other changes require a restart")
	}
}

// reservedDescriptors is the number of file descriptors that clients cannot use. They are kept for
// the connections to the nodes and for health checks.
const reservedDescriptors = 100

// maxClients returns the client limit. Each client uses two file descriptors.
func maxClients() int { return max(1, (ports.DescriptorLimit()-reservedDescriptors)/2) }
