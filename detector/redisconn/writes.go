package redisconn

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// Writes counts the commands that were copied from a replication stream.
type Writes struct {
	// Commands counts the commands in the main output, without SELECT, MULTI and EXEC. A deletion
	// counts once per key. Bytes is the size of that output.
	Commands, Bytes int64
	// Deletions counts the commands in the separate output for keys that were finally deleted.
	Deletions int64
	// UnknownDatabase counts the leading commands, in both outputs, whose database is unknown.
	UnknownDatabase int64
}

// maxArguments is the maximum number of arguments that a command may announce, as in Redis.
const maxArguments = 1 << 20

const unknownDB = -1

// segment is a part of a replication stream that starts at a command boundary.
type segment struct {
	data []byte
	// begin is the offset of the first byte. Commands that start before the offset from are read
	// only to learn the selected database.
	begin, from int64
	// markedDB is the database that was passed to [Conn.MarkDatabase]. singleDB is true if no other
	// database has keys.
	markedDB int
	singleDB bool
	// removed counts the keys and hash fields that the instance may have expired or evicted since begin.
	removed int64
}

// copyTo copies the writes to out in the format of redis-cli --pipe. Writes to keys that were
// finally deleted go to deletions instead: an expired or evicted key produces the same DEL as a
// client does, and the key may have been created again on the new master. A transaction is copied
// completely or not at all. Commands that write no data, such as PING, REPLCONF and PUBLISH, are
// omitted. If the writes are only expiries and evictions, the outputs begin with [lostwrites.ExpiriesHeader].
//
// It returns an error if the stream is malformed, ends inside a command or transaction, or cannot
// be written out. All complete commands before that point are still copied.
func (p segment) copyTo(out, deletions io.Writer) (Writes, error) {
	size, db, streamErr := p.scan()
	p.data = p.data[:size]
	deleted := p.deletedKeys(db)
	main, apart := copier{out: out, selected: unknownDB}, copier{out: deletions, selected: unknownDB}
	if streamErr == nil && p.hasOnlyRemovals() {
		main.header, apart.header = lostwrites.ExpiriesHeader, lostwrites.ExpiriesHeader
	}
	var err error
	for s := p.stream(db); err == nil && s.next() == nil; {
		if keys := s.keys(p.markedDB); !s.isWriteFrom(p.from) {
		} else if s.isDeletion() {
			for _, key := range keys {
				to := &main
				if deleted[key] {
					to = &apart
				}
				to.add(s, p.markedDB, s.deletionOf(key))
			}
		} else if len(keys) == 1 && deleted[keys[0]] {
			apart.add(s, p.markedDB, s.raw)
		} else {
			main.add(s, p.markedDB, s.raw)
		}
		if !s.inMulti {
			err = errors.Join(main.flush(), apart.flush())
		}
	}
	kept := main.written
	kept.Deletions = apart.written.Commands
	kept.UnknownDatabase += apart.written.UnknownDatabase
	if err != nil {
		return kept, err
	}
	return kept, streamErr
}

// scan returns the size of the longest prefix of complete commands and transactions, and the
// database of the commands before the first SELECT. db is the marked database if no SELECT precedes
// the marker, or if no other database has keys or is selected. Otherwise db is [unknownDB]. The
// error explains why the prefix is not the whole data.
func (p segment) scan() (size, db int, err error) {
	db = unknownDB
	selected := false
	s := p.stream(unknownDB)
	for {
		if err := s.next(); err != nil {
			if selected && p.singleDB && db == unknownDB {
				db = p.markedDB
			}
			if errors.Is(err, io.EOF) && !s.inMulti {
				return size, db, nil
			}
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return size, db, fmt.Errorf("replication stream at offset %d: %w", s.at, err)
		}
		if !s.inMulti {
			size = len(p.data) - len(s.rest)
		}
		switch {
		case s.name == "SELECT":
			selected = true
			p.singleDB = p.singleDB && s.db == p.markedDB
		case !selected && s.isMarker(p.markedDB):
			db = p.markedDB
		}
	}
}

// deletedKeys returns a map that is true for the keys whose last write is a deletion. A key that a
// command wrote together with other keys is false: that command stays in the main output, so the
// key's later commands must stay there too.
func (p segment) deletedKeys(db int) map[key]bool {
	out := map[key]bool{}
	for s := p.stream(db); s.next() == nil; {
		if !s.isWriteFrom(p.from) {
			continue
		}
		keys := s.keys(p.markedDB)
		for _, k := range keys {
			deleted, known := out[k]
			switch {
			case s.isDeletion():
				out[k] = deleted || !known
			case len(keys) > 1:
				out[k] = false
			case deleted:
				delete(out, k)
			}
		}
	}
	return out
}

// stream parses the commands of a replication stream, each an array of bulk strings.
type stream struct {
	rest []byte
	// at, raw, name and args describe the current command: its offset, its encoded bytes, its name
	// in upper case and its arguments.
	at   int64
	raw  []byte
	name string
	args [][]byte
	db   int // The selected database.
	// inMulti is true inside a transaction.
	inMulti bool
}

