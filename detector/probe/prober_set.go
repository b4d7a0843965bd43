package probe

import (
	"maps"
	"slices"
	"sync"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// proberSet holds the prober of every probed instance. It is safe for concurrent use, and its zero value
// is empty. A [sync.Map] would need several times as many memory accesses for a lookup or a scan.
type proberSet struct {
	mu     sync.RWMutex
	byAddr map[raftfsm.Addr]*prober
	// list caches the result of [proberSet.all], and is nil after a change.
	list []*prober
}

func (s *proberSet) add(pr *prober) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAddr == nil {
		s.byAddr = map[raftfsm.Addr]*prober{}
	}
	s.byAddr[pr.addr], s.list = pr, nil
}

func (s *proberSet) remove(a raftfsm.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byAddr, a)
	s.list = nil
}

// lookup returns the prober of the instance at a, or false if this node does not probe that instance.
func (s *proberSet) lookup(a raftfsm.Addr) (*prober, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	pr, ok := s.byAddr[a]
	return pr, ok
}

// all returns the current probers in no particular order. The caller must not modify the slice.
func (s *proberSet) all() []*prober {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list == nil {
		s.list = slices.AppendSeq(make([]*prober, 0, len(s.byAddr)), maps.Values(s.byAddr))
	}
	return s.list
}
