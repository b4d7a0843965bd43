package ports

import (
	"cmp"
	"net"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// OpenProxies tracks the proxy ports that are open, so that Sentinel clients are never sent to a
// closed port. The zero value is ready to use.
type OpenProxies struct {
	mu       sync.RWMutex
	byMaster map[string][]*trackedListener
	changed  chan struct{}
}

// trackedListener is the listener of a proxy port. Closing it removes the port from its owner.
type trackedListener struct {
	net.Listener
	service proxy.Service
	owner   *OpenProxies
}

// Track records that the port of s is open, until the returned listener is closed.
func (o *OpenProxies) Track(s proxy.Service, l net.Listener) net.Listener {
	tracked := &trackedListener{Listener: l, service: s, owner: o}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byMaster == nil {
		o.byMaster = map[string][]*trackedListener{}
	}
	o.byMaster[s.Name] = append(o.byMaster[s.Name], tracked)
	slices.SortFunc(o.byMaster[s.Name], func(a, b *trackedListener) int {
		return cmp.Or(cmp.Compare(a.service.Port, b.service.Port), cmp.Compare(a.service.Host, b.service.Host))
	})
	o.notifyLocked()
	return tracked
}

// Close implements [net.Listener].
func (l *trackedListener) Close() error {
	o, name := l.owner, l.service.Name
	o.mu.Lock()
	o.byMaster[name] = slices.DeleteFunc(o.byMaster[name], func(other *trackedListener) bool { return other == l })
	if len(o.byMaster[name]) == 0 {
		delete(o.byMaster, name)
	}
	o.notifyLocked()
	o.mu.Unlock()
	return l.Listener.Close()
}

// Changed returns a channel that is closed when a port is opened or closed.
func (o *OpenProxies) Changed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.changed == nil {
		o.changed = make(chan struct{})
	}
	return o.changed
}

// notifyLocked closes the channel that Changed has returned. The caller must hold mu.
func (o *OpenProxies) notifyLocked() {
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
}

// Addrs returns the addresses of the lowest open ports for the named master and for its replicas.
// An address is zero if there is no such port. node is the address that this node announces. A port
// on a loopback address counts only if the node itself announces a loopback address.
func (o *OpenProxies) Addrs(name string, node raftfsm.Addr) (master, replicas raftfsm.Addr) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, l := range o.byMaster[name] {
		addr := raftfsm.Addr{Host: l.service.Host, Port: uint16(l.service.Port)}
		if addr.Host == "" || addr.Host == "*" || net.ParseIP(addr.Host).IsUnspecified() {
			addr.Host = node.Host
		} else if addr.IsLoopback() && !node.IsLoopback() {
			continue
		}
		switch {
		case addr.Host == "": // The node has not registered its address yet.
		case l.service.To == proxy.Master:
			master = cmp.Or(master, addr)
		default:
			replicas = cmp.Or(replicas, addr)
		}
	}
	return master, replicas
}
