package proxy

import (
	"slices"
	"strings"
	"sync/atomic"
)

// counters are of one service.
type counters struct {
	open, waiting                         atomic.Int64
	accepted, refused, unserved, switched atomic.Int64
	sent, received                        atomic.Int64
}

// Status is what a service does. Open and Held are of now, the others count since it began.
type Status struct {
	Service
	// Fault is why its port is not open; "" where it is.
	Fault string
	// Leads: there is an instance for new clients at present.
	Leads bool
	// Open are the clients, Held those among them that wait for an instance.
	Open, Held int64
	// Refused were not served because of a bound, their network or their handshake; Unserved found no instance in time; Switched were closed because
	// their instance was not the master, or the replica, any more.
	Accepted, Refused, Unserved, Switched int64
	// Sent are bytes of clients, Received bytes for them.
	Sent, Received int64
}

// Status are the services in the order of their names and ports.
func (p *Proxy) Status() []Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]Status, 0, len(p.services))
	for _, s := range p.services {
		c := &s.count
		st := Status{
			Service: s.Service, Leads: s.registry.hasTarget(), Open: c.open.Load(), Held: c.waiting.Load(), Accepted: c.accepted.Load(), Refused: c.refused.Load(),
			Unserved: c.unserved.Load(), Switched: c.switched.Load(), Sent: c.sent.Load(), Received: c.received.Load(),
		}
		s.mu.Lock()
		if s.listenErr != nil {
			st.Fault = s.listenErr.Error()
		}
		s.mu.Unlock()
		out = append(out, st)
	}
	slices.SortFunc(out, func(a, b Status) int { return strings.Compare(a.Name+" "+a.At(), b.Name+" "+b.At()) })
	return out
}
