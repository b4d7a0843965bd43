package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	gridStep = 100 * time.Millisecond
	// probesPerSecond is how many probes a node sends in a second: where more are asked for, all periods are stretched alike, to two fifths of
	// down-after and to rarestProbe at most. Probing must not keep a node, nor a network, from what probing is for.
	probesPerSecond = 3000
	rarestProbe     = 10 * time.Second
	// redialsPerSecond is how many attempts to reach lost instances a node makes in a second, wherever that leaves each of them one in
	// rarestProbe: a rack that is gone must not keep a node from failing its masters over.
	redialsPerSecond = 100
	// guardPeriod is how often a master is tried whose process is gone.
	guardPeriod = 20 * time.Millisecond
)

func (p *plan) period() time.Duration { return detector.ProbePeriod(p.limits.DownAfter) }

// rate is how many probes a second the plan asks for, in thousandths.
func (p *plan) rate() int64 { return int64(1000 * time.Second / p.period()) }

// stretched is a period where more probes are asked for than are sent: stretch is how many times as many, in thousandths.
func stretched(period, downAfter time.Duration, stretch int64) time.Duration {
	bound := min((2 * downAfter / 5).Truncate(gridStep), rarestProbe) // on the grid, which rounds up
	return max(period, min(period*time.Duration(stretch)/1000, bound))
}

// spaced is how often the instance is probed where there are so many.
func (f *Fleet) spaced(p *plan) time.Duration {
	return stretched(p.period(), p.limits.DownAfter, f.stretch.Load())
}

// period is how often the instance is probed now: as its plan has it where this node may have to decide about a failover, else as
// often as there is room for. A master that is loading is probed more often, because it may have to be replaced or demoted as soon as it accepts writes.
// The caller holds mu.
func (w *watch) period() time.Duration {
	if w.loadsAsMaster() {
		return min(redialPeriod(gridStep, w.f.lost.Load()), w.f.spaced(w.plan))
	}
	if w.deciding(time.Now()) {
		return w.plan.period()
	}
	return w.f.spaced(w.plan)
}

// redialPeriod is the pause between two attempts to reach an instance, of so many that are lost.
func redialPeriod(period time.Duration, lost int64) time.Duration {
	return max(period, min(time.Duration(lost)*time.Second/redialsPerSecond, rarestProbe))
}

// phase is how far a node's grid lies behind the steps of the clock. The voters' grids lie evenly between two steps, as far as
// their clocks agree: whenever an instance falls silent, a quorum of them asks it soon.
func phase(s *raftfsm.State, self string) time.Duration {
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

// grid is a moment of this node's grid.
func (f *Fleet) grid() time.Time { return f.origin.Add(time.Duration(f.phase.Load())) }

// due is the first moment after now at which an instance is to be probed. Moments lie on a grid common to the process, so
// that one wake-up serves many instances; seed spreads those of a long period over the grid's steps.
func due(origin, now time.Time, period time.Duration, seed uint64) time.Time {
	step := min(gridStep, period)
	slots := uint64((period + step - 1) / step)
	period = time.Duration(slots) * step
	first := origin.Add(time.Duration(seed%slots) * step)
	if now.Before(first) {
		return first
	}
	return first.Add((now.Sub(first)/period + 1) * period)
}
