package failover_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// latency describes how late the nodes get the readings of an instance. Commands still take no time.
type latency struct {
	// delay is the time from the request of an INFO until the nodes can act on it.
	delay time.Duration
	// measured is set if a slow link causes the delay, so that the probes measure it. Otherwise the nodes or the
	// instance are short of CPU time, and the PINGs do not show that.
	measured bool
}

// latencyEvents are the events that make readings late.
var latencyEvents = []event{
	{form("the readings of I are T late"), func(c *cluster, w eventArgs) {
		c.setLatency(latency{delay: w.duration(1)}, w.redis(0))
	}},
	{form("all readings are T late"), func(c *cluster, w eventArgs) {
		c.setLatency(latency{delay: w.duration(0)}, c.servers...)
	}},
	{form("the round trip to I is T"), func(c *cluster, w eventArgs) {
		c.setLatency(latency{delay: w.duration(1), measured: true}, w.redis(0))
	}},
	{form("all readings are on time again"), func(c *cluster, _ eventArgs) { c.setLatency(latency{}, c.servers...) }},
}

func (c *cluster) setLatency(l latency, servers ...*redis) {
	for _, r := range servers {
		r.latency = l
	}
	c.ledger.longestDelay = max(c.ledger.longestDelay, l.delay)
}

// reading is an INFO with the time and the group's revision at its request.
type reading struct {
	info     *detector.Info
	at       time.Time
	revision uint64
}

// read requests an INFO from r if one is due, unless an earlier one is still in flight. It returns the reading that
// arrives now, if any.
func (n *node) read(r *redis, c *cluster, due bool) (x reading, arrived bool) {
	x, inFlight := n.inFlight[r.addr]
	if !inFlight || x.info.RunID != r.runID {
		if !due {
			return reading{}, false
		}
		x = reading{r.info(c.servers, c.now), c.now, c.master().Revision}
		delete(n.asked, r.addr)
	}
	if c.now.Sub(x.at) < r.latency.delay {
		n.inFlight[r.addr] = x
		return reading{}, false
	}
	delete(n.inFlight, r.addr)
	return x, true
}

// measureRoundTrip sets the fields of o that show a slow link. Such a link always has a probe in flight, unless a
// reading has just arrived.
func measureRoundTrip(o *detector.Observation, l latency, now time.Time, arrived bool) {
	o.RoundTrip, o.PingTime = 0, 0
	if !l.measured {
		return
	}
	o.RoundTrip, o.PingTime = l.delay, l.delay
	if !arrived {
		o.LastPingSent = now.Add(-l.delay / 2)
	}
}

// withLateReadings makes readings late during a part of one schedule in four. It has its own random stream, so that the
// other draws of a seed do not depend on it.
func withLateReadings(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 400))}
	if s.ordinary || d.IntN(4) > 0 {
		return s
	}
	instance := s.instances[d.IntN(len(s.instances))][:1]
	cause := d.pick(
		fmt.Sprintf("the readings of %s are %s late", instance, d.pick("300ms", "1s")),
		fmt.Sprintf("all readings are %s late", d.pick("300ms", "1s")),
		fmt.Sprintf("the round trip to %s is 400ms", instance),
	)
	earliest := slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) })
	from := earliest + d.IntN(len(s.events)-earliest)
	s.events = slices.Insert(s.events, from+1+d.IntN(len(s.events)-from), "all readings are on time again")
	s.events = slices.Insert(s.events, from, cause)
	return s
}

// endLatency makes all readings timely. A shortened schedule may have lost the event that does so.
func (c *cluster) endLatency() {
	if slices.ContainsFunc(c.servers, func(r *redis) bool { return r.latency.delay > 0 }) {
		c.perturb("all readings are on time again")
	}
}
