package probe

import (
	"maps"
	"slices"
	"sync"
)

// dirtyGroups is the set of groups that may differ from the replicated state. One goroutine takes
// the groups from the set and compares them.
type dirtyGroups struct {
	mu    sync.Mutex
	names map[string]bool
	// woken signals that goroutine to compare now.
	woken chan struct{}
}

func newDirtyGroups() dirtyGroups {
	return dirtyGroups{names: map[string]bool{}, woken: make(chan struct{}, 1)}
}

// mark adds a group to the set. Call [dirtyGroups.wake] to start the comparison.
func (m *dirtyGroups) mark(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names[name] = true
}

// wake signals the comparing goroutine, without blocking.
func (m *dirtyGroups) wake() {
	select {
	case m.woken <- struct{}{}:
	default:
	}
}

// take returns the sorted group names and empties the set. A group that is marked during the
// comparison is returned by the next call.
func (m *dirtyGroups) take() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := slices.Sorted(maps.Keys(m.names))
	clear(m.names)
	return names
}
