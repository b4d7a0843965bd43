package goredis

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// handshakeError wraps an error that broke a connection during the go-redis handshake. go-redis
// retries a handshake command on the same broken connection, with the usual backoff, before it
// opens a new one. This can add up to a second of outage for connections that are opened during a
// switch. handshakeError hides the properties that make go-redis treat an error as retryable, so
// the handshake fails immediately.
type handshakeError struct{ err error }

func (e *handshakeError) Error() string { return e.err.Error() }

// errorHook unwraps a handshake error for the application's command, so that the command is retried
// normally. It is the client's first hook, and go-redis also calls it for handshake commands.
type errorHook struct{ tracker *masterTracker }

func (errorHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook unwraps a command's handshake error, and explains a timeout while no master is known.
func (u errorHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return u.tracker.explainTimeout(unwrapHandshakeError(next(ctx, cmd)))
	}
}

// ProcessPipelineHook is like ProcessHook, for pipelines.
func (u errorHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return u.tracker.explainTimeout(unwrapHandshakeError(next(ctx, cmds)))
	}
}

// unwrapHandshakeError returns the cause of a handshakeError, and any other error unchanged.
func unwrapHandshakeError(err error) error {
	if u, ok := errors.AsType[*handshakeError](err); ok {
		return u.err
	}
	return err
}

// handshakeCommands lists the commands that go-redis uses to initialize a connection.
var handshakeCommands = []string{"hello", "auth", "select", "readonly", "client"}

// isHandshake reports whether a RESP request starts with a handshake command: *N CRLF $N CRLF name.
func isHandshake(b []byte) bool {
	parts := bytes.SplitN(b, []byte("\r\n"), 4)
	return len(parts) == 4 && slices.Contains(handshakeCommands, strings.ToLower(string(parts[2])))
}
