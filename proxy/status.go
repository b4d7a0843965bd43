package proxy

import (
	"slices"
	"strings"
	"sync/atomic"
)

// counters holds the statistics of one service; see [Status].
type counters struct {
	open, waiting                         atomic.Int64
	accepted, refused, unserved, switched atomic.Int64
	sent, received                        atomic.Int64
}

// Status describes one service. Open and Waiting are current values. The other counters are totals
// since the service started.
type Status struct {
	Service
	// ListenError is the reason why the port is not open, or "" if it is open.
	ListenError string
	// Exposes is the address of a local-only instance that remote clients can use because the service is
	// exempt, or "" if there is none. See [Options.IsExempt].
	Exposes string
	// HasTarget is set if an instance is currently available for new clients.
	HasTarget bool
	// Open counts the connected clients, and Waiting those of them that are waiting for an
	// instance.
	Open, Waiting int64
	// Accepted counts all accepted connections. Refused counts failed accepts, and clients that
	// were rejected by the limit, the allowlist, a local-only instance or the TLS handshake. Unserved
	// counts clients that timed out or left while waiting for an instance. Switched counts connections
	// that were closed because their instance was no longer a valid target.
	Accepted, Refused, Unserved, Switched int64
	// Sent counts the bytes from clients to instances, and Received the bytes back to clients.
	Sent, Received int64
	// SyncVersion is the version of the in-sync set under which a barrier last passed. It is 0 if
	// the master is not in synchronous mode, or if no barrier has passed yet.
	SyncVersion uint64
	// SyncError is the reason why the master's replies cannot be released now, or "" if they can.
	SyncError string
	// HeldReplies is the current number of connections whose replies wait for a barrier. Barriers
	// counts the barriers that passed, and Stalls the periods in which none could. All ports that can
	// route to the same master report the same values. A port for replicas only has no barrier, so
	// these fields, SyncVersion and SyncError are zero.
	HeldReplies, Barriers, Stalls int64
}

// Status returns the status of every service, sorted by master name and listen address.
func (p *Proxy) Status() []Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]Status, 0, len(p.services))
	for _, s := range p.services {
		c := &s.count
		group := s.registry.group()
		st := Status{
			Service: s.Service, HasTarget: s.registry.hasTarget(group), Open: c.open.Load(), Waiting: c.waiting.Load(),
			Accepted: c.accepted.Load(), Refused: c.refused.Load(), Exposes: s.exposedInstance(group),
			Unserved: c.unserved.Load(), Switched: c.switched.Load(), Sent: c.sent.Load(), Received: c.received.Load(),
		}
		if g := s.registry.gate; g != nil {
			g.report(group, &st)
		}
		s.mu.Lock()
		if s.listenErr != nil {
			st.ListenError = s.listenErr.Error()
		}
		s.mu.Unlock()
		out = append(out, st)
	}
	slices.SortFunc(out, func(a, b Status) int {
		return strings.Compare(a.Name+" "+a.Address(), b.Name+" "+b.Address())
	})
	return out
}
