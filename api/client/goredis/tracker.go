package goredis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
)

const (
	// redialInterval is the delay between attempts to connect to the master that the cluster
	// reports.
	redialInterval = 100 * time.Millisecond
	// recheckDelay is how long to wait after a connection problem before querying the cluster for
	// the master. The query is needed because the watched node may have failed together with the
	// master. A dial that takes this long also counts as a problem.
	recheckDelay = time.Second
	// watchRetryDelay is the delay before restarting a watch that failed.
	watchRetryDelay = time.Second
)

// masterTracker tracks the master's address and all connections to it.
type masterTracker struct {
	cluster *client.Client
	name    string
	connect func(ctx context.Context, network, addr string) (net.Conn, error)
	timeout time.Duration

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	// recheckRequests requests a query of the cluster. It buffers one request.
	recheckRequests chan struct{}

	mu sync.Mutex
	// master is the latest reported master. addrCtx is canceled when its address changes.
	// unknownReason is the reason if no master is known.
	master        client.Master
	addrCtx       context.Context
	cancelAddr    context.CancelFunc
	unknownReason error
	// conns contains all open connections to master.Addr.
	conns map[*conn]bool
}

func newMasterTracker(
	c *client.Client,
	name string,
	connect func(context.Context, string, string) (net.Conn, error),
	timeout time.Duration,
) *masterTracker {
	f := &masterTracker{
		cluster: c, name: name, connect: connect, timeout: timeout, recheckRequests: make(chan struct{}, 1),
		unknownReason: errors.New("no node has reported it yet"), conns: map[*conn]bool{},
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.addrCtx, f.cancelAddr = context.WithCancel(f.ctx)
	return f
}

func (f *masterTracker) start() {
	f.work.Go(f.watch)
	f.work.Go(f.recheckLoop)
}

func (f *masterTracker) stop() {
	f.cancel()
	f.work.Wait()
}

// watch receives every master switch from the stream.
func (f *masterTracker) watch() {
	for {
		for u, err := range f.cluster.Watch(f.ctx, f.name) {
			switch {
			case err != nil:
				f.setUnknownReason(err)
			case u.Master.Addr != "":
				f.setMaster(u.Master)
			case u.Synced:
				f.setUnknownReason(errors.New("the cluster does not monitor a master with this name"))
			}
		}
		select {
		case <-f.ctx.Done():
			return
		case <-time.After(watchRetryDelay):
		}
	}
}

// recheckLoop queries any working node for the master if there is a connection problem and no
// switch has been reported.
func (f *masterTracker) recheckLoop() {
	for {
		select {
		case <-f.ctx.Done():
			return
		case <-f.recheckRequests:
		}
		_, addrCtx := f.currentAddr()
		select {
		case <-addrCtx.Done():
			continue
		case <-time.After(recheckDelay):
		}
		m, err := f.cluster.Master(f.ctx, f.name)
		if err != nil {
			f.setUnknownReason(err)
			continue
		}
		f.setMaster(m)
	}
}

// requestRecheck records a problem with a connection to the master.
func (f *masterTracker) requestRecheck() {
	select {
	case f.recheckRequests <- struct{}{}:
	default:
	}
}

// setMaster switches to the reported master, unless the report is outdated, and drops the
// connections to the old master.
func (f *masterTracker) setMaster(m client.Master) {
	f.mu.Lock()
	if m.Cluster == f.master.Cluster && m.Revision <= f.master.Revision {
		f.mu.Unlock()
		return
	}
	former := f.master.Addr
	f.master = m
	var dropped map[*conn]bool
	if m.Addr != former {
		dropped, f.conns = f.conns, map[*conn]bool{}
		f.cancelAddr()
		f.addrCtx, f.cancelAddr = context.WithCancel(f.ctx)
	}
	f.mu.Unlock()
	for c := range dropped {
		c.drop(fmt.Errorf("the master of %s changed from %s to %s", f.name, former, m.Addr))
	}
}

// setUnknownReason records the error to report while no master is known.
func (f *masterTracker) setUnknownReason(why error) {
	if status.Code(why) == codes.Unauthenticated {
		why = fmt.Errorf("%w: to authenticate to the nodes, pass client.WithLogin to client.Dial", why)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unknownReason = why
}

// currentAddr returns the master's address, or "" if it is unknown, and a context that is canceled
// when the address changes.
func (f *masterTracker) currentAddr() (addr string, addrCtx context.Context) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.master.Addr, f.addrCtx
}

// dial is the dialer for go-redis. It returns a connection to the instance that is the master at
// that moment. It retries until the timeout, because go-redis counts failed dials and then limits
// its pool to one attempt per second.
func (f *masterTracker) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	defer context.AfterFunc(f.ctx, cancel)()
	defer time.AfterFunc(recheckDelay, f.requestRecheck).Stop()
	var failed error
	for ctx.Err() == nil {
		addr, addrCtx := f.currentAddr()
		var again <-chan time.Time
		if addr != "" {
			c, err := f.dialAt(ctx, addrCtx, network, addr)
			if c != nil {
				return c, nil
			}
			if err != nil && (failed == nil || ctx.Err() == nil) {
				// An attempt cut short by the timeout is less informative than an earlier failure.
				failed = err
			}
			again = time.After(redialInterval)
		}
		select {
		case <-addrCtx.Done():
		case <-again:
		case <-ctx.Done():
		}
	}
	return nil, f.dialError(failed)
}

// dialAt returns a connection only if addr is still the master. Otherwise it returns nil without an
// error.
func (f *masterTracker) dialAt(ctx, addrCtx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(addrCtx, cancel)()
	raw, err := f.connect(ctx, network, addr)
	if err != nil {
		if addrCtx.Err() != nil {
			return nil, nil
		}
		f.requestRecheck()
		return nil, err
	}
	c := &conn{Conn: raw, tracker: f}
	f.mu.Lock()
	defer f.mu.Unlock()
	if addrCtx.Err() != nil {
		c.drop(net.ErrClosed)
		return nil, nil
	}
	f.conns[c] = true
	return c, nil
}

// dialError returns the reason why no connection could be made.
func (f *masterTracker) dialError(failed error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.ctx.Err() != nil:
		return redis.ErrClosed
	case failed != nil:
		return failed
	case f.master.Addr == "":
		return fmt.Errorf("the master of %s is not known: %w", f.name, f.unknownReason)
	}
	return fmt.Errorf("the master of %s at %s could not be reached before the timeout", f.name, f.master.Addr)
}

// explainTimeout adds the cause to the error of a command that timed out before any master was
// known. go-redis returns only the context's error.
func (f *masterTracker) explainTimeout(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.master.Addr != "" {
		return err
	}
	return fmt.Errorf("%w: the master of %s is not known: %w", err, f.name, f.unknownReason)
}

// forget removes a closed connection.
func (f *masterTracker) forget(c *conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
}
