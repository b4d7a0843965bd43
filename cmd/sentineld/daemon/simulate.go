package daemon

import (
	"log/slog"
	"sync/atomic"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
)

// exitSimulated is the exit code of Redis Sentinel after a simulated failure.
const exitSimulated = 99

// failureSimulator implements SENTINEL SIMULATE-FAILURE, which makes the process exit at one of two
// points of a failover.
type failureSimulator struct {
	exit                          func(code int)
	log                           *slog.Logger
	afterElection, afterPromotion atomic.Bool
}

// arm selects the points at which the process exits.
func (c *failureSimulator) arm(afterElection, afterPromotion bool) {
	c.afterElection.Store(afterElection)
	c.afterPromotion.Store(afterPromotion)
	c.log.Warn("failure simulation changed", "crash_after_election", afterElection, "crash_after_promotion",
		afterPromotion)
}

// onPoint is called at each point of a failover, and exits the process if that point is armed.
// Committing the start of the failover corresponds to winning Redis Sentinel's election.
func (c *failureSimulator) onPoint(p procedure.Point) {
	due := p == procedure.AfterBegin && c.afterElection.Load() || p == procedure.AfterPromote && c.afterPromotion.Load()
	if !due {
		return
	}
	c.log.Error("failure simulation: exiting", "point", string(p))
	c.exit(exitSimulated)
}
