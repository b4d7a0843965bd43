package probe

import (
	"maps"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// watchSet holds the watch of every probed instance. It is safe for concurrent use, and its zero value
// is empty. A [sync.Map] would need several times as many memory accesses for a lookup or a scan.
type watchSet struct {
	mu     sync.RWMutex
	byAddr map[raftfsm.Addr]*watch
	// list caches the result of [watchSet.all], and is nil after a change.
	list []*watch
}

func (s *watchSet) add(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAddr == nil {
		s.byAddr = map[raftfsm.Addr]*watch{}
	}
	s.byAddr[w.addr], s.list = w, nil
}

func (s *watchSet) remove(a raftfsm.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byAddr, a)
	s.list = nil
}

// lookup returns the watch of the instance at a, or false if this node does not probe that instance.
func (s *watchSet) lookup(a raftfsm.Addr) (*watch, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	w, ok := s.byAddr[a]
	return w, ok
}

// all returns the current watches in no particular order. The caller must not modify the slice.
func (s *watchSet) all() []*watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list == nil {
		s.list = slices.AppendSeq(make([]*watch, 0, len(s.byAddr)), maps.Values(s.byAddr))
	}
	return s.list
}
