package notify

import (
	"math"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is the local cluster member, which is the source of events.
type Node interface {
	State() *raftfsm.State
	// Local is like State, but returns an error if this node is loading or was removed.
	Local() (*raftfsm.State, time.Duration, error)
	// Changed returns a channel that is closed at the next state change. Call it before reading the
	// state, or a change between the two calls goes unnoticed until the next change.
	Changed() <-chan struct{}
	// Self returns this node's Raft server ID.
	Self() string
}

// position is a consumer's position in the events of a cluster. The zero value belongs to no
// cluster.
type position struct {
	cluster string
	// after is the cursor of the last event that the consumer has handled.
	after raftfsm.Cursor
}

// endPosition returns the position after all events of st.
func endPosition(st *raftfsm.State) position {
	return position{st.Cluster().ID, raftfsm.Cursor{Index: st.Index(), Ordinal: math.MaxUint32 - 1}}
}

// belongsTo reports whether p refers to the cluster of st. Indexes are meaningless in another
// cluster.
func (p position) belongsTo(st *raftfsm.State) bool {
	return p.cluster != "" && p.cluster == st.Cluster().ID
}
