package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// harness runs nodes in virtual time, with raft's in-memory transport, stores that survive a
// restart, and direct calls instead of gRPC.
type harness struct {
	t       *testing.T
	members []*member

	mu  sync.Mutex
	cut map[[2]string]bool // pairs of nodes that do not reach each other
	// names maps the host names that resolve to their addresses.
	names map[string][]string
	// redirect returns the gRPC address of the node that responds at an address. If it is nil, that
	// is the address itself.
	redirect func(address string) string
}

// member is a node together with the state that survives its restarts.
type member struct {
	*Node
	h       *harness
	number  int
	peers   []string
	expect  int
	zone    string
	moved   uint16 // added to the Raft port, and to the gRPC port
	host    int    // number of the host that it runs on; 0 = its own
	stores  *stores
	trans   *raft.InmemTransport
	stop    context.CancelFunc
	done    chan error
	running atomic.Bool
	watches bool        // it is an observer
	hangs   atomic.Bool // it responds to no call
	blind   atomic.Bool // it has no evidence of any instance
	busy    atomic.Bool // it is in a mass failure
	probes  atomic.Pointer[Probes]
	ahead   atomic.Int64 // its clock is ahead by so many nanoseconds
	asked   atomic.Int64 // ReadIndex calls that it has received
	copies  atomic.Int64 // requests for its whole state that it has received
	log     logBuffer    // of all its runs
}

// logBuffer collects log lines.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *logBuffer) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func addr(number int, port uint16) raftfsm.Addr {
	return raftfsm.Addr{Host: fmt.Sprintf("10.0.0.%d", number), Port: port}
}

// newHarness starts a cluster of size voters.
func newHarness(t *testing.T, size int) *harness {
	t.Helper()
	h := &harness{t: t, cut: map[[2]string]bool{}}
	var voters []raft.Server
	for i := 1; i <= size; i++ {
		m := h.add(i)
		if err := m.server.id.Join("c1"); err != nil {
			t.Fatal(err)
		}
		voters = append(voters,
			raft.Server{ID: m.server.self, Address: raft.ServerAddress(m.o.Raft.String()), Suffrage: raft.Voter})
	}
	for _, m := range h.members {
		m.hooks.voters = voters
		m.start()
	}
	return h
}

// add creates a node without state, and does not start it.
func (h *harness) add(number int) *member {
	h.t.Helper()
	mem := raft.NewInmemStore()
	m := &member{h: h, number: number}
	m.stores = &stores{logs: mem, stable: mem, snaps: raft.NewInmemSnapshotStore(), applied: &appliedMemory{}}
	m.create(nil, nil)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.members = append(h.members, m)
	return m
}

func (m *member) create(id *identity.Identity, voters []raft.Server) {
	m.h.t.Helper()
	log := slog.New(slog.NewTextHandler(&m.log, nil))
	if os.Getenv("NODE_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node",
			m.number)
	}
	host := cmp.Or(m.host, m.number)
	n, err := newNode(Options{
		NodeID: fmt.Sprintf("n%d", m.number), ClusterName: "test", Timing: timing.Default, Log: log,
		Peers: m.peers, BootstrapExpect: m.expect, Observer: m.watches, Raft: addr(host, 26579+m.moved),
		GRPC: addr(host, 26479+m.moved), Version: "test", Zone: m.zone,
		ConfirmsVote:  func(raftfsm.Vote) bool { return !m.blind.Load() },
		InMassFailure: m.busy.Load,
		Probes: func(*raftfsm.State) Probes {
			if p := m.probes.Load(); p != nil {
				return *p
			}
			return Probes{}
		},
	}, hooks{
		identity:  id,
		voters:    voters,
		stores:    func() (*stores, error) { return m.stores, nil },
		transport: m.transport,
		peers:     memPeers{m.h, m.number},
		resolve:   m.h.resolve,
		now:       func() time.Time { return time.Now().Add(time.Duration(m.ahead.Load())) },
		caller: func(ctx context.Context) (raft.ServerID, bool) {
			id, ok := ctx.Value(callerKey{}).(raft.ServerID)
			return id, ok
		},
	})
	if err != nil {
		m.h.t.Fatal(err)
	}
	m.h.mu.Lock()
	defer m.h.mu.Unlock()
	m.Node = n
}

func (h *harness) resolve(_ context.Context, host string) ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []netip.Addr
	for _, a := range h.names[host] {
		out = append(out, netip.MustParseAddr(a))
	}
	if out == nil {
		return nil, errors.New("no such host")
	}
	return out, nil
}

// wantLine fails unless a member has logged a line with the level and all of the parts.
func (m *member) wantLine(level string, parts ...string) {
	m.h.t.Helper()
	synctest.Wait()
	for line := range strings.Lines(m.log.String()) {
		if strings.Contains(line, "level="+level+" ") && !slices.ContainsFunc(parts, func(p string) bool {
			return !strings.Contains(line, p)
		}) {
			return
		}
	}
	m.h.t.Errorf("n%d: want a line with level %s and %q:\n%s", m.number, level, parts, m.log.String())
}

// transport connects to every other member that has one.
func (m *member) transport() raftTransport {
	_, trans := raft.NewInmemTransportWithTimeout(raft.ServerAddress(m.o.Raft.String()), time.Second)
	m.h.mu.Lock()
	defer m.h.mu.Unlock()
	m.trans = trans
	for _, o := range m.h.members {
		if o != m && o.trans != nil && !m.h.cut[pair(m.number, o.number)] {
			m.trans.Connect(o.trans.LocalAddr(), o.trans)
			o.trans.Connect(m.trans.LocalAddr(), m.trans)
		}
	}
	return boundTransport{trans, m.h}
}

