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
	errBacklog    = errors.New("the replication backlog no longer has all of the writes")
	errNewHistory = errors.New("the instance has started a new replication history")
	errFullSync   = errors.New(
		"the instance refused a partial resync, so the connection was closed to avoid a full resync",
	)
	errStreamLimit = errors.New("the writes exceed the read limit")
)

// maxStream is the maximum number of bytes that are read from a replication stream.
const maxStream = 64 << 20

// StreamPosition is a position in a master's replication stream.
type StreamPosition struct {
	// ReplID identifies the history, and Offset is the first offset to return.
	ReplID string
	Offset int64
	// Earlier is an earlier offset from INFO, which is therefore the end of a command, or -1.
	// Reading starts after it, to learn which database is selected.
	Earlier int64
	// Database is the database that was passed to [Conn.MarkDatabase].
	Database int
	// Removed is a lower limit of [detector.Info.Removed] at Earlier, or else at Offset.
	Removed int64
}

// helloChannel is the channel on which Sentinels publish. They always use database 0.
const helloChannel = "__sentinel__:hello"

// markerMessage returns the marker message that [Conn.MarkDatabase] publishes from a database.
func markerMessage(database int) string { return fmt.Sprint("sentineld in database ", database) }

// MarkerSize returns the size of the message that [Conn.MarkDatabase] adds to the replication stream.
func MarkerSize(database int) int64 {
	return int64(len(appendCommand(nil, "PUBLISH", []string{helloChannel, markerMessage(database)})))
}

// MarkDatabase publishes a marker message from the given database, which stays selected on the
// connection. Redis puts a SELECT before the message in the replication stream, unless the stream
// has already selected that database. [Conn.ReadWrites] can thus infer the database of earlier
// writes even if their SELECT has left the backlog. Call MarkDatabase before pausing writes,
// because a pause also blocks PUBLISH.
func (c *Conn) MarkDatabase(ctx context.Context, database int) error {
	if database != 0 {
		if _, err := c.Do(ctx, "SELECT", strconv.Itoa(database)); err != nil {
			return err
		}
	}
	_, err := c.Do(ctx, "PUBLISH", helloChannel, markerMessage(database))
	return err
}

// ReadWrites copies a master's writes, from position p up to its current offset, in the format of
// redis-cli --pipe. Writes to keys that were finally deleted go to deletions, and all others to
// out. It reads at most [maxStream] bytes. The caller must have stopped writes on the master.
//
// The writes come from the replication backlog. A master that cannot continue the stream forks for
// a full resync, so PSYNC is sent only if the backlog has the offset, and the connection is closed
// on any reply other than +CONTINUE.
//
// If only some writes could be copied, the result counts them and the error explains why. The
// connection is unusable afterwards.
func (c *Conn) ReadWrites(ctx context.Context, p StreamPosition, out, deletions io.Writer) (Writes, error) {
	info, err := c.Info(ctx)
	if err != nil {
		return Writes{}, err
	}
	switch {
	case info.ReplID != p.ReplID:
		return Writes{}, c.wrapError([]string{"psync"}, errNewHistory)
	case info.Offset < p.Offset:
		return Writes{}, nil
	case !backlogContains(info, p.Offset):
		return Writes{},
			c.wrapError(
				[]string{"psync"},
				fmt.Errorf(
					"%w: the writes start at offset %d, but the backlog starts at %d and has %d bytes; increase repl-backlog-size to keep more",
					errBacklog,
					p.Offset,
					info.BacklogFrom,
					info.BacklogSize,
				),
			)
	}
	begin := p.Offset
	if p.Earlier >= 0 && p.Earlier < begin && backlogContains(info, p.Earlier+1) {
		begin = p.Earlier + 1
	}
	size := info.Offset - begin + 1
	removed := max(info.Removed-p.Removed, 0)
	var data []byte
	err = c.withContext(ctx, func() error {
		in, err := c.psync(p.ReplID, begin)
		if err != nil {
			return err
		}
		data, err = io.ReadAll(io.LimitReader(in, min(size, maxStream)))
		return err
	})
	_ = c.Close() // After PSYNC, the connection is a replication link.
	if int64(len(data)) < size {
		removed = 0 // The unread writes may be those of clients.
	}
	kept, copyErr := segment{
		data: data, begin: begin, from: p.Offset, markedDB: p.Database, removed: removed,
		singleDB: info.Databases == 1 && info.Database == p.Database,
	}.copyTo(out, deletions)
	switch {
	case err != nil: // The read error takes precedence.
	case size > maxStream && (copyErr == nil || errors.Is(copyErr, io.ErrUnexpectedEOF)):
		err = fmt.Errorf("%w: read %d of %d bytes", errStreamLimit, maxStream, size)
	case copyErr == nil && int64(len(data)) < size:
		err = io.ErrUnexpectedEOF
	default:
		err = copyErr
	}
	if err != nil {
		return kept, c.wrapError([]string{"psync"}, err)
	}
	return kept, nil
}

// backlogContains reports whether the backlog contains the whole stream from the given offset.
func backlogContains(i *detector.Info, offset int64) bool {
	return i.BacklogSize > 0 && offset >= i.BacklogFrom && offset <= i.BacklogFrom+i.BacklogSize
}

// psync sends PSYNC and returns the replication stream from the given offset. Any reply other than
// +CONTINUE is an error.
func (c *Conn) psync(replID string, offset int64) (io.Reader, error) {
	if err := c.in.begin(); err != nil {
		return nil, err
	}
	if _, err := c.net.Write(appendCommand(nil, c.commandName("PSYNC"),
		[]string{replID, strconv.FormatInt(offset, 10)})); err != nil {
		return nil, err
	}
	in := bufio.NewReader(c.net)
	line, err := in.ReadString('\n')
	if err != nil {
		return nil, err
	}
	line = strings.TrimRight(line, "\r\n")
	if text, refused := strings.CutPrefix(line, "-"); refused {
		return nil, newReplyError(c.rename, text)
	}
	if line != "+CONTINUE" && !strings.HasPrefix(line, "+CONTINUE ") {
		return nil, fmt.Errorf("%w: it replied %.60q", errFullSync, line)
	}
	return in, nil
}
