package redisconn

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
)

// Sizes of a connection's buffers, in bytes.
const (
	firstBuffer   = 128
	maxKeptBuffer = 256 // A larger output buffer is released after its exchange.
	infoBuffer    = 16 << 10
	maxDepth      = 8
	maxLine       = 64 << 10
)

// appendCommand appends a command in RESP2, as an array of bulk strings.
func appendCommand(b []byte, name string, args []string) []byte {
	b = append(b, '*')
	b = strconv.AppendInt(b, int64(1+len(args)), 10)
	b = append(b, "\r\n"...)
	b = appendBulk(b, name)
	for _, a := range args {
		b = appendBulk(b, a)
	}
	return b
}

// appendBulk appends s as a RESP bulk string. The string is prefixed with its length, so it may
// contain any bytes.
func appendBulk(b []byte, s string) []byte {
	b = append(b, '$')
	b = strconv.AppendInt(b, int64(len(s)), 10)
	b = append(b, "\r\n"...)
	b = append(b, s...)
	return append(b, "\r\n"...)
}

// reader parses RESP2 replies. It keeps the bytes of an exchange until all replies are complete, so
// that parsing can restart from the first byte after a timeout.
type reader struct {
	src io.Reader
	buf []byte
	// small is the buffer for short replies. It is kept while buf is a larger buffer.
	small []byte
	pos   int // The bytes before this index have been parsed.
	limit int // The maximum size of one exchange, in bytes.
	// rename has the renamed commands, whose names are removed from error replies.
	rename map[string]string
}

// begin empties the buffer for a new exchange. Unparsed bytes are an unsolicited reply, which is an
// error.
func (r *reader) begin() error {
	if r.pos < len(r.buf) {
		return errUnsolicited
	}
	r.buf, r.pos = r.buf[:0], 0
	r.releaseBuffer()
	return nil
}

// infoBufferPool pools the buffers that are big enough for an INFO reply. Parsed values must not
// point into a buffer after it is returned.
var infoBufferPool = sync.Pool{New: func() any { return new([infoBuffer]byte) }}

// releaseBuffer releases a large buffer, and returns to the small one.
func (r *reader) releaseBuffer() {
	if cap(r.buf) <= firstBuffer {
		return
	}
	if cap(r.buf) == infoBuffer {
		infoBufferPool.Put((*[infoBuffer]byte)(r.buf[:infoBuffer]))
	}
	r.buf, r.pos = r.small, 0
}

// growBuffer moves the contents to a larger buffer. A buffer of the size for INFO replies comes from a
// pool, to which [reader.releaseBuffer] returns it.
func (r *reader) growBuffer() {
	switch size := cap(r.buf); {
	case size == 0:
		r.small = make([]byte, 0, firstBuffer)
		r.buf = r.small
	case size < infoBuffer:
		r.buf = append(infoBufferPool.Get().(*[infoBuffer]byte)[:0], r.buf...)
	default:
		r.buf = append(make([]byte, 0, 4*size), r.buf...)
	}
}

// readReplies reads n replies. It always parses from the first byte of the exchange, so it can be
// called again after a timeout. Error replies are returned as [ReplyError] elements.
func (r *reader) readReplies(n int) ([]any, error) {
	r.pos = 0
	out := make([]any, n)
	for i := range out {
		v, err := r.readValue(0)
		if err != nil {
			return nil, err
		}
		out[i] = v
	}
	r.finish()
	return out, nil
}

