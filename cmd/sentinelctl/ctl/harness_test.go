package ctl

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// result is the exit code and output of a command.
type result struct {
	status         int
	stdout, stderr string
}

// ctl runs one command line against a node, ignoring the user's own configuration.
func ctl(ctx context.Context, t *testing.T, endpoints string, stdin io.Reader, args ...string) result {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SENTINELCTL_ENDPOINTS", endpoints)
	var stdout, stderr bytes.Buffer
	if stdin == nil {
		stdin = strings.NewReader("")
	}
	code := Run(ctx, args, stdin, &stdout, &stderr)
	return result{code, stdout.String(), stderr.String()}
}

// memoryEndpoint is the name of a node that is served in memory.
const memoryEndpoint = "node:26479"

// memoryApp returns the program with an in-memory connection to a node. Unlike a socket, such a
// connection works in the virtual time of testing/synctest, in which a timeout expires only after
// the node has done all that it can.
func memoryApp(t *testing.T, node services) *app {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SENTINELCTL_ENDPOINTS", memoryEndpoint)
	l := bufconn.Listen(1 << 16)
	serveOn(t, l, node)
	a := newApp(strings.NewReader(""), nil, nil)
	a.session.Settings.DialOptions = []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return l.DialContext(ctx)
		}),
	}
	return a
}

// execute runs one command line, like [Run], and closes the program's connection.
func execute(ctx context.Context, a *app, args ...string) result {
	var stdout, stderr bytes.Buffer
	a.console.Out, a.console.Err = &stdout, &stderr
	root := a.newRootCommand() //nolint:contextcheck // each command gets ctx from cobra
	root.SetArgs(args)
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	cmd, err := root.ExecuteContextC(ctx)
	a.session.Close()
	code := a.reportError(ctx, cmd, err)
	return result{code, stdout.String(), stderr.String()}
}

// interruptAfter returns a context that is cancelled after d, as by Ctrl-C.
func interruptAfter(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(d, cancel)
	return ctx
}
