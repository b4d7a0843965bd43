package redisconn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// busyRetryDelay is the delay before commands are sent again to a master that runs a long script.
	busyRetryDelay = 10 * time.Millisecond
	// advanceTimeout is the timeout of a WAIT whose only purpose is to advance the master's offset.
	advanceTimeout = time.Millisecond
	// tooManyReplicas is a number of replicas for which WAIT always blocks.
	tooManyReplicas = math.MaxInt32
)

var errNotMaster = errors.New("it is not a master")

// Ack is the replication offset that one replica has acknowledged. Addr is the HOST:PORT under which
// the master lists the replica. Ack is an alias, so that [Barrier] satisfies interfaces of packages
// that do not import this one.
type Ack = struct {
	Addr   string
	Offset int64
}

// Barrier is the connection on which a proxy finds out which replicas have acknowledged a master's
// writes. Except for TryBegin, its methods have no timeout, and retry while the master replies BUSY.
// Only Close may be called concurrently, and it interrupts the other methods. After an error, the
// Barrier is unusable. A returned slice is valid until the next call.
type Barrier struct {
	conn    *Conn
	proxy   string
	runID   string
	version uint64
	// role and publish are the encoded commands. publish is empty if the barrier cannot use SPUBLISH.
	role, publish []byte
	waitName      string
	wire          *wakingConn
	acks          []Ack
	scratch       []byte
	// beginOffset is the offset that the last Begin returned, and lastOffset is from the last ROLE.
	beginOffset, lastOffset int64
	// abandoned is set while the replies of a failed TryBegin have not been consumed.
	abandoned bool
}

// DialBarrier connects to a master, names the connection with [BarrierName], and then reads the
// master's run ID. It fails if the name is rejected or the instance is not a master.
func (d *Dialer) DialBarrier(ctx context.Context, t Target, version uint64, proxy string) (*Barrier, error) {
	conn, err := d.Dial(ctx, t, "")
	if err != nil {
		return nil, err
	}
	b := &Barrier{conn: conn, proxy: proxy, version: version, waitName: conn.commandName("WAIT")}
	err = retryWhileBusy(func() error { return b.identify(ctx) })
	if err == nil {
		err = conn.net.SetDeadline(time.Time{}) // The deadline of ctx no longer applies.
	}
	if err != nil {
		_ = b.Close()
		return nil, err
	}
	b.role = appendCommand(nil, conn.commandName("ROLE"), nil)
	b.wire = newWakingConn(conn.net)
	conn.in.src = b.wire
	return b, nil
}

// identify names the connection, reads the master's run ID, and chooses how to advance the offset.
func (b *Barrier) identify(ctx context.Context) error {
	if err := b.conn.SetName(ctx, BarrierName(b.version, b.proxy)); err != nil {
		return b.nameRefusal("CLIENT SETNAME", err)
	}
	info, err := b.conn.Info(ctx)
	if err != nil {
		return b.nameRefusal("INFO", err)
	}
	if info.Role != raftfsm.RoleMaster {
		return fmt.Errorf("instance %s: %w", b.conn.addr, errNotMaster)
	}
	b.runID = info.RunID
	usable, err := b.canPublish(ctx, info.Release())
	if usable {
		b.publish = appendCommand(nil, b.conn.commandName("SPUBLISH"), []string{BarrierChannel, ""})
	}
	return err
}

// canPublish reports whether the barrier uses SPUBLISH. Redis 7.2 and later require the command, and
// Redis 6 does not have it. On Redis 7.0 it is optional, so canPublish tries it once.
func (b *Barrier) canPublish(ctx context.Context, server release.Release) (bool, error) {
	if !server.IsRedis(7, 0) {
		return server.WaitNeedsOwnWrite(), nil
	}
	_, err := b.conn.Do(ctx, "SPUBLISH", BarrierChannel, "")
	if _, refused := errors.AsType[ReplyError](err); refused && !isBusy(err) {
		return false, nil
	}
	return err == nil, err
}

// RunID returns the run ID of the master's process.
func (b *Barrier) RunID() string { return b.runID }

// RemoteAddr returns the master's network address.
func (b *Barrier) RemoteAddr() net.Addr { return b.conn.net.RemoteAddr() }

// Close closes the connection without a TLS shutdown, which could block.
func (b *Barrier) Close() error {
	if secure, ok := b.conn.net.(*tls.Conn); ok {
		return secure.NetConn().Close()
	}
	return b.conn.net.Close()
}

// SetVersion renames the connection for another version of the in-sync set. It sends nothing if the
// version is unchanged.
func (b *Barrier) SetVersion(version uint64) error {
	if version == b.version {
		return nil
	}
	if err := b.consumeAbandoned(); err != nil {
		return err
	}
	b.version = version
	if err := b.wire.stopWaking(); err != nil { // SetName clears the deadline without telling b.wire.
		return err
	}
	return retryWhileBusy(func() error {
		return b.nameRefusal("CLIENT SETNAME", b.conn.SetName(context.Background(), BarrierName(version, b.proxy)))
	})
}

// Offsets sends ROLE, and returns the master's replication offset and the replicas' acknowledgements.
func (b *Barrier) Offsets() (offset int64, acks []Ack, err error) {
	b.conn.out = append(b.conn.out[:0], b.role...)
	err = b.exchange(0, func() (err error) {
		offset, err = b.readRole()
		return err
	})
	return offset, b.acks, err
}

