package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Loss returns how much of the old master's replication stream a failover may have lost, in bytes.
// The argument old is the old master's INFO from when it was seen again, before it was demoted. It
// is nil if the old master has not been seen.
//
// The result is exact only if the old master's process survived and still has its offset. Otherwise
// its last observed offset gives a lower bound, because it may have accepted more writes
// unobserved. If not even the history is known to be the same, the loss is unknown: a restarted
// process has the offset of its last save, which proves nothing.
//
// If the old master stepped down first and the promoted replica had all of its data, nothing is
// lost. The exception is an old master that restarts as a master, because clients may have written
// to it before they learned of the switch.
func Loss(f *raftfsm.Failover, promoted raftfsm.Instance, old *detector.Info) raftfsm.Loss {
	if old == nil || old.Role != raftfsm.RoleMaster {
		return f.LossFromRecord(promoted)
	}
	if old.ReplID == f.OldReplID {
		if bytes, ok := detector.LostBytes(old.History(), observed.HistoryOf(promoted)); ok {
			return raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: bytes}
		}
	}
	least := f.MinimumLoss(promoted)
	// The old master has begun a new history: it was briefly a replica, or it was restarted from an
	// RDB file.
	if from, ok := old.History().DivergenceOffset(observed.HistoryOf(promoted)); ok &&
		old.History().PromotedFrom(f.OldReplID) && old.Offset-from+1 > least.Bytes {
		return raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: old.Offset - from + 1}
	}
	return least
}

// OpenFailoverLoss returns the [Loss] of the open failover f. If this leader has no INFO from the
// old master's demotion, it returns the loss that was recorded at the promotion, if any, because
// the new master may have restarted since.
func OpenFailoverLoss(v observed.View, f *raftfsm.Failover) raftfsm.Loss {
	if v.Memory.Follow.OldMaster == nil && f.Loss != (raftfsm.Loss{}) {
		return f.Loss
	}
	promoted, _ := v.Master.Instance(f.To)
	demoted := v.Memory.Follow.OldMaster
	loss := Loss(f, promoted, demoted)
	old, _ := v.Master.Instance(f.From)
	restartedAsMaster := demoted != nil && old.Role == raftfsm.RoleMaster && demoted.Restarted(old.RunID)
	if restartedAsMaster && loss.Kind == raftfsm.LossExact {
		loss.Kind = raftfsm.LossLowerBound
	}
	return loss
}

// LostWritesOffset returns the offset in an old master's replication stream at which the writes
// begin that the committed master never had. The failover f, which replaced the old master, may be
// nil. The result earlier is an offset that the old master's INFO showed before f, or -1. The
// result ok is false if the offset is unknown, because the two masters share no history or one of
// them was restarted from disk.
func LostWritesOffset(
	m *raftfsm.Master,
	f *raftfsm.Failover,
	old, master *detector.Info,
) (offset, earlier int64, ok bool) {
	earlier = -1
	if f != nil && f.OldReplID == old.ReplID {
		earlier = f.OldOffset
	}
	offset, ok = old.History().DivergenceOffset(master.History())
	// the committed master may be a later successor, so try the one that f promoted
	if !ok && f != nil {
		promoted, _ := m.Instance(f.To)
		offset, ok = old.History().DivergenceOffset(observed.HistoryOf(promoted))
	}
	return offset, earlier, ok
}
