package node

import (
	"sync"
)

// leadershipSlot holds the current leadership, if any, and counts the duties, proposals and
// membership changes that run in it.
type leadershipSlot struct {
	mu      sync.Mutex
	current *leadership
	closed  bool
	tasks   pendingCounter
}

// get returns the current leadership, or nil if there is none.
func (s *leadershipSlot) get() *leadership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// begin makes l the current leadership. The caller must have ended the previous one. It returns
// false if the slot has been closed.
func (s *leadershipSlot) begin(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.current = l
	return true
}

// end ends the current leadership, and reports whether there was one.
func (s *leadershipSlot) end(cause error) bool { return s.endIfCurrent(s.get(), cause) }

// endIfCurrent ends l if it is the current leadership, and reports whether it was. It cancels l's
// context with cause, but does not wait for l's tasks.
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

// close ends the current leadership and prevents any later one.
func (s *leadershipSlot) close(cause error) {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end(cause)
}

// enter registers a task if l is still the current leadership, and reports whether it is. If so,
// the caller must call tasks.done when the task finishes.
func (s *leadershipSlot) enter(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != l {
		return false
	}
	s.tasks.add()
	return true
}
