package node

import (
	"sync"
)

// scope holds the present leadership and counts the duties and proposals that run in it.
type scope struct {
	mu     sync.Mutex
	now    *leadership
	closed bool
	duties tally
}

func (s *scope) get() *leadership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

// set begins a leadership; it is refused once the scope is closed.
func (s *scope) set(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.now = l
	return true
}

// end ends the present leadership, and reports whether there was one.
func (s *scope) end(cause error) bool { return s.endIf(s.get(), cause) }

// endIf ends a leadership, and reports whether it was the present one.
func (s *scope) endIf(l *leadership, cause error) bool {
	s.mu.Lock()
	if l == nil || s.now != l {
		s.mu.Unlock()
		return false
	}
	s.now = nil
	s.mu.Unlock()
	l.end(cause)
	return true
}

// close ends the present leadership, and no other begins.
func (s *scope) close(cause error) {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end(cause)
}

// enter counts a duty in l, unless l is over.
func (s *scope) enter(l *leadership) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now != l {
		return false
	}
	s.duties.add()
	return true
}
