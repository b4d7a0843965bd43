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

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Grace is how long a command keeps following an operation after the operation's own time limit.
const Grace = 5 * time.Second

// unreachableGrace is how long a failover may wait only for unreachable instances before it is
// reported as done.
const unreachableGrace = time.Second

// Tracker follows operations, and prints their progress.
type Tracker struct {
	Session *session.Session
	Console *console.Console
	// Brief suppresses the individual steps of an operation.
	Brief bool
}

// NewID returns a random operation ID in the cluster's format: 32 hexadecimal digits.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // It never fails.
	return hex.EncodeToString(b[:])
}

// AwaitEnd follows an operation that has just started, and returns its last record, which may still
// be open after the switch; see [Tracker.Follow]. Any failure to observe its end, except an
// interrupt, is reported as an unknown outcome. A nil error does not mean that the operation
// succeeded; see [Outcome].
func (t *Tracker) AwaitEnd(
	ctx context.Context,
	f *sentinelv1.Failover,
	limit time.Duration,
) (*sentinelv1.Failover, error) {
	last, err := t.Follow(ctx, f.GetOperationId(), &sentinelv1.WatchOperationResponse{Failover: f}, limit)
	if _, known := errors.AsType[*exit.Error](err); err != nil && !known && ctx.Err() == nil {
		err = exit.With(exit.Unknown, errors.New(exit.Message(err)))
	}
	return last.GetFailover(), err
}

// Follow prints the steps of an operation until it finishes or waits only for unreachable
// instances, and returns the last response. first is the initial record, if the caller has one.
// Without it, the first response must arrive within the request timeout.
//
// When limit expires, Follow returns the last response if the master has been switched, and an
// error otherwise. A limit of 0 means no limit.
func (t *Tracker) Follow(
	ctx context.Context,
	id string,
	first *sentinelv1.WatchOperationResponse,
	limit time.Duration,
) (*sentinelv1.WatchOperationResponse, error) {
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

// operationUpdate is one result from the watch of an operation.
type operationUpdate struct {
	response *sentinelv1.WatchOperationResponse
	err      error
}

var errStillOpen = exit.With(exit.Unknown, errors.New("the failover is still in progress"))

// preferContextCause returns the cause of ctx if ctx is done, and err otherwise.
func preferContextCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// Outcome returns nil if an operation switched the master, and otherwise an error with the right
// exit code. A switchover that was rolled back leaves the master in place, so it counts as a refusal.
func Outcome(f *sentinelv1.Failover) error {
	planned := f.GetKind() == sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED
	switch {
	case f.GetSwitched():
		return nil
	case planned && f.GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED:
		return exit.With(exit.Refused, fmt.Errorf("rolled back, the master has not changed: %s", f.GetEndReason()))
	case planned:
		return exit.Failedf("the switchover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()),
			f.GetEndReason())
	}
	return exit.Failedf("the failover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()),
		f.GetEndReason())
}

// ReportID prints the command that looks up the operation id, if err leaves the outcome unknown or
// is an interrupt. It returns err.
func (t *Tracker) ReportID(ctx context.Context, err error, id string) error {
	code := exit.Code(err, true, ctx.Err() != nil)
	if err != nil && (!exit.IsDefiniteFailure(code) || t.Session.HasUnconfirmedChange()) {
		t.Console.Noticef("the operation ID is %s; to check the outcome, run: sentinelctl operation %s", id,
			text.Args(id, "--wait"))
	}
	return err
}
