package daemon

import (
	"log/slog"
	"sync/atomic"

	"github.com/raftsentinel/raftsentinel/failover/executor"
)

// exitSimulated is Redis Sentinel's status after a simulated failure.
const exitSimulated = 99

// failureSimulator ends the process at two points of a failover, if SENTINEL SIMULATE-FAILURE asked for it.
type failureSimulator struct {
	exit                          func(code int)
	log                           *slog.Logger
	afterElection, afterPromotion atomic.Bool
}

func (c *failureSimulator) arm(afterElection, afterPromotion bool) {
	c.afterElection.Store(afterElection)
	c.afterPromotion.Store(afterPromotion)
	c.log.Warn("failure simulation changed", "crash_after_election", afterElection, "crash_after_promotion", afterPromotion)
}

// onPoint is called at each point of a failover. The commit of the failover stands for a won election.
func (c *failureSimulator) onPoint(p executor.Point) {
	due := p == executor.AfterBegin && c.afterElection.Load() || p == executor.AfterPromote && c.afterPromotion.Load()
	if !due {
		return
	}
	c.log.Error("failure simulation: exiting", "point", string(p))
	c.exit(exitSimulated)
}
