package topology

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// needsHold reports whether the group must be held so that a resync from an empty master does not
// erase the instance. It is false if quarantine is enabled, or an operator has accepted the loss.
func needsHold(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	return !v.Master.Options.Quarantine && in.Waiver != raftfsm.WaiverDiscarded &&
		lineage.WouldEmpty(v, i, master) && !operatorChoseEmptyMaster(v, master)
}

// holdForEmpty returns the step that holds the group because a resync would erase the instance at
// address a. It may return a Measure first: see [HoldIfFresh].
func holdForEmpty(v observed.View, a raftfsm.Addr, i *detector.Info) steps.Step {
	step := HoldIfFresh(v, []raftfsm.Addr{a},
		fmt.Sprintf("%s has %d keys, and would lose them in a full resync from the empty master %s",
			a, i.Keys, v.Master.Address))
	if hold, ok := step.(steps.Hold); ok {
		hold.EmptyMaster = true
		return hold
	}
	return step
}

// RememberEmptyMaster returns the new value of [observed.Roles.EmptyMasterRunID]: the master's run
// ID while the group is held because the master is empty, the previous value while an operator
// enforces the master, and otherwise "".
func RememberEmptyMaster(v observed.View) string {
	switch m := v.Master; {
	case m.HeldForEmptyMaster():
		return v.MasterRecord().RunID
	case m.Hold == nil && m.Enforce:
		return v.Memory.Roles.EmptyMasterRunID
	}
	return ""
}

// operatorChoseEmptyMaster reports whether an operator has enforced this master's process to end a
// hold that was caused by its being empty. Enforcing a hold that had another reason never empties
// an instance. On a leader that has not seen the hold, the result is false, so the group is held
// again.
func operatorChoseEmptyMaster(v observed.View, master *detector.Info) bool {
	return v.Master.Enforce && v.Memory.Roles.EmptyMasterRunID != "" && v.Memory.Roles.EmptyMasterRunID == master.RunID
}

// EnforcingEmptyMaster reports whether an operator has enforced an empty master, and an instance
// with keys must still be repointed to it. The enforcement must not end before then, or the group
// would be held again.
func EnforcingEmptyMaster(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && operatorChoseEmptyMaster(v, master) &&
		slices.ContainsFunc(v.Replicas(), func(in raftfsm.Instance) bool {
			i, _ := v.Info(in.Addr)
			if i == nil || !v.Responds(in.Addr) || !lineage.WouldEmpty(v, i, master) {
				return false
			}
			_, wrong := NeedsRepoint(v, in.Addr, i, master)
			return wrong
		})
}
