package redisconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
)

// errScanReply quotes no part of the reply, which may contain key names.
var errScanReply = fmt.Errorf("%w: invalid reply to SCAN", errProtocol)

// Databases returns the numbers of the databases that have keys, including expired ones.
func (c *Conn) Databases(ctx context.Context) ([]int, error) {
	reply, err := singleReply(c.exchange(ctx, maxLargeReply, []string{"INFO", "keyspace"}))
	if err != nil {
		return nil, err
	}
	text, _ := reply.(string)
	var all []int
	for name := range detector.InfoFields(text) {
		number, found := strings.CutPrefix(name, "db")
		if n, err := strconv.Atoi(number); found && err == nil {
			all = append(all, n)
		}
	}
	return all, nil
}

// Select changes the database of the connection.
func (c *Conn) Select(ctx context.Context, database int) error {
	_, err := c.Do(ctx, "SELECT", strconv.Itoa(database))
	return err
}

// ScanCount sends one SCAN, and returns the next cursor and the number of keys in the reply. SCAN skips
// expired keys, also on a replica. The key names are discarded as they arrive, so their size does not
// matter. If the instance rejects the command, the error is a [ReplyError].
func (c *Conn) ScanCount(ctx context.Context, cursor uint64, batch int) (next uint64, keys int64, err error) {
	return c.countScanned(ctx, "SCAN", strconv.FormatUint(cursor, 10), "COUNT", strconv.Itoa(batch))
}

// ScanFieldCount is [Conn.ScanCount] for the fields of a hash. It needs Redis 7.4 or Valkey 8.0.
func (c *Conn) ScanFieldCount(
	ctx context.Context,
	key string,
	cursor uint64,
	batch int,
) (next uint64, fields int64, err error) {
	return c.countScanned(ctx, "HSCAN", key, strconv.FormatUint(cursor, 10), "COUNT", strconv.Itoa(batch), "NOVALUES")
}

// ScanNames sends one SCAN with the given further options, and returns the next cursor and the key names.
func (c *Conn) ScanNames(
	ctx context.Context,
	cursor uint64,
	batch int,
	options ...string,
) (next uint64, names []string, err error) {
	command := append([]string{"SCAN", strconv.FormatUint(cursor, 10), "COUNT", strconv.Itoa(batch)}, options...)
	reply, err := singleReply(c.exchange(ctx, maxLargeReply, command))
	if err != nil {
		return 0, nil, err
	}
	parts, _ := reply.([]any)
	if len(parts) != 2 {
		return 0, nil, errScanReply
	}
	text, _ := parts[0].(string)
	keys, isList := parts[1].([]any)
	if next, err = strconv.ParseUint(text, 10, 64); err != nil || !isList {
		return 0, nil, errScanReply
	}
	for _, key := range keys {
		name, isName := key.(string)
		if !isName {
			return 0, nil, errScanReply
		}
		names = append(names, name)
	}
	return next, names, nil
}

// countScanned sends a command of the SCAN family, and returns the next cursor and the number of names in the reply.
func (c *Conn) countScanned(ctx context.Context, command ...string) (next uint64, names int64, err error) {
	var refused error
	err = c.roundTrip(ctx, maxReply, func() (err error) {
		in := bufio.NewReaderSize(c.in.src, infoBuffer)
		next, names, err = readScanReply(in, c.rename)
		if _, is := errors.AsType[ReplyError](err); is {
			refused, err = err, nil
		}
		if err == nil && in.Buffered() > 0 {
			return errUnsolicited
		}
		return err
	}, command)
	if err != nil {
		return 0, 0, err
	}
	return next, names, refused
}

// readScanReply reads a reply to SCAN, and returns its cursor and its number of keys.
func readScanReply(in *bufio.Reader, rename map[string]string) (cursor uint64, keys int64, err error) {
	if first, _ := in.Peek(1); string(first) == "-" {
		text, err := readScanLine(in, "-")
		if err != nil {
			return 0, 0, err
		}
		return 0, 0, newReplyError(rename, text)
	}
	// The reply starts with the length of the array, the length of the cursor, the cursor and the key count.
	var header [4]uint64
	for i, prefix := range []string{"*", "$", "", "*"} {
		if header[i], err = readScanNumber(in, prefix); err != nil {
			return 0, 0, err
		}
	}
	if header[0] != 2 || header[3] > math.MaxInt32 {
		return 0, 0, errScanReply
	}
	for range header[3] {
		if err := skipKeyName(in); err != nil {
			return 0, 0, err
		}
	}
	return header[2], int64(header[3]), nil
}

// skipKeyName discards one bulk string.
func skipKeyName(in *bufio.Reader) error {
	size, err := readScanNumber(in, "$")
	if err != nil {
		return err
	}
	if size > math.MaxInt32 {
		return errScanReply
	}
	if _, err := in.Discard(int(size)); err != nil {
		return err
	}
	rest, err := readScanLine(in, "")
	if rest != "" {
		return errScanReply
	}
	return err
}

// readScanNumber reads a line that consists of the prefix and a number.
func readScanNumber(in *bufio.Reader, prefix string) (uint64, error) {
	text, err := readScanLine(in, prefix)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, errScanReply
	}
	return n, nil
}

// readScanLine reads a line that starts with the prefix, and returns the rest without its CRLF.
func readScanLine(in *bufio.Reader, prefix string) (string, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return "", err
	}
	text, hasPrefix := strings.CutPrefix(string(line), prefix)
	text, hasEnd := strings.CutSuffix(text, "\r\n")
	if !hasPrefix || !hasEnd {
		return "", errScanReply
	}
	return text, nil
}
