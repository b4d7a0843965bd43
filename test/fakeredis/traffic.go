package fakeredis

import "strings"

// Sender identifies the connections that one host has opened under one name.
type Sender struct {
	Host string
	// Client is the name that CLIENT SETNAME has set, or "".
	Client string
}

// Traffic counts the requests that instances have received. [Net.LogOnly] does not affect it.
type Traffic struct {
	// Connections counts a connection at its first command.
	Connections int
	// RoundTrips counts a pipeline of commands once.
	RoundTrips int
	// Commands includes rejected commands, and the commands of a discarded transaction.
	Commands int
	// Pings and Infos are the numbers of PING and INFO among the commands.
	Pings, Infos int
}

// Traffic returns the total traffic since the last [Net.ResetTraffic] of the senders for which
// include returns true. The function must not call the Net.
func (n *Net) Traffic(include func(Sender) bool) (total Traffic) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for sender, t := range n.traffic {
		if include(sender) {
			total.Connections += t.Connections
			total.RoundTrips += t.RoundTrips
			total.Commands += t.Commands
			total.Pings += t.Pings
			total.Infos += t.Infos
		}
	}
	return total
}

// ResetTraffic sets all traffic counts to zero.
func (n *Net) ResetTraffic() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.traffic)
}

// countTraffic counts a command. A round trip is counted at the last command of its pipeline. The
// caller holds the lock.
func (c *client) countTraffic(command string, pipelined bool) {
	n, sender := c.instance.net, Sender{Host: c.host, Client: c.name}
	t := n.traffic[sender]
	t.Commands++
	if !c.counted {
		c.counted = true
		t.Connections++
	}
	if !pipelined {
		t.RoundTrips++
	}
	switch {
	case strings.EqualFold(command, "ping"):
		t.Pings++
	case strings.EqualFold(command, "info"):
		t.Infos++
	}
	n.traffic[sender] = t
}
