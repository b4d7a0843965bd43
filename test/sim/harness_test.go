package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

func TestMain(m *testing.M) {
	// Start the runtime's signal goroutine now, because it must not start inside a synctest bubble.
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	os.Exit(m.Run())
}

// harness is a cluster of complete nodes and the Redis instances that they monitor.
type harness struct {
	t     *testing.T
	net   *Network
	redis *fakeredis.Net
	links links
	log   *logBuffer
	dir   string
	// nodes holds the members and the nodes that are joining. size is the initial number of nodes.
	nodes []*simNode
	size  int
	// leaving is the member that operators are about to remove. removed holds the nodes that they
	// have removed.
	leaving *simNode
	removed []*simNode
	// created holds all nodes, including those that have been replaced.
	created []*simNode
	// clone is the running clone, or nil. images holds the copies of each node's files by its number.
	clone  *clone
	images map[int][]*image
	losses losses
	// keepsCommits excludes the rollbacks that could lose committed entries.
	keepsCommits bool
	// hosts counts the host addresses assigned to nodes.
	hosts  int
	groups []*group
	// instances holds the instances of the default group "m", starting with 10.9.0.1.
	instances []*fakeredis.Instance
	newest    *raftfsm.State
	checker   checker
	commands  commandLog
	stats     stats
	// holds is the set of holds that operators had to resolve.
	holds map[groupEpoch]bool
	// useProxies gives each node a proxy and a client for it. proxyHits counts the client
	// connections that reached an instance.
	useProxies bool
	proxyHits  atomic.Int64
	// raftTiming is the raft-timing directive of all nodes. If it is empty, the default applies.
	raftTiming string
	// longLog is set if the log is long enough for the nodes to take snapshots.
	longLog bool
	// expectsDivergence suspends the invariants that a deliberate fault in Apply violates.
	expectsDivergence bool
	// brief omits the cluster dump from failure messages.
	brief bool
}

// group is a master with its replicas.
type group struct {
	name      string
	instances []*fakeredis.Instance
}

// logBuffer collects the logs of all nodes. It is cleared when it exceeds 64 MiB.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.buf.Len() > 64<<20 {
		j.buf.Reset()
	}
	return j.buf.Write(p)
}

// prefixed is a writer that adds a node's prefix to each write.
type prefixed struct {
	to   io.Writer
	text string
}

func (p prefixed) Write(b []byte) (int, error) {
	_, err := p.to.Write(append([]byte(p.text), b...))
	return len(b), err
}

// simulate runs a test in virtual time, with nodes that have not been started yet. If SIM_LOG names
// a directory, the logs of a failed test are written there.
func simulate(t *testing.T, nodes int, test func(t *testing.T, w *harness)) {
	t.Helper()
	base := "/dev/shm"
	if _, err := os.Stat(base); err != nil {
		base = ""
	}
	//nolint:usetesting // prefer tmpfs, because real disk I/O only slows the simulation
	dir, err := os.MkdirTemp(base, "sim")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("a secret of the cluster\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		w := &harness{
			t: t, net: NewNetwork(200 * time.Microsecond), redis: fakeredis.NewNet(), log: &logBuffer{}, dir: dir,
			size: nodes, holds: map[groupEpoch]bool{}, images: map[int][]*image{},
			links: links{healedAt: map[string]time.Time{}},
		}
		w.net.SetDelay(w.links.delay)
		w.redis.SetDelay(w.links.delay)
		w.checker = newChecker()
		w.redis.LogOnly(func(args []string) bool {
			switch strings.ToLower(args[0]) {
			case "ping", "info", "role", "exec", "multi":
				return false
			}
			return true
		})
		defer w.close()
		for i := range nodes {
			w.nodes = append(w.nodes, w.newNode(i+1, w.newHost()))
		}
		test(t, w)
	})
}

