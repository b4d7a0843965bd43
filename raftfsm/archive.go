package raftfsm

import (
	"encoding/binary"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// ArchiveBytes limits the total size of the past failovers of all masters. The latest record of
// each master is always kept.
const ArchiveBytes = 8 << 20

// archive tracks how much memory the past failovers of all masters use, and which records can be
// dropped. The records themselves are in Master.History.
type archive struct {
	bytes int
	// droppable holds the key of the oldest record of each master that has more than one record. A
	// key consists of the index of the entry that ended the failover, the epoch, and the master's
	// name. A record from a backup uses the index of the entry that restored it.
	droppable *iradix.Tree[struct{}]
}

// archiveKeyNameOffset is the position of the master's name in an archive key.
const archiveKeyNameOffset = 16

func archiveKey(name string, f *Failover) []byte {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, archiveKeyNameOffset+len(name)), f.EndedIndex)
	return append(binary.BigEndian.AppendUint64(key, f.Epoch), name...)
}

// withMaster returns the archive with the records of m added, even if it then exceeds ArchiveBytes.
// The archive must not contain any of those records yet.
func (a archive) withMaster(m *Master, level uint32) archive {
	for _, f := range m.History {
		a.bytes += f.size(level)
	}
	return a.replaceDroppable(m.Name, nil, m.History)
}

// withoutMaster returns the archive without the records of a master.
func (a archive) withoutMaster(m *Master, level uint32) archive {
	for _, f := range m.History {
		a.bytes -= f.size(level)
	}
	return a.replaceDroppable(m.Name, m.History, nil)
}

// replaceDroppable returns the archive with droppable updated for a master whose history has
// changed from before to after. It does not adjust the byte count, which is left to the caller.
func (a archive) replaceDroppable(name string, before, after []*Failover) archive {
	if len(before) > 1 {
		a.droppable, _, _ = a.droppable.Delete(archiveKey(name, before[0]))
	}
	if len(after) > 1 {
		a.droppable, _, _ = a.droppable.Insert(archiveKey(name, after[0]), struct{}{})
	}
	return a
}

// LatestFailover returns the open failover, or else the last closed one. It returns nil if there is neither.
func (m *Master) LatestFailover() *Failover {
	if m.Failover == nil && len(m.History) > 0 {
		return m.History[len(m.History)-1]
	}
	return m.Failover
}

// addHistory appends a closed failover to the history of m. If the archive then exceeds
// ArchiveBytes, it drops the oldest records of any master.
func (d *draft) addHistory(m *Master, f *Failover) {
	before := m.History
	m.History = append(slices.Clip(before), f)
	d.s.archive = d.s.archive.replaceDroppable(m.Name, before, m.History)
	d.s.archive.bytes += f.size(d.s.level)
	d.dropOldHistory()
}

// dropOldHistory drops the oldest records until the archive fits into ArchiveBytes, but keeps the
// latest record of each master. It makes a single pass in key order, so a record that becomes
// droppable behind the current position stays until the next call. This order affects the state,
// and so must be the same on every node.
func (d *draft) dropOldHistory() {
	var from []byte
	for d.s.archive.bytes > ArchiveBytes {
		it := d.s.archive.droppable.Root().Iterator()
		it.SeekLowerBound(from)
		key, _, ok := it.Next()
		if !ok {
			return
		}
		e := d.edit(string(key[archiveKeyNameOffset:]))
		before := e.History
		e.History = slices.Clone(before[1:])
		d.s.archive = d.s.archive.replaceDroppable(e.Name, before, e.History)
		d.s.archive.bytes -= before[0].size(d.s.level)
		from = append(slices.Clip(key), 0)
	}
}

// rebuildArchive measures every record again. It is needed when the feature level changes, because
// the size of a record depends on the level.
func (s *State) rebuildArchive() {
	s.archive = archive{droppable: iradix.New[struct{}]()}
	for m := range s.Masters() {
		s.archive = s.archive.withMaster(m, s.level)
	}
}

// size estimates the bytes that a record uses in memory and in a snapshot. Every node must compute
// the same size, so changing the formula needs a new feature level.
func (f *Failover) size(level uint32) int {
	n := 256 + len(f.Reason) + len(f.EndReason) + 96*len(f.Votes)
	for _, c := range f.Candidates {
		n += 96 + len(c.Detail)
	}
	for _, s := range f.Steps {
		n += 64 + len(s.Detail)
	}
	if level >= archiveCountsNamesLevel {
		n += f.nameBytes()
	}
	return n
}

// nameBytes returns the total length of the names, IDs and codes in a record.
func (f *Failover) nameBytes() int {
	n := len(f.OperationID) + len(f.From.Host) + len(f.To.Host) + len(f.Leader) + len(f.OldReplID) + len(f.Actor)
	for _, v := range f.Votes {
		n += len(v.Instance.Host) + len(v.Node)
	}
	for _, c := range f.Candidates {
		n += len(c.Addr.Host) + len(c.Rejection) + len(c.RunID)
	}
	for _, s := range f.Steps {
		n += len(s.Name) + len(s.Instance.Host)
	}
	return n
}
