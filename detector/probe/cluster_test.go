package probe

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// fakeCluster is node a of a cluster of a, b and c. It records when each command was committed.
type fakeCluster struct {
	*fakenode.Node[struct{}]
	removed chan struct{}

	mu      sync.Mutex
	leading bool
	fail    error // If set, Propose returns this error.
	entries []entry
	calls   int
}

type entry struct {
	at  time.Time
	c   *raftlogv1.Command
	res raftfsm.Result
}

func newFakeCluster(t testing.TB) *fakeCluster {
	t.Helper()
	n := fakenode.New[struct{}](t, "t", fakenode.Behavior{Status: doctor.NodeStatus{RaftID: "a", ClusterID: "c"}})
	ids := []string{"a", "b", "c"}
	n.SetVoters(ids...)
	for _, id := range ids {
		n.Register(t, &raftlogv1.RegisterNode{RaftId: id, NodeId: id})
	}
	return &fakeCluster{Node: n, removed: make(chan struct{}), leading: true}
}

// apply commits a command. Its proposer is node b, unless its header names another.
func (l *fakeCluster) apply(c *raftlogv1.Command) raftfsm.Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	res, err := l.CommitAs(cmp.Or(c.GetHeader().GetProposer(), "b"), time.Now(), c)
	if err != nil {
		panic(err) // The command cannot be encoded.
	}
	l.entries = append(l.entries, entry{time.Now(), c, res})
	return res
}

func (l *fakeCluster) Propose(_ context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	l.mu.Lock()
	l.calls++
	fail := l.fail
	l.mu.Unlock()
	if fail != nil {
		return raftfsm.Result{}, fail
	}
	return l.apply(c), nil
}

func (l *fakeCluster) RaftID() string { return "a" }

func (l *fakeCluster) Removed() <-chan struct{} { return l.removed }

func (l *fakeCluster) Leading() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leading
}

func (l *fakeCluster) set(leading bool, fail error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading, l.fail = leading, fail
}

var errNoLeader = errors.New("no leader")

// reports returns the reports that the node under test proposed, with their times.
func (l *fakeCluster) reports() (out []entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.c.GetReport() != nil && e.c.GetReport().GetNode() == "a" {
			out = append(out, e)
		}
	}
	return out
}

func (l *fakeCluster) facts() (out []entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.c.GetStateFacts() != nil {
			out = append(out, e)
		}
	}
	return out
}

func (l *fakeCluster) monitor(name, addr string, kv ...string) {
	a, err := raftfsm.ParseAddr(addr)
	if err != nil {
		panic(err)
	}
	res := l.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: name, Address: a.Proto(),
		Options: options(append([]string{"quorum", "2", "down-after-milliseconds", "1000"}, kv...)...),
	}}})
	if res.Code != raftfsm.OK {
		panic(res.Detail)
	}
}

func (l *fakeCluster) setOption(name string, kv ...string) {
	res := l.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{Name: name, Options: options(kv...)}},
	})
	if res.Code != raftfsm.OK {
		panic(res.Detail)
	}
}

func options(kv ...string) (out []*raftlogv1.OptionValue) {
	for i := 0; i < len(kv); i += 2 {
		out = append(out, &raftlogv1.OptionValue{Name: kv[i], Value: kv[i+1]})
	}
	return out
}

// votes returns the votes of the node under test on an instance.
func (l *fakeCluster) votes(addr string) (out []raftfsm.Vote) {
	a, _ := raftfsm.ParseAddr(addr)
	m, ok := l.State().Owner(a)
	if !ok {
		return nil
	}
	for _, v := range m.VotesAgainst(a) {
		if v.Node == "a" {
			out = append(out, v)
		}
	}
	return out
}

// harness is a fleet that probes a simulated network in virtual time.
type harness struct {
	t           *testing.T
	net         *fakeredis.Net
	fakeCluster *fakeCluster
	fleet       *Fleet
	stop        func()
	// sdowns counts the transitions to SDOWN, including those that were cleared immediately.
	sdowns downLogCounter
}

