package redisconn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var (
	errBroken         = errors.New("the connection has already failed")
	errNoPendingReply = errors.New("no reply is outstanding")
	errUnsolicited    = errors.New("unsolicited reply")
	errProtocol       = errors.New("not the Redis protocol")
	errSubscribed     = errors.New("the connection is subscribed to a channel")
	errTooLong        = errors.New("reply too long")
	errPassword       = errors.New("password rejected")
	errDeadline       = fmt.Errorf("%w: %w", os.ErrDeadlineExceeded, context.DeadlineExceeded)
)

// The limits on the replies of one exchange, in bytes. Buffers grow with the bytes received, never
// with an announced length.
const (
	maxReply      = 1 << 20
	maxLargeReply = 32 << 20 // For CLIENT LIST, and for INFO, which has a line per replica and database.
)

// Conn is a connection to a Redis instance. It is not safe for concurrent use. After any error
// other than a [ReplyError], the connection is unusable, except that [Conn.ReadLate] and its
// variants can continue after a timeout.
type Conn struct {
	net    net.Conn
	addr   raftfsm.Addr
	rename map[string]string
	in     reader
	out    []byte
	rtt    time.Duration
	sent   time.Time
	// exchangeTimeout is [Target.ExchangeTimeout].
	exchangeTimeout time.Duration
	// pendingReplies is the number of replies in an exchange that timed out while reading, or 0.
	pendingReplies int
	// multiSectionInfo is true if the instance accepts several sections in one INFO command.
	multiSectionInfo bool
	// memoryRequested is the value of [Conn.RequestMemoryInfo].
	memoryRequested bool
	// skipMemoryInfo is true if the next INFO omits the memory section, and skipStatistics if it omits
	// the section commandstats.
	skipMemoryInfo, skipStatistics bool
	formerLogin                    bool    // The previous credentials are in use.
	noConfigRewrite                bool    // See [Conn.AllowConfigRewrite].
	failed                         error   // Why the connection is unusable, or nil.
	name                           string  // The name set with CLIENT SETNAME, or "".
	refused                        Refused // Nil unless [Conn.CacheRefusals] was called.
}

// FormerLogin reports whether the instance rejected the current credentials, so that the connection
// uses the previous ones.
func (c *Conn) FormerLogin() bool { return c.formerLogin }

// ReplyError is an error reply, which shows that the instance is alive but rejected the command.
// Text is the reply without its leading '-'. It can also be an element of the reply to EXEC.
type ReplyError struct{ Text string }

// maxReplyErrorBytes limits an error reply in a message. A script or a module can reply with any text.
const maxReplyErrorBytes = 512

func (e ReplyError) Error() string { return text.Shorten(e.Text, maxReplyErrorBytes) }

// isNoPerm reports whether the command was rejected for lack of ACL permissions.
func (e ReplyError) isNoPerm() bool {
	return strings.HasPrefix(e.Text, "NOPERM") || strings.Contains(e.Text, "has no permissions")
}

// isOOM reports whether the command was rejected because the instance is at maxmemory. Redis checks
// this after the command's name and the ACL.
func (e ReplyError) isOOM() bool { return strings.HasPrefix(e.Text, "OOM ") }

// isUnknown reports whether the instance does not know the command under its name.
func (e ReplyError) isUnknown() bool {
	return strings.Contains(e.Text, "unknown command") || strings.Contains(e.Text, "unknown subcommand")
}

// Do sends one command and returns its reply as a string, int64, nil or []any. An error reply is
// returned as a [ReplyError]. The deadline and cancellation of ctx apply.
func (c *Conn) Do(ctx context.Context, args ...string) (any, error) {
	replies, err := c.exchange(ctx, maxReply, args)
	return singleReply(replies, err)
}

// ReadLate continues to read the reply to a command that timed out, under the deadline of ctx. Go
// reports a timeout even if the reply is already in the socket, so a node that was itself paused
// must read again before it considers an instance unresponsive.
//
// ReadLate may be called after a timeout of [Conn.Do], [Conn.Ping] or ReadLate itself. After a
// reply, the connection is usable again, and [Conn.RTT] counts from when the command was sent.
func (c *Conn) ReadLate(ctx context.Context) (reply any, err error) {
	var replies []any
	err = c.resumeRead(ctx, 1, func() (err error) {
		replies, err = c.in.readReplies(1)
		return err
	})
	return singleReply(replies, err)
}

// Close closes the connection.
func (c *Conn) Close() error {
	if c.failed == nil {
		c.failed = net.ErrClosed
	}
	c.pendingReplies = 0
	return c.net.Close()
}

// Interrupt makes the current read or write time out. Unlike other methods, it may be called from
// any goroutine.
func (c *Conn) Interrupt() {
	_ = c.net.SetDeadline(time.Unix(1, 0)) // This fails only on a closed socket, on which nothing blocks.
}

