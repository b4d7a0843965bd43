// Package operation follows failovers and switchovers by their operation ID, through any node.
package operation

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/ctl/console"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/ctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// lateBy is how long after its bound a failover may take to be closed.
const Grace = 5 * time.Second

// unreachableGrace is how long a failover may wait for nothing but what is down before it is reported as done.
const unreachableGrace = time.Second

// Tracker follows operations, and prints their progress.
type Tracker struct {
	Session *session.Session
	Console *console.Console
	// Brief suppresses the individual steps of an operation.
	Brief bool
}

// newOperation names an operation as the cluster names its own: 32 hexadecimal digits.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	return hex.EncodeToString(b[:])
}

// awaitEnd follows an operation that was just begun. Whatever keeps its end from being heard leaves the outcome unknown.
func (t *Tracker) AwaitEnd(ctx context.Context, f *sentinelv1.Failover, limit time.Duration) (*sentinelv1.Failover, error) {
	last, err := t.Follow(ctx, f.GetOperationId(), &sentinelv1.WatchOperationResponse{Failover: f}, limit)
	if _, known := errors.AsType[*exit.Error](err); err != nil && !known && ctx.Err() == nil {
		err = exit.With(exit.Unknown, errors.New(exit.Message(err)))
	}
	return last.GetFailover(), err
}

// follow prints the steps of an operation, of which first is the first answer, if any, until it is closed or only waits for what cannot be
// reached. One whose master was not switched within the limit is given up, and one that was is returned as it is then; 0 is no limit. Without an answer at all it waits no longer than a request.
func (t *Tracker) Follow(ctx context.Context, id string, first *sentinelv1.WatchOperationResponse, limit time.Duration) (*sentinelv1.WatchOperationResponse, error) {
	c, err := t.Session.Client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var pump sync.WaitGroup
	defer pump.Wait()
	defer cancel()
	updates := make(chan operationUpdate)
	pump.Go(func() {
		for m, err := range c.WatchOperation(ctx, id) {
			select {
			case updates <- operationUpdate{m, err}:
			case <-ctx.Done():
				return
			}
		}
	})
	answered, late := time.After(t.Session.Settings.Timeout), (<-chan time.Time)(nil)
	if limit > 0 {
		late = time.After(limit)
	}
	p := stepPrinter{tracker: t}
	for last := first; ; {
		if last != nil {
			answered = nil
			if p.print(ctx, last.GetFailover()) {
				return last, nil
			}
		}
		select {
		case r := <-updates:
			if r.err != nil {
				return nil, preferContextCause(ctx, r.err)
			}
			last = r.response
		case <-p.recheckTimer():
		case <-answered:
			return nil, context.DeadlineExceeded
		case <-late:
			if last.GetFailover().GetSwitched() {
				t.Console.Progressf("some replicas do not replicate from the new master yet")
				return last, nil
			}
			return nil, errStillOpen
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// operationUpdate is what a watch yields.
type operationUpdate struct {
	response *sentinelv1.WatchOperationResponse
	err      error
}

var errStillOpen = exit.With(exit.Unknown, errors.New("the failover is still in progress"))

// preferContextCause is the caller's own end, where that is why a watch has ended.
func preferContextCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// howItEnded is how an operation ended, as an exit code.
func Outcome(f *sentinelv1.Failover) error {
	planned := f.GetKind() == sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED
	switch {
	case f.GetSwitched():
		return nil
	case planned && f.GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED:
		return exit.With(exit.Refused, fmt.Errorf("rolled back, nothing was changed: %s", f.GetEndReason()))
	case planned:
		return exit.Failedf("the switchover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()), f.GetEndReason())
	}
	return exit.Failedf("the failover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()), f.GetEndReason())
}

// ordered prints how to ask for an operation whose end is not known.
func (t *Tracker) ReportID(ctx context.Context, err error, id string) error {
	switch exit.Code(err, true, ctx.Err() != nil) {
	case exit.Unknown, exit.Interrupted:
		t.Console.Noticef("the operation ID is %s; to check the outcome, run: sentinelctl operation %s", id, text.Args(id, "--wait"))
	}
	return err
}
