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
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/proxysource"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/dnscache"
	"github.com/raftsentinel/raftsentinel/internal/version"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// Options configures a standalone proxy.
type Options struct {
	// Config is the result of [config.ParseProxy]. Reload reads it again on SIGHUP.
	Config *config.Config
	Reload func() (*config.Config, []config.Warning, error)
	Stderr io.Writer
	// User and Password authenticate the proxy to the nodes. If both are empty, it sends no
	// credentials.
	User, Password string
	// Redis authenticates the proxy to masters in synchronous mode.
	Redis RedisCredentials
}

// server holds the components of a standalone proxy.
type server struct {
	options Options
	log     *slog.Logger
	logSink *logging.Sink
	certs   *certs.Store
	source  *proxysource.Remote
	proxy   *proxy.Proxy
}

// Run runs a standalone proxy until ctx is done or its HTTP server fails. It keeps no state on
// disk.
func Run(ctx context.Context, o Options) error {
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	c := o.Config
	output, err := logging.Open(o.Stderr, c.LogFile)
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }()
	var level slog.LevelVar
	level.Set(logging.Level(c.LogLevel))
	srv := &server{options: o, log: logging.NewLogger(output, c, &level), logSink: output}
	if srv.certs, err = certs.New(setup.CertFiles(c.TLS)); err != nil {
		return setup.ConfigError(c, "tls-cert-file", err)
	}
	cluster, err := client.Dial(c.Peers, srv.dialOptions()...)
	if err != nil {
		return errors.Join(setup.ErrConfig, err)
	}
	defer func() { _ = cluster.Close() }()
	srv.source = proxysource.NewRemote(cluster, c, srv.log)
	listenTCP := new(net.ListenConfig).Listen
	listenProxy := func(ctx context.Context, s proxy.Service) (net.Listener, error) {
		return ports.ListenProxy(ctx, listenTCP, c, s)
	}
	dns := dnscache.New(net.DefaultResolver.LookupHost)
	dial := dns.Dialer(new(net.Dialer).DialContext)
	masters := masterDialer{srv, dial}
	srv.proxy, err = proxy.New(proxy.Options{
		Source: srv.source, Listen: listenProxy, Dial: setup.ProxyDialer(dial, srv.certs),
		DialBarrier: masters.dialBarrier, DialInspector: masters.dialInspector, Confirm: srv.source.Confirm,
		IsLocalOnly: masters.isLocalOnly, IsExempt: srv.source.IsExempt,
		Limit: maxClients, Log: srv.log,
	}, setup.ProxySettings(c, srv.certs))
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
			l = ports.HTTPS(l, srv.certs)
		}
		gate := access.New(srv.log)
		gate.SetFileUsers(c.Users)
		s := web.NewStandalone(web.StandaloneOptions{
			Proxies: srv.proxy.Status, Ready: srv.source.Ready, Access: gate, Protected: c.ProtectedMode,
			Version: version.String(), Log: srv.log,
			Limiter: access.NewLimiter("http", func() int { return reservedDescriptors / 2 }, 1, srv.log),
		})
		serving.Go(func() { cancel(s.Run(ctx, l)) })
	}
	srv.log.Info("starting standalone proxy", "version", version.String(), "endpoints", cluster.Endpoints())
	serving.Go(func() { srv.source.Run(ctx) })
	serving.Go(func() { dns.Run(ctx, srv.source.Hosts) })
	serving.Go(func() { srv.reportStatus(ctx, sentinelv1.NewSentinelServiceClient(cluster)) })
	serving.Go(func() { srv.reloadOnSignal(ctx, hup) })
	err = srv.proxy.Run(ctx)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		err = errors.Join(err, cause)
	}
	srv.log.Info("stopped")
	return err
}

// dialOptions returns the credentials and TLS options for the connection to the nodes.
func (srv *server) dialOptions() (opts []grpc.DialOption) {
	if srv.options.User != "" || srv.options.Password != "" {
		opts = append(opts, client.WithLogin(srv.options.User, srv.options.Password))
	}
	if srv.options.Config.TLS.Cluster == config.ClusterYes {
		opts = append(opts, client.WithTLS(srv.certs.Client("")))
	}
	return opts
}

// reloadOnSignal reopens the log file, applies the proxy directives and reloads the certificates on
// each SIGHUP, until ctx is done.
func (srv *server) reloadOnSignal(ctx context.Context, hup <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hup:
		}
		srv.logSink.Reopen(srv.options.Config.LogFile, srv.log)
		next, _, err := srv.options.Reload()
		if err == nil {
			err = srv.certs.Use(setup.CertFiles(next.TLS))
		}
		if err != nil {
			srv.log.Error("configuration reload failed; nothing was changed", "error", err)
			continue
		}
		srv.source.SetConfig(next)
		srv.proxy.Set(setup.ProxySettings(next, srv.certs))
		srv.log.Info(
			"configuration reloaded; proxy directives and certificates were applied, other changes require a restart",
		)
	}
}

// reservedDescriptors is the number of file descriptors that clients cannot use. They are kept for
// the connections to the nodes and for health checks.
const reservedDescriptors = 100

// maxClients returns the client limit. Each client uses two file descriptors.
func maxClients() int { return max(1, (ports.DescriptorLimit()-reservedDescriptors)/2) }
