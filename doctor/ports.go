package doctor

import (
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkPorts reports the ports of other running nodes to which n cannot connect.
func checkPorts(rep *reporter, f Facts, n Node) {
	rep.skipped = true
	cutOff := checkZoneLinks(rep, f, n)
	for _, p := range n.Ports {
		switch peer := f.node(p.Node); {
		case cutOff[peer.Zone]:
		case f.isDead(peer): // The dead node has a finding of its own.
		case p.Kind == "raft" && (peer.Damaged || peer.Role == "removed"): // So has a node that does not run Raft.
		case p.DialError != "" && peer.Fault.Kind.ShowsRunning(): // So has whatever runs in the node's place.
		case p.DialError == "":
			rep.skipped = false
		case p.Kind == "proxy":
			reportProxyPort(rep, f, n, p)
		default:
			x := rep.add("port_unreachable", "cannot reach the %s port of node %s at %s: %s", p.Kind, p.Node,
				p.Addr, p.DialError)
			x.Peer = p.Node
			adviseOnPort(x, f, p)
			if p.Kind == "sentinel" && !f.anyNodeReaches(func(q Port) bool { return q.Kind == p.Kind }) {
				x.ClientsFailing, x.Masters = len(f.Masters) > 0, namesOf(f.Masters)
			}
		}
	}
}

// anyNodeReaches reports whether some node has connected to a port that matches.
func (f Facts) anyNodeReaches(matches func(Port) bool) bool {
	return slices.ContainsFunc(f.Nodes, func(n Node) bool {
		return slices.ContainsFunc(n.Ports, func(p Port) bool { return matches(p) && p.DialError == "" })
	})
}

func namesOf(masters []*raftfsm.Master) (names []string) {
	for _, m := range masters {
		names = append(names, m.Name)
	}
	return names
}

// reportProxyPort reports that n cannot connect to p, a proxy to which another node sends its Sentinel
// clients. It ignores a port that is closed or restricted, and a node whose Sentinel port is unreachable
// too, for example because of bind.
func reportProxyPort(rep *reporter, f Facts, n Node, p Port) {
	proxies := f.node(p.Node).Config.Proxies
	i := slices.IndexFunc(proxies, func(x Proxy) bool { return x.Port == strconv.Itoa(int(p.Addr.Port)) })
	sentinelUnreachable := slices.ContainsFunc(n.Ports, func(other Port) bool {
		return other.Node == p.Node && other.Kind == "sentinel" && other.DialError != ""
	})
	if i < 0 || proxies[i].ListenError != "" || proxies[i].Restricted || sentinelUnreachable {
		return
	}
	x := rep.add("port_unreachable", "cannot reach the proxy port of node %s at %s, to which that node sends the "+
		"Sentinel clients of master %s: %s", p.Node, p.Addr, proxies[i].Master, p.DialError)
	x.Peer, x.Masters = p.Node, []string{proxies[i].Master}
	x.ClientsFailing = !f.anyNodeReaches(func(q Port) bool { return q.Addr == p.Addr })
	x.setAdvice("open port " + proxies[i].Port + " in the firewall, for the clients and the other nodes. If only " +
		"the clients may reach the port, list their networks in proxy-allow, which turns this check off")
	if p.Unresolved {
		adviseOnPort(x, f, p)
	}
}

// adviseOnPort replaces the advice to open a port in the firewall, if the error points to another cause.
func adviseOnPort(x *Finding, f Facts, p Port) {
	switch {
	case p.Unresolved:
		x.setAdvice("fix the DNS record of node "+p.Node+", or the resolver on the host of node "+x.Subject.Node,
			"getent hosts "+shellJoin(p.Addr.Host))
	case p.Refused && !f.anyNodeReaches(func(q Port) bool { return q.Addr == p.Addr }):
		x.setAdvice("check that node "+p.Node+" listens on that address: see its bind and announce-ip settings, and "+
			"its log. If it does, a firewall is rejecting the connections", x.Commands...)
	}
}

// minLostAttempts is the number of failed attempts to reach the open ports of a node from which a link
// counts as lossy.
const minLostAttempts = 2

// linkLoss counts the attempts to connect from one node to the open ports of another, and their failures.
func linkLoss(from Node, to string) (attempts, failures int) {
	for _, p := range from.Ports {
		if p.Node == to && p.DialError == "" {
			attempts, failures = attempts+p.Attempts, failures+p.Failures
		}
	}
	return attempts, failures
}

// lossyPeers returns the nodes whose link to n loses connection attempts in either direction.
func (f Facts) lossyPeers(n Node) (peers []Node) {
	for _, peer := range f.Nodes {
		_, outbound := linkLoss(n, peer.ID)
		_, inbound := linkLoss(peer, n.ID)
		if outbound+inbound >= minLostAttempts {
			peers = append(peers, peer)
		}
	}
	return peers
}

// checkPacketLoss reports n if its host probably loses packets. A firewall rejects every connection to
// a port, so a port that accepts only some of them shows packet loss. Each lossy link is blamed on the
// end that has more lossy links, or else on the end that failed to accept the connections.
func checkPacketLoss(rep *reporter, f Facts, n Node) {
	peers := f.lossyPeers(n)
	var attempts, failures int
	var host string
	for _, peer := range peers {
		sent, lost := linkLoss(n, peer.ID)
		received, dropped := linkLoss(peer, n.ID)
		if others := len(f.lossyPeers(peer)); others > len(peers) || others == len(peers) && dropped < lost {
			continue
		}
		attempts, failures = attempts+sent+received, failures+lost+dropped
		if i := slices.IndexFunc(peer.Ports, func(p Port) bool { return p.Node == n.ID }); i >= 0 {
			host = peer.Ports[i].Addr.Host
		}
	}
	if failures > 0 && host != "" {
		rep.withValue(host).add("host_unreliable", "connections to its host %s are unreliable: %d of %d attempts "+
			"failed, although the ports are open", host, failures, attempts)
	}
}
