package rollplan

import (
	"maps"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestResumedRollDoesNotUndoAnOperatorsSwitchover(t *testing.T) {
	const planned, automatic = sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED,
		sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC
	left := func(master, host, id string, kind sentinelv1.FailoverKind) *sentinelv1.Failover {
		return &sentinelv1.Failover{
			Master: master, From: &sentinelv1.Address{Host: host, Port: 1}, OperationId: id, Kind: kind, Switched: true,
		}
	}
	got := OriginalMasters([]*sentinelv1.Failover{
		left("failed", "b", "x", automatic), left("failed", "a", "roll-1", planned), left("failed", "c", "y", planned),
		left("moved", "b", "x", planned), left("moved", "a", "roll-1", planned),
		left("resumed", "c", "roll-2", planned), left("resumed", "b", "x", planned),
		left("resumed", "a", "roll-1", planned),
	}, "roll-")
	if want := map[string]string{"failed": "a:1", "resumed": "c:1"}; !maps.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
}
