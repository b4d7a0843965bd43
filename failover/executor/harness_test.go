package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/probe"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

var (
	errDeposed = errors.New("not the leader")
	errNotYet  = errors.New("the condition is false")
)

// harness runs three nodes with real fleets and executors. They share one log with the real state
// machine, and a simulated Redis network.
type harness struct {
	t   *testing.T
	net *fakeredis.Net
	ctx context.Context
	log *slog.Logger

	// raft holds the log and the state that all nodes share.
	raft *fakenode.Node[struct{}]

	mu      sync.Mutex
	entries []*raftlogv1.Command // the commands that the state machine accepted
	leader  string
	term    uint64
	dead    map[string]bool
	silent  map[string]bool // nodes that do not renew their reports
	behind  []string        // nodes that do not know what is committed
	// unelectable nodes do not take over leadership. transfers lists the nodes that it was offered to.
	unelectable map[string]bool
	transfers   []string
	// deadline and parallel are the executors' options of the same names. 0 means the default.
	deadline time.Duration
	parallel int
	// dialling, if set, is called before each control connection is opened.
	dialling func(context.Context, raftfsm.Addr) error
	// proposing, if set, is called before each proposal of a leader, which fails if it returns an error.
	proposing atomic.Pointer[func(*raftlogv1.Command) error]
	// lendingOff is set if no probe lends its connection.
	lendingOff bool
	// hosts maps names to their addresses. A missing name does not resolve, and a lookup of a name
	// without a list never returns. lookups lists the names that were looked up, in order.
	hosts   map[string][]string
	lookups []string
	// skew is the error of the proposer's wall clock.
	skew    time.Duration
	nodes   map[string]*member
	running sync.WaitGroup
	// lost, if set, provides lost writes and stores them. It must be set before there is a leader.
	lost *lostStream
	// configure, if set, changes the options of each new leader's executor before it starts.
	configure func(*leadership, *Options)
	// views counts the calls of NotProbing, which the executor makes once per evaluation of a group.
	// observations counts the executor's calls of Observe.
	views, observations atomic.Int64
}

// play runs a test in virtual time.
func play(t *testing.T, test func(t *testing.T, w *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		out := io.Discard
		if testing.Verbose() && os.Getenv("WORLD_LOG") != "" {
			out = os.Stderr
		}
		w := &harness{
			t: t, net: fakeredis.NewNet(), ctx: ctx,
			raft: fakenode.New[struct{}](t, "t", fakenode.Behavior{Status: doctor.NodeStatus{ClusterID: "c"}}),
			dead: map[string]bool{}, silent: map[string]bool{}, unelectable: map[string]bool{},
			nodes: map[string]*member{},
			hosts: map[string][]string{},
			log:   slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug})),
		}
		w.net.LogOnly(func(args []string) bool { return args[0] != "PING" && args[0] != "INFO" })
		defer func() {
			cancel()
			w.running.Wait()
			w.net.Close()
		}()
		ids := []string{"a", "b", "c"}
		var servers []raftfsm.Server
		for _, id := range ids {
			servers = append(servers, raftfsm.Server{ID: id, Address: id + ":1", Voter: true})
		}
		w.raft.SetServers(servers...)
		for _, id := range ids {
			w.must(&raftlogv1.Command{
				Op: &raftlogv1.Command_RegisterNode{
					RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: "node-" + id, MaxLevel: raftfsm.Level},
				},
			})
			w.start(id)
		}
		test(t, w)
	})
}

// logProbes adds PING and INFO to the command log, which omits them by default.
func (w *harness) logProbes() { w.net.LogOnly(func([]string) bool { return true }) }

