package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// servesAsMaster reports whether the instance is the recorded master, and serves as one according to its last
// reading. The caller holds mu.
func (pr *prober) servesAsMaster() bool {
	return pr.plan.isMaster && pr.info != nil && pr.info.Role == raftfsm.RoleMaster && !pr.info.Loading
}

// recordStall notes whether the master delayed the reply that arrived at now. Call it after the reply has been
// recorded. The caller holds mu.
func (pr *prober) recordStall(now time.Time, class detector.ReplyClass) {
	// A failover and a restart have findings of their own.
	if pr.servesAsMaster() && pr.plan.group.Failover == nil && class != detector.ReplyLoading {
		pr.stalls = pr.stalls.Next(pr.pingTime-pr.pingStall-pr.roundTrips.Estimate(), now)
	}
}

// recordKeyLoss notes whether the latest reading shows that the master has lost its keys. The caller holds mu.
func (pr *prober) recordKeyLoss() {
	if !pr.servesAsMaster() || pr.plan.group.IsPausedForRestore() {
		return
	}
	var loss *detector.KeyLoss
	if pr.keyWatch, loss = pr.keyWatch.Next(pr.info, pr.infoAt); loss != nil {
		pr.keyLosses = pr.keyLosses.With(*loss)
	}
}

// replanKeyLoss forgets what no longer applies after a change from the plan was. The caller holds mu.
func (pr *prober) replanKeyLoss(was *plan) {
	switch {
	case pr.plan.group.LastRestore != was.group.LastRestore:
		// An operator has replaced the data on purpose, which also deals with any earlier loss.
		pr.keyWatch, pr.keyLosses = nil, nil
	case !pr.plan.isMaster:
		pr.keyWatch = nil // A replica does not count the keys that expire.
	}
}
