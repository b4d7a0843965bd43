package probe

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// brakeRecheckInterval is how often the brake is re-evaluated while votes are withheld.
const brakeRecheckInterval = 100 * time.Millisecond

// Braked returns why the failover brake is withholding this node's down votes, or "" if it is not.
func (f *Fleet) Braked() string {
	if reason := f.brakeReason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// updateBrake updates the failover brake and reports whether new down votes must be withheld. It
// logs and publishes the reason when the brake engages. Only the reporter's goroutine calls it.
func (r *voteReporter) updateBrake(s *raftfsm.State) bool {
	now := time.Now()
	c := r.cachedCensus(s, now)
	if !r.brakeState.Update(now, c, s.Settings().BrakePercent) {
		r.releaseBrake()
		return false
	}
	if r.f.brakeReason.Load() == nil {
		reason := fmt.Sprintf(
			"%d of %d masters and all other instances are unresponsive, so this node may be partitioned; it reports none of them as down "+
				"until an instance responds (the failover-brake setting is the threshold in percent; 0 disables it)",
			c.Silent,
			c.Masters,
		)
		r.f.brakeReason.Store(&reason)
		r.f.opts.Log.Warn("down votes suspended: this node cannot reach any instance", "masters", c.Masters,
			"silent", c.Silent,
			"failover_brake_percent", s.Settings().BrakePercent)
	}
	return true
}

// cachedCensus returns the input for the brake. While the brake is released, the result is cached
// for a tenth of the shortest down-after. The cache is safe because a master is unresponsive long
// before it becomes SDOWN, and it avoids a scan of all instances for each of hundreds of votes per
// second.
func (r *voteReporter) cachedCensus(s *raftfsm.State, now time.Time) detector.Census {
	trusts := r.f.brakeReason.Load() == nil
	if !trusts || now.Sub(r.lastCensusAt) >= time.Duration(r.f.shortestDownAfter.Load())/10 {
		r.lastCensusAt, r.lastCensus = now, r.f.countMasters(s, now)
		r.lastCensus.Reached = !r.brakeState.NeedsReachability(r.lastCensus, s.Settings().BrakePercent) ||
			r.f.networkWorks(s, now, trusts)
	}
	return r.lastCensus
}

// releaseBrake releases the failover brake immediately, so that this node casts down votes again.
// It logs the release if the brake was engaged.
func (r *voteReporter) releaseBrake() {
	r.brakeState.Release()
	if r.f.brakeReason.Swap(nil) != nil {
		r.f.opts.Log.Info("down votes resumed")
	}
}

// countMasters returns a census with the numbers of all masters and of the unresponsive masters. It
// does not set Reached.
func (f *Fleet) countMasters(s *raftfsm.State, now time.Time) (c detector.Census) {
	for m := range s.Masters() {
		c.Masters++
		if pr, ok := f.probers.lookup(m.Address); ok && !pr.isResponsive(now) {
			c.Silent++
		}
	}
	return c
}

// networkWorks reports whether a recent reply shows that this node's own network works. An instance
// on this node's machine proves nothing about the route to other machines, so it counts only if all
// unresponsive masters are local too. If brief is true, the scan stops at the first reachable
// remote instance.
func (f *Fleet) networkWorks(s *raftfsm.State, now time.Time, brief bool) (reached bool) {
	self, _ := s.Node(f.opts.Cluster.RaftID())
	// here is set if a local instance responds, and away if a remote master does not.
	here, away := false, false
	for m := range s.Masters() {
		for _, in := range m.Instances {
			pr, ok := f.probers.lookup(in.Addr)
			if !ok {
				continue
			}
			local := isLocal(in, self)
			switch {
			case !pr.isResponsive(now):
				away = away || in.Addr == m.Address && !local
			case local:
				here = true
			case brief:
				return true
			default:
				reached = true
			}
		}
	}
	return reached || here && !away
}

// isResponsive reports whether the instance is not down and has sent any reply, even an error,
// within two probe periods.
func (pr *prober) isResponsive(now time.Time) bool {
	return pr.published.check(func(s *snapshot) bool {
		return !s.obs.Down && !s.obs.LastAnyReply.IsZero() &&
			now.Sub(s.obs.LastAnyReply) <= 2*pr.f.budgetedPeriod(s.plan)
	})
}

// isLocal reports whether the addresses show that the instance runs on the same machine as node n,
// which may be nil. A loopback address always counts as local. Host names are not resolved.
func isLocal(in raftfsm.Instance, n *raftfsm.Node) bool {
	if in.Addr.IsLoopback() {
		return true
	}
	if n == nil {
		return false
	}
	for _, a := range []raftfsm.Addr{n.Raft, n.GRPC, n.RESP} {
		if a.Host != "" && (a.Host == in.Addr.Host || a.Host == in.IP) {
			return true
		}
	}
	return false
}
