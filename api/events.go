package api

import (
	"iter"
	"math"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// EventsAfter are the events of a state after a cursor. The state keeps a bounded number: where some are gone, whole is false, and a switch ends the
// sequence for each master that has moved since the state was, and of whose last switch nothing is left; its time is that of the newest event. was is nil
// where it is not known.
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
			ordinal++ // each has an id of its own
			if from != to && !yield(raftfsm.Event{
				Cursor: raftfsm.Cursor{Index: st.Index(), Ordinal: ordinal}, Kind: raftfsm.EventSwitch, AtMs: at, Master: name, Epoch: m.Epoch,
				Instance: to, MasterAddr: to, Role: raftfsm.RoleMaster, From: from, To: to,
			}) {
				return
			}
		}
	}, complete
}
