package resp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

var (
	errLoading = errors.New("loading")
	errRemoved = errors.New("removed")
	errUnknown = errors.New("unknown outcome")
)

func classify(err error) api.Failure {
	switch {
	case errors.Is(err, errLoading):
		return api.FailureLoading
	case errors.Is(err, errRemoved):
		return api.FailureRemoved
	case errors.Is(err, errUnknown):
		return api.FailureUnknownOutcome
	case errors.Is(err, fakenode.ErrNoLeader):
		return api.FailureNoLeader
	}
	return api.FailureOther
}

// testNode is node a, the leader of a cluster of a, b and c. It also serves as the failover policy.
type testNode struct {
	*fakenode.Node[api.Contact]
	// begun counts the calls of Begin.
	begun int
	// beginning, if set, is called by Begin before it commits the failover, when the real policy
	// would probe the instances.
	beginning func()
}

func newTestNode(t *testing.T) *testNode {
	t.Helper()
	n := &testNode{Node: fakenode.New[api.Contact](t, "", fakenode.Behavior{Status: api.NodeStatus{
		Role: api.RoleLeader, RaftID: "a-1", NodeID: "a", LeaderID: "a-1", ClusterID: "c1", Term: 3, CommitIndex: 9,
		AppliedIndex: 9,
		Peers:        3, Heard: []string{"a-1", "b-1", "c-1"},
	}})}
	n.SetVoters("a-1", "b-1", "c-1")
	return n
}

// Begin promotes the first replica, regardless of the current master.
func (n *testNode) Begin(ctx context.Context, o api.Order) (raftfsm.Result, error) {
	n.begun++
	if n.beginning != nil {
		n.beginning()
	}
	m, _ := n.State().Master(o.Master)
	if len(m.Replicas()) == 0 {
		return raftfsm.Result{},
			raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: "master " + m.Name + " has no replica"}
	}
	res, err := n.Propose(ctx,
		&raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: &raftlogv1.BeginFailover{
			Master: m.Name, Generation: m.Generation, OperationId: o.OperationID, Kind: o.Kind,
			MaxWaitMs: o.MaxWait.Milliseconds(), From: m.Address.Proto(),
			Candidate: m.Replicas()[0].Addr.Proto(), OldOffset: -1, Reason: "ordered",
		}}})
	if err == nil {
		err = res.Err()
	}
	return res, err
}

// register registers a member's name and address.
func (n *testNode) register(t *testing.T, id, host string) {
	t.Helper()
	n.Register(t, &raftlogv1.RegisterNode{
		RaftId: id + "-1", NodeId: id, Resp: &raftlogv1.Address{Host: host, Port: 26379},
	})
}

// replica adds a replica to m.
func (n *testNode) replica(t *testing.T, host string) {
	t.Helper()
	n.ReportInstance(t, "m", raftfsm.Addr{Host: host, Port: 6379}, raftfsm.RoleReplica, "r-"+host)
}

// votesDown applies a node's report that the master m is down.
func (n *testNode) votesDown(t *testing.T, id string) {
	t.Helper()
	n.ReportDown(t, id+"-1", "m", n.Master(t, "m").Address, raftfsm.CauseTimeout)
}

// endFailover closes m's open failover.
func (n *testNode) endFailover(t *testing.T, outcome raftfsm.FailoverOutcome, reason string) {
	t.Helper()
	n.EndFailover(t, "m", &raftlogv1.EndFailover{Outcome: outcome, Reason: reason})
}

func (n *testNode) DryRun(context.Context, api.Order) (*raftfsm.Failover, error) {
	return nil, errors.New("not asked here")
}

func (n *testNode) ExplainCached(*raftfsm.State, *raftfsm.Master) (x api.Explanation) { return x }

func (n *testNode) Ready(st *raftfsm.State, m *raftfsm.Master) api.Readiness {
	status := n.Status()
	heard := failover.ReachableVoters(st, status.RaftID, status.LeaderID, status.Heard)
	out := api.Readiness{Quorum: failover.CheckQuorum(heard, heard, st.Voters(), m.Options.Quorum)}
	if m.Pause != nil {
		out.Blockers = []api.Blocker{{Code: failover.BlockPaused, Detail: "the master is paused: " + m.Pause.Reason}}
	}
	return out
}

