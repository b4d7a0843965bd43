package redisconn

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
)

// This file parses the replies on a barrier connection. It does not allocate, because a busy proxy
// runs thousands of barriers per second.

// readBegin reads the replies to the commands of [Barrier.Begin], and returns the master's offset
// before the wait.
func (b *Barrier) readBegin() (offset int64, err error) {
	if offset, err = b.readRole(); err != nil && !isBusy(err) {
		return 0, err
	}
	b.beginOffset = offset
	return offset, worseError(err, b.readAdvanceAndWait())
}

// readAdvanceAndWait reads the replies to the commands of appendAdvance and appendWait.
func (b *Barrier) readAdvanceAndWait() (err error) {
	if b.publish != nil {
		err = b.readCount("SPUBLISH")
	} else {
		err = b.readWait()
	}
	if err != nil && !isBusy(err) {
		return err
	}
	return worseError(err, b.readWait())
}

// readWait reads the replies to WAIT and ROLE.
func (b *Barrier) readWait() error {
	err := b.readCount("WAIT")
	if err != nil && !isBusy(err) {
		return err
	}
	_, roleErr := b.readRole()
	return worseError(err, roleErr)
}

// readCount reads and discards the integer reply to a command.
func (b *Barrier) readCount(command string) error {
	_, err := b.conn.in.readHeader(':')
	return b.nameRefusal(command, err)
}

// readRole reads a reply to ROLE, stores the replicas in b.acks, and returns the master's offset.
func (b *Barrier) readRole() (offset int64, err error) {
	in := &b.conn.in
	if _, err := in.readHeader('*'); err != nil {
		return 0, b.nameRefusal("ROLE", err)
	}
	role, err := in.readText()
	if err != nil {
		return 0, err
	}
	if string(role) != "master" {
		return 0, fmt.Errorf("instance %s: %w", b.conn.addr, errNotMaster)
	}
	if offset, err = in.readHeader(':'); err != nil {
		return 0, err
	}
	b.lastOffset = offset
	replicas, err := in.readHeader('*')
	b.acks = b.acks[:0]
	for i := 0; err == nil && int64(i) < replicas; i++ {
		b.acks = slices.Grow(b.acks, 1)[:i+1] // This keeps the address from the previous reply.
		err = b.readAck(&b.acks[i])
	}
	return offset, err
}

// readAck reads one replica of a reply to ROLE. It keeps the string in ack.Addr if the address is
// unchanged.
func (b *Barrier) readAck(ack *Ack) error {
	in := &b.conn.in
	if _, err := in.readHeader('*'); err != nil {
		return err
	}
	var fields [3][]byte
	for i := range fields {
		var err error
		if fields[i], err = in.readText(); err != nil {
			return err
		}
	}
	host, port, offset := fields[0], fields[1], fields[2]
	addr := b.scratch[:0]
	if bytes.IndexByte(host, ':') >= 0 {
		addr = append(append(append(addr, '['), host...), ']')
	} else {
		addr = append(addr, host...)
	}
	b.scratch = append(append(addr, ':'), port...)
	if ack.Addr != string(b.scratch) {
		ack.Addr = string(b.scratch)
	}
	var err error
	ack.Offset, err = parseInteger(offset)
	return err
}

// readHeader reads a line that consists of the given type byte and a number, and returns the number.
// An error reply is returned as a [ReplyError].
func (r *reader) readHeader(kind byte) (int64, error) {
	line, err := r.readLine()
	switch {
	case err != nil:
		return 0, err
	case len(line) > 0 && line[0] == '-':
		return 0, newReplyError(r.rename, string(line[1:]))
	case len(line) == 0 || line[0] != kind:
		return 0, fmt.Errorf("%w: the reply starts with %.20q", errProtocol, line)
	}
	return parseInteger(line[1:])
}

// readText reads a bulk string that is not null, and returns it as a slice of the buffer.
func (r *reader) readText() ([]byte, error) {
	n, err := r.readHeader('$')
	if err != nil {
		return nil, err
	}
	if n < 0 || n > maxLine {
		return nil, fmt.Errorf("%w: invalid length %d", errProtocol, n)
	}
	return r.readBulkBody(int(n))
}

func parseInteger(text []byte) (int64, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: invalid integer %.20q", errProtocol, text)
	}
	return n, nil
}
