package sim

import (
	"slices"
	"sync"
	"time"
)

// links holds the active network faults between hosts, both of nodes and of instances.
type links struct {
	mu     sync.Mutex
	faults []*linkFault
	// healedAt is when a fault on a link from or to each host last ended.
	healedAt map[string]time.Time
}

// linkFault cuts a set of directions, or makes them slow or lossy.
type linkFault struct {
	directions map[direction]bool
	cut        bool
	latency    time.Duration
	// loss is the probability that a packet is lost.
	loss float64
	rng  rng
	// hits counts the writes and dials that the fault has delayed.
	hits int
}

// delay returns the extra delay of a packet that is sent now. A lost packet is retransmitted as in
// TCP: after 200 ms, and then with doubling intervals.
func (l *links) delay(from, to string) (d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.faults {
		if !f.directions[direction{from, to}] {
			continue
		}
		more := f.latency
		for wait := 200 * time.Millisecond; f.loss > 0 && wait < 10*time.Second && f.rng.Float64() < f.loss; wait *= 2 {
			more += wait
		}
		if d += more; more > 0 || f.cut {
			f.hits++
		}
	}
	return d
}

// has reports whether direction w has a fault that satisfies the predicate is.
func (l *links) has(w direction, is func(*linkFault) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.faults, func(f *linkFault) bool { return f.directions[w] && is(f) })
}

func (l *links) isCut(from, to string) bool {
	return l.has(direction{from, to}, func(f *linkFault) bool { return f.cut })
}

// isHealthy reports whether both directions between two hosts are free of faults.
func (l *links) isHealthy(a, b string) bool {
	all := func(*linkFault) bool { return true }
	return !l.has(direction{a, b}, all) && !l.has(direction{b, a}, all)
}

// hadFaultWithin reports whether a link from or to a host has a fault, or had one within a period.
func (l *links) hadFaultWithin(host string, period time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.faults {
		for way := range f.directions {
			if way.from == host || way.to == host {
				return true
			}
		}
	}
	return time.Since(l.healedAt[host]) < period
}

// breakLinks injects a link fault. The returned function ends it and reports whether it delayed
// anything. A direction stays cut until all faults that cut it have ended.
func (w *harness) breakLinks(f *linkFault) (stop func() bool) {
	l := &w.links
	l.mu.Lock()
	l.faults = append(l.faults, f)
	l.mu.Unlock()
	w.applyCuts(f.directions)
	return func() bool {
		l.mu.Lock()
		l.faults = slices.DeleteFunc(l.faults, func(o *linkFault) bool { return o == f })
		for way := range f.directions {
			l.healedAt[way.from], l.healedAt[way.to] = time.Now(), time.Now()
		}
		l.mu.Unlock()
		w.applyCuts(f.directions)
		return f.hits > 0
	}
}

// applyCuts cuts or heals the given directions in both simulated networks to match the active
// faults. A link to an instance is cut in both directions if either direction is cut.
func (w *harness) applyCuts(ways map[direction]bool) {
	for way := range ways {
		if w.links.isCut(way.from, way.to) {
			w.net.Cut(way.from, way.to)
		} else {
			w.net.Heal(way.from, way.to)
		}
		set := w.redis.Heal
		if w.links.isCut(way.from, way.to) || w.links.isCut(way.to, way.from) {
			set = w.redis.Drop
		}
		for _, in := range w.allInstances() {
			switch in.Addr().Host {
			case way.to:
				set(way.from, in.Addr())
			case way.from:
				set(way.to, in.Addr())
			}
		}
	}
}

// directionsBetween returns both directions between each host in some and each host in others.
func directionsBetween(some, others []string) map[direction]bool {
	ways := map[direction]bool{}
	for _, a := range some {
		for _, b := range others {
			if a != b {
				ways[direction{a, b}], ways[direction{b, a}] = true, true
			}
		}
	}
	return ways
}

// nodeHosts returns the hosts of the nodes, the leader's first.
func (w *harness) nodeHosts() (hosts []string) {
	for _, n := range w.nodesLeaderFirst() {
		hosts = append(hosts, n.host)
	}
	return hosts
}

// allHosts returns the hosts of the nodes and of the instances.
func (w *harness) allHosts() []string {
	hosts := w.nodeHosts()
	for _, in := range w.allInstances() {
		hosts = append(hosts, in.Addr().Host)
	}
	return hosts
}
