package failover

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// SlowMember is a member of the in-sync set that delays replies, because it stalls repeatedly.
type SlowMember struct {
	Addr raftfsm.Addr
	// Detail is that of the member's [BlockSlowMember] warning.
	Detail string
}

// slowMembers returns the slow members of the in-sync set, and a warning for each. Only the leader's
// view has any.
func slowMembers(v observed.View) (slow []SlowMember, warnings []Blocker) {
	for _, r := range v.Master.Sync.Members() {
		if fence.IsSlowMember(v, r.Addr) {
			detail := fmt.Sprintf("replica %s has stalled repeatedly, and is a member of the in-sync set, "+
				"so each stall delays all replies", r.Addr)
			slow = append(slow, SlowMember{r.Addr, detail})
			warnings = append(warnings, Blocker{BlockSlowMember, detail})
		}
	}
	return slow, warnings
}
