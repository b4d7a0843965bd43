package render

import (
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestMaintenanceNamesTheClusterIfThereIsNoActor(t *testing.T) {
	for actor, want := range map[string]string{"": "by the cluster: why", "alice": "by alice: why"} {
		if got := Maintenance(&sentinelv1.Pause{Actor: actor, Reason: "why"}); got != want {
			t.Errorf("actor %q: got %q; want %q", actor, got, want)
		}
	}
}

func TestAvailableReplicas(t *testing.T) {
	const up, down = sentinelv1.MasterStatus_MASTER_STATUS_OK, sentinelv1.MasterStatus_MASTER_STATUS_ODOWN
	for _, tt := range []struct {
		master      sentinelv1.MasterStatus
		state       string
		maintenance *sentinelv1.Pause
		want        uint32
	}{
		{up, "ok", nil, 1},
		{up, "", nil, 1},                        // The node is too old to send a state.
		{up, "unknown", &sentinelv1.Pause{}, 0}, // A watch shows this for a dead replica in maintenance.
		{up, "quarantined", nil, 0},
		{up, "link-down", nil, 0},
		{down, "link-down", nil, 1},
		{down, "sdown", nil, 0},
	} {
		m := &sentinelv1.Master{Status: tt.master, ReplicaCount: 1, Instances: []*sentinelv1.Instance{
			{Role: sentinelv1.Role_ROLE_MASTER, State: "sdown"},
			{Role: sentinelv1.Role_ROLE_REPLICA, State: tt.state, Maintenance: tt.maintenance},
		}}
		if got := AvailableReplicas(m); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
