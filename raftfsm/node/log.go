package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// raftLog adapts hashicorp/raft's logging to a slog.Logger. Raft logs every election and every
// failed heartbeat indefinitely, and this package logs the important events itself. Each of Raft's
// messages is therefore lowered by one level, and those that remain visible at the default level
// appear at most once a minute per peer.
type raftLog struct {
	hclog.Logger // a null logger for the methods that Raft does not call
	log          *slog.Logger
	sparse       *sparselog.Logger
}

func newRaftLog(log *slog.Logger) hclog.Logger {
	log = log.With("component", "raft")
	return raftLog{hclog.NewNullLogger(), log, sparselog.New(log)}
}

// routineMessages are the messages that Raft logs whenever a cluster forms, or a node joins, stops
// or is killed.
var routineMessages = map[string]bool{
	"appendEntries rejected, sending older logs": true,
	"failed to get previous log":                 true,
	"failed to decode incoming command":          true,
	"failed to flush response":                   true,
	"failed to contact":                          true, // the failed heartbeat is logged separately
}

// isRoutine reports whether a message of Raft is expected in normal operation, and should be logged
// at debug level.
func isRoutine(msg string, args []any) bool {
	if routineMessages[msg] {
		return true
	}
	for _, a := range args {
		err, ok := a.(error)
		if ok && (strings.Contains(err.Error(), link.ErrNoState.Error()) || errors.Is(err, net.ErrClosed) ||
			errors.Is(err, context.Canceled)) {
			return true // this node is stopping, or the other node was just admitted
		}
	}
	return false
}

// slogLevel returns the slog level that is one step below Raft's level, but not below debug.
func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	case hclog.NoLevel, hclog.Trace, hclog.Debug, hclog.Info, hclog.Off:
	}
	return slog.LevelDebug
}

// Log implements hclog.Logger. It lowers the level, converts the attribute keys to snake_case, and
// rate-limits the messages above debug level.
func (l raftLog) Log(level hclog.Level, msg string, args ...any) {
	at := slogLevel(level)
	if isRoutine(msg, args) {
		at = slog.LevelDebug
	}
	if !l.log.Enabled(context.Background(), at) {
		return
	}
	out, key := make([]any, len(args)), msg
	for i, a := range args {
		out[i] = a
		switch a := a.(type) {
		case string:
			if i%2 == 0 {
				out[i] = snakeCase.Replace(a)
			}
		case hclog.Format:
			out[i] = formatArgs(a)
		case raft.Server:
			out[i] = string(a.ID) + " at " + string(a.Address)
		}
		if i%2 == 1 && peerKeys[out[i-1]] {
			key += fmt.Sprint(" ", out[i])
		}
	}
	if at < slog.LevelInfo {
		l.log.Log(context.Background(), at, msg, out...)
		return
	}
	l.sparse.Log(at, key, msg, out...)
}

// peerKeys are the attribute keys that identify the node that a Raft message is about.
var peerKeys = map[any]bool{"peer": true, "target": true, "server_id": true}

var snakeCase = strings.NewReplacer("-", "_", " ", "_")

// formatArgs returns the value to log for an hclog.Format. If there is exactly one argument, it
// drops the format string. Otherwise it returns the format string and the arguments as a list.
func formatArgs(f hclog.Format) any {
	if len(f) == 2 {
		return f[1]
	}
	return []any(f)
}

func (l raftLog) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l raftLog) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l raftLog) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l raftLog) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l raftLog) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

// With implements hclog.Logger.
func (l raftLog) With(args ...any) hclog.Logger {
	return raftLog{l.Logger, l.log.With(args...), l.sparse}
}
