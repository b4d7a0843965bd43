package notify

import (
	"math"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is this member of the cluster, as the source of events.
type Node interface {
	State() *raftfsm.State
	// Local is State, or an error while this node is loading or was removed.
	Local() (*raftfsm.State, time.Duration, error)
	// Changed is closed at the next state. Take it before the state, else a change between the two is noticed only with the next.
	Changed() <-chan struct{}
	// Self is this node's Raft server id.
	Self() string
}

// position is where a listener stands in the events of a cluster. The zero place is in none.
type position struct {
	cluster string
	// after is the last event that the listener has dealt with.
	after raftfsm.Cursor
}

// endPosition is the place behind all events of st.
func endPosition(st *raftfsm.State) position {
	return position{st.Cluster().ID, raftfsm.Cursor{Index: st.Index(), Ordinal: math.MaxUint32 - 1}}
}

// belongsTo reports whether p is a place in the events of st's cluster. Indexes of another cluster mean nothing here.
func (p position) belongsTo(st *raftfsm.State) bool {
	return p.cluster != "" && p.cluster == st.Cluster().ID
}