// Begin returns the master's current offset, and tries to advance it. It also returns the
// acknowledgements after n replicas have passed that offset or the timeout has expired. It returns
// earlier if the offset could not be advanced. All commands are sent in one write.
func (b *Barrier) Begin(n int, timeout time.Duration) (offset int64, acks []Ack, err error) {
	b.encodeBegin(n, timeout)
	err = b.exchange(timeout, func() (err error) {
		offset, err = b.readBegin()
		return err
	})
	return offset, b.acks, err
}

// TryBegin is like [Barrier.Begin], but gives up shortly after the timeout, and on any error. The
// next call of another method then waits for the outstanding replies, and returns their error.
func (b *Barrier) TryBegin(n int, timeout time.Duration) (offset int64, acks []Ack, ok bool) {
	if b.abandoned {
		return 0, nil, false
	}
	b.encodeBegin(n, timeout)
	err := b.send(timeout)
	if err != nil {
		return 0, nil, false
	}
	b.wire.failIfOverdue = true
	offset, err = b.readBegin()
	b.wire.failIfOverdue = false
	b.abandoned = err != nil
	return offset, b.acks, err == nil
}

// consumeAbandoned reads the replies of a failed TryBegin from their first byte, and discards them.
func (b *Barrier) consumeAbandoned() error {
	if !b.abandoned {
		return nil
	}
	b.abandoned, b.conn.in.pos = false, 0
	if _, err := b.readBegin(); !isBusy(err) {
		return err
	}
	return nil
}

// encodeBegin puts the commands of Begin into the output buffer.
func (b *Barrier) encodeBegin(n int, timeout time.Duration) {
	b.conn.out = append(b.conn.out[:0], b.role...)
	b.appendAdvance(n)
	b.appendWait(n, timeout)
}

// appendAdvance appends commands that add bytes to the replication stream.
//
// Without SPUBLISH, it uses a WAIT for n replicas. If that WAIT blocks, the master adds REPLCONF GETACK
// to the stream. A replica's response does not count those bytes, so only the response to the next
// WAIT does. The ROLE in between makes that WAIT wait for the new offset.
func (b *Barrier) appendAdvance(n int) {
	if b.publish != nil {
		b.conn.out = append(b.conn.out, b.publish...)
	} else {
		b.appendWait(n, advanceTimeout)
	}
}

// Wait continues after [Barrier.Begin]. It returns the acknowledgements after n replicas have caught
// up or the timeout has expired. A WAIT that blocks asks all replicas to acknowledge, including
// those that have connected in the meantime.
func (b *Barrier) Wait(n int, timeout time.Duration) ([]Ack, error) {
	b.conn.out = b.conn.out[:0]
	firstTimeout, read := timeout, b.readWait
	if b.lastOffset == b.beginOffset {
		// Usually, the replicas of an idle master had acknowledged everything, so no WAIT has blocked.
		// Begin does not force a WAIT to block, because that WAIT always lasts until its timeout.
		b.appendAdvance(tooManyReplicas)
		firstTimeout, read = advanceTimeout, b.readAdvanceAndWait
	}
	b.appendWait(n, timeout)
	err := b.exchange(firstTimeout, read)
	return b.acks, err
}

// appendWait appends WAIT and ROLE to the output buffer. The timeout must be at least a millisecond.
func (b *Barrier) appendWait(n int, timeout time.Duration) {
	args := []string{strconv.Itoa(n), strconv.FormatInt(timeout.Milliseconds(), 10)}
	b.conn.out = append(appendCommand(b.conn.out, b.waitName, args), b.role...)
}

// exchange sends the output buffer, and calls read to consume the replies. waitTimeout is the
// timeout of a WAIT among the commands, or 0 if there is none.
func (b *Barrier) exchange(waitTimeout time.Duration, read func() error) error {
	if err := b.consumeAbandoned(); err != nil {
		return err
	}
	return retryWhileBusy(func() error {
		if err := b.send(waitTimeout); err != nil {
			return err
		}
		return read()
	})
}

// send starts an exchange by writing the output buffer.
func (b *Barrier) send(waitTimeout time.Duration) error {
	b.conn.in.limit = maxReply
	if err := b.conn.in.begin(); err != nil {
		return err
	}
	return b.wire.send(b.conn.out, waitTimeout)
}

// retryWhileBusy calls try until it returns anything other than a BUSY reply.
func retryWhileBusy(try func() error) error {
	for {
		if err := try(); !isBusy(err) {
			return err
		}
		time.Sleep(busyRetryDelay)
	}
}

// isBusy reports whether err is the reply of an instance that runs a long script.
func isBusy(err error) bool {
	refused, ok := errors.AsType[ReplyError](err)
	return ok && detector.ClassifyReply(refused.Text) == detector.ReplyBusy
}

// worseError combines the results of two replies in a pipeline. first must be nil or BUSY, which
// any error in the second reply replaces.
func worseError(first, second error) error {
	if second != nil {
		return second
	}
	return first
}

// nameRefusal adds the instance and the command to an error reply. It returns other errors unchanged.
func (b *Barrier) nameRefusal(command string, err error) error {
	if _, refused := errors.AsType[ReplyError](err); refused {
		return fmt.Errorf("instance %s rejected %s: %w", b.conn.addr, command, err)
	}
	return err
}
