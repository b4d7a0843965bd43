package raftfsm

import (
	"math"
	"slices"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Lineage lists the replication histories that the committed master has had, oldest first. Redis
// remembers only one earlier history, and forgets even that one in an AOF restart. The lineage
// shows whether an instance that has been away for longer is only behind the master.
type Lineage []Branch

// maxLineage limits a lineage. A failover adds one branch, and a restart up to two.
const maxLineage = 16

// Branch records where one replication history began.
type Branch struct {
	ReplID string
	// Master and RunID are the instance and the process that began the history.
	Master Addr
	RunID  string
	// Parent is the data that the history began with. It is zero if that data continues no known
	// history.
	Parent Position
	// Estimated is set if Redis did not report Parent. It is then the last position recorded before
	// a restart, and the data may include later writes.
	Estimated bool
	// Keys are the keys that the history began with.
	Keys KeyCount
	// Size is the memory use in bytes, or 0 if it is unknown, and Libraries is the number of function
	// libraries that the history began with. Both are 0 below [dataEvidenceLevel].
	Size, Libraries int64
	// Dropped is the period of the parent's writes that the history is missing.
	Dropped Dropped
	// Tail describes the last writes of the replaced master. It is zero below [lostWritesLevel].
	Tail Tail
	// Failover is set if a failover began the history, as opposed to a restart or a manual
	// promotion.
	Failover bool
}

// Position is a point in a replication history.
type Position struct {
	ReplID string
	// Offset is -1 if it is unknown.
	Offset int64
}

// EndOfHistory is an offset that covers every write of a history.
const EndOfHistory = math.MaxInt64

// KeyCount is the number of keys in a dataset, for comparison with another dataset.
type KeyCount struct {
	// Total counts all keys, and Expiring those with a TTL.
	Total, Expiring int64
	// ExpiredPercent is an estimate that v0.14.0 recorded. Nothing uses it, but it is part of the stored state.
	ExpiredPercent int64
}

// Dropped is the period of writes that a new master is missing. The zero value means unknown.
type Dropped struct {
	Known  bool
	Period time.Duration
}

// None reports whether it is known that no writes are missing.
func (d Dropped) None() bool { return d.Known && d.Period == 0 }

// Proto returns the period of missing writes in milliseconds, as the log stores it, or nil if the
// period is unknown.
func (d Dropped) Proto() *int64 {
	if !d.Known {
		return nil
	}
	return measurementProto(d.Period.Milliseconds())
}

// droppedOf converts a period in milliseconds. The result is unknown if ms is nil, negative or too
// large for a Duration.
func droppedOf(ms *int64) Dropped {
	if ms == nil || *ms < 0 || *ms > math.MaxInt64/int64(time.Millisecond) {
		return Dropped{}
	}
	return Dropped{Known: true, Period: time.Duration(*ms) * time.Millisecond}
}

// Last returns the newest branch, or the zero value if there is none.
func (l Lineage) Last() Branch {
	if len(l) == 0 {
		return Branch{}
	}
	return l[len(l)-1]
}

// extendLineage appends p to the lineage, unless p does not have the master's recorded replication ID.
func (m *Master) extendLineage(p *raftlogv1.Branch, level uint32) {
	b, master := branchOf(p), m.InstanceRef(m.Address)
	if b.ReplID == master.ReplID {
		b.ReplID = master.ReplID // shares the memory of the string
		m.appendBranch(b, level)
	}
}

// appendBranch appends b to the lineage, and drops the oldest branch beyond maxLineage. It ignores
// b if b is zero, or is already the last branch.
func (m *Master) appendBranch(b Branch, level uint32) {
	if b.ReplID == "" || b.ReplID == m.Lineage.Last().ReplID {
		return
	}
	if level < dataEvidenceLevel { // nodes of earlier releases cannot store them
		b.Size, b.Libraries = 0, 0
	}
	if level < lostWritesLevel {
		b.Tail = Tail{}
	}
	kept := m.Lineage[max(0, len(m.Lineage)+1-maxLineage):]
	m.Lineage = slices.Concat(kept, Lineage{b})
}

// Proto returns b as the log stores it.
func (b Branch) Proto() *raftlogv1.Branch {
	return &raftlogv1.Branch{
		ReplId: b.ReplID, Master: b.Master.Proto(), RunId: b.RunID,
		ParentReplId: b.Parent.ReplID, ParentOffset: b.Parent.Offset, Estimated: b.Estimated,
		Keys: b.Keys.Total, ExpiringKeys: b.Keys.Expiring, ExpiredPercent: b.Keys.ExpiredPercent,
		DroppedMs: b.Dropped.Proto(), Failover: b.Failover, Size: b.Size, Libraries: b.Libraries,
		Tail: b.Tail.proto(),
	}
}

// branchOf is the inverse of [Branch.Proto]. It validates nothing, and returns the zero Branch for
// nil.
func branchOf(p *raftlogv1.Branch) Branch {
	if p == nil {
		return Branch{}
	}
	return Branch{
		ReplID: p.GetReplId(), Master: AddrOf(p.GetMaster()), RunID: p.GetRunId(),
		Parent: Position{ReplID: p.GetParentReplId(), Offset: p.GetParentOffset()}, Estimated: p.GetEstimated(),
		Keys:    KeyCount{Total: p.GetKeys(), Expiring: p.GetExpiringKeys(), ExpiredPercent: p.GetExpiredPercent()},
		Dropped: droppedOf(p.DroppedMs), Failover: p.GetFailover(), Size: p.GetSize(), Libraries: p.GetLibraries(),
		Tail: tailOf(p.GetTail()),
	}
}
