package raftfsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// change records that the named master was changed or removed at a revision.
type change struct {
	name     string
	revision uint64
}

// sortedChanges sorts changes in place, by revision and then name, and returns them as a chunked
// list.
func sortedChanges(changes []change) chunks[change] {
	slices.SortFunc(changes, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), strings.Compare(a.name, b.name))
	})
	return chunks[change]{}.with(changes...)
}

// changesWith returns the state's list of changes with newer changes appended. If more than about
// half of the list is superseded by later changes, the superseded items are removed.
func (s *State) changesWith(changes []change) chunks[change] {
	list := s.changes.with(changes...)
	if known := s.masters.Len() + s.tombstones.Len(); list.size <= 2*known+chunkSize {
		return list
	}
	var standing []change
	for c := range list.from(func(change) bool { return true }) {
		if s.isLatestChange(c) {
			standing = append(standing, c)
		}
	}
	return chunks[change]{}.with(standing...)
}

// isLatestChange reports whether c is the latest change of its master, or the master's removal.
func (s *State) isLatestChange(c change) bool {
	if m, ok := s.Master(c.name); ok {
		return m.Revision == c.revision
	}
	removed, ok := s.Tombstone(c.name)
	return ok && removed == c.revision
}

// ChangedSince returns the names of the masters that changed after the given revision, each once,
// in the order of their last change. If [State.Master] does not find a name, that master was
// removed. A removal is missing if its tombstone has been dropped.
func (s *State) ChangedSince(revision uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for c := range s.changes.from(func(c change) bool { return c.revision > revision }) {
			if s.isLatestChange(c) && !yield(c.name) {
				return
			}
		}
	}
}
