package resp

import (
	"iter"
	"maps"
	"slices"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// proxyAnnouncer publishes the address changes that announce-proxy causes. They are not in the log,
// because each node has its own proxies. Only the goroutine that publishes events uses it.
type proxyAnnouncer struct {
	server *Server
	// current has the address of each master that announces a proxy, by name. The address is zero
	// while this node has no proxy for the master.
	current map[string]raftfsm.Addr
}

// newProxyAnnouncer returns an announcer that starts from the addresses in st.
func newProxyAnnouncer(s *Server, st *raftfsm.State) *proxyAnnouncer {
	a := &proxyAnnouncer{server: s, current: map[string]raftfsm.Addr{}}
	for m := range st.Masters() {
		if m.AnnouncesProxy() {
			a.current[m.Name], _ = s.announcedAddrs(st, m)
		}
	}
	return a
}

// update publishes the addresses that have changed between the states last and st. If proxiesMoved
// is true, it also checks the masters that have not changed.
func (a *proxyAnnouncer) update(last, st *raftfsm.State, proxiesMoved bool) {
	a.updateMasters(last, st, st.ChangedSince(last.Index()))
	if proxiesMoved {
		a.updateMasters(last, st, maps.Keys(a.current))
	}
}

// updateMasters records and publishes the addresses of the named masters.
func (a *proxyAnnouncer) updateMasters(last, st *raftfsm.State, names iter.Seq[string]) {
	for name := range names {
		from, wasProxy := a.current[name]
		m, exists := st.Master(name)
		if !exists {
			delete(a.current, name)
			continue
		}
		if !wasProxy && !m.AnnouncesProxy() {
			continue
		}
		to, _ := a.server.announcedAddrs(st, m)
		if m.AnnouncesProxy() {
			a.current[name] = to
		} else {
			delete(a.current, name)
		}
		before, existed := last.Master(name)
		if existed && !wasProxy {
			from = last.Announced(before.Address)
		}
		if existed && from != to {
			a.publishMove(st, m, from, to)
		}
	}
}

// publishMove publishes that clients must use another address for m. A zero address means that this
// node had or has no proxy.
func (a *proxyAnnouncer) publishMove(st *raftfsm.State, m *raftfsm.Master, from, to raftfsm.Addr) {
	publish := func(e raftfsm.Event) {
		e.Master = m.Name
		a.server.Publish(e.Kind, api.Payload(e))
	}
	if to.IsZero() {
		publish(raftfsm.Event{Kind: raftfsm.EventSDown, Instance: from})
		return
	}
	if from.IsZero() {
		from = to
	}
	publish(raftfsm.Event{Kind: raftfsm.EventSwitch, From: from, To: to})
	// node-redis does not subscribe to +switch-master, but it repeats its lookup after -sdown.
	if !a.server.viewMaster(st, m).sdown() {
		publish(raftfsm.Event{Kind: raftfsm.EventSDownEnd, Instance: to})
	}
}

// notices returns the messages that subscribers get for an event between the states last and st.
func (s *Server) notices(last, st *raftfsm.State, self string, e raftfsm.Event) []api.Notice {
	if e.Kind == raftfsm.EventNode || e.Kind == raftfsm.EventNodeGone {
		return api.NodeNotices(st, self, e, func(m *raftfsm.Master) raftfsm.Addr {
			addr, _ := s.announcedAddrs(st, m)
			return addr
		})
	}
	m, known := st.Master(e.Master)
	if !known {
		m, known = last.Master(e.Master)
	}
	if !known || !m.AnnouncesProxy() {
		return api.Notices(st, self, e)
	}
	return s.proxyNotices(st, m, self, e)
}

// proxyNotices returns the messages for an event of a master that announces proxies. They have the
// addresses of the proxies in place of those of the instances.
func (s *Server) proxyNotices(st *raftfsm.State, m *raftfsm.Master, self string, e raftfsm.Event) []api.Notice {
	master, _ := s.announcedAddrs(st, m)
	if master.IsZero() {
		return nil
	}
	e.InstanceIP, e.MasterIP, e.FromIP, e.ToIP = "", "", "", ""
	e.Instance, e.MasterAddr, e.From, e.To = master, master, master, master
	if e.Role != raftfsm.RoleReplica {
		return api.Notices(st, self, e)
	}
	// Clients see all replicas as one, so they get only the messages that are true of the proxy.
	replicas, ok := s.viewReplicasProxy(st, m)
	if !ok {
		return nil
	}
	e.Instance = replicas.announced
	return slices.DeleteFunc(api.Notices(st, self, e), func(n api.Notice) bool {
		if replicas.isReadable() {
			return n.Channel != raftfsm.EventSlave && n.Channel != raftfsm.EventSDownEnd
		}
		return n.Channel != raftfsm.EventSDown
	})
}

// proxiesChanged returns a channel that is closed when a proxy port is opened or closed. It is nil
// if this node has no proxy support.
func (s *Server) proxiesChanged() <-chan struct{} {
	if s.o.Proxies == nil {
		return nil
	}
	return s.o.Proxies.Changed()
}

// sentinelAddr returns the address that a node announces, whose host its proxies share. It is zero
// if the node has not registered.
func sentinelAddr(st *raftfsm.State, raftID string) raftfsm.Addr {
	if n, registered := st.Node(raftID); registered {
		return n.RESP
	}
	return raftfsm.Addr{}
}
