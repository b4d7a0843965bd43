package raftfsm

import (
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Batch applies a sequence of log entries, each with the same effect as [Apply]. No entry reads the
// events or the list of changes, so the batch collects them and adds them to the state only when
// [Batch.State] is called. That is much cheaper than adding them after each entry.
type Batch struct {
	s       *State // does not include pending
	pending pendingOutput
}

// pendingOutput holds the events and changes that have not been added to the state yet.
type pendingOutput struct {
	events  []Event
	changes []change
}

// NewBatch returns a batch that applies entries to s, and leaves s itself unchanged.
func NewBatch(s *State) *Batch { return &Batch{s: s} }

// Index returns the index of the last applied entry.
func (b *Batch) Index() uint64 { return b.s.index }

// Apply applies one more entry, as [Apply] does. A panic leaves the batch as it was.
func (b *Batch) Apply(index uint64, c *raftlogv1.Command) Result {
	d := newDraft(b.s, index, c.GetHeader())
	status := d.apply(c)
	res := Result{Index: index, Code: status.code, Detail: status.detail, Epoch: status.epoch}
	if status.code != OK {
		refused := *b.s
		refused.index, refused.atMs = index, d.s.atMs
		b.s = &refused
		return res
	}
	b.commitDraft(d)
	res.Changed = d.changed
	return res
}

// ApplyServersAt applies a change of the Raft configuration. atMs is the leader's time in Unix
// milliseconds; 0 means the time of the last command. The votes of a node that is no longer a voter
// stop counting, and those of a node that has left the cluster are dropped.
func (b *Batch) ApplyServersAt(index uint64, atMs int64, servers []Server) {
	if atMs == 0 {
		atMs = b.s.atMs
	}
	d := newDraft(b.s, index, &raftlogv1.Header{ProposedAtMs: atMs})
	d.s.servers = slices.Clone(servers)
	slices.SortFunc(d.s.servers, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	d.dropNonMembers(servers)
	for m := range b.s.MastersWithVotes() {
		e := d.edit(m.Name)
		e.Votes = slices.DeleteFunc(slices.Clone(e.Votes), func(v Vote) bool {
			return !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == v.Node })
		})
		d.updateODown(e)
	}
	b.commitDraft(d)
}

// commitDraft commits d, makes it the batch's state, and collects its events and changes.
func (b *Batch) commitDraft(d *draft) {
	d.commit()
	b.s = d.s
	b.pending.events = append(b.pending.events, d.pending.events...)
	b.pending.changes = append(b.pending.changes, d.pending.changes...)
	if len(b.pending.events) > RingSize {
		b.State() // Flush, because the state keeps at most RingSize events anyway.
	}
}

// State returns the state after the last entry, including all collected events and changes.
func (b *Batch) State() *State {
	if len(b.pending.events)+len(b.pending.changes) == 0 {
		return b.s
	}
	whole := *b.s
	whole.changes = whole.changesWith(b.pending.changes)
	whole.events = whole.events.with(b.pending.events)
	b.s, b.pending = &whole, pendingOutput{}
	return b.s
}
