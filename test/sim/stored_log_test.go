package sim

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// storedLog is a copy of the entries that one node has stored. Compaction and flipped bits do not
// affect it.
type storedLog struct {
	mu sync.Mutex
	// entries is indexed by the log index. An entry that the node has not stored is nil.
	entries []*raft.Log
	// election is the latest entry that a leader wrote when it was elected, or nil.
	election *raft.Log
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
		if l.Type == raft.LogNoop {
			s.election = &entry
		}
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

// all returns a copy of the list of entries.
func (s *storedLog) all() []*raft.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.entries)
}

// has reports whether the node has stored an entry, or a snapshot that covers its index.
func (s *storedLog) has(e *raft.Log) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return e.Index < uint64(len(s.entries)) && (s.entries[e.Index] == nil || isSameEntry(s.entries[e.Index], e))
}

// electionSince returns the first entry of the latest leader, or nil if that leader was not elected
// after the given time.
func (s *storedLog) electionSince(since time.Time) *raft.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.election == nil || !s.election.AppendedAt.After(since) {
		return nil
	}
	return s.election
}
