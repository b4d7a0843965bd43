package diagnosis

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/connfault/classify"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maxProxyPorts limits the proxy ports that one examination tries on each other node.
	maxProxyPorts = 32
	// If a connection attempt is still pending after extraAttemptsAfter, every port gets extraAttempts
	// more. They distinguish packet loss from a firewall.
	extraAttemptsAfter = 250 * time.Millisecond
	extraAttempts      = 7
)

// checkPorts tries to connect to each port of every other registered member, in parallel. It
// returns a result for every port, including the reachable ones.
func (s *Service) checkPorts(
	ctx context.Context, st *raftfsm.State, self string, proxyPorts []uint16,
) []*sentinelv1.PortExamination {
	ports, delays := portsOfOtherNodes(st, self, proxyPorts), s.node.Status().Delays
	var mu sync.Mutex
	var wg sync.WaitGroup
	try := func(p *sentinelv1.PortExamination) {
		ctx, cancel := context.WithTimeout(ctx, delays.ForExchange(reachTimeout))
		defer cancel()
		err := s.process.Reach(ctx, message.Addr(p.GetAddress()))
		mu.Lock()
		defer mu.Unlock()
		p.Attempts++
		if err != nil {
			p.Failures++
		}
		var fault connfault.Fault
		if err != nil && p.GetFailures() == p.GetAttempts() {
			fault = classify.Error(err)
		}
		p.Error = fault.Text
		p.Refused, p.Unresolved = fault.Kind == connfault.Refused, fault.Kind == connfault.Unresolved
	}
	firstAttempts := make(chan struct{})
	wg.Go(func() {
		defer close(firstAttempts)
		forEachParallel(max(1, len(ports)), ports, try)
	})
	// A single attempt often misses packet loss, so the extra attempts continue for as long as it lasts.
	if s.sawPacketLoss.Load() || !closesWithin(firstAttempts, extraAttemptsAfter+delays.RoundTrip) {
		for _, p := range slices.Repeat(ports, extraAttempts) {
			wg.Go(func() { try(p) })
		}
	}
	wg.Wait()
	s.sawPacketLoss.Store(slices.ContainsFunc(ports, func(p *sentinelv1.PortExamination) bool {
		return p.GetFailures() > 0 && p.GetError() == ""
	}))
	return ports
}

func closesWithin(c <-chan struct{}, limit time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(limit):
		return false
	}
}

// portsOfOtherNodes lists the ports of the registered members other than self, without results.
func portsOfOtherNodes(st *raftfsm.State, self string, proxyPorts []uint16) (all []*sentinelv1.PortExamination) {
	for n := range st.Nodes() {
		add := func(kind sentinelv1.PortKind, at raftfsm.Addr) {
			if n.RaftID != self && at.Host != "" && at.Port != 0 {
				all = append(all,
					&sentinelv1.PortExamination{RaftId: n.RaftID, Kind: kind, Address: message.Address(at)})
			}
		}
		add(sentinelv1.PortKind_PORT_KIND_SENTINEL, n.RESP)
		add(sentinelv1.PortKind_PORT_KIND_GRPC, n.GRPC)
		add(sentinelv1.PortKind_PORT_KIND_RAFT, n.Raft)
		add(sentinelv1.PortKind_PORT_KIND_HTTP, n.HTTP)
		for _, port := range proxyPorts {
			add(sentinelv1.PortKind_PORT_KIND_PROXY, raftfsm.Addr{Host: n.RESP.Host, Port: port})
		}
	}
	return all
}

// announcedProxyPorts returns the ports to which this node sends the Sentinel clients of the masters. The
// other nodes normally have the same ports. It omits ports that proxy-allow or a listen address restricts.
func announcedProxyPorts(proxies []*sentinelv1.ProxyExamination, masters []*raftfsm.Master) (ports []uint16) {
	announced := map[string]bool{}
	for _, m := range masters {
		if announcesOwnProxy(m) {
			announced[m.Name] = true
		}
	}
	for _, p := range proxies {
		port, err := strconv.ParseUint(p.GetPort(), 10, 16) // It fails for ADDRESS:PORT.
		if err == nil && announced[p.GetMaster()] && !p.GetRestricted() && len(ports) < maxProxyPorts {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

func announcesOwnProxy(m *raftfsm.Master) bool {
	return m.Options.AnnounceProxy == raftfsm.AnnounceOwnProxy
}
