package sim

import (
	"sync"

	"github.com/hashicorp/raft"
)

// storedLog is a copy of the entries that one node has stored. Compaction and flipped bits do not
// affect it.
type storedLog struct {
	mu sync.Mutex
	// entries is indexed by the log index. An entry that the node has not stored is nil.
	entries []*raft.Log
}

// record adds entries. Each replaces the entries at and after its index.
func (s *storedLog) record(logs []*raft.Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range logs {
		for uint64(len(s.entries)) < l.Index {
			s.entries = append(s.entries, nil)
		}
		entry := *l
		s.entries = append(s.entries[:l.Index], &entry)
	}
}

// forgetIfSuperseded forgets the entries up to a snapshot's index, unless the snapshot ends with one
// of them. A snapshot from the leader may supersede entries that were never committed.
func (s *storedLog) forgetIfSuperseded(index, term uint64) {
	if last := s.entry(index); last != nil && last.Term == term {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.entries[:min(index+1, uint64(len(s.entries)))])
}

// entry returns the entry at index, or nil.
func (s *storedLog) entry(index uint64) *raft.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index >= uint64(len(s.entries)) {
		return nil
	}
	return s.entries[index]
}
