package node

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// load rebuilds the state that was published before a restart, without needing a leader. It replays
// the node's own log on top of the newest snapshot, as far as that log is known to be committed. It
// sets f.snaps and f.members, but does not publish the state.
//
// minIndex is the lowest state index that may be served to clients, or indexUnknown.
func (f *fsm) load(st *stores) (state *raftfsm.State, minIndex uint64, err error) {
	f.snaps = st.snaps
	if err := f.readMembers(); err != nil {
		return nil, 0, err
	}
	e, err := st.extent()
	if err != nil {
		return nil, 0, err
	}
	p := f.applied.load()
	switch {
	case p.published == indexUnknown && e.end() == 0:
		p.published = 0 // The node is new.
	case p.merged && p.committed > e.end():
		p.committed = 0 // An older release has adopted a state, so the index says nothing about the log.
	}
	if state, err = st.replay(min(p.committed, e.last)); err != nil {
		return nil, 0, err
	}
	f.publishMu.Lock()
	defer f.publishMu.Unlock()
	f.progress = p
	f.committed.Store(p.committed)
	return state, p.published, nil
}

// extent describes which part of the log a node has stored.
type extent struct {
	// first and last are the indexes of the oldest and the newest entry, or 0 if there is none.
	first, last uint64
	// snapshot describes the newest snapshot. It is the zero value if there is none.
	snapshot raft.SnapshotMeta
}

// end returns the highest index that is in the log or in the snapshot.
func (e extent) end() uint64 { return max(e.last, e.snapshot.Index) }

// extent returns which part of the log the stores have.
func (st *stores) extent() (e extent, err error) {
	metas, err := st.snaps.List()
	if err != nil {
		return e, fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 {
		e.snapshot = *metas[0]
	}
	if e.first, err = st.logs.FirstIndex(); err == nil {
		e.last, err = st.logs.LastIndex()
	}
	if err != nil {
		return e, fmt.Errorf("read log: %w", err)
	}
	return e, nil
}

// replay applies the log entries up to index upTo on top of the newest snapshot, if there is one. If
// the snapshot is newer than upTo, the result is the snapshot's state. After an error, the result is
// the last state that could be built, which may be empty.
//
// The replay stops at an entry with a lower term than the snapshot. Terms never decrease in the committed
// log, so that entry is left over from a deposed leader.
func (st *stores) replay(upTo uint64) (*raftfsm.State, error) {
	state, from, minTerm := raftfsm.New(), uint64(1), uint64(0)
	e, err := st.extent()
	if err != nil {
		return state, err
	}
	var snapshotErr error
	if e.snapshot.ID != "" {
		// If the snapshot cannot be read, its index and term may be wrong too. The log may still begin with
		// the first entry.
		var s *raftfsm.State
		if s, snapshotErr = st.readSnapshot(e.snapshot.ID); snapshotErr == nil {
			state, from, minTerm = s, max(e.snapshot.Index, s.Index())+1, e.snapshot.Term
		}
	}
	b := raftfsm.NewBatch(state)
	for i := from; i <= upTo && err == nil; i++ {
		var l raft.Log
		if err = st.readEntry(i, &l); err != nil || l.Term < minTerm {
			break
		}
		_, err = applyEntry(b, &l, nil)
	}
	return b.State(), cmp.Or(snapshotErr, err)
}

// readEntry reads an entry that the log must have.
func (st *stores) readEntry(index uint64, l *raft.Log) error {
	switch err := st.logs.GetLog(index, l); {
	case errors.Is(err, raft.ErrLogNotFound):
		return st.missingEntry(index)
	case err != nil && !checksum.IsDamage(err):
		return fmt.Errorf("read log entry %d: %w", index, err)
	default:
		return err
	}
}

// missingEntry returns the error for an entry that the log must have, but does not.
func (st *stores) missingEntry(index uint64) error {
	return checksum.Damaged(st.logPath, "log entry %d is missing", index)
}

// readSnapshot reads the snapshot with the given ID.
func (st *stores) readSnapshot(id string) (*raftfsm.State, error) {
	_, rc, err := st.snaps.Open(id)
	if err != nil {
		return nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	defer func() { _ = rc.Close() }()
	s, err := raftfsm.ReadSnapshot(rc)
	switch {
	case errors.Is(err, raftfsm.ErrDamaged):
		return nil, checksum.Damaged(filepath.Join(filepath.Dir(st.logPath), snapshotsName, id), "%v", err)
	case err != nil:
		return nil, fmt.Errorf("snapshot %s: %w", id, err)
	}
	return s, nil
}
