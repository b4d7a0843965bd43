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

// newMasterTracker returns a tracker for the named master, which does nothing until start is
// called. timeout limits each call of dial, including its retries.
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

// watch passes each master that the cluster reports to setMaster, until the tracker stops. It
// restarts a failed watch after watchRetryDelay. The removal of the master is ignored.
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

// recheckLoop serves requestRecheck until the tracker stops. After a request it waits for
// recheckDelay and then queries the cluster for the master, unless the address has changed in the
// meantime.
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

// requestRecheck asks recheckLoop to query the cluster, after a problem with a connection to the
// master. It never blocks.
func (f *masterTracker) requestRecheck() {
	select {
	case f.recheckRequests <- struct{}{}:
	default:
	}
}

// setMaster records the reported master, unless the report is outdated. If the address has changed,
// it drops the connections to the old master and cancels the dials in progress.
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

// setUnknownReason records the error to report while no master is known. To an authentication error
// it adds advice on how to pass credentials.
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

// dial is the dialer for go-redis. It ignores its address argument and returns a connection to the
// instance that is the master at that moment. It retries until the timeout, because go-redis counts
// failed dials and then limits its pool to one attempt per second.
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

// dialAt connects to addr once and tracks the connection. It returns nil, nil if addrCtx has been
// canceled, which means that addr is no longer the master. A failed dial requests a recheck.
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

// dialError returns the reason why no connection could be made. failed is the error of the last
// attempt, or nil if there is none.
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

// forget stops tracking c, so that a change of master no longer drops it. It does not close c.
func (f *masterTracker) forget(c *conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
}
