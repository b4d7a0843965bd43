package sim

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

type stateHash = [sha256.Size]byte

// oracle computes the state that the committed log gives at each index. It shares only package
// raftfsm with the nodes, and never restarts, restores a snapshot or adopts a state.
type oracle struct {
	// states is indexed by the log index. hashes caches the hashes of those states.
	states []*raftfsm.State
	hashes map[uint64]stateHash
	// lastServed is the latest state that each node was seen to serve.
	lastServed map[*simNode]*raftfsm.State
	// pending holds the served states whose index the oracle has not reached.
	pending []servedState
	// checkedMembers is the index up to which the changes of the members have been checked.
	checkedMembers uint64
}

type servedState struct {
	node  *simNode
	state *raftfsm.State
}

func newOracle() oracle {
	return oracle{
		states: []*raftfsm.State{raftfsm.New()}, hashes: map[uint64]stateHash{},
		lastServed: map[*simNode]*raftfsm.State{},
	}
}

// checkServedStates checks that the state that a node serves at an index is the state that the
// committed log gives at that index.
func (w *harness) checkServedStates() string {
	o := &w.checker.oracle
	for _, n := range w.inHistory() {
		st := w.checker.statuses[n]
		if err := o.advance(&n.disk.log, st.CommitIndex); err != nil {
			return fmt.Sprintf("the log of %v: %v", n, err)
		}
		if s := n.State(); !st.Loading && !w.expectsDivergence && o.lastServed[n] != s {
			o.lastServed[n], o.pending = s, append(o.pending, servedState{n, s})
		}
	}
	reached := func(s servedState) bool { return s.state.Index() < o.nextIndex() }
	for _, s := range o.pending {
		if !reached(s) {
			continue
		}
		if err := o.verify(s.state); err != nil {
			return fmt.Sprintf("%v at index %d: %v", s.node, s.state.Index(), err)
		}
	}
	o.pending = slices.DeleteFunc(o.pending, reached)
	return ""
}

func (o *oracle) nextIndex() uint64 { return uint64(len(o.states)) }

// forgetFrom discards the states from an index on, and returns the last remaining one.
func (o *oracle) forgetFrom(index uint64) *raftfsm.State {
	o.states = o.states[:min(index, o.nextIndex())]
	o.checkedMembers = min(o.checkedMembers, o.nextIndex()-1)
	clear(o.hashes)
	o.pending = slices.DeleteFunc(o.pending, func(s servedState) bool { return s.state.Index() >= index })
	return o.states[len(o.states)-1]
}

// advance applies the entries of a node's log up to that node's commit index. It stops at an entry
// that the node has only received as part of a snapshot.
func (o *oracle) advance(log *storedLog, commitIndex uint64) error {
	for index := o.nextIndex(); index <= commitIndex; index++ {
		entry := log.entry(index)
		if entry == nil {
			break
		}
		next, err := stateAfter(o.states[index-1], entry)
		if err != nil {
			return fmt.Errorf("committed entry %d: %w", index, err)
		}
		o.states = append(o.states, next)
	}
	return nil
}

// verify compares s with the oracle's state at the same index.
func (o *oracle) verify(s *raftfsm.State) (err error) {
	want, ok := o.hashes[s.Index()]
	if !ok {
		if want, err = hashState(o.states[s.Index()]); err != nil {
			return err
		}
		o.hashes[s.Index()] = want
	}
	got, err := hashState(s)
	if err == nil && got != want {
		return fmt.Errorf("the served state has hash %.6x, but the committed log gives %.6x", got, want)
	}
	return err
}

func hashState(s *raftfsm.State) (stateHash, error) {
	h := sha256.New()
	err := raftfsm.WriteSnapshot(h, s)
	return stateHash(h.Sum(nil)), err
}

// stateAfter applies one entry to s.
func stateAfter(s *raftfsm.State, entry *raft.Log) (*raftfsm.State, error) {
	b := raftfsm.NewBatch(s)
	switch entry.Type {
	case raft.LogCommand:
		c, err := raftfsm.Decode(entry.Data)
		if err != nil {
			return nil, err
		}
		b.Apply(entry.Index, c)
	case raft.LogConfiguration:
		var atMs int64
		if !entry.AppendedAt.IsZero() { // The bootstrap entry has no time.
			atMs = entry.AppendedAt.UnixMilli()
		}
		b.ApplyServersAt(entry.Index, atMs, serversOf(raft.DecodeConfiguration(entry.Data)))
	default: // Raft's own entries change nothing.
	}
	return b.State(), nil
}

// serversOf returns the members of a configuration, sorted by ID.
func serversOf(c raft.Configuration) (out []raftfsm.Server) {
	for _, s := range c.Servers {
		out = append(out, raftfsm.Server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b raftfsm.Server) int { return cmp.Compare(a.ID, b.ID) })
	return out
}
