// Package sparselog logs what happens between nodes without filling the disk: whoever can reach a port may cause lines, and a
// dead node causes them for days.
package sparselog

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	interval = time.Minute
	maxKeys  = 256
	// maxQuoted bounds what is shown of another node's text, in bytes.
	maxQuoted = 300
)

// overflowKey is the key that all share for which there is no room.
const overflowKey = "\x00"

// Logger writes lines of one key at most once a minute, with the number of those that it left out. Where there are more than 256 keys in that
// time, the later ones count as one.
type Logger struct {
	log  *slog.Logger
	mu   sync.Mutex
	last map[string]keyState
}

// keyState is when a line of a key was written last, and how many were left out since.
type keyState struct {
	at         time.Time
	suppressed int
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	return &Logger{log: log, last: map[string]keyState{}}
}

// Warn writes a warning unless a line of the same key was written within the last minute.
func (s *Logger) Warn(key, msg string, args ...any) { s.Log(slog.LevelWarn, key, msg, args...) }

// Log writes a line unless one of the same key was written within the last minute.
func (s *Logger) Log(level slog.Level, key, msg string, args ...any) {
	if !s.log.Enabled(context.Background(), level) {
		return
	}
	leftOut, due := s.allow(key, time.Now())
	if !due {
		return
	}
	if leftOut > 0 {
		args = append(slices.Clip(args), "left_out", leftOut)
	}
	s.log.Log(context.Background(), level, msg, args...)
}

func (s *Logger) allow(key string, now time.Time) (leftOut int, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.last[key]; !known && len(s.last) >= maxKeys {
		maps.DeleteFunc(s.last, func(k string, v keyState) bool { return k != overflowKey && now.Sub(v.at) >= interval })
		if len(s.last) >= maxKeys {
			key = overflowKey
		}
	}
	before, known := s.last[key]
	if known && now.Sub(before.at) < interval {
		before.suppressed++
		s.last[key] = before
		return 0, false
	}
	s.last[key] = keyState{at: now}
	return before.suppressed, true
}

// Key returns the first clause of a reason, which identifies it. What follows a colon may be times, which differ each time.
func Key(reason string) string {
	clause, _, _ := strings.Cut(reason, ": ")
	return clause
}

// Quote makes text from another node fit for a line of the log.
func Quote(s string) string { return strconv.Quote(text.Shorten(s, maxQuoted)) }
