package apply

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

const (
	// leaderWait is how long after the last successful change the cluster may be unavailable before
	// the remaining changes are given up.
	leaderWait = 30 * time.Second
	// leaderRetryDelay is the pause before a change is sent again to an unavailable cluster.
	leaderRetryDelay = time.Second
)

// sendWithRetries sends a change, and repeats it if the cluster gave no definite response, which is
// safe because changes are idempotent. uncertain reports that a failed attempt may have been applied.
//
// A change with an unknown outcome is always repeated once. Further attempts wait for a leader, so
// that an election does not leave a long list of changes half applied. They require a recent
// success: a cluster that is unavailable from the start is reported immediately.
func (a *Applier) sendWithRetries(
	ctx context.Context, try sender, c *applyplan.Change, dryRun bool,
) (changed, uncertain bool, err error) {
	for {
		changed, err = try(ctx, c, dryRun)
		if err == nil {
			a.lastSuccess.Store(new(time.Now()))
			return changed || uncertain, uncertain, nil
		}
		code := exit.Code(err, true, ctx.Err() != nil)
		if code == exit.Unknown && !dryRun && !uncertain {
			uncertain = true
			continue
		}
		if code != exit.Unknown && code != exit.Unreachable || !a.pauseForLeader(ctx) {
			return false, uncertain, err
		}
	}
}

// pauseForLeader waits for [leaderRetryDelay], and reports whether another attempt is worthwhile. It
// returns false immediately if no change has succeeded within [leaderWait].
func (a *Applier) pauseForLeader(ctx context.Context) bool {
	if last := a.lastSuccess.Load(); last == nil || time.Since(*last) >= leaderWait {
		return false
	}
	a.waitNotice.Do(
		func() { a.Console.Noticef("the cluster is unavailable; waiting up to %v for a leader", leaderWait) },
	)
	select {
	case <-ctx.Done():
		return false
	case <-time.After(leaderRetryDelay):
		return true
	}
}
