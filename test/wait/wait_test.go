package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

var errNotYet = errors.New("not yet")

func TestUntilReturnsAtTheFirstSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, calls := time.Now(), 0
		Poller{Interval: time.Second}.True(t, "three calls", func() bool {
			calls++
			return calls == 3
		})
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("took %v, want 2s", took)
		}
	})
}

func TestUntilReportsTheLastCompletedCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := Poller{Limit: time.Minute}.Until(t.Context(), func(ctx context.Context) error {
			if calls++; calls == 1 {
				return errNotYet
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, errNotYet) || err.Error() != "not within 1m0s: not yet" {
			t.Errorf("got %v", err)
		}
	})
}

func TestCheckLimitInterruptsAHungCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		Poller{CheckLimit: time.Second}.For(t, "the second check", func(ctx context.Context) error {
			if calls++; calls == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		})
	})
}
