package redisconn

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Writes says what was kept of a replication stream.
type Writes struct {
	// Commands are those that were kept, without SELECT, MULTI and EXEC. A deletion counts for each of its keys. Bytes is how much was written out.
	Commands, Bytes int64
	// Deletions are the commands that were kept apart: all to keys that were deleted in the end.
	Deletions int64
	// Unselected are the first of both whose database is not known.
	Unselected int64
}

// maxArguments bounds how many arguments a command announces, as Redis does.
const maxArguments = 1 << 20

const unknownDB = -1

// piece is a piece of a replication stream that begins with a command.
type piece struct {
	data []byte
	// begin is the offset of its first byte. Of the commands that begin before the offset from only SELECT counts.
	begin, from int64
	// marked is the database that [Conn.MarkDatabase] was given; only: no other one has keys.
	marked int
	only   bool
}

// copyTo copies the writes to out, as redis-cli --pipe takes them, and those to keys that were deleted in the end to deletions: Redis writes a DEL for each key
// that expired or was evicted, as for a client's, and the new master may have that key anew. A transaction is copied whole or not at all. Left out is what
// writes nothing: PING and REPLCONF are for replicas, PUBLISH is for those who listened then.
//
// An error is for a stream that ends within a command or a transaction, for one that is malformed, and for out. All that was whole before is copied.
func (p piece) copyTo(out, deletions io.Writer) (Writes, error) {
	size, db, streamErr := p.survey()
	p.data = p.data[:size]
	deleted := p.deleted(db)
	main, apart := copier{out: out, selected: unknownDB}, copier{out: deletions, selected: unknownDB}
	var err error
	for s := p.stream(db); err == nil && s.next() == nil; {
		if keys := s.keys(); !s.writes(p.from) {
		} else if s.deletes() {
			for _, key := range keys {
				to := &main
				if deleted[p.key(s.db, key)] {
					to = &apart
				}
				to.keep(s, p.marked, appendCommand(nil, s.name, []string{string(key)}))
			}
		} else if len(keys) == 1 && deleted[p.key(s.db, keys[0])] {
			apart.keep(s, p.marked, s.raw)
		} else {
			main.keep(s, p.marked, s.raw)
		}
		if !s.multi {
			err = errors.Join(main.flush(), apart.flush())
		}
	}
	kept := main.kept
	kept.Deletions = apart.kept.Commands
	kept.Unselected += apart.kept.Unselected
	if err != nil {
		return kept, err
	}
	return kept, streamErr
}

// survey returns the size of what is whole, and the database of the first commands: that of the mark where no SELECT stands before it, or the only one that has
// keys where no other is selected. The error says why there is not more.
func (p piece) survey() (size, db int, err error) {
	db = unknownDB
	selected := false
	s := p.stream(unknownDB)
	for {
		if err := s.next(); err != nil {
			if selected && p.only && db == unknownDB {
				db = p.marked
			}
			if errors.Is(err, io.EOF) && !s.multi {
				return size, db, nil
			}
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return size, db, fmt.Errorf("replication stream at offset %d: %w", s.at, err)
		}
		if !s.multi {
			size = len(p.data) - len(s.rest)
		}
		switch {
		case s.name == "SELECT":
			selected = true
			p.only = p.only && s.db == p.marked
		case s.name == "PUBLISH" && !selected && len(s.args) == 2 && string(s.args[0]) == helloChannel && (p.marked == 0 || string(s.args[1]) == markOf(p.marked)):
			db = p.marked
		}
	}
}

type key struct {
	db   int
	name string
}

func (p piece) key(db int, name []byte) key {
	if db == unknownDB {
		db = p.marked
	}
	return key{db, string(name)}
}

