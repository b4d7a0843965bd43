package redisconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
)

var (
	errBacklog  = errors.New("the replication backlog no longer has all of the writes")
	errRenamed  = errors.New("the instance has started a new replication history")
	errFullSync = errors.New("the instance refused a partial resync, so the connection was closed to avoid a full resync")
	errTooMuch  = errors.New("the writes exceed the read limit")
)

// maxStream bounds, in bytes, what is read of a replication stream.
const maxStream = 64 << 20

// Place is a place in the replication stream of a master.
type Place struct {
	// ReplID names the history, Offset is the first offset that is wanted.
	ReplID string
	Offset int64
	// Earlier is an offset that INFO once showed, so that a command ends there; -1 for none. Reading begins behind it, to learn which database is selected.
	Earlier int64
	// Database is what [Conn.MarkDatabase] was given.
	Database int
}

// helloChannel is where Sentinels publish. None of them ever selects another database than 0.
const helloChannel = "__sentinel__:hello"

// markOf is the message by which the database of writes is learnt.
func markOf(database int) string { return fmt.Sprint("sentineld in database ", database) }

// MarkDatabase publishes a message from a database. Redis writes it into its replication stream with a SELECT before it, unless that database is what the stream
// has selected. So [Conn.ReadWrites] knows the database of writes that were all made there, where the last SELECT may be long gone. It must be sent before writes
// are stopped: PUBLISH would wait, too.
func (c *Conn) MarkDatabase(ctx context.Context, database int) error {
	if database != 0 {
		if _, err := c.Do(ctx, "SELECT", strconv.Itoa(database)); err != nil {
			return err
		}
	}
	_, err := c.Do(ctx, "PUBLISH", helloChannel, markOf(database))
	return err
}

// ReadWrites copies the writes of a master from a place in its stream on to out, as redis-cli --pipe takes them, and those to keys that were deleted in the end to
// deletions; [Writes] says what they are. They end where its offset is now: its writes must have been stopped before. They come from its backlog. PSYNC is sent only where that holds them, and the connection is closed
// at any other answer than +CONTINUE, because a master that is asked for more than it has forks to copy all its data.
//
// An error beside writes says why there are not more of them. The connection is of no other use.
func (c *Conn) ReadWrites(ctx context.Context, p Place, out, deletions io.Writer) (Writes, error) {
	info, err := c.Info(ctx)
	if err != nil {
		return Writes{}, err
	}
	switch {
	case info.ReplID != p.ReplID:
		return Writes{}, c.fault([]string{"psync"}, errRenamed)
	case info.Offset < p.Offset:
		return Writes{}, nil
	case !holds(info, p.Offset):
		return Writes{}, c.fault([]string{"psync"}, fmt.Errorf("%w: the writes start at offset %d, but the backlog starts at %d and has %d bytes; increase repl-backlog-size to keep more",
			errBacklog, p.Offset, info.BacklogFrom, info.BacklogSize))
	}
	begin := p.Offset
	if p.Earlier >= 0 && p.Earlier < begin && holds(info, p.Earlier+1) {
		begin = p.Earlier + 1
	}
	size := info.Offset - begin + 1
	var data []byte
	err = c.within(ctx, func() error {
		in, err := c.psync(p.ReplID, begin)
		if err != nil {
			return err
		}
		data, err = io.ReadAll(io.LimitReader(in, min(size, maxStream)))
		return err
	})
	_ = c.Close() // it is a replica's link now
	kept, copyErr := piece{
		data: data, begin: begin, from: p.Offset, marked: p.Database, only: info.Databases == 1 && info.Database == p.Database,
	}.copyTo(out, deletions)
	switch {
	case err != nil: // it cut the stream off
	case size > maxStream && (copyErr == nil || errors.Is(copyErr, io.ErrUnexpectedEOF)):
		err = fmt.Errorf("%w: read %d of %d bytes", errTooMuch, maxStream, size)
	case copyErr == nil && int64(len(data)) < size:
		err = io.ErrUnexpectedEOF
	default:
		err = copyErr
	}
	if err != nil {
		return kept, c.fault([]string{"psync"}, err)
	}
	return kept, nil
}

// holds reports whether the backlog holds all from an offset on.
func holds(i *detector.Info, offset int64) bool {
	return i.BacklogSize > 0 && offset >= i.BacklogFrom && offset <= i.BacklogFrom+i.BacklogSize
}

// psync asks for the replication stream from an offset on.
func (c *Conn) psync(replID string, offset int64) (io.Reader, error) {
	if err := c.in.begin(); err != nil {
		return nil, err
	}
	if _, err := c.net.Write(appendCommand(nil, c.called("PSYNC"), []string{replID, strconv.FormatInt(offset, 10)})); err != nil {
		return nil, err
	}
	in := bufio.NewReader(c.net)
	line, err := in.ReadString('\n')
	if err != nil {
		return nil, err
	}
	line = strings.TrimRight(line, "\r\n")
	if text, refused := strings.CutPrefix(line, "-"); refused {
		return nil, ReplyError{Text: text}
	}
	if line != "+CONTINUE" && !strings.HasPrefix(line, "+CONTINUE ") {
		return nil, fmt.Errorf("%w: it replied %.60q", errFullSync, line)
	}
	return in, nil
}
