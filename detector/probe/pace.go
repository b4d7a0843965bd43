package probe

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	gridStep = 100 * time.Millisecond
	// probesPerSecond is a node's probe budget, which keeps probing from overloading the node or
	// the network. If the plans request more, all periods are stretched by the same factor, up to
	// two fifths of down-after or [maxProbeInterval], whichever is shorter.
	probesPerSecond  = 3000
	maxProbeInterval = 10 * time.Second
	// redialsPerSecond limits a node's attempts to reconnect to unreachable instances, so that the
	// loss of a rack does not delay the failovers. Each instance is still dialed once per
	// [maxProbeInterval].
	redialsPerSecond = 100
	// silentRedialPeriod is the longest interval between attempts to connect to an unresponsive instance,
	// unless [redialsPerSecond] requires more. A restart must be noticed well before a replica's resync,
	// which begins after 5 s by default.
	silentRedialPeriod = time.Second
	// crashRedialPeriod is the redial interval for a master whose process has exited.
	crashRedialPeriod = 20 * time.Millisecond
)

func (p *plan) period() time.Duration { return detector.ProbePeriod(p.limits.DownAfter) }

// rate returns the probe rate that the plan requests, in probes per 1000 seconds.
func (p *plan) rate() int64 { return int64(1000 * time.Second / p.period()) }

// stretchPeriod returns the probe period multiplied by stretch, which is in thousandths. The result
// is limited as described at [probesPerSecond], but is never shorter than period.
func stretchPeriod(period, downAfter time.Duration, stretch int64) time.Duration {
	// Truncate, because the grid rounds periods up.
	bound := min((2 * downAfter / 5).Truncate(gridStep), maxProbeInterval)
	return max(period, min(period*time.Duration(stretch)/1000, bound))
}

// budgetedPeriod returns the probe period of a plan after stretching it to fit the probe budget.
func (f *Fleet) budgetedPeriod(p *plan) time.Duration {
	return stretchPeriod(p.period(), p.limits.DownAfter, f.stretch.Load())
}

// period returns the current probe period. It is the plan's own period if
// [prober.readsAhead], and the stretched period otherwise. A master that is loading is probed more
// often, because it may have to be replaced or demoted as soon as it accepts writes. So is an
// instance with an unconfirmed symptom. The caller holds mu.
func (pr *prober) period() time.Duration {
	if pr.isLoadingMaster() {
		return min(redialPeriod(gridStep, pr.f.unreachable.Load()), pr.f.budgetedPeriod(pr.plan))
	}
	if pr.readsAhead(time.Now()) {
		return pr.plan.period()
	}
	if pr.symptoms.Unconfirmed() { // The second reading decides how soon status reports the symptom.
		return stretchPeriod(min(fastInfoInterval, pr.plan.period()), pr.plan.limits.DownAfter, pr.f.stretch.Load())
	}
	return pr.f.budgetedPeriod(pr.plan)
}

// redialPeriod returns the interval between connection attempts, given the number of unreachable
// instances. It is period, or longer if [redialsPerSecond] requires that.
func redialPeriod(period time.Duration, lost int64) time.Duration {
	return max(period, min(time.Duration(lost)*time.Second/redialsPerSecond, maxProbeInterval))
}

// secondConnPeriod is [redialPeriod] for second connections. Instances with an overdue reply count toward
// this limit only, so that they do not delay the dials to a crashed master before they are down.
func (f *Fleet) secondConnPeriod(period time.Duration) time.Duration {
	return redialPeriod(period, max(f.unreachable.Load(), f.overdue.Load()))
}

// gridPhase returns the offset of this node's probe grid. The voters' grids are spread evenly over
// one grid step, as far as their clocks agree, so a quorum probes an instance soon after it fails.
func gridPhase(s *raftfsm.State, self string) time.Duration {
	rank, voters := 0, 0
	for _, v := range s.Servers() {
		if v.Voter && v.ID < self {
			rank++
		}
		if v.Voter {
			voters++
		}
	}
	return time.Duration(rank) * gridStep / time.Duration(max(voters, 1))
}

// gridOrigin returns the origin of this node's probe grid.
func (f *Fleet) gridOrigin() time.Time { return f.origin.Add(time.Duration(f.phase.Load())) }

// onEveryGridStep calls do immediately and then at every step of the probe grid, until ctx is canceled.
// The process is awake at those times anyway.
func (f *Fleet) onEveryGridStep(ctx context.Context, do func()) {
	timer := time.NewTimer(gridStep)
	defer timer.Stop()
	for {
		timer.Reset(time.Until(nextProbeTime(f.gridOrigin(), time.Now(), gridStep, 0)))
		do()
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
	}
}

// roundUpToGrid returns the real interval between probes with the given period.
func roundUpToGrid(period time.Duration) time.Duration {
	step := min(gridStep, period)
	return (period + step - 1) / step * step
}

// nextProbeTime returns the first probe time after now. Probe times lie on a grid shared by the
// process, so that one wake-up serves many instances. seed spreads instances with a long period
// over the steps of the grid.
func nextProbeTime(origin, now time.Time, period time.Duration, seed uint64) time.Time {
	step := min(gridStep, period)
	period = roundUpToGrid(period)
	slots := uint64(period / step)
	first := origin.Add(time.Duration(seed%slots) * step)
	if now.Before(first) {
		return first
	}
	return first.Add((now.Sub(first)/period + 1) * period)
}
