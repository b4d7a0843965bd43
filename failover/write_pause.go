package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The restart guard can judge a master only once it has loaded its data. If the guard then replaces
// it, the writes that it has acknowledged in between are lost. Redis 7 accepts CLIENT PAUSE WRITE
// while it loads, so the leader keeps renewing a short pause until the master has been checked.

const (
	// writePauseLease is how long one pause lasts. It is also the longest that writes wait if the
	// leader dies.
	writePauseLease   = time.Second
	writePauseRenewal = writePauseLease / 4
)

// pauseUntilChecked is the rule that pauses the writes of a master that is loading after a restart,
// if a replica could replace it. It lifts the pause once the restart guard, which runs earlier, has
// let the master stay. Masters before Redis 7.0 are never paused.
func pauseUntilChecked(v observed.View) steps.Step {
	master, _ := v.Info(v.Master.Address)
	if master == nil {
		return nil
	}
	since := v.Now.Sub(v.Memory.WritePause.PausedAt)
	paused := v.Memory.WritePause.RunID == master.RunID && since < writePauseLease
	pausable := master.Loading && detector.IsRedis7OrLater(master.Version)
	switch {
	case paused && !master.Loading:
		return steps.UnpauseWrites{}
	case !pausable || isSuspended(v) || v.MasterInDoubt() || !mayBeReplaced(v, master):
		return nil
	case paused && since < writePauseRenewal:
		return steps.Rest{Reason: "the master is loading its data", For: writePauseRenewal - since}
	}
	return steps.PauseWrites{RunID: master.RunID, For: writePauseLease}
}

// mayBeReplaced reports whether the restart guard applies to the master, and the group has a
// replica that the guard might promote. It does not check whether the master has lost data.
func mayBeReplaced(v observed.View, master *detector.Info) bool {
	return master.Role == raftfsm.RoleMaster && lineage.GuardEnabled(v) &&
		slices.ContainsFunc(v.Replicas(), func(in raftfsm.Instance) bool {
			i, _ := v.Info(in.Addr)
			return i != nil && i.Role == raftfsm.RoleReplica && in.Maintenance == nil &&
				v.Master.MayEverPromote(in.Addr, i.Priority)
		})
}
