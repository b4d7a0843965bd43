package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// fsm implements raft.FSM. It holds the latest state and publishes each new one. Package [raftfsm]
// defines what an entry does. The invariants are:
//   - Entries are applied once and in order. An entry at or below the state's index is skipped,
//     because the node may have replayed it from its own log at startup or adopted the leader's
//     state.
//   - The published index never decreases.
//   - After the first entry that this build does not understand, nothing is applied and no snapshot
//     is taken.
type fsm struct {
	state atomic.Pointer[raftfsm.State]
	// members is Raft's latest applied configuration, from a log entry or from the snapshot that
	// covers it.
	members atomic.Pointer[memberConfig]
	snaps   raft.SnapshotStore
	// applied stores the progress before each state is published, so the published state is never
	// newer than the stored index.
	applied appliedStore
	// marked is the state after the latest Mark entry, until the nodes have compared their states.
	marked atomic.Pointer[raftfsm.State]
	// alter is [Options.AlterCommand].
	alter func(*raftlogv1.Command)
	// loop observes Raft's goroutine that applies entries.
	loop watchdog.Loop
	// onPublished is called after each state is published.
	onPublished func(b stateChange)

	publishMu sync.Mutex
	progress  progress // guarded by publishMu
	// committed mirrors progress.committed for callers that must not wait for the disk.
	committed atomic.Uint64
	changed   broadcast

	failure atomic.Pointer[error]
	failed  chan struct{}
}

// stateChange holds the states before and after a publication.
type stateChange struct {
	before, after *raftfsm.State
}

var _ raft.BatchingFSM = (*fsm)(nil)

// newFSM returns an fsm with an empty state and no snapshot store. [fsm.load] sets the store.
func newFSM(applied appliedStore, onPublished func(stateChange)) *fsm {
	f := &fsm{
		applied: applied, onPublished: onPublished, snaps: raft.NewDiscardSnapshotStore(), failed: make(chan struct{}),
	}
	f.state.Store(raftfsm.New())
	f.members.Store(&memberConfig{})
	return f
}

// readMembers sets f.members to the configuration in the newest snapshot, if there is one. The log
// may no longer contain the entry of that configuration.
func (f *fsm) readMembers() error {
	metas, err := f.snaps.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 {
		f.members.Store(&memberConfig{metas[0].ConfigurationIndex, metas[0].Configuration.Servers})
	}
	return nil
}

// State returns the latest state.
func (f *fsm) State() *raftfsm.State { return f.state.Load() }

// Changed returns a channel that is closed when the next state is published.
func (f *fsm) Changed() <-chan struct{} { return f.changed.next() }

// Failed returns a channel that is closed when an entry cannot be applied. Err returns the reason.
func (f *fsm) Failed() <-chan struct{} { return f.failed }

// Err returns the reason why no more entries can be applied, or nil if they can.
func (f *fsm) Err() error {
	if p := f.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// Apply implements raft.FSM; Raft uses ApplyBatch.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. It publishes the state once, after the last entry. Each
// response is a raftfsm.Result or an error. After one entry cannot be applied, all later entries
// fail too, including those of later batches.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	defer f.loop.Rest()
	out := make([]any, len(logs))
	before := f.State()
	entries := raftfsm.NewBatch(before)
	var committed uint64
	for i, l := range logs {
		f.loop.Step()
		if err := f.Err(); err != nil {
			out[i] = err
			continue
		}
		res := raftfsm.Result{Index: l.Index, Term: l.Term}
		if l.Index > entries.Index() {
			var err error
			if res, err = f.apply(entries, l); err != nil {
				f.fail(err)
				out[i] = err
				continue
			}
		}
		out[i], committed = res, l.Index
		if l.Type == raft.LogConfiguration {
			f.members.Store(&memberConfig{l.Index, raft.DecodeConfiguration(l.Data).Servers})
		}
	}
	f.publish(stateChange{before: before, after: entries.State()}, committed)
	return out
}

// apply applies one log entry to b, and keeps the resulting state if the entry is a Mark.
func (f *fsm) apply(b *raftfsm.Batch, l *raft.Log) (raftfsm.Result, error) {
	isMark := false
	res, err := applyEntry(b, l, func(c *raftlogv1.Command) {
		isMark = c.GetMark() != nil
		if f.alter != nil {
			f.alter(c)
		}
	})
	if isMark {
		f.marked.Store(b.State())
	}
	return res, err
}

// applyEntry applies one log entry to b. If the entry is a command and decoded is not nil, it first
// calls decoded. It returns an error that wraps errCannotApply if the entry cannot be decoded or
// applying it panics.
func applyEntry(b *raftfsm.Batch, l *raft.Log, decoded func(*raftlogv1.Command)) (res raftfsm.Result, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("log entry %d (term %d) cannot be applied: %v: %w", l.Index, l.Term, p, errCannotApply)
		}
	}()
	switch l.Type {
	case raft.LogConfiguration:
		c := raft.DecodeConfiguration(l.Data)
		b.ApplyServersAt(l.Index, appendedAt(l), sortedServers(c))
		return raftfsm.Result{Index: l.Index, Term: l.Term}, nil
	case raft.LogCommand:
		c, err := raftfsm.Decode(l.Data)
		if err != nil {
			return res,
				fmt.Errorf("log entry %d (term %d) cannot be applied: %w: %w", l.Index, l.Term, err, errCannotApply)
		}
		if decoded != nil {
			decoded(c)
		}
		res = b.Apply(l.Index, c)
		res.Term = l.Term
		return res, nil
	default: // Raft's own no-ops change nothing, not even the index.
		return raftfsm.Result{Index: l.Index, Term: l.Term}, nil
	}
}

