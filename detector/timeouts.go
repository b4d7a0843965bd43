package detector

import "time"

// The base values of the time limits between a node and a Redis instance. They apply in a LAN, and
// [Observation.Timeout] and [Observation.ReplyDelay] account for a slower link.
const (
	// ExchangeTimeout is how long an instance may take to reply to a command that an operator or a failover waits for.
	ExchangeTimeout = time.Second
	// InspectionTimeout is the same limit for health checks and other background work.
	InspectionTimeout = 2 * time.Second
	// OverdueAfter is how long a reply to a probe may be delayed before a node suspects its link to the instance.
	OverdueAfter = 500 * time.Millisecond
	// UnresponsiveAfter is how long a reply must be overdue before the instance is reported as
	// unresponsive, regardless of down-after. It is longer than a typical slow command.
	UnresponsiveAfter = 5 * time.Second
)

const (
	// MaxRoundTrip is the longest supported round trip between a node and an instance.
	MaxRoundTrip = 400 * time.Millisecond
	// roundTripsPerTimeout is the number of round trips that one time limit may have to cover, as in
	// a dial with a TLS handshake and authentication.
	roundTripsPerTimeout = 5
)

// SupportedRoundTrip returns the longest round trip that the given down-after supports. A new connection
// needs several round trips, which all count toward down-after.
func SupportedRoundTrip(downAfter time.Duration) time.Duration {
	return min(ProbePeriod(downAfter), MaxRoundTrip)
}

// Allowance returns the [RoundTripAllowance] of the instance, or 0 if the instance is down.
func (o *Observation) Allowance() time.Duration {
	if o.Down {
		return 0
	}
	return RoundTripAllowance(o.RoundTrip)
}

// Timeout returns the time limit for a dial or a few exchanges with the instance, given that limit in a LAN.
func (o *Observation) Timeout(inLAN time.Duration) time.Duration {
	return inLAN + roundTripsPerTimeout*o.Allowance()
}

// ReplyDelay returns the part of [Observation.UnresponsiveFor] that the round trip does not explain.
func (o *Observation) ReplyDelay(now time.Time) time.Duration {
	return max(o.UnresponsiveFor(now)-o.Allowance(), 0)
}

// IsOverdue reports whether this node has lost contact with the instance, which need not be down yet. The time for
// which this node itself was stalled does not count.
func (o *Observation) IsOverdue(now time.Time) bool {
	disconnected := !o.Connected && o.LatestCause != 0 && o.LocalError == ""
	return o.Down || disconnected || o.ReplyDelay(now)-o.PendingStall > OverdueAfter
}