// close stops every node and checks that no connection remains open. The synctest bubble itself
// detects leaked goroutines.
func (w *harness) close() {
	w.log.mu.Lock()
	if dir := os.Getenv("SIM_LOG"); dir != "" && w.t.Failed() {
		_ = os.WriteFile(filepath.Join(dir, strings.ReplaceAll(w.t.Name(), "/", "-")+".log"), w.log.buf.Bytes(), 0o600)
	}
	w.log.mu.Unlock()
	w.stopClone()
	for _, n := range slices.Concat(w.nodes, w.removed) {
		switch {
		case n.up && n.impaired():
			n.crash()
		case n.up:
			n.halt()
		}
	}
	w.commands.running.Wait()
	w.redis.Close()
	time.Sleep(time.Minute) // Let Raft's last calls time out.
	synctest.Wait()
	if c := w.net.Conns(); c != 0 && !w.t.Failed() {
		w.t.Errorf("%d connections are open after shutdown; want 0", c)
	}
}

// start starts all nodes and waits until each is a registered voter and knows the leader.
func (w *harness) start() {
	w.t.Helper()
	for _, n := range w.nodes {
		n.start()
	}
	w.until("a cluster", time.Minute, func() bool {
		for _, n := range w.nodes {
			if s := n.State(); s.Voters() != len(w.nodes) || len(slices.Collect(s.Nodes())) != len(w.nodes) ||
				n.Status().LeaderID == "" {
				return false
			}
		}
		return true
	})
}

const downAfter = time.Second

// address returns the address of instance i of the group "m", counting from 1.
func address(i int) raftfsm.Addr { return raftfsm.Addr{Host: fmt.Sprintf("10.9.0.%d", i), Port: 6379} }

// addRedis creates the default group "m".
func (w *harness) addRedis(replicas int) { w.instances = w.addGroup("m", replicas).instances }

// addGroup creates a master and its replicas, each on its own host.
func (w *harness) addGroup(name string, replicas int) *group {
	g := &group{name: name}
	for i := range 1 + replicas {
		in := w.redis.Add(fmt.Sprintf("10.9.%d.%d:6379", len(w.groups), i+1))
		if i == 0 {
			in.Write(1000)
			in.SetWriteRate(100)
		} else {
			in.Replicate(g.instances[0].Addr())
		}
		g.instances = append(g.instances, in)
	}
	w.groups = append(w.groups, g)
	return g
}

// monitorDefaultGroup makes the cluster monitor the group "m", and waits until all nodes know its
// instances.
func (w *harness) monitorDefaultGroup(quorum int, kv ...string) {
	w.t.Helper()
	w.monitor(w.groups[0], quorum, kv...)
	w.awaitGroups()
}

// monitor makes the cluster monitor a group. kv holds additional option names and values.
func (w *harness) monitor(g *group, quorum int, kv ...string) {
	w.t.Helper()
	via := w.nodes[0]
	w.mustSendCommand(via, "SENTINEL", "MONITOR", g.name, g.instances[0].Addr().Host, "6379", strconv.Itoa(quorum))
	w.mustSendCommand(via, append([]string{
		"SENTINEL", "SET", g.name, "down-after-milliseconds", strconv.Itoa(int(downAfter.Milliseconds())),
		"failover-timeout", "60000",
	}, kv...)...)
}

// awaitGroups waits until every node knows all instances and has seen each replica in sync.
func (w *harness) awaitGroups() {
	w.t.Helper()
	for _, g := range w.groups {
		w.until("the group is known", 30*time.Second, func() bool {
			for _, n := range w.nodes {
				m, ok := n.State().Master(g.name)
				if !ok || len(m.Instances) != len(g.instances) {
					return false
				}
				for _, in := range m.Replicas() {
					if in.SyncedReplID == "" {
						return false
					}
				}
			}
			return true
		})
	}
	w.advanceCoarsely(12 * time.Second) // Let each node read INFO.
}

// allInstances returns the instances of all groups.
func (w *harness) allInstances() (all []*fakeredis.Instance) {
	for _, g := range w.groups {
		all = append(all, g.instances...)
	}
	return all
}

