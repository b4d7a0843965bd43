// Package lineage says whose data is whose: which instance has the data of a group and how new it is, what a restart has lost, and who was a master before.
package lineage

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Relation is how the data of a replica is related to that of the committed master; the nearest is the lowest.
type Relation int

const (
	// Current data is of the master's present history, or has branched off from it.
	Current Relation = iota
	// Previous data is a beginning of that history, from before the master was promoted.
	Previous
	// Orphaned data is of the history under which the replica was last in sync here. The master has begun another that
	// nobody has taken over: it came back without its data, and the replicas alone still have the group's.
	Orphaned
	// FromAOF data is what the append-only file of a restarted instance holds: the group's, without its history (see keeps).
	FromAOF
	// Superseded data is that of a former master, and lacks what was written since another took its place.
	Superseded
	// Older data is what a replica had before a full copy that never came to its end.
	Older
	// Empty means that the replica has no data, and neither has anybody else that answers.
	Empty
	// None means that the data is not known to be the group's.
	None
)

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

// Data is what there is to compare of the data of two replicas. Offsets of different histories are never compared.
type Data struct {
	Relation Relation
	// Shared is how far the data follows the master's present history; -1 where it does not at all.
	Shared int64
	// History is the replication id of the data.
	History string
}

// Classify compares the data of an instance with the group's.
func Classify(v observed.View, in raftfsm.Instance, i *detector.Info) Data {
	l, master := i.History(), v.MasterRecord()
	out := Data{Relation: None, Shared: -1, History: l.ReplID}
	// The histories of data that is not whole tell nothing of it: it may be an old file's.
	switch whole := i.Role != raftfsm.RoleReplica || i.SyncInProgress || i.Promotable(in.SyncedReplID, MasterOffset(v, i)); {
	case HasFirstSync(v, in, i):
		out.Relation, out.Shared = Current, l.Offset
	case whole && l.SameHistory(observed.HistoryOf(master)):
		out.Relation, out.Shared = Current, l.Offset
	case whole && l.PromotedFrom(master.ReplID):
		out.Relation, out.Shared = Current, min(l.Offset, l.SecondOffset-1)
	case whole && observed.IsKnownID(master.ReplID2) && l.Continues(master.ReplID2) && !ReplacedAsMaster(v, in.Addr):
		if FailoverRescuesData(v) { // the master came back with an older part of it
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

// HistoryMismatchReason says in words why the data of a replica is not of the group.
func HistoryMismatchReason(v observed.View, i *detector.Info) string {
	master := v.MasterRecord()
	if observed.IsKnownID(master.ReplID2) && i.History().Continues(master.ReplID2) {
		return fmt.Sprintf("it is at offset %d of replication history %s, but the master branched off from that history at offset %d", i.Offset, observed.ShortID(master.ReplID2), master.SecondOffset)
	}
	return fmt.Sprintf("its replication ID is %s, but the master's is %s", observed.ShortID(i.ReplID), observed.ShortID(master.ReplID))
}

// HasFirstSync reports whether a replica has copied the committed master, which died before anybody read it again: Redis begins another history for its first
// replica. One that had its link in the first minute after its start had no other master before.
func HasFirstSync(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return in.SyncedReplID == "" && !i.SyncInProgress && !i.Loading && !i.AsyncLoading && (i.Keys > 0 || i.Offset > 1) &&
		Names(v.Master, i) && i.Uptime-i.MasterLinkDown <= time.Minute && (i.ReplID == v.MasterRecord().ReplID || !masterHistoryReplicated(v))
}

// masterHistoryReplicated reports whether any replica has taken over the master's present history: then that is the group's data.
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

// MasterOffset returns the offset that the master is known to have come to in the history of the replica's data, -1 for unknown. What was read of it
// long before it fell silent does not say: a node that has just begun to lead may have read it a minute ago.
func MasterOffset(v observed.View, i *detector.Info) int64 {
	o, ok := v.Observe(v.Master.Address)
	if !ok || o.Info == nil || !o.Info.History().SameHistory(i.History()) || o.LastReply.Sub(o.InfoAt) > observed.IdleInfoAge {
		return -1
	}
	return o.Info.Offset
}

// Names reports whether a replica had a link to the instance at the group's address since it started: that one was the master then, also where it is gone.
func Names(m *raftfsm.Master, i *detector.Info) bool {
	return TargetsMaster(m, i) && (i.MasterLinkUp || i.MasterLinkDown >= 0)
}

// TargetsMaster reports whether an instance is a replica of the committed master, with or without a link.
func TargetsMaster(m *raftfsm.Master, i *detector.Info) bool {
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	return i.Role == raftfsm.RoleReplica && err == nil && at == m.Address
}
