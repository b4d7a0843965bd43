package executor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// roundTripsPerDeadline is the number of round trips that one deadline may have to cover, as in
	// a dial with a TLS handshake and authentication.
	roundTripsPerDeadline = 5
	// roundTripsPerReading is the number of round trips until a requested INFO arrives, because an
	// earlier probe may still be in flight.
	roundTripsPerReading = 2
)

// allowance returns the [detector.RoundTripAllowance] of an instance, or 0 if the instance is down.
func (e *Executor) allowance(a raftfsm.Addr) time.Duration {
	o, ok := e.o.Fleet.Observe(a)
	if !ok || o.Down {
		return 0
	}
	return detector.RoundTripAllowance(o.RoundTrip)
}

// deadlineFor returns [Options.Deadline], extended for the round trip to an instance.
func (e *Executor) deadlineFor(a raftfsm.Addr) time.Duration {
	return e.o.Deadline + roundTripsPerDeadline*e.allowance(a)
}

// readingDelay returns the time that network latency adds to reading every instance of a group.
func (e *Executor) readingDelay(m *raftfsm.Master) time.Duration {
	var longest time.Duration
	for _, in := range m.Instances {
		longest = max(longest, e.allowance(in.Addr))
	}
	return roundTripsPerReading * longest
}
