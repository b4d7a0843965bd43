package data

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

const (
	// transferTimeout is how long a peer may be unresponsive during a transfer. It is the default of
	// repl-timeout. A server that prepares an RDB file sends a newline every second.
	transferTimeout = time.Minute
	// bufferSize is the size of the blocks in which an RDB file is transferred.
	bufferSize = 256 << 10
	// maxArguments and maxArgumentSize limit a command of the replication handshake.
	maxArguments    = 32
	maxArgumentSize = 4096
)

var errProtocol = errors.New("the peer does not speak the replication protocol")

// wire is a connection that speaks the replication protocol. No Redis client library does, because
// an RDB file is not a regular reply.
type wire struct {
	io.Writer
	*bufio.Reader
}

func newWire(conn net.Conn) wire {
	timed := timedConn{conn}
	return wire{timed, bufio.NewReaderSize(timed, bufferSize)}
}

// timedConn limits each read and write to [transferTimeout].
type timedConn struct{ conn net.Conn }

func (c timedConn) Read(p []byte) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(transferTimeout)) // If this fails, so does the read.
	return c.conn.Read(p)
}

func (c timedConn) Write(p []byte) (int, error) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(transferTimeout)) // If this fails, so does the write.
	return c.conn.Write(p)
}

// rejection is an error reply from Redis.
type rejection string

func (r rejection) Error() string { return string(r) }

// RedisError implements redis.Error, so that the helpers for go-redis recognize a rejection.
func (rejection) RedisError() {}

// readLine returns the next line that is not empty. An error reply is returned as a [rejection].
func (w wire) readLine() (string, error) {
	for {
		raw, err := w.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		line := strings.TrimSpace(string(raw))
		if reason, rejected := strings.CutPrefix(line, "-"); rejected {
			return "", rejection(reason)
		}
		if line != "" {
			return line, nil
		}
	}
}

func encodeCommand(command ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(command))
	for _, word := range command {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	return b.String()
}

// call sends a command, and returns its one-line reply.
func (w wire) call(command ...string) (string, error) {
	if _, err := io.WriteString(w, encodeCommand(command...)); err != nil {
		return "", err
	}
	return w.readLine()
}

// readCommand returns the next command of a replica's handshake. Its errors never quote the input,
// which may contain a password.
func (w wire) readCommand() ([]string, error) {
	count, err := w.readLength("*", maxArguments)
	if err != nil {
		return nil, err
	}
	if count == 0 {
		return nil, errProtocol
	}
	command := make([]string, count)
	for i := range command {
		size, err := w.readLength("$", maxArgumentSize)
		if err != nil {
			return nil, err
		}
		word := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(w, word); err != nil {
			return nil, err
		}
		command[i] = string(word[:size])
	}
	return command, nil
}

// readLength reads a line that consists of prefix and a number up to limit.
func (w wire) readLength(prefix string, limit int) (int, error) {
	line, err := w.readLine()
	if err != nil && !errors.As(err, new(rejection)) {
		return 0, err
	}
	digits, found := strings.CutPrefix(line, prefix)
	n, err := strconv.Atoi(digits)
	if !found || err != nil || n < 0 || n > limit {
		return 0, errProtocol
	}
	return n, nil
}
