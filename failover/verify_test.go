package failover_test

import (
	"context"
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// find searches for the master of an unverified group, starting at the group's address.
func (c *cluster) find(_ context.Context, m *raftfsm.Master) procedure.Found {
	at, why := m.Address, m.Address.String()
	for range 4 {
		r, ok := c.reach(at)
		if !ok {
			why += " does not respond"
			break
		}
		if r.role == raftfsm.RoleMaster {
			c.logf("the master is found at %s", at)
			return procedure.Found{Address: at}
		}
		why += fmt.Sprintf(" is a replica of %s, which", r.of)
		at = r.of
	}
	for _, in := range m.Replicas() {
		if r, ok := c.reach(in.Addr); ok && lineage.WasLinkedToMaster(m, r.info(c.servers, c.now)) {
			c.logf("%s is confirmed as the master: %s was replicating from it", m.Address, in.Addr)
			return procedure.Found{Address: m.Address}
		}
	}
	return procedure.Found{NotFoundReason: why, NoMasterResponds: true}
}
