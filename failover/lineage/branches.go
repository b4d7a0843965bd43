package lineage

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// branches lists the replication histories that the group's masters have begun, oldest first. It is
// the committed [raftfsm.Lineage], plus the master's current history if that is not committed yet.
// The last branch is always the master's current history.
type branches raftfsm.Lineage

// masterBranches returns the committed lineage, completed from the master's latest observation.
func masterBranches(v observed.View) branches {
	l := v.Master.Lineage
	master, _ := v.Observe(v.Master.Address)
	b, missing := master.Branch(l)
	if !missing {
		return branches(l)
	}
	if s := master.Start; len(l) == 0 && s.Before.Master { // The state has not recorded the previous process.
		l = raftfsm.Lineage{{ReplID: s.Before.ReplID, Master: master.Addr, RunID: s.BeforeRunID}}
	}
	return branches(append(slices.Clip(l), b))
}

// index returns the index of the newest branch before end that began the history replID, or -1.
func (l branches) index(replID string, end int) int {
	for n := end - 1; n >= 0; n-- {
		if l[n].ReplID == replID {
			return n
		}
	}
	return -1
}

// includesID reports whether replID is a current or former history of the master.
func (l branches) includesID(replID string) bool {
	return observed.IsKnownID(replID) && slices.ContainsFunc(l, func(b raftfsm.Branch) bool {
		return b.ReplID == replID || b.Parent.ReplID == replID
	})
}

// hasUnknownParent reports whether the branch b, which follows l, continues a history that the group never had.
func (l branches) hasUnknownParent(b raftfsm.Branch) bool {
	return observed.IsKnownID(b.Parent.ReplID) && !b.Estimated && !l.includesID(b.Parent.ReplID)
}

// beganAfter reports whether the history replID began after the instance at a was last the master.
func (l branches) beganAfter(a raftfsm.Addr, replID string) bool {
	n := l.index(replID, len(l))
	return n >= 0 && !slices.ContainsFunc(l[n:], func(b raftfsm.Branch) bool { return b.Master == a })
}

// ancestry returns the indexes of the branches that lead to the master's current data, newest
// first. The other branches were abandoned by a restart or a failover.
func (l branches) ancestry() (branches []int) {
	for n := len(l) - 1; n >= 0; n = l.index(l[n].Parent.ReplID, n) {
		branches = append(branches, n)
		if l[n].Parent.Offset < 0 { // the data is older than the parent, so it does not include the parent's ancestors
			break
		}
	}
	return branches
}

// departure returns the index of the branch at which the master's ancestry left the history replID, or
// -1 if replID is not the parent of any branch in that ancestry.
func (l branches) departure(replID string) int {
	for _, n := range l.ancestry() {
		if observed.IsKnownID(replID) && l[n].Parent.ReplID == replID {
			return n
		}
	}
	return -1
}

// successor returns the index of the branch in the master's ancestry that replaced the branch at index
// abandoned. If that index is -1 (an unknown history) or there is no such branch, it returns the
// index of the newest branch.
func (l branches) successor(abandoned int) int {
	for _, n := range slices.Backward(l.ancestry()) {
		if abandoned >= 0 && n > abandoned {
			return n
		}
	}
	return len(l) - 1
}

// at returns the branch at index n, or the zero value if n is negative.
func (l branches) at(n int) raftfsm.Branch {
	if n < 0 {
		return raftfsm.Branch{}
	}
	return l[n]
}

// hasKnownStart reports whether offsets show which data the branch at index n began with. They do if its
// parent is an earlier branch, or if a restart loaded it from an RDB file, however old. Any other parent
// is the history of an import, or the one that Redis makes up when it loads an AOF.
func (l branches) hasKnownStart(n int) bool {
	b, previous := l.at(n), l.at(n-1)
	restarted := b.Master == previous.Master && b.RunID != previous.RunID
	return n >= 0 && (l[:n].includesID(b.Parent.ReplID) || restarted && b.Parent.Offset > 1)
}

// lastRecorded returns the newest history that the state records for an instance. The offset is not
// recorded: a former master may have all of its history, and nothing is known about a replica.
func (l branches) lastRecorded(in raftfsm.Instance) raftfsm.Position {
	for _, b := range slices.Backward(l) {
		if b.ReplID == in.SyncedReplID {
			break
		}
		if b.Master == in.Addr {
			return raftfsm.Position{ReplID: b.ReplID, Offset: raftfsm.EndOfHistory}
		}
	}
	return raftfsm.Position{ReplID: in.SyncedReplID, Offset: -1}
}