// start runs the fleet of a node.
func (w *harness) start(id string) {
	n := &member{w: w, id: id}
	f, err := probe.New(probe.Options{
		Cluster: n, Dialer: redisconn.Dialer{DialContext: w.net.From(id)}, Log: w.log.With("node", id),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	n.fleet = f
	ctx, stop := context.WithCancel(w.ctx)
	n.stop = stop
	w.mu.Lock()
	w.nodes[id] = n
	w.dead[id] = false
	w.mu.Unlock()
	w.running.Go(func() { _ = f.Run(ctx) })
}

// kill stops a node.
func (w *harness) kill(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[id].stop()
	w.dead[id] = true
}

// lead gives leadership to a node. The executor's hook is called at each point.
func (w *harness) lead(id string, hook func(procedure.Point)) (end func()) {
	_, end = w.newLeadership(id, hook)
	return end
}

func (w *harness) newLeadership(id string, hook func(procedure.Point)) (*leadership, context.CancelFunc) {
	w.mu.Lock()
	w.term++
	w.leader = id
	o := &leadership{member: w.nodes[id], term: w.term}
	deadline, parallel := w.deadline, w.parallel
	w.mu.Unlock()
	w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{Node: id, Term: o.term}}})
	dialer := redisconn.Dialer{DialContext: w.net.From(id)}
	e, err := New(Options{
		Cluster: o, Fleet: lender{o.fleet, w}, Log: w.log.With("node", id, "term", o.term), Deadline: deadline,
		Parallel:   parallel,
		LookupHost: w.lookUp, VotersReaching: w.votersReaching,
		Dial: func(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, name string) (procedure.Conn, error) {
			w.mu.Lock()
			dialling := w.dialling
			w.mu.Unlock()
			if dialling != nil {
				if err := dialling(ctx, a); err != nil {
					return nil, err
				}
			}
			c, err := dialer.Dial(ctx, redisconn.TargetOf(m, a), name)
			if err != nil {
				return nil, err
			}
			return streaming{c, w.lost}, nil
		},
		Keep: func(name string, write func(io.Writer) error) (string, error) {
			if w.lost == nil {
				return "", write(io.Discard) // There is nothing to save.
			}
			return w.lost.keep(name, write)
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	e.o.OnPoint = hook
	if w.configure != nil {
		w.configure(o, &e.o)
	}
	o.e = e
	ctx, cancel := context.WithCancel(w.ctx)
	w.running.Go(func() {
		for ctx.Err() == nil {
			scope, end := context.WithCancel(ctx)
			o.interrupt.Store(&end)
			_ = e.Duties(scope, o.term)
			end()
		}
	})
	return o, cancel
}

// votersReaching returns those of the given nodes that the network connects to a running instance.
func (w *harness) votersReaching(_ context.Context, a raftfsm.Addr, among []string) []string {
	unreached := func(id string) bool { return !w.net.Reaches(id, a) }
	return slices.DeleteFunc(slices.Clone(among), unreached)
}

func (w *harness) apply(proposer string, c *raftlogv1.Command) raftfsm.Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	res, err := w.raft.CommitAs(proposer, time.Now().Add(w.skew), c)
	if err != nil {
		panic(err) // The command cannot be encoded.
	}
	if res.Code == raftfsm.OK {
		log := w.raft.Log() // Its entries have complete headers.
		w.entries = append(w.entries, log[len(log)-1])
	}
	return res
}

func (w *harness) must(c *raftlogv1.Command) raftfsm.Result {
	w.t.Helper()
	res := w.apply("", c)
	if res.Code != raftfsm.OK {
		w.t.Fatalf("%v: got %s; want it accepted", c, res.Detail)
	}
	return res
}

func (w *harness) setDeadline(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = d
}

func (w *harness) onDial(f func(context.Context, raftfsm.Addr) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dialling = f
}

// disableLending stops the probes from lending their connections.
func (w *harness) disableLending() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lendingOff = true
}

// depose ends the current leadership in the log.
func (w *harness) depose() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leader = ""
}

func addr(n int) raftfsm.Addr { return raftfsm.Addr{Host: fmt.Sprintf("10.0.0.%d", n), Port: 6379} }

// redis adds a master at 10.0.0.1, and replicas at the following addresses.
func (w *harness) redis(replicas int, kv ...string) []*fakeredis.Instance {
	w.t.Helper()
	all := []*fakeredis.Instance{w.net.Add(addr(1).String())}
	all[0].Write(1000)
	for i := range replicas {
		r := w.net.Add(addr(i + 2).String())
		r.Replicate(addr(1))
		all = append(all, r)
	}
	w.monitor(kv...)
	w.mu.Lock()
	w.leader = "c" // it accepts the facts, and does nothing else
	w.mu.Unlock()
	w.pass(15 * time.Second) // the replicas are found and read
	return all
}

func (w *harness) monitor(kv ...string) {
	w.t.Helper()
	options := []*raftlogv1.OptionValue{
		{Name: "quorum", Value: "2"},
		{Name: "down-after-milliseconds", Value: "1000"},
		{Name: "failover-timeout", Value: "60000"},
	}
	for i := 0; i < len(kv); i += 2 {
		options = append(options, &raftlogv1.OptionValue{Name: kv[i], Value: kv[i+1]})
	}
	w.must(&raftlogv1.Command{
		Op: &raftlogv1.Command_Monitor{
			Monitor: &raftlogv1.Monitor{Name: "m", Address: addr(1).Proto(), Options: options},
		},
	})
}

