package raftfsm

import (
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// zeroReplID is the master_replid2 that Redis reports if it has no previous replication history.
const zeroReplID = "0000000000000000000000000000000000000000"

// HandedOver reports whether the old master stepped down before the promotion, when the candidate
// had all of the old master's data. A recorded StepCheck is the evidence.
func (f *Failover) HandedOver() bool {
	return slices.ContainsFunc(f.Steps, func(s Step) bool { return s.Name == StepCheck })
}

// hasStepOnOldMaster reports whether the named step was performed on the failover's old master.
func (f *Failover) hasStepOnOldMaster(step string) bool {
	return slices.ContainsFunc(f.Steps, func(s Step) bool { return s.Name == step && s.Instance == f.From })
}

// LossFromRecord computes the failover's loss from its record. promoted is the new master as it was
// at its promotion. The loss is exactly zero if the old master handed over, unless it had to be
// demoted afterwards. In that case it restarted as a master, and may have accepted writes before
// clients learned of the switch.
func (f *Failover) LossFromRecord(promoted Instance) Loss {
	if f.HandedOver() && !f.hasStepOnOldMaster(StepDemote) {
		return Loss{Kind: LossExact}
	}
	return f.MinimumLoss(promoted)
}

// MinimumLoss returns a lower bound for the loss, based on the old master's last observed offset;
// the master may have accepted more writes after that. The loss is unknown if the promoted instance
// did not branch off the old master's replication history, or branched off after that offset. The
// comparison is implemented here because it is part of the state machine, and must not change.
func (f *Failover) MinimumLoss(promoted Instance) Loss {
	branchOffset := promoted.SecondOffset - 1
	id := f.OldReplID
	branchedOff := id != "" && id != zeroReplID && promoted.ReplID2 == id && promoted.ReplID != id
	if !branchedOff || branchOffset < 0 || f.OldOffset < branchOffset {
		return Loss{Kind: LossUnknown}
	}
	return Loss{Kind: LossLowerBound, Bytes: f.OldOffset - branchOffset}
}

// lossAtEnd returns the loss to store when a failover ends, which is normally the reported loss.
// From [lossAtSwitchLevel] on, if the failover has switched and the report is not valid, it falls
// back to the loss recorded earlier, and then to LossUnknown.
func (d *draft) lossAtEnd(f *Failover, reported Loss) Loss {
	switch {
	case d.s.level < lossAtSwitchLevel || !f.Switched || reported.isValid():
		return reported
	case f.Loss.isValid():
		return f.Loss
	}
	return Loss{Kind: LossUnknown}
}

// isValid reports whether the loss has a specified kind and a byte count that fits that kind.
// LossUnknown is a valid kind.
func (l Loss) isValid() bool {
	switch l.Kind {
	case LossExact, LossLowerBound:
		return l.Bytes >= 0
	case LossUnknown:
		return l.Bytes == 0
	case raftlogv1.LossKind_LOSS_KIND_UNSPECIFIED:
	}
	return false
}

// isLossImprovedBy reports whether a loss that was reported after the failover ended should replace
// the recorded one. An exact loss always does, and so does any report if no loss is recorded.
//
// A lower bound or an unknown loss otherwise replaces only the zero loss of a handover, in case the
// old master came back as a master. After the old master has been repointed, the zero loss stays,
// because any writes that the old master accepted later were not lost by this failover.
func (f *Failover) isLossImprovedBy(reported Loss) bool {
	if reported.Kind == LossExact || !f.Loss.isValid() {
		return true
	}
	return f.Loss == Loss{Kind: LossExact} && f.HandedOver() && !f.hasStepOnOldMaster(StepRepoint)
}

// reopenLoss turns the exact loss of the last failover from the instance at a into a lower bound, because that
// instance has had the master role again, and may have accepted more writes. The zero loss of a handover stays
// once the old master has been repointed. m must be an edited master.
func (d *draft) reopenLoss(m *Master, a Addr) {
	f := m.LastSwitchFrom(a)
	if d.s.level < reopenedLossLevel || a == m.Address || f == nil || f.Loss.Kind != LossExact ||
		f.Loss.Bytes == 0 && f.HandedOver() && f.hasStepOnOldMaster(StepRepoint) {
		return
	}
	reopened := *f
	reopened.Loss.Kind = LossLowerBound
	if f == m.Failover {
		m.Failover = &reopened
		return
	}
	m.History = slices.Clone(m.History)
	m.History[slices.Index(m.History, f)] = &reopened
}

// LastSwitch returns the newest failover that switched the master, which may still be open, or nil.
func (m *Master) LastSwitch() *Failover {
	if f := m.Failover; f != nil && f.Switched {
		return f
	}
	for _, f := range slices.Backward(m.History) {
		if f.Switched {
			return f
		}
	}
	return nil
}

// LastSwitchFrom returns the newest failover that replaced the instance at a as the master, or nil.
func (m *Master) LastSwitchFrom(a Addr) *Failover {
	if f := m.Failover; f != nil && f.Switched && f.From == a {
		return f
	}
	for _, f := range slices.Backward(m.History) {
		if f.Switched && f.From == a {
			return f
		}
	}
	return nil
}

// setLoss records the loss of a failover. In synchronous mode, a difference between offsets also
// counts barrier traffic and writes that were never acknowledged, so it is recorded as unknown.
func (f *Failover) setLoss(l Loss) {
	if f.Durability != DurabilityUnspecified && l.Bytes > 0 {
		l = Loss{Kind: LossUnknown}
	}
	f.Loss = l
}