// boundTransport reaches a member only at its own address, as link.Transport does. Each member also gets its
// own copy of a request, as over a network, because [raftServer.screen] may modify it.
type boundTransport struct {
	raftTransport
	h *harness
}

func (t boundTransport) find(id raft.ServerID, at raft.ServerAddress) error {
	t.h.mu.Lock()
	defer t.h.mu.Unlock()
	for _, m := range t.h.members {
		if m.running.Load() && m.server.self != id && m.o.Raft.String() == string(at) {
			return fmt.Errorf("this is node %s, not %s", m.server.self, id)
		}
	}
	return nil
}

func (t boundTransport) AppendEntries(
	id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if err := t.find(id, at); err != nil {
		return err
	}
	return t.raftTransport.AppendEntries(id, at, new(*req), resp)
}

func (t boundTransport) RequestVote(
	id raft.ServerID,
	at raft.ServerAddress,
	req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse,
) error {
	if err := t.find(id, at); err != nil {
		return err
	}
	return t.raftTransport.RequestVote(id, at, new(*req), resp)
}

func (t boundTransport) RequestPreVote(
	id raft.ServerID, at raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := t.find(id, at); err != nil {
		return err
	}
	return t.raftTransport.RequestPreVote(id, at, new(*req), resp)
}

func (m *member) start() {
	ctx, cancel := context.WithCancel(context.Background())
	m.stop, m.done = cancel, make(chan error, 1)
	m.running.Store(true)
	go func(n *Node) { m.done <- n.Run(ctx) }(m.Node)
}

// halt stops a member and returns the result of Run.
func (m *member) halt() error {
	m.stop()
	err := <-m.done
	m.disconnect()
	return err
}

// disconnect makes a stopped member refuse connections.
func (m *member) disconnect() {
	m.running.Store(false)
	m.h.mu.Lock()
	defer m.h.mu.Unlock()
	for _, o := range m.h.others(m) {
		if o.trans != nil && m.trans != nil {
			o.trans.Disconnect(m.trans.LocalAddr())
		}
	}
}

// restart stops a member if it runs, and starts it again with its identity and stores.
func (m *member) restart() {
	m.h.t.Helper()
	if m.running.Load() {
		if err := m.halt(); err != nil {
			m.h.t.Errorf("n%d: got %v; want it halted without an error", m.number, err)
		}
	}
	m.create(m.server.id, m.hooks.voters)
	m.start()
}

func (h *harness) close() {
	h.t.Helper()
	for _, m := range h.members {
		if m.running.Load() {
			if err := m.halt(); err != nil {
				h.t.Errorf("n%d: got %v; want it halted without an error", m.number, err)
			}
		}
	}
	time.Sleep(time.Minute) // raft's last calls run into their time limits
}

func pair(a, b int) [2]string {
	if a > b {
		a, b = b, a
	}
	return [2]string{fmt.Sprint(a), fmt.Sprint(b)}
}

// isolate disconnects a member from all others, or reconnects it.
func (h *harness) isolate(m *member, off bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, o := range h.members {
		if o == m || o.trans == nil {
			continue
		}
		h.cut[pair(m.number, o.number)] = off
		if off {
			m.trans.Disconnect(o.trans.LocalAddr())
			o.trans.Disconnect(m.trans.LocalAddr())
		} else {
			m.trans.Connect(o.trans.LocalAddr(), o.trans)
			o.trans.Connect(m.trans.LocalAddr(), m.trans)
		}
	}
}

// cutRaft isolates a member, but calls between it and one other member pass.
func (h *harness) cutRaft(m, to *member) {
	h.isolate(m, true)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.cut, pair(m.number, to.number))
}

// eventually waits, in virtual time, until ok returns true.
func (h *harness) eventually(what string, ok func() bool) {
	h.t.Helper()
	wait.Poller{Limit: 10 * time.Second}.True(h.t, what, func() bool { synctest.Wait(); return ok() })
}

// leader waits until one of the running members leads, and returns it.
func (h *harness) leader(among ...*member) *member {
	h.t.Helper()
	if len(among) == 0 {
		among = h.members
	}
	var found *member
	h.eventually("a leader", func() bool {
		for _, m := range among {
			if m.running.Load() && m.leader.slot.get() != nil {
				found = m
				return true
			}
		}
		return false
	})
	return found
}

func (h *harness) others(m *member) []*member {
	var out []*member
	for _, o := range h.members {
		if o != m {
			out = append(out, o)
		}
	}
	return out
}

// converge waits until all members are registered and have applied the same index.
func (h *harness) converge() {
	h.t.Helper()
	h.eventually("all nodes are registered and have the same index", func() bool {
		index := h.leader().State().Index()
		for _, m := range h.members {
			count := 0
			for range m.State().Nodes() {
				count++
			}
			if m.running.Load() && (m.State().Index() != index || count != len(m.State().Servers())) {
				return false
			}
		}
		return true
	})
}

func monitor(name string, number int) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: name, Address: addr(number, 6379).Proto(),
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
	}}}
}

func (h *harness) mustPropose(m *member, c *raftlogv1.Command) raftfsm.Result {
	h.t.Helper()
	if m.State().CheckLevel(c) != nil {
		h.eventually("the new cluster accepts changes", func() bool { return !m.State().BelowMinLevel() })
	}
	res, err := m.Propose(h.t.Context(), c)
	if err != nil {
		h.t.Fatalf("n%d: propose: %v", m.number, err)
	}
	if res.Err() != nil {
		h.t.Fatalf("n%d: refused: %v", m.number, res.Err())
	}
	return res
}
