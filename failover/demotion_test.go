package failover_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestOldMasterIsDemotedBeforeItsOwnReplica checks the decision after the lost writes were saved. It uses the INFO from
// before the saving, so a replica that still receives the old master's writes has a later reading.
func TestOldMasterIsDemotedBeforeItsOwnReplica(t *testing.T) {
	c := group(t, nil, "A master, 1000 keys\nB replica\nC replica")
	c.play("2s later")
	old := *c.obs[addr(1)].Info
	replica := *c.obs[addr(3)].Info
	for _, event := range []string{"A is partitioned", "3s later"} {
		c.play(event)
	}
	old.Keys, old.Offset = 2000, old.Offset+1000
	replica.Keys, replica.Offset = 2001, old.Offset+1

	v := c.view()
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o := c.obs[a]
		if o.InfoAt = v.Now; a == addr(3) {
			o.Info = &replica
		}
		return &o, true
	}
	if action := topology.ActionFor(v, addr(1), &old, c.obs[addr(2)].Info); action.Quarantine == nil {
		t.Errorf("got %+v, want the old master to be stopped, and its data to be kept", action)
	}
}
