package probe

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// brakeRetry is how often the brake is re-evaluated while votes are withheld.
const brakeRetry = 100 * time.Millisecond

// Braked returns why the failover brake is withholding this node's down votes, or "" if it is not.
func (f *Fleet) Braked() string {
	if reason := f.braked.Load(); reason != nil {
		return *reason
	}
	return ""
}

// brake updates the failover brake and reports whether new down votes must be withheld. It logs and
// publishes the reason when the brake engages. Only the reporter's goroutine calls it.
func (r *reporter) brake(s *raftfsm.State) bool {
	now := time.Now()
	c := r.census(s, now)
	if !r.doubts.Judge(now, c, s.Settings().BrakePercent) {
		r.release()
		return false
	}
	if r.f.braked.Load() == nil {
		reason := fmt.Sprintf("%d of %d masters and all other instances are unresponsive, so this node may be partitioned; it reports none of them as down "+
			"until an instance responds (the failover-brake setting is the threshold in percent; 0 disables it)", c.Silent, c.Masters)
		r.f.braked.Store(&reason)
		r.f.o.Log.Warn("down votes suspended: this node cannot reach any instance", "masters", c.Masters, "silent", c.Silent,
			"failover_brake_percent", s.Settings().BrakePercent)
	}
	return true
}

// census returns the input for the brake. While the brake is released, the result is cached for a
// tenth of the shortest down-after. That is safe because a master is unresponsive long before it
// becomes SDOWN, and it avoids a scan of all instances for each of hundreds of votes per second.
func (r *reporter) census(s *raftfsm.State, now time.Time) detector.Census {
	trusts := r.f.braked.Load() == nil
	if !trusts || now.Sub(r.countedAt) >= time.Duration(r.f.shortestDownAfter.Load())/10 {
		r.countedAt, r.counted = now, r.f.count(s, now)
		r.counted.Reached = !r.doubts.Asks(r.counted, s.Settings().BrakePercent) || r.f.reaches(s, now, trusts)
	}
	return r.counted
}

// release releases the brake, because instances are reachable again or there is no vote to
// withhold.
func (r *reporter) release() {
	r.doubts.Release()
	if r.f.braked.Swap(nil) != nil {
		r.f.o.Log.Info("down votes resumed")
	}
}

// count returns a census with the numbers of all masters and of the unresponsive masters.
func (f *Fleet) count(s *raftfsm.State, now time.Time) (c detector.Census) {
	for m := range s.Masters() {
		c.Masters++
		if w, ok := f.watch(m.Address); ok && !w.reached(now) {
			c.Silent++
		}
	}
	return c
}

// reaches reports whether a recent reply shows that this node's own network works. An instance on
// this node's machine proves nothing about the route to other machines, so it counts only if all
// unresponsive masters are local too. If brief is true, the scan stops at the first reachable
// remote instance.
func (f *Fleet) reaches(s *raftfsm.State, now time.Time, brief bool) (reached bool) {
	self, _ := s.Node(f.o.Cluster.RaftID())
	// here is set if a local instance responds, and away if a remote master does not.
	here, away := false, false
	for m := range s.Masters() {
		for _, in := range m.Instances {
			w, ok := f.watch(in.Addr)
			if !ok {
				continue
			}
			local := isLocal(in, self)
			switch {
			case !w.reached(now):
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

// reached reports whether the instance is not down and has responded within two probe periods.
func (w *watch) reached(now time.Time) bool {
	seen := w.snapshot.Load()
	return !seen.obs.Down && !seen.obs.LastAnyReply.IsZero() && now.Sub(seen.obs.LastAnyReply) <= 2*w.f.spaced(seen.plan)
}

// isLocal reports whether the addresses show that the instance runs on the same machine as node n.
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
