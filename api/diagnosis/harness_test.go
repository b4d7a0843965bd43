package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

const password = "geheim-4711"

// newTestNode returns a member of the cluster of a, b and c, which monitors the master m.
func newTestNode(t *testing.T, id string, role string) *fakenode.Node[api.Contact] {
	t.Helper()
	n := fakenode.New[api.Contact](t, "sentineld", fakenode.Behavior{
		Status: api.NodeStatus{Role: role, RaftID: id + "-1", NodeID: id, LeaderID: "a-1", ClusterID: "c1"},
	})
	n.SetVoters("a-1", "b-1", "c-1")
	for i, id := range []string{"a", "b", "c"} {
		host := fmt.Sprint("10.1.0.", i+1)
		n.Register(t, &raftlogv1.RegisterNode{
			RaftId: id + "-1", NodeId: id, Version: "1.0",
			Raft: &raftlogv1.Address{Host: host, Port: 26579}, Grpc: &raftlogv1.Address{Host: host, Port: 26479},
			Resp: &raftlogv1.Address{Host: host, Port: 26379},
		})
	}
	n.MustCommit(t, monitor("m", "10.0.0.1", "10.0.0.2"))
	return n
}

// monitor returns the command that adds a master with its replicas.
func monitor(name, master string, replicas ...string) *raftlogv1.Command {
	m := &raftlogv1.Monitor{
		Name: name, Address: &raftlogv1.Address{Host: master, Port: 6379},
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}, {Name: "auth-pass", Value: password}},
	}
	for _, host := range replicas {
		m.Replicas = append(m.Replicas, &raftlogv1.Address{Host: host, Port: 6379})
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: m}}
}

// fakePolicy blocks a failover only if there is no replica.
type fakePolicy struct{ api.Failovers }

func (fakePolicy) Ready(_ *raftfsm.State, m *raftfsm.Master) api.Readiness {
	if len(m.Replicas()) == 0 {
		return api.Readiness{Blockers: []api.Blocker{{Code: "no_replica", Detail: "no replica is known"}}}
	}
	return api.Readiness{}
}

type fakeFleet map[string]api.Observation

func (f fakeFleet) Observe(a raftfsm.Addr) (api.Observation, bool) {
	o, ok := f[a.String()]
	return o, ok
}

func (fakeFleet) InMassFailure() bool { return false }

func (f fakeFleet) Probed() int { return len(f) }

func (fakeFleet) WithholdReason() string { return "" }

// responding returns a fresh observation of an instance with the given role.
func responding(role raftfsm.Role) api.Observation {
	now := time.Now()
	info := &detector.Info{Role: role, MasterLinkUp: role == raftfsm.RoleReplica}
	return api.Observation{Connected: true, LastAnyReply: now, LastReply: now, InfoAt: now, Info: info}
}

// fakeInspector reaches the instances that it knows.
type fakeInspector map[string]doctor.Instance

func (f fakeInspector) CheckUp(_ context.Context, _ *raftfsm.Master, a raftfsm.Addr, _ CheckOptions) doctor.Instance {
	found, ok := f[a.String()]
	if !ok {
		return doctor.Instance{Addr: a, ConnectError: "connection refused"}
	}
	found.Addr, found.Priority = a, -1
	return found
}

// fakeProcess reaches every port but those of the host that is closed.
type fakeProcess struct{ closed string }

func (fakeProcess) Config() doctor.Config {
	return doctor.Config{ClusterName: "sentineld", RaftTiming: "default", BootstrapExpect: 3}
}

func (fakeProcess) Files() doctor.Files {
	return doctor.Files{
		Disk: doctor.Disk{
			Dir: "/var/lib/sentineld", Free: 1 << 40, Size: 1 << 41, FreeInodes: 1 << 20, Inodes: 1 << 21,
		},
	}
}

func (p fakeProcess) Reach(_ context.Context, a raftfsm.Addr) error {
	if a.Host == p.closed {
		return errors.New("refused")
	}
	return nil
}

func (fakeProcess) BundleFiles() []api.BundleFile {
	write := func(text string) func(io.Writer) error {
		return func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return err
		}
	}
	return []api.BundleFile{
		{Name: "long.txt", Write: write(strings.Repeat("x", 2*bundleChunkSize+1))},
		{Name: "torn.txt", Write: func(w io.Writer) error {
			return errors.Join(write("half")(w), errors.New("disk gone"))
		}},
		{Name: "empty.txt", Write: write("")},
	}
}

// harness is a node that serves diagnoses, and a client of it.
type harness struct {
	node    *fakenode.Node[api.Contact]
	service *Service
	conn    *grpc.ClientConn
}

// newHarness serves node a, the leader, which can reach b but not c. Master m is healthy, and b
// considers one of its replicas down.
func newHarness(t *testing.T, inspector Inspector) harness {
	t.Helper()
	a, b := newTestNode(t, "a", api.RoleLeader), newTestNode(t, "b", "follower")
	if inspector == nil {
		inspector = fakeInspector{"10.0.0.1:6379": {}, "10.0.0.2:6379": {Denied: []string{"config rewrite"}}}
	}
	answers := responding(raftfsm.RoleMaster)
	nodeB := serve(t, b, fakeFleet{
		"10.0.0.1:6379": answers, "10.0.0.2:6379": {Down: true, Cause: raftfsm.CauseTimeout},
	}, inspector)
	a.Set(func(b *fakenode.Behavior) { b.Peers = map[string]*grpc.ClientConn{"b-1": nodeB.conn} })
	return serve(t, a, fakeFleet{"10.0.0.1:6379": answers, "10.0.0.2:6379": responding(raftfsm.RoleReplica)}, inspector)
}

// serve serves a node until the test ends.
func serve(t *testing.T, n *fakenode.Node[api.Contact], fleet api.Fleet, inspector Inspector) harness {
	t.Helper()
	server, err := api.New(api.Options{
		Node: n, Failovers: fakePolicy{}, Fleet: fleet, Version: "1.0", Log: slog.New(slog.DiscardHandler),
		Classify: func(err error) api.Failure {
			if errors.Is(err, fakenode.ErrNoLeader) {
				return api.FailureNoLeader
			}
			return api.FailureOther
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(append(server.GRPCOptions(), grpc.Creds(server.Credentials(insecure.NewCredentials())))...)
	service := New(Options{
		API: server, Node: n, Fleet: fleet, Inspector: inspector, Process: fakeProcess{closed: "10.1.0.3"},
		Version: "1.0", Log: slog.New(slog.DiscardHandler),
	})
	server.Register(g)
	sentinelv1.RegisterDiagnoseServiceServer(g, service)
	lis := bufconn.Listen(1 << 16)
	var wg sync.WaitGroup
	wg.Go(func() { _ = g.Serve(lis) })
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		g.Stop()
		wg.Wait()
	})
	return harness{node: n, service: service, conn: conn}
}

// diagnose returns the diagnosis merged into one message, and the number of messages received.
func (h harness) diagnose(
	ctx context.Context,
	t *testing.T,
	req *sentinelv1.DiagnoseRequest,
) (d *sentinelv1.DiagnoseResponse, messages int, err error) {
	t.Helper()
	stream, err := sentinelv1.NewDiagnoseServiceClient(h.conn).Diagnose(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	d = &sentinelv1.DiagnoseResponse{}
	for ; ; messages++ {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return d, messages, nil
		}
		if err != nil {
			return nil, messages, err
		}
		if n := len(part.GetFindings()); n > findingsPerMessage {
			t.Errorf("a message has %d findings, want at most %d", n, findingsPerMessage)
		}
		proto.Merge(d, part)
	}
}
