package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// RestartError is returned by [Daemon.Run] after the node has set its data aside in order to repair
// itself. The caller must build and run a new Daemon, which joins the cluster as a new member.
type RestartError struct {
	// Config is the configuration that was in effect. The file may have been edited since, and a repair
	// must not apply such changes.
	Config *config.Config
}

func (*RestartError) Error() string { return node.ErrRejoin.Error() }

// Run serves until ctx is done, a client requests a shutdown or a component fails. It returns after
// all components have exited. The servers stop last, after the node has transferred its leadership,
// so that clients get a response instead of a broken connection.
func (d *Daemon) Run(ctx context.Context) error {
	d.log.Info("starting", "version", version.String(), "node", d.config.NodeID, "raft_id", d.node.RaftID(), "grpc",
		d.grpcListener.Addr(), "dir", d.config.Dir)
	d.log.Info("file descriptor limit is shared between the node and its clients", "limit", d.fds.Limit, "for_clients",
		d.fds.Limit*3/4)
	status := d.node.Status()
	fresh := status.ClusterID == "" && status.Integrity.RepairedAt.IsZero()

	hup := make(chan os.Signal, 1)
	// Register the handler before the node reports readiness. Without a handler, SIGHUP would
	// terminate the process.
	signal.Notify(hup, syscall.SIGHUP)
	defer signal.Stop(hup)
	working, stopWorking := context.WithCancelCause(ctx)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	var (
		errs    []error
		mu      sync.Mutex
		workers sync.WaitGroup // the Raft node and the background tasks, which stop first
		servers sync.WaitGroup // the servers, which stop last
	)
	start := func(group *sync.WaitGroup, ctx context.Context, name string, run func(context.Context) error) {
		group.Go(func() {
			err := run(ctx)
			if err != nil && !errors.Is(err, context.Canceled) {
				mu.Lock()
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
				mu.Unlock()
				stopWorking(err)
			}
		})
	}
	start(&servers, serving, "api", d.api.Run)
	start(&servers, serving, "grpc", d.serveGRPC)
	start(&servers, serving, "resp", d.sentinel.run)
	if d.httpListener != nil {
		start(&servers, serving, "http", func(ctx context.Context) error { return d.web.Run(ctx, d.httpListener) })
	}
	start(&servers, serving, "masters", d.proxySource.Run)
	// The proxy drains its clients while the node stops.
	start(&servers, working, "proxy", d.proxy.Run)
	start(&servers, serving, "watchdog", d.runWatchdog)
	start(&workers, working, "node", d.node.Run)
	start(&workers, working, "fleet", d.fleet.Run)
	start(&workers, working, "executor", func(ctx context.Context) error {
		return d.leadFromMinLevel(ctx, d.executor.Duties)
	})
	start(&workers, working, "redis users", func(ctx context.Context) error {
		return d.leadFromMinLevel(ctx, d.replicator.Duties)
	})
	start(&workers, working, "files", d.diagnosis.Run)
	start(&workers, working, "examinations", func(ctx context.Context) error {
		return d.node.Lead(ctx, d.diagnosis.Duties)
	})
	start(&workers, working, "file options", func(ctx context.Context) error {
		if st, err := d.waitForState(ctx); err == nil {
			d.edits.Check(d.config.Seeds, st) // This records the values for the next start.
		}
		return nil
	})
	start(&workers, working, "seeds", func(ctx context.Context) error {
		d.seeder.Run(ctx, d.config.Seeds, d.config.Settings, fresh)
		return nil
	})
	start(&workers, working, "new master", func(ctx context.Context) error {
		if err := d.seeder.AwaitInvalidSeed(ctx, d.config.Seeds); err != nil {
			return fmt.Errorf("%w: %w", setup.ErrConfig, err)
		}
		return nil
	})
	start(&workers, working, "reload", func(ctx context.Context) error { return d.reloadOnSignal(ctx, hup) })
	start(&workers, working, "status", d.reportStatus)
	start(&workers, working, "certificates", d.watchCertificates)
	start(&workers, working, "users", d.syncClusterUsers)
	start(&workers, working, "proxies", d.syncClusterProxies)
	start(&workers, working, "initial proxies", d.recordInitialProxies)
	start(&workers, working, "dns", d.refreshHostNames)
	start(&workers, working, "scripts", d.scripts.Run)
	start(&workers, working, "webhooks", func(ctx context.Context) error { return d.node.Lead(ctx, d.webhooks.Duties) })
	select {
	case <-working.Done():
	case <-d.halt:
		stopWorking(nil)
	}
	// The service manager would wait for a process that has announced its stop to exit.
	restart := errors.Is(context.Cause(working), node.ErrRejoin)
	d.log.Info("stopping")
	if !restart {
		d.notifier.Stopping()
	}
	workers.Wait()
	stopServing()
	servers.Wait()
	stopWorking(nil)
	d.log.Info("stopped")
	errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, node.ErrRejoin) })
	err := errors.Join(append(errs, d.logSink.Close())...)
	if restart && err == nil && ctx.Err() == nil {
		return &RestartError{Config: d.live.Load()}
	}
	return err
}

// shutdown makes Run stop, as SIGTERM does. It may be called more than once.
func (d *Daemon) shutdown() { d.haltOnce.Do(func() { close(d.halt) }) }

// leadFromMinLevel is [node.Node.Lead] for duties that reconfigure Redis instances. They start only
// once the cluster has reached [raftfsm.MinLevel], because below it their decisions cannot be committed.
func (d *Daemon) leadFromMinLevel(ctx context.Context, duties func(ctx context.Context, term uint64) error) error {
	if !d.awaitState(ctx, func(st *raftfsm.State) bool { return !st.BelowMinLevel() }) {
		return nil
	}
	return d.node.Lead(ctx, duties)
}

// awaitState waits until the node's state meets a condition. It returns false if ctx is done first.
func (d *Daemon) awaitState(ctx context.Context, meets func(*raftfsm.State) bool) bool {
	for {
		changed := d.node.Changed()
		if meets(d.node.State()) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}
