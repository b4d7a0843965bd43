package candidates

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MaxPause is the longest write pause that a switchover may request.
const MaxPause = 5 * time.Second

// The timing of a handover in a LAN. A healthy candidate catches up in a millisecond or two.
const (
	lanExchange   = 300 * time.Millisecond
	lanCatchUp    = 500 * time.Millisecond
	lanFinalCheck = 300 * time.Millisecond
	lanReplyWait  = 100 * time.Millisecond
	// shortCatchUp replaces lanCatchUp if the master is replaced whether or not the handover
	// succeeds.
	shortCatchUp = 100 * time.Millisecond
	// lanPause is the typical write pause, including the commit of the switch.
	lanPause = 10 * time.Millisecond
)

// reconnectRoundTrips covers a dial with TLS and authentication, naming the connection, and INFO.
const reconnectRoundTrips = 7

// PauseSlack is the margin by which a write pause outlasts the steps that need it. The pause then
// expires, even if the leader is frozen.
const PauseSlack = 500 * time.Millisecond

// HandoverLimits are the time limits of a handover from the old master to the candidate.
type HandoverLimits struct {
	// MasterExchange and CandidateExchange limit one exchange with that instance.
	MasterExchange, CandidateExchange time.Duration
	// Reconnect limits a new control connection to the candidate after an unconfirmed promotion.
	Reconnect time.Duration
	// ReplyWait is how long outstanding replies have to reach their clients: before the pause in
	// synchronous mode, and otherwise during the pause, out of its slack.
	ReplyWait time.Duration
	// CatchUp is how long the candidate has to catch up while writes are paused. FinalCheck is how
	// long it has after the old master has stepped down.
	CatchUp, FinalCheck time.Duration
	// Lease is the duration of the write pause, unless the leader lifts it earlier.
	Lease time.Duration
	// Reserve is how much of the lease must be left for the old master to step down. It is at least
	// MasterExchange, so that the command arrives before writes resume.
	Reserve time.Duration
}

// Route has the facts that determine the duration of a handover.
type Route struct {
	// Master and Candidate are the round trips from the leader to the two instances. The replication
	// link cannot be measured, and is assumed to be no slower than their sum.
	Master, Candidate time.Duration
	// Fenced is set if the candidate's min-replicas-to-write is reset before its promotion.
	Fenced bool
}

// RouteOf returns the route of a handover in the group m, from the leader's observations.
func RouteOf(m *raftfsm.Master, master, candidate *detector.Observation) Route {
	return Route{Master: master.RoundTrip, Candidate: candidate.RoundTrip, Fenced: m.Options.Fence}
}

// ExpectedPause returns how long writes pause if the candidate has no backlog to process.
func (r Route) ExpectedPause() time.Duration {
	return (lanPause + r.untilStepDown() + r.fromStepDown()).Round(time.Millisecond)
}

// readBoth returns the network time for reading the master and then the candidate.
func (r Route) readBoth() time.Duration { return r.Master + r.Candidate }

// untilStepDown returns the network time for pausing writes and seeing the candidate caught up.
func (r Route) untilStepDown() time.Duration { return r.Master + r.readBoth() }

// fromStepDown returns the network time for the step-down, the final check and the promotion.
func (r Route) fromStepDown() time.Duration {
	total := r.Master + r.readBoth() + r.Candidate
	if r.Fenced {
		total += r.Candidate
	}
	return total
}

// SwitchoverLimits returns the limits of a switchover over the route.
func (r Route) SwitchoverLimits() HandoverLimits { return r.limits(lanCatchUp) }

// FailoverLimits returns the limits of the handover that an automatic failover tries first. They do
// not grow with the round trips, because a failed attempt lengthens the outage.
func FailoverLimits() HandoverLimits { return Route{}.limits(shortCatchUp) }

// limits adds the route's network time to the limits for a LAN. An exchange gets two round trips,
// because a packet may be retransmitted or a command repeated under its older name.
func (r Route) limits(catchUp time.Duration) HandoverLimits {
	r.Master, r.Candidate = detector.RoundTripAllowance(r.Master), detector.RoundTripAllowance(r.Candidate)
	l := HandoverLimits{
		MasterExchange:    lanExchange + 2*r.Master,
		CandidateExchange: lanExchange + 2*r.Candidate,
		Reconnect:         lanExchange + reconnectRoundTrips*r.Candidate,
		ReplyWait:         lanReplyWait + r.readBoth(),
		CatchUp:           catchUp + r.readBoth(),
		FinalCheck:        lanFinalCheck + r.readBoth(),
	}
	l.Reserve = max(l.MasterExchange, r.fromStepDown())
	l.Lease = min(r.untilStepDown()+l.CatchUp+l.Reserve+PauseSlack, MaxPause)
	return l
}

// TooFarReason returns why the route is too slow for a switchover, or "" if it is fast enough.
func (r Route) TooFarReason() string {
	if r.ExpectedPause() <= MaxPause {
		return ""
	}
	return fmt.Sprintf("writes would pause for about %d ms, but the limit is %d ms (the round trip is %d ms to "+
		"the master and %d ms to the replica); choose a closer replica, or transfer leadership to a closer node",
		r.ExpectedPause().Milliseconds(), MaxPause.Milliseconds(), r.Master.Milliseconds(), r.Candidate.Milliseconds())
}