// lastServed returns the index of the branch in which the instance was last the master. It returns false if the
// instance has been in sync with a later master.
func (l branches) lastServed(in raftfsm.Instance) (int, bool) {
	last := l.lastRecorded(in)
	if last.Offset != raftfsm.EndOfHistory {
		return -1, false
	}
	return l.index(last.ReplID, len(l)), true
}

// RegainedWritesOf reports whether the master's data includes writes that the failover f had lost. That happens if the
// old master, or a replica of it, is promoted before it has resynced.
func RegainedWritesOf(m *raftfsm.Master, f *raftfsm.Failover) bool {
	l := branches(m.Lineage)
	n := l.departure(f.OldReplID)
	return f.Switched && n >= 0 && l[n].Master != f.To && l[n].Parent.Offset > f.PromotedOffset
}

// MasterBranch returns the branch that the lineage is missing according to a new reading of the
// committed master. It returns false if there is none.
func MasterBranch(v observed.View, master *detector.Info) (raftfsm.Branch, bool) {
	o, _ := v.Observe(v.Master.Address)
	o = new(o.WithInfo(master, v.Now))
	return o.Branch(v.Master.Lineage)
}

// NewBranch returns the branch that a failover's candidate has begun by being promoted, or false if
// the state does not record lineages yet.
func NewBranch(v observed.View, f *raftfsm.Failover, promoted *detector.Info) (raftfsm.Branch, bool) {
	o, _ := v.Observe(f.To)
	o = new(o.WithInfo(promoted, v.Now))
	b, ok := o.Branch(v.Master.Lineage)
	b.Master, b.Dropped, b.Failover = f.To, f.Dropped, true
	if !IsChosenProcess(f, promoted) && discard.IsShortTail(b.Dropped) { // It may have lost data in the restart.
		b.Dropped = raftfsm.Dropped{}
	}
	b.Keys = raftfsm.KeyCount{Total: max(promoted.Keys, 0), Expiring: promoted.Expiring}
	// A made-up parent would later pass for the result of a power failure, in which no node had read the old master.
	replaced := v.Master.Lineage.Last().ReplID
	mayHaveLaterWrites := f.LostRunID == "" && wasReadInHistory(v, f.From, replaced)
	if mayHaveLaterWrites && promoted.AOF && branches(v.Master.Lineage).hasUnknownParent(b) {
		b.Parent = raftfsm.Position{ReplID: replaced, Offset: -1}
	}
	b.Tail = tailOf(v, f.From, b)
	return b, ok
}

// wasReadInHistory reports whether this node has read the current or the previous process at a in the history replID.
func wasReadInHistory(v observed.View, a raftfsm.Addr, replID string) bool {
	o, _ := v.Observe(a)
	return o.Info != nil && observed.IsKnownID(replID) && (o.Info.ReplID == replID || o.Start.Before.ReplID == replID)
}

// AdoptedBranch returns the branch that the instance at a began when it was promoted outside the cluster, with
// the period of the committed master's writes that it is missing. It returns false if that period is unknown.
func AdoptedBranch(v observed.View, a raftfsm.Addr) (raftfsm.Branch, bool) {
	o, _ := v.Observe(a)
	master, _ := v.Observe(v.Master.Address)
	b, ok := o.Branch(v.Master.Lineage)
	parent := detector.History{ReplID: b.Parent.ReplID, Offset: b.Parent.Offset}
	first, known := master.Writes.OldestMissingWrite(parent, v.Now)
	if !ok || !known {
		return raftfsm.Branch{}, false
	}
	failedAt := o.Start.At
	if out := master.Outage; out.Since.Before(failedAt) && (out.Ongoing || out.Last.After(failedAt)) {
		failedAt = out.Since
	}
	// The master may have taken writes after it was last read, so the period is never 0.
	b.Dropped = raftfsm.Dropped{Known: true, Period: time.Millisecond}
	if !first.IsZero() {
		b.Dropped.Period = CautiousLag(v, max(failedAt.Sub(first), time.Millisecond), parent, v.Now)
	}
	if discard.IsShortTail(b.Dropped) && (MayHaveUnobservedWrites(v) || master.Writes.MayBeOlder(first)) {
		return raftfsm.Branch{}, false
	}
	b.Tail = tailOf(v, v.Master.Address, b)
	return b, true
}