// pass lets virtual time pass.
func (w *harness) pass(d time.Duration) {
	select {
	case <-w.t.Context().Done():
	case <-time.After(d):
	}
	synctest.Wait()
}

func (w *harness) master() *raftfsm.Master {
	w.t.Helper()
	m, ok := w.nodes["a"].State().Master("m")
	if !ok {
		w.t.Fatal("the master is gone")
	}
	return m
}

// until advances virtual time until cond returns true.
func (w *harness) until(what string, limit time.Duration, cond func() bool) {
	w.t.Helper()
	poll := wait.Poller{Limit: limit, Interval: 5 * time.Millisecond}
	err := poll.Until(w.t.Context(), func(context.Context) error {
		if synctest.Wait(); !cond() {
			return errNotYet
		}
		return nil
	})
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", what, err, w.describe())
	}
}

// converged reports whether the committed master is the only master, all running instances
// replicate from it, and no failover is open.
func (w *harness) converged() bool {
	m := w.master()
	if m.Failover != nil {
		return false
	}
	for _, in := range m.Instances {
		s := w.net.Instance(in.Addr).State()
		switch {
		case !s.Running:
		case in.Addr == m.Address && !s.Master:
			return false
		case in.Addr != m.Address && (s.Master || !s.LinkUp || s.Follows != m.Address):
			return false
		}
	}
	return w.net.Instance(m.Address).State().Running
}

func (w *harness) describe() string {
	var b strings.Builder
	m := w.master()
	fmt.Fprintf(&b, "master %s epoch %d odown %d failover %+v hold %+v votes %v\n", m.Address, m.Epoch, m.ODown,
		m.Failover, m.Hold, m.Votes)
	for _, in := range m.Instances {
		fmt.Fprintf(&b, "%s fact %+v\n  truth %+v\n", in.Addr, in, w.net.Instance(in.Addr).State())
	}
	for _, c := range w.commands() {
		fmt.Fprintln(&b, c)
	}
	return b.String()
}

// commands returns the commands that changed a role, in order.
func (w *harness) commands() (out []string) {
	for _, c := range w.net.Log() {
		if name := strings.ToLower(c.Args[0]); (name == "replicaof" || name == "slaveof") && c.Err == "" {
			out = append(out, fmt.Sprintf("%s %s %s", c.Client, c.Instance, strings.Join(c.Args, " ")))
		}
	}
	return out
}

// count counts committed entries of a kind.
func (w *harness) count(is func(*raftlogv1.Command) bool) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, c := range w.entries {
		if is(c) {
			n++
		}
	}
	return n
}

func (w *harness) begins() int {
	return w.count(func(c *raftlogv1.Command) bool { return c.GetBeginFailover() != nil })
}

// offered returns the nodes that leadership was offered to, in order.
func (w *harness) offered() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.transfers)
}

// last returns the record of the newest failover that has ended.
func (w *harness) last() *raftfsm.Failover {
	w.t.Helper()
	h := w.master().History
	if len(h) == 0 {
		w.t.Fatal("no failover has ended\n" + w.describe())
	}
	return h[len(h)-1]
}

func stepNames(f *raftfsm.Failover) (out []string) {
	for _, s := range f.Steps {
		out = append(out, s.Name)
	}
	return out
}

// replicaOfManually sends REPLICAOF to an instance, as an operator would who bypasses the cluster.
func (w *harness) replicaOfManually(i *fakeredis.Instance, replicaOf ...string) {
	w.t.Helper()
	dialer := redisconn.Dialer{DialContext: w.net.From("by-hand")}
	c, err := dialer.Dial(w.ctx, redisconn.Target{Addr: i.Addr()}, "hand")
	if err != nil {
		w.t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(w.ctx, append([]string{"REPLICAOF"}, replicaOf...)...); err != nil {
		w.t.Fatal(err)
	}
}

func noDial(context.Context, *raftfsm.Master, raftfsm.Addr, string) (procedure.Conn, error) {
	return nil, errors.New("dialling is disabled")
}

// controlPrefix starts the name of every control connection. Leaders of other releases depend on it.
const controlPrefix = "sentineld-control:"
