package fakeredis

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Net is a network of instances. If it is created inside a testing/synctest bubble, it uses the
// bubble's virtual time. One lock guards all of its state, and is never held while waiting.
type Net struct {
	economical bool // see [Net.SaveCPU]

	mu        sync.Mutex
	instances map[raftfsm.Addr]*Instance
	order     []*Instance                  // in the order they were added
	followers map[raftfsm.Addr][]*Instance // replicas by master, oldest first
	cuts      map[cut]bool
	cutConns  map[*pipeEnd]cut // cut connections, even of dead processes
	healed    chan struct{}    // closed and replaced when cuts change, and by Close
	closed    bool
	log       []Command
	traffic   map[Sender]Traffic
	keep      func(args []string) bool
	delay     func(from, to string) time.Duration
	name      string
	ids       uint64
	ports     uint16
	running   sync.WaitGroup
}

type cut struct {
	host string
	addr raftfsm.Addr
}

// Command is one executed command.
type Command struct {
	At       time.Time
	Instance raftfsm.Addr
	// Host is the host that dialed the connection. Client is the connection's name at the time of
	// the command, and ClientID is its ID.
	Host     string
	Client   string
	ClientID int64
	// Args are the command and its arguments as they were sent. AUTH passwords are not redacted,
	// because they are test data.
	Args []string
	// Err is the text of an error reply, "" for success.
	Err string
	// InMulti is true if the command ran inside EXEC.
	InMulti bool
	// Offset is the instance's replication offset after the command.
	Offset int64
}

// NewNet returns an empty network.
func NewNet() *Net { return NewNetNamed("fakeredis") }

// NewNetNamed returns an empty network. Networks with different names generate different run IDs
// and replication IDs.
func NewNetNamed(name string) *Net {
	return &Net{
		name:      name,
		instances: map[raftfsm.Addr]*Instance{}, followers: map[raftfsm.Addr][]*Instance{}, cuts: map[cut]bool{},
		cutConns: map[*pipeEnd]cut{}, traffic: map[Sender]Traffic{},
		healed: make(chan struct{}), ports: 30000, keep: func([]string) bool { return true },
	}
}

// Add starts an instance as an empty master at addr, such as "10.0.0.1:6379". It panics if the
// address is invalid or in use.
func (n *Net) Add(addr string) *Instance {
	a, err := raftfsm.ParseAddr(addr)
	if err != nil {
		panic(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.instances[a] != nil {
		panic(fmt.Sprintf("fakeredis: %s is taken", a))
	}
	i := newInstance(n, a)
	n.instances[a] = i
	n.order = append(n.order, i)
	return i
}

// Instance returns the instance at addr, or nil.
func (n *Net) Instance(addr raftfsm.Addr) *Instance {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.instances[addr]
}

// DialContext connects as the host "".
func (n *Net) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.dial(ctx, "", network, addr)
}

// From returns the dial function of a named host. The name identifies the host in [Net.Drop] and in
// the log.
func (n *Net) From(host string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return n.dial(ctx, host, network, addr)
	}
}

func (n *Net) dial(ctx context.Context, host, network, addr string) (net.Conn, error) {
	fault := func(err error) error { return &net.OpError{Op: "dial", Net: network, Addr: namedAddr(addr), Err: err} }
	a, err := raftfsm.ParseAddr(addr)
	if err != nil {
		return nil, fault(err)
	}
	for {
		if err := ctx.Err(); err != nil {
			return nil, fault(err)
		}
		conn, wait, err := n.tryDial(host, a)
		switch {
		case err != nil:
			return nil, fault(err)
		case conn != nil:
			return conn, nil
		}
		select {
		case <-wait:
		case <-ctx.Done():
		}
	}
}

