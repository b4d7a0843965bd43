// Package logging writes the log of sentineld to a file or to standard error.
package logging

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/private"
)

// Sink writes the log to a file or to standard error. If the file is rotated, the next line
// goes to the file that is then at its path. A Sink also keeps the end of the log in memory for bug
// reports. It is safe for concurrent use.
type Sink struct {
	stderr io.Writer
	mu     sync.Mutex
	file   *os.File // nil if the log goes to stderr
	tail   []byte
	// stuck is set while the log continues in a rotated file, because the new file cannot be opened.
	stuck bool
}

// tailSize is the minimum number of log bytes that are kept in memory. The maximum is twice that.
const tailSize = 128 << 10

// Open returns a Sink that appends to the file at path, or writes to stderr if path is empty.
func Open(stderr io.Writer, path string) (*Sink, error) {
	l := &Sink{stderr: stderr}
	f, err := OpenFile(path)
	l.file = f
	return l, err
}

// OpenFile opens a log file for appending. It returns a nil file if path is empty. The file becomes private,
// unless an operator has given it to another group, for example for a log collector.
func OpenFile(path string) (*os.File, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("logfile: %w", err)
	}
	_ = restrict(f) // A file that belongs to another user must not prevent the start.
	return f, nil
}

// restrict removes the permissions of other users from a log file, and those of the process's own group.
func restrict(f *os.File) error {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Gid) != os.Getegid() {
		return f.Chmod(info.Mode() &^ 0o007)
	}
	return private.Output(f)
}

// Reopen continues the log in the file that is now at path, so that the old file can be rotated. If
// that fails, it logs the error and keeps the old file. It does nothing if path is empty.
func (l *Sink) Reopen(path string, log *slog.Logger) {
	if path == "" {
		return
	}
	f, err := OpenFile(path)
	if err != nil {
		log.Error("failed to reopen the log file", "error", err)
		return
	}
	l.SetFile(f)
}

// SetFile closes the current file and continues the log in f, or on standard error if f is nil.
func (l *Sink) SetFile(f *os.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		_ = l.file.Close()
	}
	l.file = f
}

// Write implements [io.Writer]. It also keeps p in the in-memory tail.
func (l *Sink) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendTail(p)
	if l.file == nil {
		return l.stderr.Write(p)
	}
	l.followPath()
	return l.file.Write(p)
}

// followPath reopens the log file if it was renamed or deleted. Redis opens its log for every line, so
// rotation rules for Redis Sentinel send no signal. The caller must hold mu.
func (l *Sink) followPath() {
	open, err := l.file.Stat()
	if err != nil { // The Sink is closed.
		return
	}
	if current, err := os.Stat(l.file.Name()); err == nil && os.SameFile(open, current) {
		return
	}
	f, err := OpenFile(l.file.Name())
	if err == nil {
		_ = l.file.Close()
		l.file = f
	} else if !l.stuck {
		fmt.Fprintf(l.stderr, "sentineld: %v; the log continues in the rotated file\n", err)
	}
	l.stuck = err != nil
}

// appendTail adds p to the in-memory tail and drops old bytes if necessary. The caller must hold
// mu.
func (l *Sink) appendTail(p []byte) {
	p = p[max(0, len(p)-tailSize):]
	if len(l.tail)+len(p) > 2*tailSize {
		l.tail = append(l.tail[:0], l.tail[len(l.tail)-tailSize:]...)
	}
	l.tail = append(l.tail, p...)
}

// WriteTail writes the end of the log to w, starting at the beginning of a line.
func (l *Sink) WriteTail(w io.Writer) error {
	l.mu.Lock()
	text := bytes.Clone(l.tail)
	l.mu.Unlock()
	if len(text) >= tailSize { // the tail may start in the middle of a line
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	_, err := w.Write(text)
	return err
}

// Close closes the log file, if there is one.
func (l *Sink) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// NewLogger returns a logger that writes to w in the configured log-format.
func NewLogger(w io.Writer, c *config.Config, level slog.Leveler) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if c.LogFormat == config.FormatJSON {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// Level converts a Redis log level to a slog level. "verbose" lies between debug and info. "notice"
// and any unknown word give info.
func Level(word string) slog.Level {
	switch word {
	case "debug":
		return slog.LevelDebug
	case "verbose":
		return slog.LevelDebug + 2
	case "warning":
		return slog.LevelWarn
	case "nothing":
		return slog.LevelError + 100
	}
	return slog.LevelInfo
}
