package raftfsm

import (
	"encoding/binary"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// ArchiveBytes bounds the records of past failovers of all masters together. The last record of each master is kept in any case.
const ArchiveBytes = 8 << 20

// archive knows how much memory the past failovers of all masters take, and which records may be dropped. The records themselves are in
// Master.History.
type archive struct {
	bytes int
	// droppable has the keys of the records that may be dropped next: the oldest one of each master that has more than one. A key is the index of the entry
	// that ended the failover, its epoch, and the master's name. For a record that came from a backup that is the entry that restored it.
	droppable *iradix.Tree[struct{}]
}

// archiveKeyNameOffset is where the name begins in a key of the archive.
const archiveKeyNameOffset = 16

func archiveKey(name string, f *Failover) []byte {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, archiveKeyNameOffset+len(name)), f.EndedIndex)
	return append(binary.BigEndian.AppendUint64(key, f.Epoch), name...)
}

// withMaster returns the archive with all records of a master that has none in it.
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

// replaceDroppable brings droppable up to date after the records of a master have changed from before to after.
func (a archive) replaceDroppable(name string, before, after []*Failover) archive {
	if len(before) > 1 {
		a.droppable, _, _ = a.droppable.Delete(archiveKey(name, before[0]))
	}
	if len(after) > 1 {
		a.droppable, _, _ = a.droppable.Insert(archiveKey(name, after[0]), struct{}{})
	}
	return a
}

// addHistory adds a failover that has just ended to the history of a master, and drops the oldest records of all masters beyond the bound.
func (d *draft) addHistory(m *Master, f *Failover) {
	before := m.History
	m.History = append(slices.Clip(before), f)
	d.s.archive = d.s.archive.replaceDroppable(m.Name, before, m.History)
	d.s.archive.bytes += f.size(d.s.level)
	d.dropOldHistory()
}

// dropOldHistory drops the oldest records beyond the bound. It goes through them once from the oldest to the newest: a record that becomes droppable behind
// that place stays until the next call. Every node must do the same.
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

// rebuildArchive measures every record anew, for the size of a record depends on the feature level.
func (s *State) rebuildArchive() {
	s.archive = archive{droppable: iradix.New[struct{}]()}
	for m := range s.Masters() {
		s.archive = s.archive.withMaster(m, s.level)
	}
}

// size is about how many bytes a record takes in memory and in a snapshot. Every node must come to the same size, so that a change of it needs a feature
// level. Up to level 2 the names are not counted.
func (f *Failover) size(level uint32) int {
	n := 256 + len(f.Reason) + len(f.EndReason) + 96*len(f.Votes)
	for _, c := range f.Candidates {
		n += 96 + len(c.Detail)
	}
	for _, s := range f.Steps {
		n += 64 + len(s.Detail)
	}
	if level >= 3 {
		n += f.nameBytes()
	}
	return n
}

// nameBytes returns how many bytes the names and codes of a record take.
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
