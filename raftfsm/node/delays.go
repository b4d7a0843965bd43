package node

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// roundTripSamples is the number of heartbeats of which the fastest is a member's round trip. Even if most
	// exchanges lose a packet, one of so many does not.
	roundTripSamples = 16
	// writeSamples is the number of writes of which the fastest is a member's write time. There may be no further
	// writes for days, so a single slow one must not count.
	writeSamples = 2
)

// samples holds the latest durations of an operation, the newest first.
type samples struct {
	latest [roundTripSamples]time.Duration
	count  int
}

func (s *samples) add(d time.Duration) {
	copy(s.latest[1:], s.latest[:])
	s.latest[0], s.count = d, min(s.count+1, len(s.latest))
}

// fastest returns the shortest of the latest n durations, or 0 if there is none.
func (s *samples) fastest(n int) time.Duration {
	fastest := s.latest[0]
	for _, d := range s.latest[:min(n, s.count)] {
		fastest = min(fastest, d)
	}
	return fastest
}

// roundTrip returns the round trip to the follower, without retransmissions and stalls.
func (a *ack) roundTrip() time.Duration { return a.heartbeats.fastest(roundTripSamples) }

// delays returns the delays by which the limits on work are extended. The leader measures them. Any other node uses
// those that a leader has reported last.
func (rs *raftServer) delays() timing.Delays {
	r := rs.raft.Load()
	if r == nil || rs.raftState(r) != raft.Leader {
		if reported := rs.reportedDelays.Load(); reported != nil {
			return *reported
		}
		return timing.Delays{}
	}
	roundTrip, write := time.Duration(0), rs.storage.disk.writeTime(writeSamples)
	for _, v := range rs.servers() {
		if a := rs.acks.latest(v.ID); rs.isReachable(v.ID, r) {
			roundTrip, write = max(roundTrip, a.roundTrip()), max(write, a.appends.fastest(writeSamples)-a.roundTrip())
		}
	}
	return timing.NewDelays(roundTrip, write)
}

// DistantMembers returns the reachable members whose round trip is longer than raft-timing supports. It maps each Raft
// ID to that round trip, and is nil unless this node is the leader.
func (n *Node) DistantMembers() (distant map[string]time.Duration) {
	for _, id := range n.Heard() {
		a := n.server.acks.latest(raft.ServerID(id))
		// The first heartbeats of a term include the time to connect.
		roundTrip := timing.NewDelays(a.roundTrip(), 0).RoundTrip
		if a.heartbeats.count < roundTripSamples || roundTrip <= n.o.Timing.RoundTrip() {
			continue
		}
		if distant == nil {
			distant = map[string]time.Duration{}
		}
		distant[id] = roundTrip
	}
	return distant
}
