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

// LastInSyncAtMs returns [raftfsm.Failover.LastInSyncAtMs] for a failover whose candidate has been promoted. It uses
// the position at the promotion, because the candidate may have restarted since it was chosen.
func LastInSyncAtMs(v observed.View, f *raftfsm.Failover, promoted *detector.Info) int64 {
	old, _ := v.Observe(f.From)
	at := old.Writes.LastInSync(detector.History{ReplID: promoted.ReplID2, Offset: promoted.SecondOffset - 1})
	if at.IsZero() {
		return 0
	}
	return at.UnixMilli()
}

// LostWrites describes where the writes that the committed master never had begin in the stream of another master.
type LostWrites struct {
	// Offset is that of the first such write.
	Offset int64
	// Earlier is an offset that the instance's INFO showed before a failover replaced it, or -1.
	Earlier int64
	// Removed is a lower limit of the instance's [detector.Info.Removed] at Earlier and at Offset.
	Removed int64
}

// FindLostWrites locates the lost writes of the second master in, whose INFO is old. It returns false if that is
// impossible, because the two masters share no history or one of them was restarted from disk.
func FindLostWrites(v observed.View, in raftfsm.Instance, old *detector.Info) (w LostWrites, ok bool) {
	w.Earlier = -1
	f := v.Master.LastSwitchFrom(in.Addr)
	if f != nil && f.OldReplID == old.ReplID {
		w.Earlier = f.OldOffset
	}
	l := masterBranches(v)
	if own, served := l.lastServed(in); served && own+1 < len(l) && l[own].RunID == old.RunID {
		w.Removed = l[own+1].Tail.Removed
	}
	w.Offset, ok = divergenceOffset(v, old)
	if !ok && f != nil { // The master may not descend from the instance that f has promoted.
		promoted, _ := v.Master.Instance(f.To)
		w.Offset, ok = old.History().DivergenceOffset(observed.HistoryOf(promoted))
	}
	return w, ok
}

// divergenceOffset returns the offset of the first write of an instance that the committed master never had. Redis
// remembers only one earlier history, so after several promotions that offset comes from the lineage.
func divergenceOffset(v observed.View, i *detector.Info) (offset int64, ok bool) {
	master, _ := v.Observe(v.Master.Address)
	if offset, ok = i.History().DivergenceOffset(master.Info.History()); ok {
		return offset, true
	}
	l := masterBranches(v)
	n := l.departure(i.ReplID)
	if n < 0 || l[n].Estimated || l[n].Parent.Offset < 0 || l[n].Parent.Offset == raftfsm.EndOfHistory {
		return 0, false
	}
	return l[n].Parent.Offset + 1, true
}
