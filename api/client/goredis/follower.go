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
	// redialEvery is the delay between attempts to connect to the master that the cluster reports.
	redialEvery = 100 * time.Millisecond
	// askAfter is how long to wait after a connection problem before querying the cluster for the master. The query is
	// needed because the watched node may have failed together with the master. A dial that takes this long also counts
	// as a problem.
	askAfter = time.Second
	// watchAgain is the delay before restarting a watch that failed.
	watchAgain = time.Second
)

// follower tracks the master's address and all connections to it.
type follower struct {
	cluster *client.Client
	name    string
	connect func(ctx context.Context, network, addr string) (net.Conn, error)
	timeout time.Duration

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	// trouble requests a query of the cluster. It buffers one request.
	trouble chan struct{}

	mu sync.Mutex
	// master is the latest reported master. here is canceled when its address changes. why is the reason if no master
	// is known.
	master client.Master
	here   context.Context
	leave  context.CancelFunc
	why    error
	// conns contains all open connections to master.Addr.
	conns map[*conn]bool
}

func newFollower(c *client.Client, name string, connect func(context.Context, string, string) (net.Conn, error), timeout time.Duration) *follower {
	f := &follower{
		cluster: c, name: name, connect: connect, timeout: timeout, trouble: make(chan struct{}, 1),
		why: errors.New("no node has reported it yet"), conns: map[*conn]bool{},
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.here, f.leave = context.WithCancel(f.ctx)
	return f
}

func (f *follower) start() {
	f.work.Go(f.watch)
	f.work.Go(f.ask)
}

func (f *follower) stop() {
	f.cancel()
	f.work.Wait()
}

// watch receives every master switch from the stream.
func (f *follower) watch() {
	for {
		for u, err := range f.cluster.Watch(f.ctx, f.name) {
			switch {
			case err != nil:
				f.unknown(err)
			case u.Master.Addr != "":
				f.take(u.Master)
			case u.Synced:
				f.unknown(errors.New("the cluster does not monitor a master with this name"))
			}
		}
		select {
		case <-f.ctx.Done():
			return
		case <-time.After(watchAgain):
		}
	}
}

// ask queries any working node for the master if there is a connection problem and no switch has been reported.
func (f *follower) ask() {
	for {
		select {
		case <-f.ctx.Done():
			return
		case <-f.trouble:
		}
		_, here := f.present()
		select {
		case <-here.Done():
			continue
		case <-time.After(askAfter):
		}
		m, err := f.cluster.Master(f.ctx, f.name)
		if err != nil {
			f.unknown(err)
			continue
		}
		f.take(m)
	}
}

// doubt records a problem with a connection to the master.
func (f *follower) doubt() {
	select {
	case f.trouble <- struct{}{}:
	default:
	}
}

// take switches to the reported master, unless the report is outdated, and drops the connections to the old master.
func (f *follower) take(m client.Master) {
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
		f.leave()
		f.here, f.leave = context.WithCancel(f.ctx)
	}
	f.mu.Unlock()
	for c := range dropped {
		c.drop(fmt.Errorf("the master of %s changed from %s to %s", f.name, former, m.Addr))
	}
}

func (f *follower) unknown(why error) {
	if status.Code(why) == codes.Unauthenticated {
		why = fmt.Errorf("%w: to authenticate to the nodes, pass client.WithLogin to client.Dial", why)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.why = why
}

// present returns the master's address, or "" if it is unknown, and a context that is canceled when the address
// changes.
func (f *follower) present() (addr string, here context.Context) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.master.Addr, f.here
}

// dial is the dialer for go-redis. It returns a connection to the instance that is the master at that moment. It
// retries until the timeout, because go-redis counts failed dials and then limits its pool to one attempt per second.
func (f *follower) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	defer context.AfterFunc(f.ctx, cancel)()
	defer time.AfterFunc(askAfter, f.doubt).Stop()
	var failed error
	for ctx.Err() == nil {
		addr, here := f.present()
		var again <-chan time.Time
		if addr != "" {
			c, err := f.dialAt(ctx, here, network, addr)
			if c != nil {
				return c, nil
			}
			if err != nil && (failed == nil || ctx.Err() == nil) {
				// An attempt cut short by the timeout is less informative than an earlier failure.
				failed = err
			}
			again = time.After(redialEvery)
		}
		select {
		case <-here.Done():
		case <-again:
		case <-ctx.Done():
		}
	}
	return nil, f.undialled(failed)
}

// dialAt returns a connection only if addr is still the master. Otherwise it returns nil without an error.
func (f *follower) dialAt(ctx, here context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(here, cancel)()
	raw, err := f.connect(ctx, network, addr)
	if err != nil {
		if here.Err() != nil {
			return nil, nil
		}
		f.doubt()
		return nil, err
	}
	c := &conn{Conn: raw, follower: f}
	f.mu.Lock()
	defer f.mu.Unlock()
	if here.Err() != nil {
		c.drop(net.ErrClosed)
		return nil, nil
	}
	f.conns[c] = true
	return c, nil
}

// undialled returns the reason why no connection could be made.
func (f *follower) undialled(failed error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.ctx.Err() != nil:
		return redis.ErrClosed
	case failed != nil:
		return failed
	case f.master.Addr == "":
		return fmt.Errorf("the master of %s is not known: %w", f.name, f.why)
	}
	return fmt.Errorf("the master of %s at %s could not be reached before the timeout", f.name, f.master.Addr)
}

// late adds the cause to the error of a command that timed out before any master was known. go-redis returns only the
// context's error.
func (f *follower) late(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.master.Addr != "" {
		return err
	}
	return fmt.Errorf("%w: the master of %s is not known: %w", err, f.name, f.why)
}

// forget removes a closed connection.
func (f *follower) forget(c *conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
}
