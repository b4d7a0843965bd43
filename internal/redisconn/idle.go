package redisconn

import (
	"context"
	"errors"
	"os"
)

// Idle reads from a connection with no outstanding command, so that a break is noticed immediately
// rather than at the next command. It always returns an error. After [context.DeadlineExceeded] or
// [context.Canceled] the connection is still usable; after any other error it is not.
func (c *Conn) Idle(ctx context.Context) error {
	what := []string{"idle"}
	if c.failed != nil {
		return c.wrapError(what, c.failed)
	}
	err := c.withContext(ctx, func() error {
		if err := c.in.begin(); err != nil {
			return err
		}
		return c.in.fill()
	})
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.Canceled):
		return err
	case err == nil:
		err = errUnsolicited
	}
	c.failed = err
	return c.wrapError(what, err)
}
