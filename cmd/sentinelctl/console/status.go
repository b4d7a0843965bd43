package console

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
)

// StartStatusLine shows a line on stderr whenever the command is silent for more than a second, until stop
// is called. It does nothing unless stderr is a terminal. It replaces the streams of c, so it must be
// called before they are used.
func (c *Console) StartStatusLine(ctx context.Context) (stop func()) {
	if !c.IsTerminal(c.Err) || os.Getenv("TERM") == "dumb" {
		return func() {}
	}
	c.status = terminal.NewStatusLine(c.Err)
	c.In = c.status.Reader(c.In, c.IsTerminal(c.In))
	c.unwrappedOut = c.Out
	c.Out, c.Err = c.status.Writer(c.Out, c.IsTerminal(c.Out)), c.status.Writer(c.Err, true)
	// The line outlasts an interruption, because the command may still have to undo its changes.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var drawing sync.WaitGroup
	drawing.Go(func() { c.status.Run(ctx) })
	return func() {
		cancel()
		drawing.Wait()
	}
}

// SetActivity describes in the status line what the command is doing, until its next output.
func (c *Console) SetActivity(format string, args ...any) {
	if c.status != nil {
		c.status.Set(render.Printable(fmt.Sprintf(format, args...)))
	}
}