// tryDial returns a connection or an error. If packets are being dropped, it instead returns a
// channel that is closed when the caller should try again.
func (n *Net) tryDial(host string, a raftfsm.Addr) (net.Conn, <-chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.instances[a]
	switch {
	case n.closed:
		return nil, nil, net.ErrClosed
	case n.isCut(host, a):
		return nil, n.healed, nil
	case i == nil || i.process == nil || i.refuses:
		return nil, nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.ports = max(30000, n.ports+1)
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(n.ports)}
	if ip := net.ParseIP(host); ip != nil {
		from.IP = ip
	}
	client, server := newPipe(from, tcpAddr(a))
	if delay := n.delay; delay != nil {
		client.delay = func() time.Duration { return delay(host, a.Host) }
		server.delay = func() time.Duration { return delay(a.Host, host) }
	}
	i.accept(server, host)
	return client, nil, nil
}

// SetDelay adds latency to the connections that are dialed from now on. Each write takes as long as
// delay returns for the two hosts, and writes stay in order. Replication is not delayed. The delay
// function must not call the Net.
func (n *Net) SetDelay(delay func(from, to string) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = delay
}

// Drop discards all packets between a host and the instance at addr. The host "*" means every host.
// Dials hang, and connections stall without a reset. A replication link originates from the host in
// the replica's address. After Heal, the data that was sent in the meantime arrives, as if TCP had
// retransmitted it.
func (n *Net) Drop(host string, addr raftfsm.Addr) { n.setCut(host, addr, true) }

// Heal undoes a Drop with the same arguments.
func (n *Net) Heal(host string, addr raftfsm.Addr) { n.setCut(host, addr, false) }

func (n *Net) setCut(host string, addr raftfsm.Addr, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.catchUpAll()
	if on {
		n.cuts[cut{host, addr}] = true
	} else {
		delete(n.cuts, cut{host, addr})
	}
	if i := n.instances[addr]; i != nil {
		for _, c := range i.clients() {
			if e, ok := c.conn.(*pipeEnd); ok && n.isCut(c.host, addr) {
				e.setCut(true)
				n.cutConns[e] = cut{c.host, addr}
			}
		}
	}
	for e, c := range n.cutConns {
		if !n.isCut(c.host, c.addr) {
			e.setCut(false)
			delete(n.cutConns, e)
		}
	}
	n.wakeDials()
	n.catchUpAll()
}

// Reaches reports whether the instance at addr would respond to the host.
func (n *Net) Reaches(host string, addr raftfsm.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.instances[addr]
	return i != nil && i.process != nil && !i.frozen() && !i.busy && !i.refuses && !n.isCut(host, addr)
}

func (n *Net) isCut(host string, addr raftfsm.Addr) bool {
	return n.cuts[cut{"*", addr}] || n.cuts[cut{host, addr}]
}

func (n *Net) wakeDials() {
	close(n.healed)
	n.healed = make(chan struct{})
}

// Log returns the commands that all instances have executed, in order.
func (n *Net) Log() []Command { return n.LogFrom(0) }

// LogFrom returns the log, starting at index first.
func (n *Net) LogFrom(first int) []Command {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log[first:])
}

// LogOnly restricts further logging to the commands for which keep returns true. Long runs use it
// to omit PING and INFO.
func (n *Net) LogOnly(keep func(args []string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.keep = keep
}

// SaveCPU makes the servers cheaper, for benchmarks. Their system calls bypass Go's scheduler, and they send
// the replies to a pipeline in one write, as Redis does. A test can then no longer inject a fault between
// two such replies. Call it before the first connection is opened.
func (n *Net) SaveCPU() { n.economical = true }

// Close closes every connection and waits until all goroutines have exited.
func (n *Net) Close() {
	n.mu.Lock()
	n.closed = true
	for _, i := range n.order {
		i.kill()
	}
	n.wakeDials()
	n.mu.Unlock()
	n.running.Wait()
}

// newID returns an ID of 40 hex digits. The sequence of IDs is the same in every run.
func (n *Net) newID() string {
	n.ids++
	sum := sha1.Sum(fmt.Appendf(nil, "%s %d", n.name, n.ids))
	return hex.EncodeToString(sum[:])
}

type namedAddr string

func (namedAddr) Network() string  { return "tcp" }
func (a namedAddr) String() string { return string(a) }

func tcpAddr(a raftfsm.Addr) net.Addr {
	if ip, err := netip.ParseAddr(a.Host); err == nil {
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, a.Port))
	}
	return namedAddr(a.String())
}
