package browser

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/web"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// masterCount is the number of masters. Each has one replica.
const masterCount = 10_000

// newSingleNode returns the leader of a one-node cluster without Redis.
func newSingleNode(t *testing.T) *fakenode.Node[api.Contact] {
	t.Helper()
	n := fakenode.New[api.Contact](t, "", fakenode.Behavior{Status: api.NodeStatus{
		Role: api.RoleLeader, RaftID: "a-1", NodeID: "a", LeaderID: "a-1", ClusterID: "c1", Peers: 1,
		Heard: []string{"a-1"},
	}})
	n.SetVoters("a-1")
	n.SetContacts(map[string]api.Contact{"a-1": {Reachable: true}})
	n.Register(t, &raftlogv1.RegisterNode{RaftId: "a-1", NodeId: "a"})
	return n
}

// alwaysReady reports that every master can be failed over.
type alwaysReady struct{ api.Failovers }

func (alwaysReady) Ready(*raftfsm.State, *raftfsm.Master) api.Readiness { return api.Readiness{} }

// TestDashboardStaysFastWithTenThousandMasters checks that scrolling, searching and updates stay fast
// with 10,000 masters.
func TestDashboardStaysFastWithTenThousandMasters(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := newSingleNode(t)
	name := func(i int) string { return fmt.Sprintf("master-%05d", i) }
	addr := func(i, port int) raftfsm.Addr {
		return raftfsm.Addr{Host: fmt.Sprintf("10.0.%d.%d", i/250, i%250+1), Port: uint16(port)}
	}
	for i := range masterCount {
		n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: name(i), Address: addr(i, 6379).Proto(), Replicas: []*raftlogv1.Address{addr(i, 6380).Proto()},
			Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "1"}},
		}}})
		n.ReportInstance(t, name(i), addr(i, 6379), raftfsm.RoleMaster, name(i))
	}
	log := slog.New(slog.DiscardHandler)
	server, err := api.New(api.Options{
		Node: n, Failovers: alwaysReady{}, Classify: func(error) api.Failure { return api.FailureOther }, Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	port, err := web.New(web.Options{Node: n, API: server.Direct(), Log: log})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() {
		if err := port.Run(ctx, l); err != nil {
			t.Error(err)
		}
	})
	downed := 0
	runScenario(t, "many", "http://"+l.Addr().String(), map[string]func(context.Context) (string, error){
		// Marks the next master as objectively down.
		"down": func(context.Context) (string, error) {
			i := downed
			downed++
			node, _ := n.State().Node("a-1")
			res, err := n.Commit(&raftlogv1.Command{Op: &raftlogv1.Command_Report{Report: &raftlogv1.Report{
				Node: "a-1", Base: node.ReportBase, Down: []*raftlogv1.Verdict{{
					Master: name(i), Instance: addr(i, 6379).Proto(), Generation: generation(n.State(), name(i)),
					Cause: raftfsm.CauseTimeout, SinceMs: 1000,
				}},
			}}})
			return name(i), cmp.Or(err, res.Err())
		},
	})
}

func generation(st *raftfsm.State, name string) uint64 {
	m, _ := st.Master(name)
	return m.Generation
}
