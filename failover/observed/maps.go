package observed

import (
	"maps"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// With returns a copy of m in which a maps to v. The maps in the memory must not be modified,
// because other goroutines may be reading them through a view.
func With[V any](m map[raftfsm.Addr]V, a raftfsm.Addr, v V) map[raftfsm.Addr]V {
	m = maps.Clone(m)
	if m == nil {
		m = map[raftfsm.Addr]V{}
	}
	m[a] = v
	return m
}

// WithoutRemoved returns the entries of a map that belong to current instances of the group. It
// copies the map only if it must drop an entry.
func WithoutRemoved[V any](m *raftfsm.Master, all map[raftfsm.Addr]V) map[raftfsm.Addr]V {
	gone := func(a raftfsm.Addr, _ V) bool {
		_, member := m.Instance(a)
		return !member
	}
	for a, v := range all {
		if gone(a, v) {
			all = maps.Clone(all)
			maps.DeleteFunc(all, gone)
			break
		}
	}
	return all
}
