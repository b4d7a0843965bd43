package raftfsm

import (
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Announced returns the address that clients are given for the instance at a. If a has a host name,
// announce-hostnames is off, and the name's IP address has been committed, the result has that IP
// address. Otherwise the result is a.
func (s *State) Announced(a Addr) Addr {
	// Every lookup calls this method, so it must not parse all settings.
	if s.settings[announceHostnames] == "yes" {
		return a
	}
	return s.ResolvedAddr(a)
}

// ResolvedAddr returns a with its host name replaced by the committed IP address. It returns a
// unchanged if no IP address has been committed.
func (s *State) ResolvedAddr(a Addr) Addr {
	if !a.IsHostname() {
		return a
	}
	m, ok := s.Owner(a)
	if !ok {
		return a
	}
	in, _ := m.Instance(a)
	return in.resolvedAddr()
}

// announcedAddr returns the address that clients are given for an instance under these settings.
func (t Settings) announcedAddr(in Instance) Addr {
	if t.AnnounceHostnames {
		return in.Addr
	}
	return in.resolvedAddr()
}

// resolvedAddr returns the instance's address, with the committed IP address as the host if there
// is one.
func (in Instance) resolvedAddr() Addr {
	if in.IP == "" {
		return in.Addr
	}
	return Addr{Host: in.IP, Port: in.Addr.Port}
}

// Announced returns the event with the addresses that clients were given when it happened. The
// state stores events with the addresses that identify the instances, which may be host names.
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

// fillAnnouncedIPs records in e, an event about m, the IP addresses that clients are currently
// given in place of host names. Below feature level 2 no IP addresses are committed, so the
// fields stay empty.
func (d *draft) fillAnnouncedIPs(m *Master, e *Event) {
	t := d.s.Settings()
	ip := func(a Addr) string {
		if in, _ := m.Instance(a); !t.AnnounceHostnames {
			return in.IP
		}
		return ""
	}
	e.InstanceIP, e.MasterIP = ip(e.Instance), ip(e.MasterAddr)
	// A switch that only changes the announced address already has the announced addresses in From
	// and To.
	if e.Kind != EventSwitch || e.To == e.Instance {
		e.FromIP, e.ToIP = ip(e.From), ip(e.To)
	}
}

// announceAddressChanges emits +slave for each replica of m whose announced address has changed.
// before and was are the group and the settings before the change. If the master's announced
// address has changed, it emits a switch and then +slave for every replica. Any such event gives
// the group a new revision.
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

// resolveHosts records the IP addresses that the leader resolved for host names, and announces the
// addresses that change for clients. It ignores instances that have left the group.
func (d *draft) resolveHosts(c *raftlogv1.ResolveHosts) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	for _, h := range c.GetHosts() {
		if a := AddrOf(h.GetAddress()); !a.IsHostname() {
			return refuse(InvalidArgument, "master %s: %q is not a host name", m.Name, a.Host)
		}
		if !IsIP(h.GetIp()) {
			return refuse(InvalidArgument, "master %s: host %q: %q is not an IP address", m.Name,
				h.GetAddress().GetHost(), h.GetIp())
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

// IsHostname reports whether the host is a name that has to be resolved, as opposed to an IP
// address.
func (a Addr) IsHostname() bool {
	return a.Host != "" && !strings.Contains(a.Host, ":") && !isIPv4(a.Host)
}

// IsIP reports whether s is an IPv4 or IPv6 address without a zone. It does not use the standard
// library, which may accept new forms in a later Go release: the result must be the same on every
// node.
func IsIP(s string) bool { return isIPv4(s) || isIPv6(s) }

// isIPv4 reports whether s is four dot-separated numbers from 0 to 255, without leading zeros.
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

// isIPv6 reports whether s is an IPv6 address without a zone or brackets.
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

// countIPv6Groups counts the colon-separated 16-bit groups in a part of an IPv6 address. If the
// part ends the address (last is true), a trailing IPv4 address counts as two groups. ok is false
// if s is malformed.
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

// IsUnusableWildcard reports whether a replica's address is a wildcard, which each client would treat as
// its own machine. If an earlier release has stored a wildcard for the master too, the group runs on one
// machine, and keeps working.
func IsUnusableWildcard(replicaHost, masterHost string) bool {
	return IsWildcardHost(replicaHost) && !IsWildcardHost(masterHost)
}
