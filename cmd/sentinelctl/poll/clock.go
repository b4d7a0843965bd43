package poll

import (
	"context"
	"time"
)

// Clock is the time in which a command waits. A simulation provides virtual time.
type Clock interface {
	Now() time.Time
	// Sleep waits for d. If ctx is done first, it returns the error of ctx.
	Sleep(ctx context.Context, d time.Duration) error
	// WithTimeout is [context.WithTimeout] in the time of this clock.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
}

// SystemClock is real time.
type SystemClock struct{}

// Now implements [Clock].
func (SystemClock) Now() time.Time { return time.Now() }

// Sleep implements [Clock].
func (SystemClock) Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// WithTimeout implements [Clock].
func (SystemClock) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}