// appendedAt returns the leader's time when it appended an entry, in Unix milliseconds. The time is
// part of the entry and therefore the same on all nodes. It is 0 for the bootstrap entry, which no
// leader appended.
func appendedAt(l *raft.Log) int64 {
	if l.AppendedAt.IsZero() {
		return 0
	}
	return l.AppendedAt.UnixMilli()
}

// sortedServers converts Raft's configuration to the state's server list, sorted by ID.
func sortedServers(c raft.Configuration) []raftfsm.Server {
	out := make([]raftfsm.Server, 0, len(c.Servers))
	for _, s := range c.Servers {
		out = append(out, raftfsm.Server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b raftfsm.Server) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// publish calls advance, and then onPublished if the state has changed. Only Raft's apply goroutine
// may call it. The watchdog does not count the time that it takes to store the progress.
func (f *fsm) publish(b stateChange, committed uint64) {
	f.loop.Rest()
	f.advance(b.after, committed)
	f.loop.Step()
	if b.after != b.before {
		f.onPublished(b)
	}
}

// adopt publishes a state that was received from another node, unless the latest state is at least
// as new. It calls onPublished in either case. The caller must check that s is from the same
// cluster.
func (f *fsm) adopt(s *raftfsm.State) {
	before := f.State()
	f.advance(s, 0)
	f.onPublished(stateChange{before: before, after: s})
}

// advance stores the progress, and makes s the latest state unless the latest state is from the same
// cluster and at least as new. committed is the last entry of the node's own log that Raft has passed
// to the state machine, or 0 if s does not come from that log.
func (f *fsm) advance(s *raftfsm.State, committed uint64) {
	f.publishMu.Lock()
	defer f.publishMu.Unlock()
	f.storeProgress(progress{
		committed: max(f.progress.committed, committed), published: max(f.progress.published, s.Index()),
	})
	if now := f.State(); s.Cluster().ID != now.Cluster().ID || s.Index() > now.Index() {
		f.setState(s)
	}
}

// markCaughtUp records that the latest state is at least as new as any state that was published
// before the restart. It replaces a published index that was lost.
func (f *fsm) markCaughtUp() {
	f.publishMu.Lock()
	defer f.publishMu.Unlock()
	f.storeProgress(progress{committed: f.progress.committed, published: f.State().Index()})
}

// uncommit records that the log is no longer known to be committed from an index on, because the leader is about to
// replace those entries. After a restart, a shorter log would otherwise count as damaged.
func (f *fsm) uncommit(index uint64) {
	f.publishMu.Lock()
	defer f.publishMu.Unlock()
	f.storeProgress(progress{committed: min(f.progress.committed, index-1), published: f.progress.published})
}

// storeProgress stores p if it differs from the stored progress. The caller must hold publishMu.
func (f *fsm) storeProgress(p progress) {
	if p != f.progress {
		f.progress = p
		f.committed.Store(p.committed)
		f.applied.store(p)
	}
}

// setState makes s the latest state and wakes the goroutines that wait for a change. Unlike
// advance, it neither checks nor stores the index.
func (f *fsm) setState(s *raftfsm.State) {
	f.state.Store(s)
	f.changed.signal()
}

// fail permanently stops the application of entries. Only the first error is kept.
func (f *fsm) fail(err error) {
	if f.failure.CompareAndSwap(nil, &err) {
		close(f.failed)
	}
}

// Snapshot implements raft.FSM. It only captures the immutable state, which Persist writes later.
// It fails once an entry could not be applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.Err(); err != nil {
		return nil, fmt.Errorf("no snapshot: %w", err)
	}
	return snapshot{f.State()}, nil
}

// Restore implements raft.FSM. If the snapshot is from the same cluster and not newer than the
// state, the state is kept, and the following entries are skipped up to its index.
func (f *fsm) Restore(rc io.ReadCloser) error {
	defer func() { _ = rc.Close() }()
	f.loop.Step()
	defer f.loop.Rest()
	s, err := raftfsm.ReadSnapshot(loopReader{rc, &f.loop})
	if err != nil {
		if errors.Is(err, raftfsm.ErrTooNew) {
			f.fail(fmt.Errorf("snapshot cannot be restored: %w: %w", err, errCannotApply))
		}
		return err
	}
	if err := f.readMembers(); err != nil {
		return err
	}
	before := f.State()
	if s.Cluster().ID == before.Cluster().ID && s.Index() <= before.Index() {
		return nil
	}
	f.publish(stateChange{before: before, after: s}, 0)
	return nil
}

// loopReader marks a watchdog loop as idle during each read, so that slow I/O does not count as
// being stuck.
type loopReader struct {
	io.Reader
	loop *watchdog.Loop
}

// Read implements io.Reader. The watchdog does not count the time that the read takes.
func (r loopReader) Read(p []byte) (int, error) {
	r.loop.Rest()
	defer r.loop.Step()
	return r.Reader.Read(p)
}

// snapshot implements raft.FSMSnapshot.
type snapshot struct{ state *raftfsm.State }

// Persist implements raft.FSMSnapshot. It writes the state and closes the sink, or cancels the sink
// after an error.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	err := raftfsm.WriteSnapshot(sink, s.state)
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("snapshot at index %d: %w", s.state.Index(), err)
	}
	return nil
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}
