// Package logging writes the log of sentineld to a file or to standard error.
package logging

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/raftsentinel/raftsentinel/internal/conf"
)

// Sink takes the log: into a file that can be opened anew after it was moved away, or to stderr. The end of it stays in
// memory, for bug reports.
type Sink struct {
	stderr io.Writer
	mu     sync.Mutex
	file   *os.File // nil: stderr
	tail   []byte
}

// tailSize is how much of the log is kept in memory at least, in bytes; at most it is twice as much.
const tailSize = 128 << 10

// Open opens the log at a path, "" being stderr.
func Open(stderr io.Writer, path string) (*Sink, error) {
	l := &Sink{stderr: stderr}
	f, err := OpenFile(path)
	l.file = f
	return l, err
}

// OpenFile opens a log file; "" is none.
func OpenFile(path string) (*os.File, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return nil, fmt.Errorf("logfile: %w", err)
	}
	return f, nil
}

// SetFile goes on in another file, nil being stderr.
func (l *Sink) SetFile(f *os.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		_ = l.file.Close()
	}
	l.file = f
}

func (l *Sink) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendTail(p)
	if l.file == nil {
		return l.stderr.Write(p)
	}
	return l.file.Write(p)
}

func (l *Sink) appendTail(p []byte) {
	p = p[max(0, len(p)-tailSize):]
	if len(l.tail)+len(p) > 2*tailSize {
		l.tail = append(l.tail[:0], l.tail[len(l.tail)-tailSize:]...)
	}
	l.tail = append(l.tail, p...)
}

// WriteTail writes the end of the log, in whole lines.
func (l *Sink) WriteTail(w io.Writer) error {
	l.mu.Lock()
	text := bytes.Clone(l.tail)
	l.mu.Unlock()
	if len(text) >= tailSize { // it may begin in the middle of a line
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	_, err := w.Write(text)
	return err
}

// Close closes the file.
func (l *Sink) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

func NewLogger(w io.Writer, c *conf.Config, level slog.Leveler) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if c.LogFormat == conf.FormatJSON {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// Level maps Redis's log levels. Verbose lies between slog's debug and info.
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