// deleted are the keys whose last write is a deletion. Those that a command wrote together with others are false: that command is not kept apart, and what
// became of them stays behind it.
func (p piece) deleted(db int) map[key]bool {
	out := map[key]bool{}
	for s := p.stream(db); s.next() == nil; {
		if !s.writes(p.from) {
			continue
		}
		keys := s.keys()
		for _, name := range keys {
			k := p.key(s.db, name)
			deleted, known := out[k]
			switch {
			case s.deletes():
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

// stream reads commands, each an array of bulk strings.
type stream struct {
	rest []byte
	// at is the offset of the last command, raw is that as it was sent, name its name in upper case.
	at   int64
	raw  []byte
	name string
	args [][]byte
	db   int // that it has selected
	// multi: a transaction is open.
	multi bool
}

func (p piece) stream(db int) *stream { return &stream{rest: p.data, at: p.begin, db: db} }

// next reads a command. [io.EOF] is for a stream that ends before it.
func (s *stream) next() error {
	s.at += int64(len(s.raw))
	s.raw, s.args = nil, s.args[:0]
	if len(s.rest) == 0 {
		return io.EOF
	}
	n, rest, err := number(s.rest, '*')
	if err != nil {
		return err
	}
	if n < 1 || n > maxArguments {
		return fmt.Errorf("%w: a command of %d arguments", errProtocol, n)
	}
	for i := range n {
		var size int
		if size, rest, err = number(rest, '$'); err != nil {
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
		s.multi = s.name == "MULTI"
	}
	s.raw, s.rest = s.rest[:len(s.rest)-len(rest)], rest
	return nil
}

// number reads a line that announces one, and returns what follows.
func number(in []byte, kind byte) (n int, rest []byte, err error) {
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

// writes reports whether the last command is a write that begins at an offset or behind it.
func (s *stream) writes(from int64) bool {
	switch s.name {
	case "PING", "REPLCONF", "PUBLISH", "SPUBLISH", "SELECT", "MULTI", "EXEC":
		return false
	}
	return s.at >= from
}

func (s *stream) deletes() bool { return s.name == "DEL" || s.name == "UNLINK" }

// keys are those that the last command may write. Of one that takes several, some arguments may be none.
func (s *stream) keys() [][]byte {
	switch s.name {
	case "MSET", "MSETNX":
		var out [][]byte
		for i := 0; i < len(s.args); i += 2 {
			out = append(out, s.args[i])
		}
		return out
	case "DEL", "UNLINK", "RENAME", "RENAMENX", "COPY", "SMOVE", "LMOVE", "RPOPLPUSH", "BITOP", "PFMERGE", "SORT", "GEORADIUS", "GEORADIUSBYMEMBER", "XGROUP",
		"EVAL", "EVALSHA", "FCALL", "JSON.MSET":
		return s.args
	}
	if strings.HasSuffix(s.name, "STORE") && s.name != "RESTORE" {
		return s.args
	}
	return s.args[:min(len(s.args), 1)]
}

// copier writes commands out, with the SELECT, MULTI and EXEC that they need.
type copier struct {
	out     io.Writer
	pending bytes.Buffer // up to the end of the transaction
	opened  bool         // it has one
	// selected is the database that the copy has selected.
	selected int
	// kept is what was written out, next that with what is pending.
	kept, next Writes
}

// keep takes a command of a stream. Where its database is not known, it is played in the marked one; whoever plays it begins in 0.
func (k *copier) keep(s *stream, marked int, command []byte) {
	db := s.db
	if db == unknownDB {
		k.next.Unselected++
		if marked != 0 {
			db = marked
		}
	}
	if db != k.selected {
		k.pending.Write(appendCommand(nil, "SELECT", []string{strconv.Itoa(db)}))
		k.selected = db
	}
	if s.multi && !k.opened {
		k.pending.Write(appendCommand(nil, "MULTI", nil))
		k.opened = true
	}
	k.pending.Write(command)
	k.next.Commands++
}

func (k *copier) flush() error {
	if k.opened {
		k.pending.Write(appendCommand(nil, "EXEC", nil))
		k.opened = false
	}
	k.next.Bytes += int64(k.pending.Len())
	if _, err := k.pending.WriteTo(k.out); err != nil {
		return err
	}
	k.kept = k.next
	return nil
}
