// Package wait polls for a condition. Tests use it in place of sleeping, in real time and in the
// virtual time of testing/synctest.
package wait

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

const (
	defaultLimit    = 30 * time.Second
	defaultInterval = 10 * time.Millisecond
)

var errFalse = errors.New("the condition is false")

// Poller repeats a check until it succeeds. The zero value checks every 10 ms for up to 30 s.
type Poller struct {
	// Limit is the total time to wait.
	Limit time.Duration
	// Interval is the pause between two checks.
	Interval time.Duration
	// MaxInterval lets the pause grow after a slow check, up to this duration, so that polling does
	// not take the CPU from the processes that it waits for. Zero means a constant pause.
	MaxInterval time.Duration
	// CheckLimit is the deadline of a single check, so that one call to a frozen process does not
	// use up Limit. Zero means no deadline other than Limit.
	CheckLimit time.Duration
}

// Within returns a copy of the poller with another limit.
func (p Poller) Within(limit time.Duration) Poller {
	p.Limit = limit
	return p
}

// Until calls check until it returns nil. If the limit passes or ctx is cancelled first, Until
// returns the error of the last check that ran to completion.
func (p Poller) Until(ctx context.Context, check func(context.Context) error) error {
	limit := cmp.Or(p.Limit, defaultLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not within %v", limit))
	defer cancel()
	var last error
	for {
		began := time.Now()
		err := p.once(ctx, check)
		if err == nil {
			return nil
		}
		// A check that the deadline interrupted only reports "deadline exceeded", which explains
		// nothing.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), last)
		case <-time.After(p.pause(time.Since(began))):
		}
	}
}

// pause returns the time to wait after a check that took the given time.
func (p Poller) pause(took time.Duration) time.Duration {
	const idleRatio = 10
	return max(cmp.Or(p.Interval, defaultInterval), min(idleRatio*took, p.MaxInterval))
}

func (p Poller) once(ctx context.Context, check func(context.Context) error) error {
	if p.CheckLimit == 0 {
		return check(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, p.CheckLimit)
	defer cancel()
	return check(ctx)
}

// For calls check until it returns nil, and fails the test if the limit passes first. What
// describes the expected state.
func (p Poller) For(t testing.TB, what string, check func(context.Context) error) {
	t.Helper()
	if err := p.Until(t.Context(), check); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// True calls condition until it returns true, and fails the test if the limit passes first.
func (p Poller) True(t testing.TB, what string, condition func() bool) {
	t.Helper()
	p.For(t, what, func(context.Context) error {
		if !condition() {
			return errFalse
		}
		return nil
	})
}

// For is [Poller.For] with the default limit and interval.
func For(t testing.TB, what string, check func(context.Context) error) {
	t.Helper()
	Poller{}.For(t, what, check)
}

// True is [Poller.True] with the default limit and interval.
func True(t testing.TB, what string, condition func() bool) {
	t.Helper()
	Poller{}.True(t, what, condition)
}

// Sleep pauses for d, or until ctx is cancelled. It paces a loop or keeps a fault in place; to wait
// for a result, poll.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
