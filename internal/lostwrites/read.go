package lostwrites

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// Write is one command of a file. An MSET is read as a transaction with a SET for each key.
type Write struct {
	// Number is the position of the write in the file, starting at 1. Transaction is the Number of
	// the first write of its transaction.
	Number, Transaction int
	Database            int
	// Args starts with the command name in upper case.
	Args []string
}

// String formats the command on one short line.
func (w Write) String() string { return FormatArgs(w.Args) }

// FormatArgs formats keys or values on one line. It shortens long items and long lists.
func FormatArgs(words []string) string {
	const most, width = 12, 80
	var out []string
	for _, word := range words[:min(len(words), most)] {
		out = append(out, Quote(text.Shorten(word, width)))
	}
	if len(words) > most {
		out = append(out, fmt.Sprintf("... (%d more)", len(words)-most))
	}
	return strings.Join(out, " ")
}

// Quote returns a key or value as one printable word, in quotes if necessary.
func Quote(s string) string {
	if s == "" || !utf8.ValidString(s) ||
		strings.ContainsFunc(s, func(r rune) bool { return r == ' ' || r == '"' || !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// Read parses the writes in a lost-writes file, and splits each MSET into one SET per key. SELECT,
// MULTI and EXEC are not returned, but determine the Database and Transaction of each write. first
// overrides the database in which the file starts, unless it is -1. A truncated command or
// transaction is an error.
func Read(path string, first int) ([]Write, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	data = bytes.TrimPrefix(data, []byte(ExpiriesHeader))
	var out []Write
	database, transaction, multi := max(first, 0), 0, false
	for rest := data; len(rest) > 0 || multi; {
		at := len(data) - len(rest)
		var args []string
		if args, rest, err = parseCommand(rest); err == nil && args[0] == "SELECT" && (at > 0 || first < 0) {
			database, err = strconv.Atoi(strings.Join(args[1:], " "))
		}
		if err != nil {
			return nil, fmt.Errorf("%s is corrupt or is not a lost-writes file: at byte %d: %w", path, at, err)
		}
		if !multi {
			transaction = len(out) + 1
		}
		switch args[0] {
		case "SELECT":
		case "MULTI", "EXEC":
			multi = args[0] == "MULTI"
		case "MSET":
			for pair := range slices.Chunk(args[1:], 2) {
				out = append(out, Write{len(out) + 1, transaction, database, append([]string{"SET"}, pair...)})
			}
		default:
			out = append(out, Write{len(out) + 1, transaction, database, args})
		}
	}
	return out, nil
}

// readFile returns the content of a lost-writes file, which has no size limit. It refuses another kind of file
// from its first bytes.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // The file was only read.
	in := bufio.NewReader(f)
	start, _ := in.Peek(1) // ReadAll reports any error.
	if len(start) > 0 && start[0] != '*' {
		return nil, fmt.Errorf("%s is corrupt or is not a lost-writes file: at byte 0: %w", path, errNoCommand)
	}
	return io.ReadAll(in)
}

var (
	errNoCommand = errors.New("expected a complete command")
	lineEnd      = []byte("\r\n")
)

// parseCommand parses one RESP array of bulk strings, and returns it with the command name in upper
// case, followed by the remaining input.
func parseCommand(in []byte) (args []string, rest []byte, err error) {
	n, rest := parseHeader(in, "*")
	if n < 1 {
		return nil, nil, errNoCommand
	}
	for range n {
		size, value := parseHeader(rest, "$")
		if size < 0 || size > len(value) || !bytes.HasPrefix(value[size:], lineEnd) {
			return nil, nil, errNoCommand
		}
		args, rest = append(args, string(value[:size])), value[size+len(lineEnd):]
	}
	args[0] = strings.ToUpper(args[0])
	return args, rest, nil
}

// parseHeader parses an array or bulk string header of the given kind. For any other line, n is
// negative.
func parseHeader(in []byte, kind string) (n int, rest []byte) {
	line, rest, _ := bytes.Cut(in, lineEnd)
	digits, is := strings.CutPrefix(string(line), kind)
	n, err := strconv.Atoi(digits)
	if !is || err != nil {
		return -1, nil
	}
	return n, rest
}