func (p segment) stream(db int) *stream { return &stream{rest: p.data, at: p.begin, db: db} }

// next advances to the next command. It returns [io.EOF] if the stream ends at a command boundary.
func (s *stream) next() error {
	s.at += int64(len(s.raw))
	s.raw, s.args = nil, s.args[:0]
	if len(s.rest) == 0 {
		return io.EOF
	}
	n, rest, err := parseHeader(s.rest, '*')
	if err != nil {
		return err
	}
	if n < 1 || n > maxArguments {
		return fmt.Errorf("%w: a command of %d arguments", errProtocol, n)
	}
	for i := range n {
		var size int
		if size, rest, err = parseHeader(rest, '$'); err != nil {
			return err
		}
		if len(rest) < size+2 {
			return io.ErrUnexpectedEOF
		}
		text := rest[:size]
		if string(rest[size:size+2]) != "\r\n" {
			return fmt.Errorf("%w: unterminated bulk string", errProtocol)
		}
		if rest = rest[size+2:]; i == 0 {
			s.name = strings.ToUpper(string(text))
		} else {
			s.args = append(s.args, text)
		}
	}
	switch s.name {
	case "SELECT":
		db, err := strconv.ParseUint(string(bytes.Join(s.args, nil)), 10, 31)
		if err != nil {
			return fmt.Errorf("%w: SELECT %.20q", errProtocol, s.args)
		}
		s.db = int(db)
	case "MULTI", "EXEC":
		s.inMulti = s.name == "MULTI"
	}
	s.raw, s.rest = s.rest[:len(s.rest)-len(rest)], rest
	return nil
}

// parseHeader parses an array or bulk string header of the given kind, and returns the announced
// length and the remaining input.
func parseHeader(in []byte, kind byte) (n int, rest []byte, err error) {
	line, _, ended := bytes.Cut(in[:min(len(in), 32)], []byte("\r\n"))
	if !ended && len(in) < 32 {
		return 0, nil, io.ErrUnexpectedEOF
	}
	if !ended || len(line) == 0 || line[0] != kind {
		return 0, nil, fmt.Errorf("%w: %.20q where a %c is expected", errProtocol, line, kind)
	}
	long, err := strconv.ParseUint(string(line[1:]), 10, 31)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: invalid length %.20q", errProtocol, line[1:])
	}
	return int(long), in[len(line)+2:], nil
}

// isWriteFrom reports whether the current command is a write that starts at or after the offset
// from.
func (s *stream) isWriteFrom(from int64) bool {
	switch s.name {
	case "PING", "REPLCONF", "PUBLISH", "SPUBLISH", "SELECT", "MULTI", "EXEC":
		return false
	}
	return s.at >= from
}

// isMarker reports whether the current command was published from database db. That is the marker
// of [Conn.MarkDatabase] or, for database 0, any message on [helloChannel].
func (s *stream) isMarker(db int) bool {
	isHello := s.name == "PUBLISH" && len(s.args) == 2 && string(s.args[0]) == helloChannel
	return isHello && (db == 0 || string(s.args[1]) == markerMessage(db))
}

// copier writes commands out, with the SELECT, MULTI and EXEC that they need.
type copier struct {
	out     io.Writer
	header  string       // Output that precedes the first command.
	pending bytes.Buffer // Output that is buffered until the transaction ends.
	inMulti bool         // pending contains a MULTI.
	// selected is the database that is selected in the output.
	selected int
	// written counts what has been written out, and withPending also includes what is pending.
	written, withPending Writes
}

// add buffers a command from the stream. If its database is unknown, the command is replayed in
// the marked database. A replay starts in database 0, so that case needs no SELECT.
func (k *copier) add(s *stream, marked int, command []byte) {
	if k.withPending.Commands == 0 {
		k.pending.WriteString(k.header)
	}
	db := s.db
	if db == unknownDB {
		k.withPending.UnknownDatabase++
		if marked != 0 {
			db = marked
		}
	}
	if db != k.selected {
		k.pending.Write(appendCommand(nil, "SELECT", []string{strconv.Itoa(db)}))
		k.selected = db
	}
	if s.inMulti && !k.inMulti {
		k.pending.Write(appendCommand(nil, "MULTI", nil))
		k.inMulti = true
	}
	k.pending.Write(command)
	k.withPending.Commands++
}

// flush ends the open transaction, if there is one, and writes out the pending commands.
func (k *copier) flush() error {
	if k.inMulti {
		k.pending.Write(appendCommand(nil, "EXEC", nil))
		k.inMulti = false
	}
	k.withPending.Bytes += int64(k.pending.Len())
	if _, err := k.pending.WriteTo(k.out); err != nil {
		return err
	}
	k.written = k.withPending
	return nil
}
