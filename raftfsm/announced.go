package raftfsm

import (
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Announced returns what clients are given for an address. It is the address itself, unless that is a host name, names are not announced,
// and the IP address of the instance's host was committed.
func (s *State) Announced(a Addr) Addr {
	if s.Settings().AnnounceHostnames {
		return a
	}
	return s.Located(a)
}

// Located is an address with the IP address that was committed for its host name, where there is one.
func (s *State) Located(a Addr) Addr {
	if !a.IsName() {
		return a
	}
	m, ok := s.Owner(a)
	if !ok {
		return a
	}
	in, _ := m.Instance(a)
	return in.resolvedAddr()
}

// announcedAddr returns what clients are given for an instance.
func (t Settings) announcedAddr(in Instance) Addr {
	if t.AnnounceHostnames {
		return in.Addr
	}
	return in.resolvedAddr()
}

func (in Instance) resolvedAddr() Addr {
	if in.IP == "" {
		return in.Addr
	}
	return Addr{Host: in.IP, Port: in.Addr.Port}
}

// Announced is an event with the addresses that clients were given when it happened. In the state an event has those by which
// instances are known.
func (e Event) Announced() Event {
	for _, t := range []struct {
		a  *Addr
		ip string
	}{{&e.Instance, e.InstanceIP}, {&e.MasterAddr, e.MasterIP}, {&e.From, e.FromIP}, {&e.To, e.ToIP}} {
		if t.ip != "" {
			t.a.Host = t.ip
		}
	}
	return e
}

// fillAnnouncedIPs notes on an event about m what clients are given for its addresses. There is nothing to note below level 2, which
// knows no addresses of host names.
func (d *draft) fillAnnouncedIPs(m *Master, e *Event) {
	t := d.s.Settings()
	ip := func(a Addr) string {
		if in, _ := m.Instance(a); !t.AnnounceHostnames {
			return in.IP
		}
		return ""
	}
	e.InstanceIP, e.MasterIP = ip(e.Instance), ip(e.MasterAddr)
	if e.Kind != EventSwitch || e.To == e.Instance { // else From and To are what clients are given already
		e.FromIP, e.ToIP = ip(e.From), ip(e.To)
	}
}

// announceAddressChanges has clients hear the addresses of a group whose addresses were others before, under the settings of then: a switch
// where that is so of the master, and each replica anew after a switch.
func (d *draft) announceAddressChanges(before, m *Master, was Settings) {
	now := d.s.Settings()
	old, _ := before.Instance(m.Address)
	master, _ := m.Instance(m.Address)
	from, to := was.announcedAddr(old), now.announcedAddr(master)
	moved := from != to
	if moved {
		d.emitOn(m, EventSwitch, m.Address, Event{Epoch: m.Epoch, From: from, To: to})
	}
	heard := moved
	for _, in := range m.Replicas() {
		if old, _ := before.Instance(in.Addr); moved || was.announcedAddr(old) != now.announcedAddr(in) {
			d.emitOn(m, EventSlave, in.Addr, Event{})
			heard = true
		}
	}
	if heard {
		d.edit(m.Name)
		d.reannounced[m.Name] = true
	}
}

// resolveHosts commits what host names have as their IP addresses. An instance that has left the group is passed over.
func (d *draft) resolveHosts(c *raftlogv1.ResolveHosts) applyStatus {
	m, v := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return v
	}
	for _, h := range c.GetHosts() {
		if a := AddrOf(h.GetAddress()); !a.IsName() {
			return refuse(InvalidArgument, "master %s: %q is not a host name", m.Name, a.Host)
		}
		if !IsIP(h.GetIp()) {
			return refuse(InvalidArgument, "master %s: host %q: %q is not an IP address", m.Name, h.GetAddress().GetHost(), h.GetIp())
		}
	}
	e := d.edit(m.Name)
	for _, h := range c.GetHosts() {
		if in, member := e.Instance(AddrOf(h.GetAddress())); member {
			in.IP = h.GetIp()
			d.putInstance(e, in)
		}
	}
	d.announceAddressChanges(m, e, d.s.Settings())
	return accept()
}

// IsName reports whether the host is a name that has to be resolved, and no IP address.
func (a Addr) IsName() bool { return a.Host != "" && !strings.Contains(a.Host, ":") && !isIPv4(a.Host) }

// IsIP reports whether a text is an IPv4 or IPv6 address, without a zone. The rule is spelled out here, and not left to a
// package that may learn new forms in a later Go release: every node must come to the same.
func IsIP(s string) bool { return isIPv4(s) || isIPv6(s) }

func isIPv4(s string) bool {
	parts, digits, value := 1, 0, 0
	for i := range len(s) {
		switch c := s[i]; {
		case c == '.' && digits > 0 && parts < 4:
			parts, digits, value = parts+1, 0, 0
		case c >= '0' && c <= '9' && (digits == 0 || value > 0): // no leading zero
			digits, value = digits+1, value*10+int(c-'0')
			if value > 255 {
				return false
			}
		default:
			return false
		}
	}
	return parts == 4 && digits > 0
}

func isIPv6(s string) bool {
	head, tail, gap := strings.Cut(s, "::")
	if !gap {
		n, ok := countIPv6Groups(s, true)
		return ok && n == 8
	}
	n, ok := countIPv6Groups(head, false)
	more, right := countIPv6Groups(tail, true)
	return ok && right && n+more < 8
}

// countIPv6Groups counts groups of 16 bits between colons; an IPv4 address at the end of the whole stands for two.
func countIPv6Groups(s string, last bool) (n int, ok bool) {
	for s != "" {
		part, rest, more := strings.Cut(s, ":")
		switch {
		case more && rest == "":
			return 0, false
		case last && !more && isIPv4(part):
			return n + 2, true
		case part == "" || len(part) > 4 || strings.Trim(part, "0123456789abcdefABCDEF") != "":
			return 0, false
		}
		n, s = n+1, rest
	}
	return n, true
}
