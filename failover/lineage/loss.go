package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Loss returns what a failover may have lost of the old master's writes, in bytes of the replication stream. old is what the
// old master says of itself when it is seen again, before it follows anybody; nil while it was not.
//
// It is exact only where the old master's process survived and still has its offset. Otherwise the offset last seen of it
// bounds the loss from below: it may have gone on unseen. Where not even the history is known to be the same, the loss is
// unknown; a restarted process comes back with the offset of its last save, which proves nothing. Where the old master gave way
// first and the promoted one had every byte of it, nothing is lost; unless it comes back as a master, restarted, which may have
// been written to before the switch was known.
func Loss(f *raftfsm.Failover, promoted raftfsm.Instance, old *detector.Info) raftfsm.Loss {
	if old == nil || old.Role != raftfsm.RoleMaster {
		return f.LossSeen(promoted)
	}
	if old.ReplID == f.OldReplID {
		if bytes, ok := detector.LostBytes(old.History(), observed.HistoryOf(promoted)); ok {
			return raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: bytes}
		}
	}
	least := f.LossBound(promoted)
	// It was a replica for a moment and is a master again, or was restarted from a dump.
	if from, ok := old.History().Departs(observed.HistoryOf(promoted)); ok && old.History().PromotedFrom(f.OldReplID) && old.Offset-from+1 > least.Bytes {
		return raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: old.Offset - from + 1}
	}
	return least
}

// OpenFailoverLoss is that of the open failover, with what this leadership has seen of the old master; else as it was when the new one was
// promoted, which may have been restarted since.
func OpenFailoverLoss(v observed.View, f *raftfsm.Failover) raftfsm.Loss {
	if v.Memory.Follow.OldMaster == nil && f.Loss != (raftfsm.Loss{}) {
		return f.Loss
	}
	promoted, _ := v.Master.Instance(f.To)
	return Loss(f, promoted, v.Memory.Follow.OldMaster)
}

// LostWritesOffset returns where in the replication stream of a master beside the committed one the part begins that the committed one never had, and an earlier offset that
// INFO once showed, -1 for none. ok is false where that is not known: the two have no history in common, or one came back from a copy on its disk.
func LostWritesOffset(m *raftfsm.Master, f *raftfsm.Failover, old, master *detector.Info) (offset, earlier int64, ok bool) {
	earlier = -1
	if f != nil && f.OldReplID == old.ReplID {
		earlier = f.OldOffset
	}
	offset, ok = old.History().Departs(master.History())
	if !ok && f != nil { // the committed one was promoted from the one that replaced the old one
		promoted, _ := m.Instance(f.To)
		offset, ok = old.History().Departs(observed.HistoryOf(promoted))
	}
	return offset, earlier, ok
}