// SetExchangeTimeout replaces [Target.ExchangeTimeout] for the following exchanges.
func (c *Conn) SetExchangeTimeout(d time.Duration) { c.exchangeTimeout = d }

// LocalAddr returns the local network address.
func (c *Conn) LocalAddr() net.Addr { return c.net.LocalAddr() }

// RTT returns the round-trip time of the last exchange, measured from just before the write.
func (c *Conn) RTT() time.Duration { return c.rtt }

// singleReply returns the reply of a one-command exchange, and turns an error reply into an error.
func singleReply(replies []any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	if e, ok := replies[0].(ReplyError); ok {
		return nil, e
	}
	return replies[0], nil
}

// exchange sends the commands in one write and returns one reply per command. Error replies are
// returned as elements. limit is the maximum total size of the replies, in bytes.
func (c *Conn) exchange(ctx context.Context, limit int, commands ...[]string) ([]any, error) {
	if c.refused != nil {
		return c.sendUnlessRefused(ctx, limit, commands)
	}
	return c.send(ctx, limit, commands)
}

// send is like [Conn.exchange], but bypasses the cache of refused commands.
func (c *Conn) send(ctx context.Context, limit int, commands [][]string) (replies []any, err error) {
	err = c.roundTrip(ctx, limit, func() (err error) {
		replies, err = c.in.readReplies(len(commands))
		return err
	}, commands...)
	return replies, err
}

// roundTrip sends the commands in one write and calls read to consume the replies. A failed write
// or read makes the connection unusable.
func (c *Conn) roundTrip(ctx context.Context, limit int, read func() error, commands ...[]string) error {
	if c.failed != nil {
		return c.wrapError(commands[0], fmt.Errorf("%w (%w)", errBroken, c.failed))
	}
	if err := ctx.Err(); err != nil {
		return c.wrapError(commands[0], err) // Nothing was sent, so the connection is still usable.
	}
	c.out = c.out[:0]
	for _, args := range commands {
		c.out = appendCommand(c.out, c.commandName(args[0]), args[1:])
	}
	c.sent = time.Now()
	c.in.limit = limit
	written := false
	err := c.withContext(ctx, func() error {
		if err := c.in.begin(); err != nil {
			return err
		}
		if _, err := c.net.Write(c.out); err != nil {
			return err
		}
		written = true
		return read()
	})
	if cap(c.out) > maxKeptBuffer {
		c.out = nil
	}
	if err != nil {
		c.failed = err
		if written && errors.Is(err, os.ErrDeadlineExceeded) {
			c.pendingReplies = len(commands)
		}
		return c.wrapError(commands[0], err)
	}
	c.rtt = time.Since(c.sent)
	return nil
}

// resumeRead calls read again for an exchange of n commands that timed out. On success, the
// connection is usable again.
func (c *Conn) resumeRead(ctx context.Context, n int, read func() error) error {
	what := []string{"late reply"}
	if c.pendingReplies != n {
		return c.wrapError(what, errNoPendingReply)
	}
	if err := c.withContext(ctx, read); err != nil {
		c.failed = err
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			c.pendingReplies = 0
		}
		return c.wrapError(what, err)
	}
	c.failed, c.pendingReplies = nil, 0
	c.rtt = time.Since(c.sent)
	return nil
}

// deadline returns the deadline of an exchange that begins now, or zero if there is none.
func (c *Conn) deadline(ctx context.Context) time.Time {
	deadline, limited := ctx.Deadline()
	if c.exchangeTimeout > 0 && (!limited || time.Until(deadline) > c.exchangeTimeout) {
		return time.Now().Add(c.exchangeTimeout)
	}
	return deadline
}

// withContext runs f with [Conn.deadline] and the cancellation of ctx applied to the socket. A timeout
// error matches both [os.ErrDeadlineExceeded] and [context.DeadlineExceeded]. A cancellation
// matches only [context.Canceled].
func (c *Conn) withContext(ctx context.Context, f func() error) error {
	if err := c.net.SetDeadline(c.deadline(ctx)); err != nil {
		return err
	}
	if ctx.Done() != nil {
		done := make(chan struct{})
		stop := context.AfterFunc(ctx, func() {
			defer close(done)
			c.Interrupt()
		})
		defer func() {
			if !stop() {
				<-done // Wait for the callback, or it could interrupt the next exchange.
			}
		}()
	}
	// A cancellation and its [Conn.Interrupt] may have come just before the deadline was set.
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return err
	}
	err := f()
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return context.Canceled
	}
	return errDeadline
}

// wrapError wraps err with the instance's address and the command name. It omits the arguments,
// which may be secrets.
func (c *Conn) wrapError(args []string, err error) error {
	return fmt.Errorf("instance %s: %s: %w", c.addr, strings.ToLower(args[0]), err)
}

// commandName returns the name under which the instance knows a command, after rename-command.
func (c *Conn) commandName(name string) string {
	if to, ok := c.rename[strings.ToLower(name)]; ok {
		return to
	}
	return name
}
