package failover_test

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// find searches for the master of an unverified group, starting at the group's address.
func (c *cluster) find() {
	m, mem := c.master(), &c.v.Memory
	at, why := m.Address, m.Address.String()
	for range 4 {
		r, ok := c.reach(at)
		switch {
		case !ok:
			why += " does not respond"
		case r.role == raftfsm.RoleMaster:
			c.logf("the master is found at %s", at)
			settle := &raftlogv1.Settle{Name: m.Name, Generation: m.Generation}
			if at != m.Address {
				settle.Found = at.Proto()
			}
			c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: settle}})
			return
		default:
			why += fmt.Sprintf(" is a replica of %s, which", r.of)
			at = r.of
			continue
		}
		break
	}
	for _, in := range m.Replicas() {
		if r, ok := c.reach(in.Addr); ok && lineage.WasLinkedToMaster(m, r.info(c.servers, c.now)) {
			c.logf("%s is confirmed as the master: %s was replicating from it", m.Address, in.Addr)
			c.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Settle{Settle: &raftlogv1.Settle{Name: m.Name, Generation: m.Generation}},
			})
			return
		}
	}
	if mem.Search.NotFoundReason, mem.Search.At = why, c.now; mem.Search.NoMasterSince.IsZero() {
		mem.Search.NoMasterSince = c.now
	}
}