func (n *testNode) Explain(context.Context, *raftfsm.State, *raftfsm.Master) (x api.Explanation, e error) {
	return
}

// lookup resolves every name but those of the domain "nowhere", which do not exist, and "slow",
// which time out.
func lookup(_ context.Context, host string) ([]string, error) {
	switch {
	case strings.HasSuffix(host, ".nowhere"):
		return nil, &net.DNSError{Name: host, IsNotFound: true}
	case strings.HasSuffix(host, ".slow"):
		return nil, &net.DNSError{Name: host, IsTimeout: true}
	}
	return []string{"10.0.0.9"}, nil
}

type fakeFleet map[string]api.Observation

func (f fakeFleet) Probed() int { return len(f) }

func (fakeFleet) WithholdReason() string { return "" }

func (f fakeFleet) Observe(a raftfsm.Addr) (api.Observation, bool) {
	o, ok := f[a.String()]
	return o, ok
}

func (fakeFleet) InMassFailure() bool { return false }

// fakeLocal holds the node-local settings.
type fakeLocal struct {
	ip    string
	port  int
	level string
	err   error // The result of SetAnnounce.
	// meanwhile, if set, is called before SetAnnounce takes effect.
	meanwhile func()
}

func (l *fakeLocal) Announce() (string, int) { return l.ip, l.port }
func (l *fakeLocal) LogLevel() string        { return l.level }

func (l *fakeLocal) SetLogLevel(level string) error {
	l.level = level
	return nil
}

func (l *fakeLocal) SetAnnounce(_ context.Context, ip *string, port *int) error {
	if l.err != nil {
		return l.err
	}
	if l.meanwhile != nil {
		l.meanwhile()
	}
	if ip != nil {
		l.ip = *ip
	}
	if port != nil {
		l.port = *port
	}
	return nil
}

// fakeAPI fakes the leader's contacts with the members, and forwards all other calls to the real
// API.
type fakeAPI struct {
	grpc.ClientConnInterface
	nodes func(ctx context.Context) (*sentinelv1.ListNodesResponse, error)
}

func (a *fakeAPI) Invoke(ctx context.Context, method string, args, answer any, opts ...grpc.CallOption) error {
	if method == sentinelv1.ClusterService_ListNodes_FullMethodName && a.nodes != nil {
		resp, err := a.nodes(ctx)
		proto.Merge(answer.(proto.Message), resp)
		return err
	}
	return a.ClientConnInterface.Invoke(ctx, method, args, answer, opts...)
}

// harness is a server with its listener.
type harness struct {
	node   *testNode
	api    *fakeAPI
	local  *fakeLocal
	server *Server
	lis    net.Listener
	stop   context.CancelFunc
	done   chan struct{} // closed when Run has returned
}

// ended waits for Run to return.
func (r *harness) ended(t *testing.T) {
	t.Helper()
	select {
	case <-r.done:
	case <-time.After(30 * time.Second):
		t.Fatal("the server did not stop within 30s")
	}
}

// newHarness serves over pipes until the test ends; alter changes the options.
func newHarness(t *testing.T, fleet api.Fleet, alter ...func(*Options)) *harness {
	t.Helper()
	return newHarnessOn(t, bufconn.Listen(1<<16), fleet, alter...)
}

// newHarnessOnTCP serves on a local port, because sockets use a different code path than pipes.
func newHarnessOnTCP(t *testing.T, alter ...func(*Options)) *harness {
	t.Helper()
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return newHarnessOn(t, lis, nil, alter...)
}