// readRepliesInPlace is like [reader.readReplies], but returns bulk strings as []byte slices of the
// buffer, which are valid until [reader.finish]. An instance that rejects a connection sends one
// error reply and closes it; that reply is then returned as the error.
func (r *reader) readRepliesInPlace(n int) ([]any, error) {
	r.pos = 0
	out := make([]any, n)
	for i := range out {
		begin := r.pos
		line, err := r.readLine()
		if refusal, ok := out[0].(ReplyError); err != nil && ok && !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, refusal
		}
		if err != nil {
			return nil, err
		}
		var text []byte
		if len(line) > 0 && line[0] == '$' {
			text, err = r.readBulkInPlace(string(line[1:]))
		}
		if err != nil {
			return nil, err
		}
		if text != nil {
			out[i] = text
			continue
		}
		r.pos = begin
		if out[i], err = r.readValue(0); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// finish releases a large buffer if all of its bytes have been parsed.
func (r *reader) finish() {
	if r.pos == len(r.buf) {
		r.releaseBuffer()
	}
}

// readPush reads the next Pub/Sub message, which may already be in the buffer.
func (r *reader) readPush() ([]any, error) {
	r.buf = r.buf[:copy(r.buf, r.buf[r.pos:])]
	r.pos = 0
	v, err := r.readValue(0)
	if err != nil {
		return nil, err
	}
	list, ok := v.([]any)
	if !ok || len(list) == 0 {
		return nil, fmt.Errorf("%w: unexpected Pub/Sub message of type %T", errProtocol, v)
	}
	return list, nil
}

// readValue parses one reply of any type. An error reply is returned as a [ReplyError] value, not
// as the error. depth is the number of enclosing arrays.
func (r *reader) readValue(depth int) (any, error) {
	line, err := r.readLine()
	if err != nil {
		return nil, err
	}
	if len(line) == 0 || depth > maxDepth {
		return nil, errProtocol
	}
	kind, text := line[0], string(line[1:])
	switch kind {
	case '+':
		return text, nil
	case '-':
		return newReplyError(r.rename, text), nil
	case ':':
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%w: invalid integer %.20q", errProtocol, text)
		}
		return n, nil
	case '$':
		return r.readBulk(text)
	case '*':
		return r.readArray(text, depth)
	}
	return nil, fmt.Errorf("%w: the reply starts with %.20q", errProtocol, line)
}

// readBulk reads the body of a bulk string and returns it as a string, or nil for a null.
func (r *reader) readBulk(length string) (any, error) {
	s, err := r.readBulkInPlace(length)
	if s == nil {
		return nil, err
	}
	return string(s), nil
}

// readBulkInPlace reads the body of a bulk string and returns it as a slice of the buffer, or nil
// for a null.
func (r *reader) readBulkInPlace(length string) ([]byte, error) {
	n, err := r.parseLength(length)
	if err != nil || n < 0 {
		return nil, err
	}
	return r.readBulkBody(n)
}

// readBulkBody reads n bytes and the CRLF after them, and returns the bytes as a slice of the buffer.
func (r *reader) readBulkBody(n int) ([]byte, error) {
	for len(r.buf)-r.pos < n+2 {
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
	s, end := r.buf[r.pos:r.pos+n], r.buf[r.pos+n:r.pos+n+2]
	if string(end) != "\r\n" {
		return nil, fmt.Errorf("%w: unterminated bulk string", errProtocol)
	}
	r.pos += n + 2
	return s, nil
}

// readArray reads the elements of an array and returns them as []any, or nil for a null.
func (r *reader) readArray(length string, depth int) (any, error) {
	n, err := r.parseLength(length)
	if err != nil || n < 0 {
		return nil, err
	}
	list := make([]any, 0, min(n, 16))
	for range n {
		v, err := r.readValue(depth + 1)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

// parseLength parses the length of a bulk string or array and checks it against the limit. -1 is a
// null.
func (r *reader) parseLength(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < -1 {
		return 0, fmt.Errorf("%w: invalid length %.20q", errProtocol, text)
	}
	if n > r.limit {
		return 0, fmt.Errorf("%w: %d bytes or elements; the limit is %d", errTooLong, n, r.limit)
	}
	return n, nil
}

// readLine returns the next line without its CRLF. The slice is valid until the next [reader.fill].
func (r *reader) readLine() ([]byte, error) {
	from := r.pos
	for {
		if i := bytes.IndexByte(r.buf[from:], '\n'); i >= 0 {
			end := from + i
			line := r.buf[r.pos:end]
			r.pos = end + 1
			if n := len(line); n > 0 && line[n-1] == '\r' {
				return line[:n-1], nil
			}
			return nil, fmt.Errorf("%w: a line without CR", errProtocol)
		}
		from = len(r.buf)
		if from-r.pos > maxLine {
			return nil, fmt.Errorf("%w: a line of more than %d bytes", errTooLong, maxLine)
		}
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
}

// fill reads at least one more byte into the buffer, and grows the buffer if necessary.
func (r *reader) fill() error {
	if len(r.buf) >= r.limit {
		return fmt.Errorf("%w: the limit is %d bytes", errTooLong, r.limit)
	}
	if len(r.buf) == cap(r.buf) {
		r.growBuffer()
	}
	n, err := r.src.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	switch {
	case n > 0:
		return nil // An error that came with data recurs on the next read.
	case err == nil:
		return io.ErrNoProgress
	case err == io.EOF:
		return io.ErrUnexpectedEOF
	}
	return err
}
