package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
)

// Urgency determines whether a step waits for the steps of other groups. A lower value goes first.
type Urgency uint8

const (
	// Immediate steps protect data or restore writes, and never yield. This is the default.
	Immediate Urgency = iota
	// Paced steps replace a master that is gone. A limited number run at a time, so that each failover finishes
	// before its readings and deadlines expire.
	Paced
	// Deferrable steps affect neither the data nor the clients, and yield to the paced ones.
	Deferrable
)

// UrgencyOf returns the urgency of a step that [Next] has returned for the view.
func UrgencyOf(v observed.View, step steps.Step) Urgency {
	m := v.Master
	switch step := step.(type) {
	case steps.Begin:
		if step.Failback {
			return Deferrable
		}
		return replacementUrgency(v)
	case steps.Promote:
		if !step.AlreadyPromoted {
			return replacementUrgency(v)
		}
	case steps.Prepare:
		return Deferrable
	case steps.Repoint:
		demotes := slices.ContainsFunc(step.Actions, func(f steps.Follow) bool { return f.Demote })
		if !demotes && acceptsWritesAlone(v) && quarantine(v) == nil {
			return Deferrable
		}
	case steps.Save, steps.Record, steps.End: // A Save precedes the repointing of the replicas.
		if m.Failover != nil && m.Failover.Switched && acceptsWritesAlone(v) {
			return Deferrable
		}
	}
	return Immediate
}

// replacementUrgency returns the urgency of a failover that has not switched. If the master responds, it may have
// come back without its data, and its replicas resync within seconds.
func replacementUrgency(v observed.View) Urgency {
	master, _ := v.Observe(v.Master.Address)
	// A busy leader is often the last node to consider the master down.
	gone := !v.Responds(v.Master.Address) || !master.Connected || v.Unresponsive(v.Master.Address)
	if v.Master.IsODown() && gone {
		return Paced
	}
	return Immediate
}

// acceptsWritesAlone reports whether the master is the only one, and its writes do not depend on any replica.
func acceptsWritesAlone(v observed.View) bool {
	m := v.Master
	master, _ := v.Info(m.Address)
	needsReplicas := m.Sync != nil || m.Options.Fence || m.OwnMinimum(m.Address) > 0
	isOnlyMaster := !v.MasterInDoubt() && !v.MasterIsReplica() && len(lineage.OtherMasters(v)) == 0
	return master != nil && !master.LimitsWrites && !needsReplicas && isOnlyMaster
}

// WaitingSince returns the time that determines a group's turn among the [Paced] steps. A failed promotion sends
// the group to the back, so that candidates that hang cannot keep other failovers waiting forever.
func WaitingSince(v observed.View) time.Time {
	down, failed := v.Memory.Master.DownSince, v.Memory.Attempts.LastFailedAt
	if failed.After(down) {
		return failed
	}
	return down
}