type downLogCounter struct {
	slog.Handler
	n atomic.Int64
	// hold, if not nil, blocks the goroutine that logs an SDOWN.
	hold atomic.Pointer[chan struct{}]
}

func (c *downLogCounter) Enabled(context.Context, slog.Level) bool { return true }

func (c *downLogCounter) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "instance is subjectively down" {
		c.n.Add(1)
		if hold := c.hold.Load(); hold != nil {
			<-*hold
		}
	}
	return nil
}

const (
	master  = "10.0.0.1:6379"
	replica = "10.0.0.2:6379"
	third   = "10.0.0.3:6379"
)

// withGroup runs a test with a master, two replicas and a fleet that has discovered them and
// settled.
func withGroup(t *testing.T, test func(*harness)) {
	t.Helper()
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		for _, a := range []string{replica, third} {
			r.net.Add(a).Replicate(addrOf(master))
		}
		r.fakeCluster.monitor("m", master)
		r.start()
		time.Sleep(3 * time.Second)
		test(r)
	})
}

func withHarness(
	t *testing.T,
	dial func(*fakeredis.Net) func(context.Context, string, string) (net.Conn, error),
	test func(*harness),
) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &harness{t: t, net: fakeredis.NewNet(), fakeCluster: newFakeCluster(t)}
		way := r.net.From("a")
		if dial != nil {
			way = dial(r.net)
		}
		f, err := New(Options{
			Cluster: r.fakeCluster, Dialer: redisconn.Dialer{DialContext: way}, Log: slog.New(&r.sdowns),
		})
		if err != nil {
			t.Fatal(err)
		}
		r.fleet = f
		defer r.net.Close()
		defer func() {
			if r.stop != nil {
				r.stop()
			}
		}()
		test(r)
	})
}

func (r *harness) start() {
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = r.fleet.Run(ctx)
	}()
	r.stop = func() {
		cancel()
		<-ended
	}
	synctest.Wait()
}

// begin starts a forced failover of a group to its replica.
func (r *harness) begin(name string) raftfsm.Result {
	r.t.Helper()
	m := must(r.fakeCluster.State().Master(name))
	res := r.fakeCluster.apply(
		&raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: &raftlogv1.BeginFailover{
			Master: name, Generation: m.Generation, OperationId: "1", Kind: raftlogv1.FailoverKind_FAILOVER_KIND_FORCED,
			From: m.Address.Proto(), Candidate: addrOf(replica).Proto(), OldOffset: -1,
			Candidates: []*raftlogv1.Candidate{{Address: addrOf(replica).Proto(), Chosen: true}},
		}}},
	)
	if res.Code != raftfsm.OK {
		r.t.Fatalf("got %v; want the failover accepted", res.Detail)
	}
	return res
}

func (r *harness) at(a string) *fakeredis.Instance { return r.net.Instance(addrOf(a)) }

func (r *harness) observe(a string) detector.Observation {
	r.t.Helper()
	synctest.Wait()
	o, ok := r.fleet.Observe(addrOf(a))
	if !ok {
		r.t.Fatalf("%s is not probed", a)
	}
	return o
}

// downAfter waits until the instance at a is SDOWN and returns how long that took.
func (r *harness) downAfter(a string, atMost time.Duration) time.Duration {
	r.t.Helper()
	start := time.Now()
	for {
		changed := r.fleet.Changed()
		if r.observe(a).Down {
			return time.Since(start)
		}
		select {
		case <-changed:
		case <-time.After(atMost - time.Since(start)):
			r.t.Fatalf("%s is not SDOWN after %v", a, atMost)
		}
	}
}

func addrOf(a string) raftfsm.Addr {
	out, err := raftfsm.ParseAddr(a)
	if err != nil {
		panic(err)
	}
	return out
}