// threeNodes runs a test with three nodes that monitor a master and two replicas, with a quorum of
// 2.
func threeNodes(t *testing.T, test func(t *testing.T, w *harness)) {
	t.Helper()
	simulate(t, 3, func(t *testing.T, w *harness) {
		w.start()
		w.addRedis(2)
		w.monitorDefaultGroup(2)
		test(t, w)
	})
}

// sendCommand sends one command to the Sentinel port of a node.
func (w *harness) sendCommand(n *simNode, args ...string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	d := redisconn.Dialer{DialContext: w.net.From("10.2.0.1")}
	c, err := d.Dial(ctx, redisconn.Target{Addr: raftfsm.Addr{Host: n.host, Port: 26379}}, "")
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(ctx, args...)
}

func (w *harness) mustSendCommand(n *simNode, args ...string) any {
	w.t.Helper()
	r, err := w.sendCommand(n, args...)
	if err != nil {
		w.t.Fatalf("n%d: %v: %v", n.number, args, err)
	}
	return r
}

// lookup queries one node for the master of the group "m".
func (w *harness) lookup(n *simNode) (raftfsm.Addr, error) { return w.lookupOf(n, "m") }

// lookupOf sends SENTINEL GET-MASTER-ADDR-BY-NAME to one node.
func (w *harness) lookupOf(n *simNode, name string) (raftfsm.Addr, error) {
	r, err := w.sendCommand(n, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
	if errors.Is(err, io.ErrUnexpectedEOF) { // A node that serves no lookups gives its reason for other commands.
		if _, reason := w.sendCommand(n, "SENTINEL", "MASTER", name); reason != nil {
			err = reason
		}
	}
	if err != nil {
		return raftfsm.Addr{}, err
	}
	pair, ok := r.([]any)
	if !ok || len(pair) != 2 {
		return raftfsm.Addr{}, fmt.Errorf("get-master-addr-by-name returned %v", r)
	}
	return raftfsm.ParseAddr(net.JoinHostPort(fmt.Sprint(pair[0]), fmt.Sprint(pair[1])))
}

// alive returns the running nodes.
func (w *harness) alive() (out []*simNode) {
	for _, n := range w.nodes {
		if n.running() {
			out = append(out, n)
		}
	}
	return out
}

// leader waits until one of the given nodes, by default the running nodes, is a leader. It returns
// the leader with the highest term.
func (w *harness) leader(among ...*simNode) (leader *simNode) {
	w.t.Helper()
	if len(among) == 0 {
		among = w.alive()
	}
	w.until("a leader", time.Minute, func() bool {
		term := uint64(0)
		for _, n := range among {
			if st := n.Status(); n.running() && st.Role == api.RoleLeader && st.Term > term {
				leader, term = n, st.Term
			}
		}
		return leader != nil
	})
	return leader
}

func (w *harness) others(n ...*simNode) (out []*simNode) {
	for _, o := range w.nodes {
		if !slices.Contains(n, o) {
			out = append(out, o)
		}
	}
	return out
}

// master returns the group "m" from the state of n.
func (w *harness) master(n *simNode) *raftfsm.Master {
	w.t.Helper()
	m, ok := n.State().Master("m")
	if !ok {
		w.t.Fatalf("n%d does not know the group", n.number)
	}
	return m
}

// freshest returns the running node with the highest applied index.
func (w *harness) freshest() (best *simNode) {
	for _, n := range w.alive() {
		if best == nil || n.State().Index() > best.State().Index() {
			best = n
		}
	}
	return best
}

// state returns the newest state that has been observed on any node before it was killed. It
// ignores the nodes that are ahead of the log.
func (w *harness) state() *raftfsm.State {
	for _, n := range w.nodes {
		if s := n.State(); w.newest == nil || !n.process.isKilled() && !n.ahead && s.Index() > w.newest.Index() {
			w.newest = s
		}
	}
	return w.newest
}

// separate cuts the links between two sets of nodes in both directions.
func (w *harness) separate(a, b []*simNode) { w.between(a, b, w.net.Cut) }

// rejoin undoes separate.
func (w *harness) rejoin(a, b []*simNode) { w.between(a, b, w.net.Heal) }

func (w *harness) between(a, b []*simNode, f func(from, to string)) {
	for _, x := range a {
		for _, y := range b {
			f(x.host, y.host)
			f(y.host, x.host)
		}
	}
}

// controlCommands returns the commands that changed or could have changed a role, starting at index
// from of the Redis command log.
func (w *harness) controlCommands(from int) (out []fakeredis.Command) {
	for _, c := range w.redis.LogFrom(from) {
		switch strings.ToLower(c.Args[0]) {
		case "replicaof", "slaveof", "failover", "debug", "shutdown", "config":
			if strings.HasPrefix(c.Client, "sentineld") || strings.ToLower(c.Args[0]) != "config" {
				out = append(out, c)
			}
		}
	}
	return out
}

// events returns the events of one kind in a node's event ring, or all events if kind is empty.
func (w *harness) events(n *simNode, kind string) (out []raftfsm.Event) {
	seq, _ := n.State().EventsSince(raftfsm.Cursor{})
	for e := range seq {
		if kind == "" || e.Kind == kind {
			out = append(out, e)
		}
	}
	return out
}

// restingGoroutines passes a minute and returns the lowest goroutine count of the process in that
// time. The leader connects to the other nodes once a minute and closes those connections when they
// are idle, so a single count would depend on its moment.
func (w *harness) restingGoroutines() int {
	w.t.Helper()
	lowest := math.MaxInt
	for range 60 {
		w.advance(time.Second)
		lowest = min(lowest, runtime.NumGoroutine())
	}
	return lowest
}

// describe returns a dump of the nodes, the groups, the instances and the latest control commands.
// It returns "" if brief is set.
func (w *harness) describe() string {
	if w.brief {
		return ""
	}
	var b strings.Builder
	for _, n := range w.nodes {
		if !n.running() {
			fmt.Fprintf(&b, "n%d is down\n", n.number)
			continue
		}
		st := n.Status()
		fmt.Fprintf(&b, "n%d (%s at %s) %s term %d leader %s applied %d commit %d contact %s %s\n", n.number, st.RaftID,
			n.host, st.Role, st.Term, st.LeaderID,
			st.AppliedIndex, st.CommitIndex, st.LastContact, st.Waiting)
	}
	for _, g := range w.groups {
		if m, ok := w.state().Master(g.name); ok {
			fmt.Fprintf(&b, "%s: master %s epoch %d odown %d pause %+v hold %+v votes %+v\nrow %+v\n", g.name,
				m.Address, m.Epoch, m.ODown, m.Pause, m.Hold, m.Votes, m.Failover)
			for _, in := range m.Instances {
				fmt.Fprintf(&b, "%s fact %+v\n", in.Addr, in)
			}
			for _, f := range m.History[max(0, len(m.History)-4):] {
				fmt.Fprintf(&b, "past %+v\n", f)
			}
		}
		for _, in := range g.instances {
			fmt.Fprintf(&b, "%s truth %+v\n", in.Addr(), in.State())
		}
	}
	all := w.controlCommands(0)
	for _, c := range all[max(0, len(all)-30):] {
		fmt.Fprintf(&b, "%s %s %s: %v %s\n", c.At.Format("15:04:05.000"), c.Client, c.Instance, c.Args, c.Err)
	}
	fmt.Fprintf(&b, "now %s\n", time.Now().Format("15:04:05.000"))
	return b.String()
}

// logf adds a line with the prefix "sim" to the nodes' logs.
func (w *harness) logf(format string, args ...any) {
	fmt.Fprintf(w.log, "sim %s %s\n", time.Now().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}

// killAll crashes all nodes at the same moment.
func (w *harness) killAll() {
	for _, n := range w.nodes {
		n.kill()
	}
	for _, n := range w.nodes {
		n.halt()
	}
}

// setUnreachable cuts the link between a node and an instance if lost is true, and restores it
// otherwise.
func (w *harness) setUnreachable(n *simNode, a raftfsm.Addr, lost bool) {
	if lost {
		w.redis.Drop(n.host, a)
	} else {
		w.redis.Heal(n.host, a)
	}
}
