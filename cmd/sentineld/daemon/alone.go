package daemon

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
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// AloneOptions are those of a proxy that runs without a node.
type AloneOptions struct {
	// Config is of [conf.ParseProxy]; Reload reads it anew, at a SIGHUP.
	Config *conf.Config
	Reload func() (*conf.Config, []conf.Warning, error)
	Stderr io.Writer
	// User and Password log in at the nodes; "" for the default user without one.
	User, Password string
}

// alone is a proxy that asks a cluster who the masters are.
type alone struct {
	o       AloneOptions
	log     *slog.Logger
	certs   *certs.Store
	masters *followed
	proxy   *proxy.Proxy
}

// ServeProxy runs a proxy without a node until ctx ends. Nothing is kept on disk.
func ServeProxy(ctx context.Context, o AloneOptions) error {
	c := o.Config
	output, err := openLog(o.Stderr, c.LogFile)
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }()
	var level slog.LevelVar
	level.Set(levelOf(c.LogLevel))
	a := &alone{o: o, log: newLogger(output, c, &level)}
	if a.certs, err = certs.New(certFiles(c.TLS)); err != nil {
		return fault(c, "tls-cert-file", err)
	}
	cluster, err := client.Dial(c.Peers, a.dialOptions()...)
	if err != nil {
		return errors.Join(ErrConfig, err)
	}
	defer func() { _ = cluster.Close() }()
	a.masters = newFollowed(cluster, c, a.log)
	listenTCP := new(net.ListenConfig).Listen
	a.proxy, err = proxy.New(proxy.Options{
		Source: a.masters, Listen: proxyPorts{listenTCP, c}.open, Dial: reach(new(net.Dialer).DialContext, a.certs), Limit: aloneClients, Log: a.log,
	}, proxySettings(c, a.certs))
	if err != nil {
		return err
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if c.HTTPPort != 0 {
		l, err := listen(ctx, listenTCP, c, "http-port", c.HTTPPort)
		if err != nil {
			return err
		}
		if c.TLS.HTTP {
			l = onlyTLS(l, a.certs.ServerOfAll("http/1.1"), httpWantsTLS)
		}
		gate := access.New(a.log)
		gate.Set(c.Users)
		s := web.NewAlone(web.AloneOptions{
			Proxies: a.proxy.Status, Ready: a.masters.ready, Access: gate, Protected: c.ProtectedMode, Version: version.String(), Log: a.log,
			Places: access.NewPlaces("http", func() int { return aloneReserve / 2 }, 1, a.log),
		})
		serving.Go(func() { cancel(s.Run(ctx, l)) })
	}
	a.log.Info("starting standalone proxy", "version", version.String(), "endpoints", cluster.Endpoints())
	serving.Go(func() { a.masters.run(ctx) })
	serving.Go(func() { a.reloads(ctx) })
	err = a.proxy.Run(ctx)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		err = errors.Join(err, cause)
	}
	a.log.Info("stopped")
	return err
}

func (a *alone) dialOptions() (opts []grpc.DialOption) {
	if a.o.User != "" || a.o.Password != "" {
		opts = append(opts, client.WithLogin(a.o.User, a.o.Password))
	}
	if a.o.Config.TLS.Cluster == conf.ClusterYes {
		opts = append(opts, client.WithTLS(a.certs.Client("")))
	}
	return opts
}

// reloads takes over the lines of proxies and renews certificates at each SIGHUP.
func (a *alone) reloads(ctx context.Context) {
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	for {
		select {
		case <-ctx.Done():
			return
		case <-hup:
		}
		next, _, err := a.o.Reload()
		if err == nil {
			err = a.certs.Use(certFiles(next.TLS))
		}
		if err != nil {
			a.log.Error("configuration reload failed; nothing was changed", "error", err)
			continue
		}
		a.masters.use(next)
		a.proxy.Set(proxySettings(next, a.certs))
		a.log.Info("configuration reloaded; proxy directives and certificates were applied, other changes require a restart")
	}
}
