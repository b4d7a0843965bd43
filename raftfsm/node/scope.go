package node

import (
	"sync"
)

// leadershipSlot holds the present leadership and counts the duties and proposals that run in it.
type leadershipSlot struct {
	mu      sync.Mutex
	current *leadership
	closed  bool
	tasks   pendingCounter
}

func (s *leadershipSlot) get() *leadership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// begin begins a leadership; it is refused once the scope is closed.
func (s *leadershipSlot) begin(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.current = l
	return true
}

// end ends the present leadership, and reports whether there was one.
func (s *leadershipSlot) end(cause error) bool { return s.endIfCurrent(s.get(), cause) }

// endIfCurrent ends a leadership, and reports whether it was the present one.
func (s *leadershipSlot) endIfCurrent(l *leadership, cause error) bool {
	s.mu.Lock()
	if l == nil || s.current != l {
		s.mu.Unlock()
		return false
	}
	s.current = nil
	s.mu.Unlock()
	l.cancel(cause)
	return true
}

// close ends the present leadership, and no other begins.
func (s *leadershipSlot) close(cause error) {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end(cause)
}

// enter counts a duty in l, unless l is over.
func (s *leadershipSlot) enter(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != l {
		return false
	}
	s.tasks.add()
	return true
}
