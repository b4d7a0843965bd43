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
