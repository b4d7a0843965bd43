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
	// Present data is of the master's present history, or has branched off from it.
	Present Relation = iota
	// Former data is a beginning of that history, from before the master was promoted.
	Former
	// Orphaned data is of the history under which the replica was last in sync here. The master has begun another that
	// nobody has taken over: it came back without its data, and the replicas alone still have the group's.
	Orphaned
	// Kept data is what the append-only file of a restarted instance holds: the group's, without its history (see keeps).
	Kept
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
	case Present:
		return "from the master's current replication history"
	case Former:
		return "from the master's previous replication history"
	case Orphaned:
		return "from a replication history that the master has lost"
	case Kept:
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

// Of compares the data of an instance with the group's.
func Of(v observed.View, in raftfsm.Instance, i *detector.Info) Data {
	l, master := i.History(), v.Fact()
	out := Data{Relation: None, Shared: -1, History: l.ReplID}
	// The histories of data that is not whole tell nothing of it: it may be an old file's.
	switch whole := i.Role != raftfsm.RoleReplica || i.SyncInProgress || i.Promotable(in.SyncedReplID, Reached(v, i)); {
	case FirstCopy(v, in, i):
		out.Relation, out.Shared = Present, l.Offset
	case whole && l.SameHistory(observed.HistoryOf(master)):
		out.Relation, out.Shared = Present, l.Offset
	case whole && l.PromotedFrom(master.ReplID):
		out.Relation, out.Shared = Present, min(l.Offset, l.SecondOffset-1)
	case whole && observed.Known(master.ReplID2) && l.Continues(master.ReplID2) && !ReplacedAsMaster(v, in.Addr):
		if SavesData(v) { // the master came back with an older part of it
			out.Relation = Orphaned
		} else if l.IsPrefixOf(detector.History{ReplID2: master.ReplID2, SecondOffset: master.SecondOffset}) {
			out.Relation, out.Shared = Former, l.Offset
		}
	case whole && l.Continues(in.SyncedReplID) && (!takenOver(v) || SavesData(v)):
		out.Relation = Orphaned
	default:
		if out.Relation = Uncertain(v, in, i); out.Relation == Kept {
			out.History = in.KeptReplID
		}
	}
	return out
}

// ForeignHistory says in words why the data of a replica is not of the group.
func ForeignHistory(v observed.View, i *detector.Info) string {
	master := v.Fact()
	if observed.Known(master.ReplID2) && i.History().Continues(master.ReplID2) {
		return fmt.Sprintf("it is at offset %d of replication history %s, but the master branched off from that history at offset %d", i.Offset, observed.Short(master.ReplID2), master.SecondOffset)
	}
	return fmt.Sprintf("its replication ID is %s, but the master's is %s", observed.Short(i.ReplID), observed.Short(master.ReplID))
}

// FirstCopy reports whether a replica has copied the committed master, which died before anybody read it again: Redis begins another history for its first
// replica. One that had its link in the first minute after its start had no other master before.
func FirstCopy(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return in.SyncedReplID == "" && !i.SyncInProgress && !i.Loading && !i.AsyncLoading && (i.Keys > 0 || i.Offset > 1) &&
		Names(v.Master, i) && i.Uptime-i.MasterLinkDown <= time.Minute && (i.ReplID == v.Fact().ReplID || !takenOver(v))
}

// takenOver reports whether any replica has taken over the master's present history: then that is the group's data.
func takenOver(v observed.View) bool {
	id := v.Fact().ReplID
	if !observed.Known(id) {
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

// Reached returns the offset that the master is known to have come to in the history of the replica's data, -1 for unknown. What was read of it
// long before it fell silent does not say: a node that has just begun to lead may have read it a minute ago.
func Reached(v observed.View, i *detector.Info) int64 {
	o, ok := v.Observe(v.Master.Address)
	if !ok || o.Info == nil || !o.Info.History().SameHistory(i.History()) || o.LastReply.Sub(o.InfoAt) > observed.RestAge {
		return -1
	}
	return o.Info.Offset
}

// Names reports whether a replica had a link to the instance at the group's address since it started: that one was the master then, also where it is gone.
func Names(m *raftfsm.Master, i *detector.Info) bool {
	return LooksFor(m, i) && (i.MasterLinkUp || i.MasterLinkDown >= 0)
}

// LooksFor reports whether an instance is a replica of the committed master, with or without a link.
func LooksFor(m *raftfsm.Master, i *detector.Info) bool {
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	return i.Role == raftfsm.RoleReplica && err == nil && at == m.Address
}
