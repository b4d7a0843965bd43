package probe

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var errNoConnection = errors.New("its probe has no connection")

// loan is a request to borrow the connection of a prober.
type loan struct {
	conn      chan *redisconn.Conn
	returned  chan struct{}   // Closed when the borrower returns the connection.
	abandoned <-chan struct{} // Closed if the borrower stops waiting.
}

// Lend hands out the probe connection of the instance at a, for use when no new connection can be
// opened. It blocks until no reply is outstanding or ctx is done, and fails if the probe is not
// connected. The caller must call giveBack, and the instance is not probed until then. If the
// caller leaves the connection unusable, the prober reconnects.
func (f *Fleet) Lend(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error) {
	pr, ok := f.probers.lookup(a)
	if !ok || !pr.published.load().obs.Connected {
		return nil, nil, fmt.Errorf("instance %s: %w", a, errNoConnection)
	}
	l := &loan{conn: make(chan *redisconn.Conn), returned: make(chan struct{}), abandoned: ctx.Done()}
	if err := pr.queueLoan(ctx, l); err != nil {
		return nil, nil, err
	}
	select {
	case c = <-l.conn:
		return c, sync.OnceFunc(func() { close(l.returned) }), nil
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("instance %s: its probe is waiting for a reply: %w", a, ctx.Err())
	}
}

// queueLoan queues a loan and wakes the prober, which serves the loan as soon as no reply is
// outstanding. It blocks while another loan is queued, and returns an error only if ctx is done.
func (pr *prober) queueLoan(ctx context.Context, l *loan) error {
	select {
	case pr.loans <- l:
	case <-ctx.Done():
		return ctx.Err()
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.wakeUp()
	return nil
}

// serveLoan hands the connection to a waiting borrower, if there is one, and waits for its return.
// It returns false if the connection is no longer usable.
//
// The down state is not updated during a loan. That is harmless, because borrowers wait only about
// a second for a reply and no silence is in progress. The next probe is evaluated as usual.
func (pr *prober) serveLoan(ctx context.Context, conn *redisconn.Conn) bool {
	var l *loan
	select {
	case l = <-pr.loans:
	default:
		return true
	}
	pr.loop.Rest()
	defer pr.loop.Step()
	pr.setConn(nil)
	defer pr.setConn(conn)
	select {
	case l.conn <- conn:
	case <-l.abandoned:
		return true
	}
	<-l.returned
	if pr.restoreClientName(ctx, conn) {
		return true
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.track.RecordClosed()
	pr.publish()
	return false
}

// restoreClientName restores the client name of a returned connection, and reports whether the
// connection still works. An error reply to CLIENT SETNAME does not make it unusable.
func (pr *prober) restoreClientName(ctx context.Context, conn *redisconn.Conn) bool {
	pr.mu.Lock()
	limit := pr.plan.dialTimeout()
	pr.mu.Unlock()
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := conn.SetName(within, clientName)
	_, refused := errors.AsType[redisconn.ReplyError](err)
	return (err == nil || refused) && ctx.Err() == nil
}
