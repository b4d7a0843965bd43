// Package lineage traces the ancestry of the data in a group through replication IDs and offsets.
// It determines which instances have the group's data and how recent that data is, what a master
// has lost in a restart or a failover, and which instances were masters before.
package lineage

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Relation classifies the data of a replica relative to the data of the committed master. A lower
// value is closer to the master's data, and is preferred in a failover.
type Relation int

const (
	// Current data belongs to the master's current history, or has branched off from it.
	Current Relation = iota
	// Previous data is a prefix of the history that the master had before it was promoted.
	Previous
	// Orphaned data belongs to the history in which the replica was last in sync. The master has
	// since begun a new history that no replica shares: it restarted without its data, and only the
	// replicas still have the group's data.
	Orphaned
	// FromAOF data is the group's data as a restarted instance loaded it from its AOF, without a
	// replication ID. See hasGroupDataInAOF.
	FromAOF
	// Superseded data belongs to a former master, and is missing the writes made since that master
	// was replaced.
	Superseded
	// Older data is of unknown age, for example what a replica had before a full resync that never
	// finished. It is a last resort.
	Older
	// Empty means that neither the replica nor any other instance that responds has data.
	Empty
	// None means that the data is not known to be the group's.
	None
)

// String returns a phrase that completes "its data is" in a message to the operator.
func (k Relation) String() string {
	switch k {
	case Current:
		return "from the master's current replication history"
	case Previous:
		return "from the master's previous replication history"
	case Orphaned:
		return "from a replication history that the master has lost"
	case FromAOF:
		return "from its AOF, loaded at a restart"
	case Superseded:
		return "from before it was replaced as the master"
	case Older:
		return "from before an incomplete full resync"
	case Empty:
		return "empty, as on every instance that responds"
	case None:
	}
	return "not from this master"
}

// Data holds the values by which the data of two replicas is ranked. Offsets of different histories
// are never compared.
type Data struct {
	Relation Relation
	// Shared is the offset up to which the data matches the master's current history, or -1 if it
	// does not match at all.
	Shared int64
	// History is the replication ID of the data.
	History string
}

// Classify determines which replication history the data of an instance comes from, for ranking it
// as a candidate. The relation is None if nothing qualifies the data for an automatic promotion. To
// find out whether an instance has writes that the master is missing, use [Compare].
func Classify(v observed.View, in raftfsm.Instance, i *detector.Info) Data {
	l, master := i.History(), v.MasterRecord()
	out := Data{Relation: None, Shared: -1, History: l.ReplID}
	// If the data is incomplete, its replication IDs prove nothing: they may come from an old RDB
	// file.
	switch whole := i.Role != raftfsm.RoleReplica || i.SyncInProgress || HasCompleteCopy(v, in, i); {
	case HasFirstSync(v, in, i):
		out.Relation, out.Shared = Current, l.Offset
	case HasHandedOver(v, in.Addr, i):
		out.Relation, out.Shared = Previous, l.Offset
	case whole && l.SameHistory(observed.HistoryOf(master)):
		out.Relation, out.Shared = Current, l.Offset
	case whole && l.PromotedFrom(master.ReplID):
		out.Relation, out.Shared = Current, min(l.Offset, l.SecondOffset-1)
	case whole && observed.IsKnownID(master.ReplID2) && l.Continues(master.ReplID2) && !ReplacedAsMaster(v, in.Addr):
		if FailoverRescuesData(v) { // the master came back with an older part of that history
			out.Relation = Orphaned
		} else if l.IsPrefixOf(detector.History{ReplID2: master.ReplID2, SecondOffset: master.SecondOffset}) {
			out.Relation, out.Shared = Previous, l.Offset
		}
	case whole && l.Continues(in.SyncedReplID) && (!masterHistoryReplicated(v) || FailoverRescuesData(v)):
		out.Relation = Orphaned
	default:
		if out.Relation = FallbackRelation(v, in, i); out.Relation == FromAOF {
			out.History = in.KeptReplID
		}
	}
	return out
}

// HasCompleteCopy reports whether a replica has finished a resync, and still has that data. A member of the in-sync
// set has, even at offset 0.
func HasCompleteCopy(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	isMember := !i.SyncInProgress && IsIntactMember(v, in.Addr, i)
	return isMember || HasHandedOver(v, in.Addr, i) || i.Promotable(in.SyncedReplID)
}

// HistoryMismatchReason explains why the data of a replica is not the group's data. It assumes that
// there is a mismatch, and never returns "".
func HistoryMismatchReason(v observed.View, i *detector.Info) string {
	master := v.MasterRecord()
	if observed.IsKnownID(master.ReplID2) && i.History().Continues(master.ReplID2) {
		return fmt.Sprintf(
			"it is at offset %d of replication history %s, but the master branched off from that history at offset %d",
			i.Offset, observed.ShortID(master.ReplID2), master.SecondOffset,
		)
	}
	return fmt.Sprintf("its replication ID is %s, but the master's is %s", observed.ShortID(i.ReplID),
		observed.ShortID(master.ReplID))
}

// HasFirstSync reports whether a replica has completed its first resync from the committed master,
// although the state does not record that. This happens if the master dies before it is read again,
// because Redis begins a new history for its first replica. A replica whose link was up in the
// first minute after its start is assumed to have had no other master.
func HasFirstSync(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	resyncing := i.SyncInProgress || i.Loading || i.AsyncLoading
	hasData := i.Keys > 0 || i.Offset > 1
	if in.SyncedReplID != "" || resyncing || !hasData {
		return false
	}
	hadNoOtherMaster := WasLinkedToMaster(v.Master, i) && i.Uptime-i.MasterLinkDown <= time.Minute
	return hadNoOtherMaster && (i.ReplID == v.MasterRecord().ReplID || !masterHistoryReplicated(v))
}

// masterHistoryReplicated reports whether any replica has adopted the master's current history,
// according to the state or to the replica's last INFO.
func masterHistoryReplicated(v observed.View) bool {
	id := v.MasterRecord().ReplID
	if !observed.IsKnownID(id) {
		return false
	}
	for _, in := range v.Replicas() {
		if in.ReplID == id || in.SyncedReplID == id {
			return true
		}
		if o, ok := v.Observe(in.Addr); ok && o.Info != nil && o.Info.ReplID == id {
			return true
		}
	}
	return false
}

// MasterOffset returns the offset in the master's last INFO, or -1 if that INFO has a different
// replication history than i. It also returns -1 if there is no INFO, or only one from long before
// the master's last reply: a node that has just become the leader may have read it a minute ago.
func MasterOffset(v observed.View, i *detector.Info) int64 {
	o, ok := v.Observe(v.Master.Address)
	if !ok || o.Info == nil || !o.Info.History().SameHistory(i.History()) ||
		o.LastReply.Sub(o.InfoAt) > observed.IdleInfoAge {
		return -1
	}
	return o.Info.Offset
}

// WasLinkedToMaster reports whether a replica is configured with the committed master's address,
// and has had a working link since it started. Such a link shows that the address belonged to a
// master, even if that master is gone now.
func WasLinkedToMaster(m *raftfsm.Master, i *detector.Info) bool {
	return TargetsMaster(m, i) && (i.MasterLinkUp || i.MasterLinkDown >= 0)
}

// TargetsMaster reports whether an instance is configured as a replica of the committed master,
// whether or not its link is up.
func TargetsMaster(m *raftfsm.Master, i *detector.Info) bool {
	at, err := i.MasterAddr()
	return i.Role == raftfsm.RoleReplica && err == nil && at == m.Address
}
