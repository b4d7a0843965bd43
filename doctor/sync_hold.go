package doctor

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// syncSetCodes are the findings whose advice relies on the recorded master having the right data. It lets that
// master continue with fewer copies, or makes a replica resync from it.
var syncSetCodes = []string{
	"sync_no_member", "sync_strict_no_member", "sync_no_suitable_member", "sync_master_restarted", "sync_slow_member",
	"sync_replica_unsuitable", "sync_resync_needed",
}

// deferSyncAdvice replaces the advice about the in-sync set if the recorded master may be stale. Synchronous mode may
// be all that keeps the proxies from serving that master.
func deferSyncAdvice(rep *reporter, m *raftfsm.Master) {
	if !m.MayBeStale() {
		return
	}
	step, command := "wait until the cluster has compared the restored state with the instances. Start any instance "+
		"that is down, or forget it if it is permanently gone", "sentinelctl replicas {master}"
	switch {
	case m.Hold != nil:
		step, command = "choose the master first, as the finding about the hold describes", "sentinelctl explain {master}"
	case m.Pause != nil:
		step, command = "resume the master first, so that the cluster compares the restored state with the instances",
			"sentinelctl resume {master}"
	}
	for i := range rep.report.findings {
		if f := &rep.report.findings[i]; slices.Contains(syncSetCodes, f.Code) {
			f.setAdvice(step+". Until then, do not change synchronous mode or reconnect a replica, because "+
				m.Address.String()+" may be missing acknowledged writes", rep.expand(m.Address, command))
			f.Brief = step
		}
	}
}
