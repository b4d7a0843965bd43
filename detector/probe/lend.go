package probe

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var errNoConnection = errors.New("its probe has no connection")

// loan is somebody's request for the connection of a watch.
type loan struct {
	conn chan *redisconn.Conn
	back chan struct{}   // closed when it is given back
	gone <-chan struct{} // closed when nobody waits for it any more
}

// Lend gives the connection over which the instance at a is probed, for where a new one cannot be made. No reply is outstanding on it. The instance
// is not probed until giveBack is called, which must be done in any case. A connection on which an exchange has failed is replaced then.
func (f *Fleet) Lend(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error) {
	w, ok := f.watch(a)
	if !ok || !w.snapshot.Load().obs.Connected {
		return nil, nil, fmt.Errorf("instance %s: %w", a, errNoConnection)
	}
	l := &loan{conn: make(chan *redisconn.Conn), back: make(chan struct{}), gone: ctx.Done()}
	if err := w.request(ctx, l); err != nil {
		return nil, nil, err
	}
	select {
	case c = <-l.conn:
		return c, sync.OnceFunc(func() { close(l.back) }), nil
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("instance %s: its probe is waiting for a reply: %w", a, ctx.Err())
	}
}

// request has the watch's goroutine look at a loan as soon as no reply is outstanding.
func (w *watch) request(ctx context.Context, l *loan) error {
	select {
	case w.loans <- l:
	case <-ctx.Done():
		return ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wakeUp()
	return nil
}

// lend lets whoever asked for the connection use it, if anybody did, and waits until it is back. It returns false when the connection is of no more
// use.
//
// The instance is not judged meanwhile. That is for a moment only, because whoever uses the connection waits for no reply for longer than a second
// or so, and no silence has begun: what follows is judged as after any other reply.
func (w *watch) lend(ctx context.Context, conn *redisconn.Conn) bool {
	var l *loan
	select {
	case l = <-w.loans:
	default:
		return true
	}
	w.loop.Rest()
	defer w.loop.Step()
	select {
	case l.conn <- conn:
	case <-l.gone:
		return true
	}
	<-l.back
	if w.rename(ctx, conn) {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.track.Dropped()
	w.publish()
	return false
}

// rename gives a connection that was lent its name back, and reports whether it works. An instance may refuse the name alone.
func (w *watch) rename(ctx context.Context, conn *redisconn.Conn) bool {
	w.mu.Lock()
	limit := w.plan.dialTimeout()
	w.mu.Unlock()
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := conn.SetName(within, clientName)
	_, refused := errors.AsType[redisconn.ReplyError](err)
	return (err == nil || refused) && ctx.Err() == nil
}
