package diagnosis

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// steppingDown is an inspector whose first connection to the master is closed.
type steppingDown struct {
	fakeInspector
	closed atomic.Bool
}

func (s *steppingDown) CheckUp(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, o CheckOptions) doctor.Instance {
	if a == m.Address && !s.closed.Swap(true) {
		return doctor.Instance{Addr: a, ConnectError: "EOF"}
	}
	return s.fakeInspector.CheckUp(ctx, m, a, o)
}

func TestCandidatesAreCheckedWhileTheMasterStepsDown(t *testing.T) {
	n := newTestNode(t, "a", api.RoleLeader)
	inspector := &steppingDown{fakeInspector: fakeInspector{
		"10.0.0.1:6379": {Version: "8.0.2"}, "10.0.0.2:6379": {Version: "7.0.15"},
	}}
	s := serve(t, n, fakeFleet{}, inspector).service
	m, _ := n.State().Master("m")
	got := s.CheckCandidates(t.Context(), m, []raftfsm.Addr{m.Replicas()[0].Addr})
	if len(got) != 1 || got[0].Code != "version_older" {
		t.Errorf("got %+v, want a finding about the replica's older version", got)
	}
}
