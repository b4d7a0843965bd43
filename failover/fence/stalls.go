package fence

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// StallWindow is how long a stall of a member is remembered.
	StallWindow = 20 * time.Second
	// slowStalls is the number of stalls within StallWindow that makes a member slow.
	slowStalls = 3
	// minStall is the shortest delay of an acknowledgement that can count as a stall.
	minStall = 300 * time.Millisecond
	// maxUnaskedAckDelay is the longest that a healthy replica takes to acknowledge if the master does
	// not ask for it.
	maxUnaskedAckDelay = 1200 * time.Millisecond
	// maxSteadyGap is the longest gap between two readings of a master that is not stalling itself.
	maxSteadyGap = 500 * time.Millisecond
)

// RememberStalls returns the leader's memory of the members' recent stalls, updated from the view. sync
// is the result of [RememberAcks] for the same view. A stall is remembered after its member has left the
// set, because the replica may rejoin and stall again.
func RememberStalls(v observed.View, sync observed.Sync) observed.Stalls {
	if v.Master.Sync == nil || v.MasterChanged() {
		return observed.Stalls{}
	}
	mem := v.Memory.Stalls
	if !sync.ReadAt.After(v.Memory.Sync.ReadAt) {
		return mem
	}
	master, _ := v.Observe(v.Master.Address)
	if sync.ReadAt.Sub(v.Memory.Sync.ReadAt) > maxSteadyGap+detector.RoundTripAllowance(master.RoundTrip) {
		mem.SteadySince = sync.ReadAt
	}
	var all map[raftfsm.Addr]observed.ReplicaStalls
	for _, in := range v.Master.Replicas() {
		r, ack := mem.Replicas[in.Addr], sync.Acks[in.Addr]
		r.Began = recentStalls(r, v.Now)
		r.Slow = r.Slow && len(r.Began) > 0
		waited := min(sync.ReadAt.Sub(ack.Since), sync.ReadAt.Sub(mem.SteadySince))
		isNew := !slices.ContainsFunc(r.Began, ack.Since.Equal) && v.Now.Sub(ack.Since) <= StallWindow
		if isNew && v.Master.Sync.HasMember(in.Addr) && isStalled(v, in.Addr, waited) {
			r.Began = append(r.Began, ack.Since)
			r.Slow = r.Slow || len(r.Began) >= slowStalls
		}
		if len(r.Began) == 0 {
			continue
		}
		if all == nil {
			all = map[raftfsm.Addr]observed.ReplicaStalls{}
		}
		all[in.Addr] = r
	}
	mem.Replicas = all
	return mem
}

// isStalled reports whether a replica is at fault for an acknowledgement that a steady master has awaited
// for the given time. The master's INFO does not show whether it has asked for the acknowledgement. A short
// delay therefore counts only if the replica has not responded to this node's probe either.
func isStalled(v observed.View, a raftfsm.Addr, waited time.Duration) bool {
	o, _ := v.Observe(a)
	master, _ := v.Observe(v.Master.Address)
	network := detector.RoundTripAllowance(o.RoundTrip) + detector.RoundTripAllowance(master.RoundTrip)
	unresponsive := o.Connected && o.UnresponsiveFor(v.Now) > AckCheckInterval+network
	return waited > maxUnaskedAckDelay+network || waited > minStall+network && unresponsive
}

// recentStalls returns a copy of the times of the stalls that began within [StallWindow].
func recentStalls(r observed.ReplicaStalls, now time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(r.Began), func(at time.Time) bool { return now.Sub(at) > StallWindow })
}

// IsSlowMember reports whether the replica at a is in the in-sync set and stalls repeatedly. It stays
// slow until it has not stalled for [StallWindow].
func IsSlowMember(v observed.View, a raftfsm.Addr) bool {
	r := v.Memory.Stalls.Replicas[a]
	return r.Slow && v.Master.Sync.HasMember(a) && len(recentStalls(r, v.Now)) > 0
}
