package resp

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Proxies describes this node's proxies, for masters that have announce-proxy set to yes.
type Proxies interface {
	// Addrs returns the addresses at which clients reach this node's proxies for the named master
	// and for its replicas. An address is zero if no such port is open.
	Addrs(st *raftfsm.State, name string) (master, replicas raftfsm.Addr)
	// Isolated reports whether this node has lost the leader, and its proxy cannot release the
	// replies of the named synchronous master.
	Isolated(name string) bool
	// Changed returns a channel that is closed when a port is opened or closed.
	Changed() <-chan struct{}
}

// announcedAddrs returns the addresses that clients get for m and for its replicas proxy. master is
// zero if this node must announce its own proxy but has none. replicas is zero unless this node
// announces its own proxies and has one for the replicas.
func (s *Server) announcedAddrs(st *raftfsm.State, m *raftfsm.Master) (master, replicas raftfsm.Addr) {
	switch {
	case !m.AnnouncesProxy():
		return st.Announced(m.Address), replicas
	case m.Options.AnnounceProxy != raftfsm.AnnounceOwnProxy:
		master, _ = raftfsm.ParseAddr(m.Options.AnnounceProxy) // The state machine has validated it.
		return master, replicas
	case s.o.Proxies == nil:
		return master, replicas
	}
	return s.o.Proxies.Addrs(st, m.Name)
}

// usableMasterAddr returns the address that a lookup of m returns. If clients could not reach the
// master through this node's proxy, it returns an [unavailableReply].
func (s *Server) usableMasterAddr(st *raftfsm.State, m *raftfsm.Master) (raftfsm.Addr, reply) {
	if !m.AnnouncesProxy() {
		return st.Announced(m.Address), nil
	}
	addr, _ := s.announcedAddrs(st, m)
	if m.Options.AnnounceProxy != raftfsm.AnnounceOwnProxy {
		return addr, nil
	}
	if addr.IsZero() {
		return addr, unavailableReply(
			"NOPROXY master " + m.Name + " has announce-proxy yes, but this node has no open " +
				"proxy port for it. Try another node, or add a proxy: sentinelctl proxy add " + text.Args(m.Name) + " 6400",
		)
	}
	// If the master is objectively down, no other node is a better choice, and the proxy holds new
	// connections until the failover has finished.
	observed := s.viewMaster(st, m).observed
	unreachable := observed.Down && raftfsm.CountsAsDown(observed.Cause) && !m.IsODown()
	if unreachable || m.Options.Synchronous() && s.o.Proxies.Isolated(m.Name) {
		return addr, unavailableReply("NOPROXY the proxy on this node cannot serve master " + m.Name +
			" now. Try another node")
	}
	return addr, nil
}

// viewReplicasProxy returns the single replica that clients see if m announces proxies. It has the
// address of the replicas proxy, and the state of a replica behind it: a readable one if possible.
// ok is false if there is no such proxy or no replica.
func (s *Server) viewReplicasProxy(st *raftfsm.State, m *raftfsm.Master) (view instanceView, ok bool) {
	master, replicas := s.announcedAddrs(st, m)
	if master.IsZero() || replicas.IsZero() {
		return view, false
	}
	for _, in := range m.Replicas() {
		if l := s.viewInstance(st, m, in); l.isAnnounced() && (!ok || !view.isReadable() && l.isReadable()) {
			view, ok = l, true
		}
	}
	view.announced, view.masterProxy = replicas, master
	return view, ok
}

// isReadable reports whether clients would read from the replica.
func (l instanceView) isReadable() bool { return !l.sdown() && !l.isDisconnected() }
