package sim

import (
	"slices"
	"sync"
	"time"
)

// links are the faults of the ways between hosts, be they nodes or instances.
type links struct {
	mu     sync.Mutex
	faults []*linkFault
}

// linkFault cuts some ways, or makes them slow or lossy.
type linkFault struct {
	directions map[direction]bool
	cut        bool
	latency    time.Duration
	// loss is the share of the packets that are lost, by dice.
	loss float64
	rng  rng
	// hits counts the writes and dials that were held up.
	hits int
}

// delay returns how much longer a packet takes now. One that is lost is sent again as TCP does it, after 200 ms and then twice as long each time.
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

// has reports whether a way has a fault for which is holds.
func (l *links) has(w direction, is func(*linkFault) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.faults, func(f *linkFault) bool { return f.directions[w] && is(f) })
}

func (l *links) isCut(from, to string) bool {
	return l.has(direction{from, to}, func(f *linkFault) bool { return f.cut })
}

// isHealthy reports whether neither way between two hosts has a fault.
func (l *links) isHealthy(a, b string) bool {
	all := func(*linkFault) bool { return true }
	return !l.has(direction{a, b}, all) && !l.has(direction{b, a}, all)
}

// breakLinks begins a fault. mend ends it, and reports whether it has held anything up. A way stays cut until the last of its cuts is mended.
func (w *harness) breakLinks(f *linkFault) (stop func() bool) {
	l := &w.links
	l.mu.Lock()
	l.faults = append(l.faults, f)
	l.mu.Unlock()
	w.applyCuts(f.directions)
	return func() bool {
		l.mu.Lock()
		l.faults = slices.DeleteFunc(l.faults, func(o *linkFault) bool { return o == f })
		l.mu.Unlock()
		w.applyCuts(f.directions)
		return f.hits > 0
	}
}

// applyCuts has both networks cut or heal these ways, as the faults say. A connection to an instance is cut in both directions where one is.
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

// directionsBetween returns the ways from each of some hosts to each of others, and back.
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
