// Package poll repeats a check until a condition in the cluster is met.
package poll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// Interval is the pause between two checks of a condition.
const Interval = 50 * time.Millisecond

// notYetError describes a condition that is not met yet.
type notYetError string

func (e notYetError) Error() string { return string(e) }

// NotYet returns an error that makes [Until] try again. It describes the unmet condition.
func NotYet(format string, args ...any) error { return notYetError(fmt.Sprintf(format, args...)) }

// Until calls ask every [Interval] while ask returns [NotYet], times out, or finds no node or no
// leader. It returns the first other result, including nil. ask is called at least once.
//
// If ctx expires, Until returns the last NotYet error as a failed check, or else the last error. If
// ctx is cancelled, it returns [context.Canceled].
func Until(ctx context.Context, ask func() error) error { return UntilOn(ctx, SystemClock{}, ask) }

// UntilOn is [Until] in the time of the given clock.
func UntilOn(ctx context.Context, clock Clock, ask func() error) error {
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
		switch done := clock.Sleep(ctx, Interval); {
		case errors.Is(done, context.Canceled): // The last error would wrongly report a timeout.
			return done
		case done != nil:
			return cmp.Or(last, err)
		}
	}
}
