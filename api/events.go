package api

import (
	"iter"
	"math"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// EventsAfter returns the events of st after a cursor. prev is the state that the caller saw last,
// or nil if it is unknown.
//
// The state retains a limited number of events. If some have been dropped, complete is false. So
// that clients do not miss a new master, the sequence then ends with a synthetic switch event for
// each master whose address has changed since prev and that has no retained switch event. Synthetic
// events have the time of the newest retained event.
func EventsAfter(prev, st *raftfsm.State, after raftfsm.Cursor) (events iter.Seq[raftfsm.Event], complete bool) {
	kept, complete := st.EventsSince(after)
	if complete || prev == nil {
		return kept, complete
	}
	return func(yield func(raftfsm.Event) bool) {
		hasSwitch, at, ordinal := map[string]bool{}, int64(0), uint32(math.MaxUint32/2)
		for e := range kept {
			at = e.AtMs
			hasSwitch[e.Master] = hasSwitch[e.Master] || e.Kind == raftfsm.EventSwitch
			if !yield(e) {
				return
			}
		}
		for name := range st.ChangedSince(prev.Index()) {
			m, exists := st.Master(name)
			before, existed := prev.Master(name)
			if !exists || !existed || hasSwitch[name] {
				continue
			}
			from, to := prev.Announced(before.Address), st.Announced(m.Address)
			ordinal++ // Each synthetic event needs a unique cursor.
			if from != to && !yield(raftfsm.Event{
				Index: st.Index(), Ordinal: ordinal, Kind: raftfsm.EventSwitch, AtMs: at,
				Master: name, Epoch: m.Epoch,
				Instance: to, MasterAddr: to, Role: raftfsm.RoleMaster, From: from, To: to,
			}) {
				return
			}
		}
	}, complete
}
