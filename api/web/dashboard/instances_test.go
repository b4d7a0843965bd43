package dashboard

import (
	"hash/maphash"
	"slices"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestOnlyChangedInstancesAreSent(t *testing.T) {
	at := func(host, state string, ageMs int64) *sentinelv1.InstanceSummary {
		return &sentinelv1.InstanceSummary{
			Address: &sentinelv1.Address{Host: host, Port: 1}, State: state, InfoAgeMs: &ageMs,
		}
	}
	sent := sentInstances{seed: maphash.MakeSeed()}
	u := sent.update([]*sentinelv1.InstanceSummary{at("a", "ok", 1), at("b", "ok", 1), at("c", "ok", 1)})
	if !u.Reset || len(u.Changed) != 3 {
		t.Errorf("the first update is %+v; want a reset with all instances", u)
	}
	u = sent.update([]*sentinelv1.InstanceSummary{at("a", "ok", 2), at("b", "sdown", 1)})
	if u.Reset || len(u.Changed) != 1 || !slices.Equal(u.Removed, []string{"c:1"}) {
		t.Errorf("the second update is %+v; want b changed and c removed", u)
	}
}