func newHarnessOn(t *testing.T, lis net.Listener, fleet api.Fleet, alter ...func(*Options)) *harness {
	t.Helper()
	node := newTestNode(t)
	log := slog.New(slog.DiscardHandler)
	gate := access.New(log)
	a, err := api.New(api.Options{
		Node: node, Failovers: node, Fleet: fleet, Classify: classify, Access: gate, Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &harness{
		node: node, lis: lis, local: &fakeLocal{level: "notice"},
		api: &fakeAPI{ClientConnInterface: a.Direct()},
	}
	o := Options{
		Listener: lis, Node: node, API: r.api, Switchover: a.Switchover, Fleet: fleet,
		Local: r.local, Access: gate, Version: "0.1.0", Log: log,
		LookupHost:     lookup,
		ContactTimeout: time.Second, Scripts: &fakeScripts{time.Minute, 30 * time.Second},
	}
	for _, f := range alter {
		f(&o)
	}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	r.server = s
	ctx, cancel := context.WithCancel(context.Background())
	r.stop, r.done = cancel, make(chan struct{})
	go func() {
		defer close(r.done)
		if err := s.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-r.done
	})
	return r
}

// peer is the client side of a connection.
type peer struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func (r *harness) client(t *testing.T) *peer {
	t.Helper()
	conn := r.dial(t)
	return &peer{t: t, conn: conn, in: bufio.NewReader(conn)}
}

func (r *harness) dial(t *testing.T) (conn net.Conn) {
	t.Helper()
	var err error
	if pipes, ok := r.lis.(*bufconn.Listener); ok {
		conn, err = pipes.DialContext(t.Context())
	} else {
		conn, err = new(net.Dialer).DialContext(t.Context(), "tcp", r.lis.Addr().String())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// write sends bytes. On error it fails the test without stopping the goroutine, which others may be
// waiting for. The next read then fails.
func (c *peer) write(raw string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, raw); err != nil {
		c.t.Error(err)
	}
}

// do sends a command as an array of bulk strings and returns the reply as text.
func (c *peer) do(args ...string) string {
	c.t.Helper()
	c.write(string(fields(args).append(nil, 2)))
	return c.read()
}

// read returns one reply as text. Errors, simple strings, numbers and the other RESP3 types keep
// their type marker, and bulk strings have none. Arrays are in brackets and maps in braces.
func (c *peer) read() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, err := strconv.Atoi(line[1:])
	kind := line[:1]
	switch {
	case line == "*-1":
		return "null"
	case line == "$-1":
		return "nil"
	case err != nil:
		return line
	case kind == "$", kind == "=":
		buf := make([]byte, n+2)
		if _, err := io.ReadFull(c.in, buf); err != nil {
			return err.Error()
		}
		return strings.TrimPrefix(kind, "$") + string(buf[:n])
	case kind == "%":
		return "{" + c.several(2*n) + "}"
	case kind == "*", kind == "~", kind == ">":
		return strings.TrimPrefix(kind, "*") + "[" + c.several(n) + "]"
	}
	return line
}

func (c *peer) several(n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = c.read()
	}
	return strings.Join(parts, " ")
}

// step is a command, as unquoted words, and its expected reply, in which … matches anything.
type step struct{ command, want string }

func (c *peer) converse(steps ...step) {
	c.t.Helper()
	for _, s := range steps {
		if got := c.do(strings.Fields(s.command)...); !like(s.want, got) {
			c.t.Errorf("%s:\n got %s\nwant %s", s.command, got, s.want)
		}
	}
}

func like(want, got string) bool {
	parts := strings.Split(want, "…")
	got, ok := strings.CutPrefix(got, parts[0])
	for i, p := range parts[1:] {
		at := strings.Index(got, p)
		if i == len(parts)-2 && p != "" {
			at = strings.LastIndex(got, p)
			ok = ok && strings.HasSuffix(got, p)
		}
		if at < 0 {
			return false
		}
		got = got[at+len(p):]
	}
	return ok && (len(parts) > 1 || got == "")
}

// recordStep adds a step to m's open failover.
func (n *testNode) recordStep(t *testing.T, name, host string) {
	t.Helper()
	n.RecordStep(t, "m", &raftlogv1.Step{Name: name, Instance: &raftlogv1.Address{Host: host, Port: 6379}})
}

// beginForced opens a failover of m to its first replica.
func (n *testNode) beginForced(t *testing.T) {
	t.Helper()
	if _, err := n.Begin(t.Context(), api.Order{Master: "m", OperationID: fmt.Sprintf("op-%d", n.begun)}); err != nil {
		t.Fatal(err)
	}
}

// monitor returns the command that monitors another master.
func monitor(name string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: name, Address: &raftlogv1.Address{Host: name + ".example", Port: 6379},
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}},
	}}}
}

func (*testNode) WithoutZone(context.Context, *raftfsm.State, *raftfsm.Master, string) api.ZoneLoss {
	return api.ZoneLoss{}
}
