package policy

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func TestChecksRefuseOnlyUnsafeRequests(t *testing.T) {
	// The cluster has the voters a, b and c, of which c is drained, and a master with a quorum of
	// 3.
	n := fakenode.New[struct{}](t, "sentineld",
		fakenode.Behavior{Status: doctor.NodeStatus{RaftID: "a", ClusterID: "c1"}})
	n.SetVoters("a", "b", "c")
	for _, id := range []string{"a", "b", "c"} {
		n.Register(t, &raftlogv1.RegisterNode{
			RaftId: id, NodeId: id, Raft: &raftlogv1.Address{Host: "127.0.0.1", Port: 26579},
		})
	}
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_DrainNode{DrainNode: &raftlogv1.DrainNode{Node: "c"}}})
	noMasters := n.State()
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: &raftlogv1.Address{Host: "10.0.0.1", Port: 6379},
		Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "3"}},
	}}})
	st, m := n.State(), n.Master(t, "m")
	n.SetVoters("a")
	oneVoter := n.State()

	x, y := raftfsm.Addr{Host: "10.0.0.2", Port: 6379}, raftfsm.Addr{Host: "10.0.0.3", Port: 6379}
	quarantined := raftfsm.Instance{Addr: x, Quarantine: &raftfsm.Quarantine{}}
	reachable := func(ids ...string) func(string) bool {
		return func(id string) bool { return slices.Contains(ids, id) }
	}
	discard := func(name string, generation uint64) *sentinelv1.DiscardQuarantineRequest {
		return &sentinelv1.DiscardQuarantineRequest{Name: name, ExpectedGeneration: generation}
	}
	const (
		up    = sentinelv1.MasterStatus_MASTER_STATUS_OK
		sdown = sentinelv1.MasterStatus_MASTER_STATUS_SDOWN
		odown = sentinelv1.MasterStatus_MASTER_STATUS_ODOWN
	)
	for _, tt := range []struct {
		name string
		err  error
		want string // The reason of the refusal, or "" if the request is allowed.
	}{
		{"failover of a healthy master", CheckManualFailover(m, false), "MASTER_HEALTHY"},
		{"forced failover", CheckManualFailover(m, true), ""},
		{"failover in ODOWN", CheckManualFailover(&raftfsm.Master{ODown: 1}, false), ""},
		{"removal of a spare voter", CheckRemoveNode(noMasters, "b", false), ""},
		{"removal below a quorum", CheckRemoveNode(st, "b", false), "CONFLICT"},
		{"forced removal below a quorum", CheckRemoveNode(st, "b", true), ""},
		{"forced removal of the only voter", CheckRemoveNode(oneVoter, "a", true), "CONFLICT"},
		{"drain with another voter", CheckDrainNode(st, "a", reachable("b")), ""},
		{"drain with only a drained voter", CheckDrainNode(st, "a", reachable("a", "c")), "CONFLICT"},
		{"last replica", CheckNotLastReplica(m, x, []raftfsm.Addr{x}), "LAST_REPLICA"},
		{"one of two replicas", CheckNotLastReplica(m, x, []raftfsm.Addr{x, y}), ""},
		{"replica that is not promotable", CheckNotLastReplica(m, x, []raftfsm.Addr{y}), ""},
		{"no promotable replica", CheckNotLastReplica(m, x, nil), ""},
		{"discard", CheckDiscard(m, up, quarantined, discard("m", 0)), ""},
		{"discard for another master", CheckDiscard(m, up, quarantined, discard("other", 0)), "INSTANCE_NOT_FOUND"},
		{
			"discard without a quarantine", CheckDiscard(m, up, raftfsm.Instance{Addr: x}, discard("m", 0)),
			"NOT_QUARANTINED",
		},
		{
			"discard for another generation", CheckDiscard(m, up, quarantined, discard("m", m.Generation+1)),
			"REVISION_MISMATCH",
		},
		{"discard in SDOWN", CheckDiscard(m, sdown, quarantined, discard("m", 0)), "MASTER_DOWN"},
		{"discard in ODOWN", CheckDiscard(m, odown, quarantined, discard("m", 0)), "MASTER_DOWN"},
	} {
		got := ""
		if tt.err != nil {
			got = strings.TrimPrefix(apierror.ReasonOf(tt.err).String(), "ERROR_REASON_")
		}
		if got != tt.want {
			t.Errorf("%s: got reason %q (%v), want %q", tt.name, got, tt.err, tt.want)
		}
	}
}
