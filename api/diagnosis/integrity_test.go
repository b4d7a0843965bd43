package diagnosis

import (
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// clusterWith serves the leader a and the followers b and c. Node b has the given integrity, and the
// others share its dispute. If b needs a repair, it probes nothing and knows a master that the others do not.
func clusterWith(t *testing.T, in doctor.Integrity) map[string]harness {
	t.Helper()
	up := responding(raftfsm.RoleMaster)
	nodes, peers := map[string]harness{}, map[string]*grpc.ClientConn{}
	for id, role := range map[string]string{"a": api.RoleLeader, "b": "follower", "c": "follower"} {
		n, fleet := newTestNode(
			t,
			id,
			role,
		), fakeFleet{
			"10.0.0.1:6379": up,
			"10.0.0.2:6379": responding(raftfsm.RoleReplica),
		}
		if id == "b" && in.NeedsRepair() {
			n.MustCommit(t, monitor("wrong", "10.0.0.9"))
			fleet = fakeFleet{}
		}
		nodes[id] = serve(t, n, fleet, fakeInspector{"10.0.0.1:6379": {}, "10.0.0.2:6379": {}})
		nodes[id].service.process = fakeProcess{}
		peers[id+"-1"] = nodes[id].conn
	}
	for id, h := range nodes {
		h.node.Set(func(b *fakenode.Behavior) {
			b.Peers, b.Leader, b.Status.Integrity.Disputed = peers, peers["a-1"], in.Disputed
			switch {
			case id == "a" && in.IsDamaged():
				b.Status.Heard = []string{"a-1", "c-1"}
			case id == "b":
				b.Status.Integrity, b.Status.Loading = in, in.NeedsRepair()
				if in.NeedsRepair() {
					b.LocalErr = errors.New("it needs a repair")
				}
				if in.IsDamaged() {
					b.Status.Role, b.Status.LeaderID, b.Status.LastContact = "none", "", -1
					b.Peers, b.Leader = nil, nil
				}
			}
		})
	}
	return nodes
}

func TestEveryNodeReportsAnIntegrityFaultOnce(t *testing.T) {
	for code, in := range map[string]doctor.Integrity{
		"node_diverged":     {Diverged: true},
		"node_damaged":      {DamagedFile: "/d/raft.db"},
		"node_not_repaired": {DamagedFile: "/d/raft.db", RepairNeedsOperator: true, Dir: "/d"},
		"state_disputed":    {Disputed: [][]string{{"a"}, {"b"}, {"c"}}},
		"node_repaired":     {SetAside: "/d/set-aside-1"},
	} {
		for id, h := range clusterWith(t, in) {
			s, err := sentinelv1.NewClusterServiceClient(h.conn).GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
			if err != nil {
				t.Fatal(err)
			}
			listed := slices.DeleteFunc(s.GetVerdict().GetFindings(), func(f *sentinelv1.Finding) bool {
				return f.GetCode() == "not_examined" // The leader's background checks do not run here.
			})
			if len(listed) != 1 || listed[0].GetCode() != code {
				t.Errorf("%s, status of %s: got %v, want only that finding", code, id, listed)
			}
			healthy, problems := code == "node_repaired", s.GetProblemDetails()
			if s.GetHealthy() != healthy || !healthy && (len(problems) != 1 || problems[0].GetCode() != code) {
				t.Errorf("%s, status of %s: got problems %v, want healthy %t", code, id, problems, healthy)
			}
			if got := sentinelv1.PendingRepair(s); (got != "") != (id == "b" && in.NeedsRepair()) {
				t.Errorf("%s, status of %s: got the pending repair %q", code, id, got)
			}
			st := h.node.State()
			found, _ := h.service.diagnose(t.Context(), st, nil, slices.Collect(st.Masters()))
			found = slices.DeleteFunc(found, func(f doctor.Finding) bool { return f.Severity == doctor.OK })
			if len(found) != 1 || found[0].Code != code {
				t.Errorf("%s, diagnosis of %s: got %+v, want only that finding", code, id, found)
			}
		}
	}
}
