package web

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

const password = "correct-horse"

var errLoading = errors.New("the node has not caught up")

// testNode is the only member of its cluster. It adds shortcuts that take addresses as strings.
type testNode struct{ *fakenode.Node[api.Contact] }

func newTestNode(t testing.TB) *testNode {
	t.Helper()
	n := fakenode.New[api.Contact](t, "", fakenode.Behavior{Age: 7 * time.Millisecond, Status: api.NodeStatus{
		Role: api.RoleLeader, RaftID: "a-1", NodeID: "a", LeaderID: "a-1", ClusterID: "c1", Term: 3, CommitIndex: 9,
		AppliedIndex: 9,
		Peers:        1, Heard: []string{"a-1"}, FsyncP50: 2 * time.Millisecond,
	}})
	n.SetVoters("a-1")
	n.SetContacts(map[string]api.Contact{"a-1": {Reachable: true}})
	n.Register(t, &raftlogv1.RegisterNode{RaftId: "a-1", NodeId: "a"})
	return &testNode{n}
}

// monitor adds a master with its replicas. The first address is the master's.
func (n *testNode) monitor(t testing.TB, name string, addrs ...string) {
	t.Helper()
	c := &raftlogv1.Monitor{
		Name: name, Address: at(t, addrs[0]).Proto(),
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}, {Name: "auth-pass", Value: password}},
	}
	for _, a := range addrs[1:] {
		c.Replicas = append(c.Replicas, at(t, a).Proto())
	}
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: c}})
	n.facts(t, name, raftfsm.RoleMaster, addrs[0])
}

func (n *testNode) facts(t testing.TB, name string, role raftfsm.Role, a string) {
	t.Helper()
	n.ReportInstance(t, name, at(t, a), role, "run-"+a)
}

// begin opens a failover of a master, finish switches the master and ends it.
func (n *testNode) begin(t testing.TB, name string, kind raftfsm.FailoverKind, to string) {
	t.Helper()
	m := n.Master(t, name)
	c := &raftlogv1.BeginFailover{
		Master: name, Generation: m.Generation,
		OperationId: "op" + to + kind.String() + time.Now().String(), Kind: kind,
		From: m.Address.Proto(), Candidate: at(t, to).Proto(), OldOffset: -1, Reason: "ordered",
	}
	if kind == raftfsm.KindPlanned {
		c.MaxWaitMs = 1000
	}
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: c}})
}

func (n *testNode) finish(t testing.TB, name string, outcome raftfsm.FailoverOutcome, loss raftfsm.Loss) {
	t.Helper()
	if outcome != raftfsm.OutcomeAborted {
		n.SwitchMaster(t, name)
	}
	n.EndFailover(t, name,
		&raftlogv1.EndFailover{Outcome: outcome, Loss: &raftlogv1.Loss{Kind: loss.Kind, Bytes: loss.Bytes}})
}

// down applies this node's report that an instance is down.
func (n *testNode) down(t testing.TB, name, a string, cause raftfsm.Cause) {
	t.Helper()
	n.ReportDown(t, "a-1", name, at(t, a), cause)
}

func (n *testNode) maintain(t testing.TB, a string) {
	t.Helper()
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
		Instance: at(t, a).Proto(), Reason: "kernel",
	}}})
}

func at(t testing.TB, s string) raftfsm.Addr {
	t.Helper()
	a, err := raftfsm.ParseAddr(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

type fakeFleet map[string]api.Observation

func (f fakeFleet) Observe(a raftfsm.Addr) (api.Observation, bool) {
	o, ok := f[a.String()]
	return o, ok
}

func (fakeFleet) InMassFailure() bool { return false }

func (f fakeFleet) Probed() int { return len(f) }

func (fakeFleet) WithholdReason() string { return "" }

// alive returns a fresh observation of an instance, which change can modify.
func alive(role raftfsm.Role, offset int64, change ...func(*api.Observation)) api.Observation {
	o := api.Observation{
		Connected: true, PingTime: 250 * time.Microsecond, LastReply: time.Now(), InfoAt: time.Now(),
		Info: &detector.Info{Role: role, Offset: offset, ReplID: "replid-1", MasterLinkUp: role == raftfsm.RoleReplica},
	}
	for _, f := range change {
		f(&o)
	}
	return o
}

// noPolicy reports no blockers for a failover, and supports no other calls.
type noPolicy struct{ api.Failovers }

func (noPolicy) Explain(context.Context, *raftfsm.State, *raftfsm.Master) (api.Explanation, error) {
	return api.Explanation{}, nil
}

func (noPolicy) Ready(*raftfsm.State, *raftfsm.Master) api.Readiness { return api.Readiness{} }

// options returns server options for a node, backed by the real API.
func options(t testing.TB, n *testNode, fleet api.Fleet) Options {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	gate := access.New(log)
	a, err := api.New(api.Options{
		Access: gate, Node: n, Failovers: noPolicy{}, Fleet: fleet, Log: log,
		Classify: func(err error) api.Failure {
			if errors.Is(err, errLoading) {
				return api.FailureLoading
			}
			return api.FailureOther
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return Options{Access: gate, Node: n, API: a.Direct(), Fleet: fleet, Version: "test", Log: log}
}

func newServer(t testing.TB, o Options) *Server {
	t.Helper()
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// ask sends one request from this machine.
func ask(s http.Handler, method, target string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, nil)
	r.RemoteAddr = "127.0.0.1:1234"
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}
