// Package poll repeats a check until a condition in the cluster is met.
package poll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
)

// Interval is the pause between two checks of a condition.
const Interval = 50 * time.Millisecond

// notYetError says what is still waited for.
type notYetError string

func (e notYetError) Error() string { return string(e) }

func NotYet(format string, args ...any) error { return notYetError(fmt.Sprintf(format, args...)) }

// await asks again and again while the answer is [notYet], or no leader is there. When the time of ctx is over, the last answer is the error.
func Until(ctx context.Context, ask func() error) error {
	var last error
	for {
		err := ask()
		_, waits := errors.AsType[notYetError](err)
		_, unanswered := errors.AsType[*client.NoNodeError](err)
		if !waits && !unanswered && !exit.IsNoLeader(err) && !exit.IsTimeout(err) {
			return err
		}
		if waits {
			last = exit.Checkf("%w", err)
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) { // the last answer would say that the time was over
				return ctx.Err()
			}
			return cmp.Or(last, err)
		case <-time.After(Interval):
		}
	}
}
