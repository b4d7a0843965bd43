package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// losses tells a loss of committed entries that a rollback explains from a fault of the product. It
// uses only the entries that the simulation has seen the nodes store.
type losses struct {
	// atRisk holds the entries that a rolled-back node has forgotten, as long as only a minority has
	// them.
	atRisk []*raft.Log
	// reached is the highest index up to which each node has stored or applied those entries.
	reached map[*simNode]uint64
	// lost is the first entry of the latest loss, and replacement is the entry that has taken its place.
	lost, replacement *raft.Log
	// reusedTerm is set if two leaders may have had the same term. A node that hears both cannot tell
	// which log is the cluster's.
	reusedTerm bool
	// since is the time of the latest rollback or loss.
	since time.Time
	// count is the number of losses of committed entries.
	count int
	// forgotten holds the masters whose promotion was lost.
	forgotten map[*group]*forgottenMaster
}

// forgottenMaster is an instance that became the master through lost entries.
type forgottenMaster struct {
	instance *fakeredis.Instance
	// last is its latest state as a master.
	last fakeredis.State
	// commands is the number of operator commands before the loss.
	commands int
}

func isSameEntry(a, b *raft.Log) bool {
	return a != nil && b != nil && a.Index == b.Index && a.Term == b.Term && a.AppendedAt.Equal(b.AppendedAt) &&
		bytes.Equal(a.Data, b.Data)
}

// isHeldByMinority reports whether some of the given nodes have an entry, but no majority of the
// cluster.
func (w *harness) isHeldByMinority(e *raft.Log, among []*simNode) bool {
	holders := 0
	for _, n := range among {
		if n.disk.log.has(e) {
			holders++
		}
	}
	return holders > 0 && holders <= len(w.nodes)/2
}

// entriesAtRisk returns the entries that only a minority has once n is rolled back to an image.
func (w *harness) entriesAtRisk(n *simNode, im *image) []*raft.Log {
	kept := &storedLog{entries: im.entries}
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(o *simNode) bool { return o.number == n.number })
	return slices.DeleteFunc(n.disk.log.all(), func(e *raft.Log) bool {
		return e == nil || kept.has(e) || !w.isHeldByMinority(e, others)
	})
}

// expose permits the loss of entries until a majority has them again.
func (w *harness) expose(entries []*raft.Log) {
	w.losses.atRisk, w.losses.since, w.losses.reached = entries, time.Now(), map[*simNode]uint64{}
	w.trackLosses()
}

// trackLosses accepts a loss if a leader was elected without an entry that is at risk. Any other lost
// entry violates the invariants.
func (w *harness) trackLosses() {
	l := &w.losses
	for _, e := range l.atRisk {
		for _, n := range w.nodes {
			if election := n.disk.log.electionSince(l.since); election != nil && !n.disk.log.has(e) {
				l.reusedTerm = l.reusedTerm || election.Term <= l.atRisk[len(l.atRisk)-1].Term
				w.acceptLoss(e, n, func(o *simNode) bool { return l.reached[o] >= e.Index })
				return
			}
		}
	}
	// If the lost entries have a higher term than their replacements, a node that still has them can be
	// elected. The replacements are then lost instead.
	for n, st := range w.checker.statuses {
		if election := n.disk.log.electionSince(l.since); l.replacement != nil && election != nil &&
			st.Role == api.RoleLeader && st.Term == election.Term &&
			isSameEntry(n.disk.log.entry(l.lost.Index), l.lost) {
			w.acceptLoss(l.replacement, n, func(o *simNode) bool { return o != n })
			return
		}
	}
	l.atRisk = slices.DeleteFunc(l.atRisk, func(e *raft.Log) bool { return !w.isHeldByMinority(e, w.nodes) })
	for _, e := range l.atRisk {
		for _, n := range w.nodes {
			if n.disk.log.has(e) || n.done != nil && n.State().Index() >= e.Index {
				l.reached[n] = max(l.reached[n], e.Index)
			}
		}
	}
}

// acceptLoss makes the oracles forget everything from a lost entry on. successor has the log of the
// new leader. The nodes that isAhead selects are ahead of that log until they serve a correct state.
func (w *harness) acceptLoss(lost *raft.Log, successor *simNode, isAhead func(*simNode) bool) {
	l, c, before, from := &w.losses, &w.checker, w.state(), lost.Index
	w.logf("a leader was elected without the entries from %d on", from)
	if before.Index() >= from {
		l.count++
	}
	l.atRisk, l.since, l.lost, l.replacement = nil, time.Now(), lost, successor.disk.log.entry(from)
	for _, n := range w.nodes {
		n.ahead = isAhead(n)
		n.wasAhead = n.wasAhead || n.ahead
	}
	clear(w.images) // They may have lost entries, which would make a restored node ahead again.
	clear(c.masters)
	clear(c.terms)
	maps.DeleteFunc(c.epochs, func(key nodeGroup, _ []seenEpoch) bool { return key.node.ahead })
	w.newest = c.oracle.forgetFrom(from)
	commands := w.commands.forgetFrom(from)
	l.forgotten = map[*group]*forgottenMaster{}
	for _, g := range w.groups {
		had, _ := before.Master(g.name)
		if has, _ := w.newest.Master(g.name); has.Address == had.Address {
			continue
		}
		// Without a second offset, the instance has restarted since its promotion, and has lost its history.
		// The restart guard then replaces it, as it replaces any such master.
		if in := w.redis.Instance(had.Address); in.State().Second >= 0 {
			l.forgotten[g] = &forgottenMaster{in, in.State(), commands}
		}
	}
}

// inHistory returns the running nodes, except those that are ahead of the log.
func (w *harness) inHistory() []*simNode {
	return slices.DeleteFunc(w.alive(), func(n *simNode) bool { return n.ahead })
}

// trackNodesAhead records which nodes have stopped being ahead of the log.
func (w *harness) trackNodesAhead() {
	o := &w.checker.oracle
	for n, st := range w.checker.statuses {
		if s := n.State(); n.ahead && !st.Loading && s.Index() >= w.losses.lost.Index && s.Index() < o.nextIndex() {
			n.ahead = o.verify(s) != nil
		}
	}
}

// checkForgottenMastersKept checks that the writes of a master whose promotion was lost are not
// overwritten, unless an operator has chosen that.
func (w *harness) checkForgottenMastersKept() string {
	for g, f := range w.losses.forgotten {
		now := f.instance.State()
		switch {
		case now.RunID != f.last.RunID || w.commands.mayDiscardData(g.name, f.commands):
			delete(w.losses.forgotten, g)
		case now.Master:
			f.last = now
		case now.LinkUp && now.Follows != raftfsm.QuarantineAddr:
			delete(w.losses.forgotten, g)
			// An ordinary failover to one of its replicas may lose its last writes.
			source := w.redis.Instance(now.Follows).State()
			succeeds := source.ReplID == f.last.ReplID || source.ReplID2 == f.last.ReplID
			if f.last.Master && !f.last.Empty && f.last.Offset >= f.last.Second && !succeeds {
				return fmt.Sprintf("%s had %+v, and has resynced from %s", f.instance.Addr(), f.last, now.Follows)
			}
		}
	}
	return ""
}

// mayBeHeldAfterLoss reports whether entries were lost, and an instance other than the recorded master
// is a master. The lost entries may have promoted it.
func (w *harness) mayBeHeldAfterLoss(g *group, m *raftfsm.Master) bool {
	return w.losses.count > 0 && slices.ContainsFunc(g.instances, func(in *fakeredis.Instance) bool {
		return in.Addr() != m.Address && in.State().Master
	})
}
