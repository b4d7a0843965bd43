// Package console is the input and output of a sentinelctl command: results on stdout as tables or
// JSON, notices on stderr, and prompts and secrets on stdin.
package console

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
)

// Console holds the standard streams of one command, and its output format.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	// IsTerminal reports whether a stream is a terminal.
	IsTerminal func(stream any) bool
	// JSON selects JSON documents instead of tables on Out.
	JSON bool
	// Endpoints and HasPassword describe the connection, for the hints of [Console.Describe].
	Endpoints   []string
	HasPassword bool

	// status is nil unless [Console.StartStatusLine] has found a terminal.
	status *terminal.StatusLine
	// unwrappedOut is the original Out, if the status line has wrapped it.
	unwrappedOut io.Writer
	// exitGuard is held for reading while the command has changes to undo. cleanup describes the latest.
	exitGuard sync.RWMutex
	cleanup   atomic.Value
	// strayTextHints has a hint for each password file with stray text, by path.
	strayTextHints sync.Map
}

// Noticef writes a message to stderr, prefixed with the program name. Unprintable characters are
// made safe for a terminal.
func (c *Console) Noticef(format string, args ...any) {
	for line := range strings.SplitSeq("sentinelctl: "+fmt.Sprintf(format, args...), "\n") {
		_, _ = fmt.Fprintln(c.Err, render.Printable(line))
	}
}

// Progressf writes an indented progress line to stderr.
func (c *Console) Progressf(format string, args ...any) {
	_, _ = fmt.Fprintf(c.Err, "  %s\n", render.Printable(fmt.Sprintf(format, args...)))
}

// Linef writes a line to stdout, regardless of the output format.
func (c *Console) Linef(format string, args ...any) { _, _ = fmt.Fprintf(c.Out, format+"\n", args...) }

// NoteLocalState notes on stderr that the output shows one node's local copy of the cluster state.
// A negative ageMs means that the node has had no contact with a leader since it started.
func (c *Console) NoteLocalState(ageMs int64) {
	if ageMs < 0 {
		c.Noticef("showing the node's local state; the node has had no contact with a leader since it started")
		return
	}
	c.Noticef("showing the node's local state, which is %d ms old", ageMs)
}

// Describe returns the message of a non-nil error with a hint, if one applies: the endpoints after
// a timeout, or the authentication flags if authentication failed and no password was given.
func (c *Console) Describe(err error) string {
	text := exit.Message(err)
	switch {
	case exit.IsTimeout(err):
		text += "; endpoints: " + strings.Join(c.Endpoints, ", ")
	case status.Code(err) == codes.Unauthenticated && !c.HasPassword:
		text += "; authenticate with --password-file FILE and --user NAME"
	}
	return text
}
