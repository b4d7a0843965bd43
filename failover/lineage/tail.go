package lineage

import (
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A partitioned master keeps accepting writes, and nothing reports for how long. The amount of its extra writes is
// therefore compared with its earlier write rate. For a replica, no rule in this file depends on the current time, so the
// decision to repoint an instance does not change while it waits for its resync.

// tailOf describes the last writes of the master at a, which the branch successor replaces.
func tailOf(v observed.View, a raftfsm.Addr, successor raftfsm.Branch) raftfsm.Tail {
	o, _ := v.Observe(a)
	parent := successor.Parent
	if o.Info == nil {
		return withCheckpoint(raftfsm.Tail{}, o.Checkpoint, parent)
	}
	mayBeWithMaster := func(r detector.ReplicaLine) bool { return !v.RespondedRecently(r.Addr) }
	t := raftfsm.Tail{
		Changes: o.Info.Written, LastSave: o.Info.LastSave, Expired: o.Info.Removed,
		Limited: o.Info.LimitsWrites && !slices.ContainsFunc(o.Info.Replicas, mayBeWithMaster),
	}
	t.Removed = max(o.Info.Removed-max(o.Info.Offset-parent.Offset, 0)/smallestDeletionSize, 0)
	last, readAt, failedAt := o.Info.Dataset(), o.InfoAt, o.LastReply
	f := v.Master.Failover
	_, exited := o.HasExited()
	t.Stopped = exited || f != nil && f.Kind == raftfsm.KindPlanned
	switch s := o.Start; {
	case parent.Offset < 0:
		return t
	case last.ReplID == parent.ReplID:
	case s.Before.ReplID == parent.ReplID: // It has restarted before the failover.
		last, readAt, failedAt = s.Before, s.BeforeAt, s.Exited
	case !o.Info.History().PromotedFrom(parent.ReplID):
		// Otherwise it has failed so soon after its own promotion that its successor never replicated from it.
		return withCheckpoint(t, o.Checkpoint, parent)
	}
	reached := last.Position
	reached.Offset = max(parent.Offset, last.Offset, replicatedBefore(v, last.ReplID, failedAt))
	if successor.Estimated { // It has restarted too, so no offset shows the writes since the last reading.
		rate := o.Writes.RateBefore(last.Position, readAt, detector.LongestTail)
		unread := failedAt.Sub(readAt) + v.ProbePeriod()
		reached.Offset = max(reached.Offset, last.Offset+int64(float64(rate)*unread.Seconds()))
	}
	// The age of the writes before the failure is known, so their amount does not matter: see [raftfsm.Dropped].
	end := replicatedUntil(v, failedAt)
	t.Bytes = max(o.Writes.TailBytes(reached, end), reached.Offset-parent.Offset)
	// Later expiries are subtracted from the extra writes. That must include neither the replicated ones, nor those
	// that have raised the earlier rate. Half of the tail stands for the latter, because their size is uncertain.
	unread := max(parent.Offset-last.Offset, 0)
	t.Expired += int64(o.Writes.ExpiriesPerByte(detector.LongestTail) * float64(unread+t.Bytes/2))
	rate, known := o.Writes.ChangesPerSecond(detector.LongestTail)
	if known {
		t.ChangesInTail = max(int64(math.Ceil(rate*detector.LongestTail.Seconds())), 1)
	}
	t.ClientChanges = o.Info.ClientChanges() + int64(rate*max(end.Sub(o.InfoAt), 0).Seconds())
	if last.AOFSize == 0 {
		return t
	}
	share := o.Writes.AOFShare()
	t.AOFSize, t.AOFBytes = aofSizeAt(parent.Offset, last, share, o.Info.Version, emptyBaseSize), share.Of(t.Bytes)
	if hasRestarted := last.ReplID != o.Info.ReplID; !hasRestarted && !isRewriteDue(last, t.AOFBytes) {
		t.MinAOFSize, t.AOFBaseSize = last.MinAOFSize(t.AOFBytes), last.AOFBaseSize
	}
	return t
}

// smallestDeletionSize is the size of the deletion of a key with one byte.
const smallestDeletionSize = 20

// replicatedBefore returns the highest offset in the history replID of a replica that has received nothing since its
// master's last reply at failedAt, or 0.
func replicatedBefore(v observed.View, replID string, failedAt time.Time) (offset int64) {
	for _, in := range v.Replicas() {
		o, _ := v.Observe(in.Addr)
		if o.Info == nil || o.Info.ReplID != replID {
			continue
		}
		silence := max(o.Info.MasterLastIO, o.Info.MasterLinkDown)
		if !outlastsFailure(v, o.InfoAt.Add(-silence), failedAt) {
			offset = max(offset, o.Info.Offset)
		}
	}
	return offset
}

// earliestLinkTimeout is how soon after a master has begun to hang its replicas may close their links, with the default
// repl-timeout and PING period. They then report the time since they closed the link, not since their last write.
const earliestLinkTimeout = 50 * time.Second

// replicatedUntil returns when the candidate of the open failover last received data from the master. That is the time
// of the master's last reply, failedAt, unless only the nodes lost contact with the master.
func replicatedUntil(v observed.View, failedAt time.Time) time.Time {
	f := v.Master.Failover
	if f == nil || f.Switched {
		return failedAt
	}
	c := chosenCandidate(f)
	received := time.UnixMilli(f.BegunAtMs - c.BehindMs)
	if c.BehindMs >= 0 && received.Sub(failedAt) < earliestLinkTimeout && outlastsFailure(v, received, failedAt) {
		return received
	}
	return failedAt
}

// outlastsFailure reports whether a replica's last contact with its master, at the time received, was after that
// master's last reply at failedAt. Redis rounds periods down to seconds, and the master may have failed just before
// the next probe.
func outlastsFailure(v observed.View, received, failedAt time.Time) bool {
	return received.Sub(failedAt) > v.ProbePeriod()+time.Second
}

// markerSize is the most that the leader adds to the stream of a master when it tries to save its writes.
const markerSize = 128

// hasLongTail reports whether an instance has more extra writes than [detector.LongestTail] explains.
func hasLongTail(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	o, _ := v.Observe(in.Addr)
	if i.Role == raftfsm.RoleReplica && o.NextMasterInfo(i) != nil {
		// The demotion must not change the decision that allowed it.
		unmarked := *i
		unmarked.Offset -= markerSize
		return exceedsShortTail(v, in, i) && exceedsShortTail(v, in, &unmarked)
	}
	return exceedsShortTail(v, in, i)
}

func exceedsShortTail(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	l := masterBranches(v)
	awaitsChoice := v.Master.Hold != nil && i.Role == raftfsm.RoleMaster
	if !v.State.LimitsLostWrites(v.Master) || awaitsChoice || i.Loading || l.at(len(l)-1).ReplID == i.ReplID {
		return false
	}
	own, wasMaster := l.lastServed(in)
	if v.Master.WasForcedToLeave(i.ReplID) || v.Master.WasForcedToLeave(l.at(own).ReplID) {
		return false
	}
	// A master without replicas has soon rejected writes. Its successor needs replicas too, so a quarantine would
	// protect few writes, and could stop all new ones.
	if wasMaster && own+1 < len(l) && l[own+1].Tail.Limited && i.GoodReplicas == 0 {
		return false
	}
	pings := mostPings
	if wasMaster && own+1 < len(l) && l[own].RunID == i.RunID {
		t := l[own+1].Tail
		if !hasChangedSince(t, i) && l[own+1].Dropped.None() {
			return false
		}
		if hasChangedSince(t, i) { // Real writes can have the size of many PINGs by chance.
			pings = defaultPings
		}
		if hasMoreChangesThanTail(l[own+1], i) {
			return true
		}
		if !hasSavedWhileAway(t, i) {
			i = withoutExpiries(i, t)
		}
	}
	if n := l.departure(i.ReplID); n >= 0 && !i.HasNoPosition() {
		return exceedsTailOf(l.withLongestTail(n), i.Offset, pings)
	}
	if l.includesID(i.ReplID2) && i.SecondOffset > 0 {
		o, _ := v.Observe(in.Addr)
		return !isShortByUptime(l, i, o) &&
			hasLongOwnHistory(v, l, i, o.WithInfo(i, o.InfoAt).Start.At)
	}
	switch {
	case !wasMaster:
		return formerReplicaHasGrown(v, l, in, i)
	case own+1 == len(l):
		return false
	}
	successor := l.replacementOf(own)
	switch b := l[own]; {
	case b.RunID == i.RunID && !b.Failover && successor.Parent.ReplID != b.ReplID:
		// It had restarted as a master, and its successor has none of its writes since then.
		return hasLongServedUnseen(i) || hasLongBeenMaster(i) && hasChangedSince(successor.Tail, i)
	case b.ReplID == i.ReplID && (i.BacklogFrom > 0 || i.Role != raftfsm.RoleMaster):
		return exceedsTailOf(successor, i.Offset, pings)
	}
	return formerMasterHasGrown(l[own], successor, i)
}

// replacementOf returns the branch that has replaced the one at index own. Its parent offset is -1 unless it is
// comparable with the offsets of that branch.
func (l branches) replacementOf(own int) raftfsm.Branch {
	next := l[own+1]
	if n := l.departure(l[own].ReplID); n >= 0 {
		b := l.withLongestTail(n)
		next.Tail.Bytes, next.Tail.AOFBytes = b.Tail.Bytes, max(next.Tail.AOFBytes, b.Tail.AOFBytes)
		b.Tail = next.Tail // Only the failover that replaced this master has read its files.
		return b
	}
	// The second ID applies if the master was partitioned before any replica had connected to it.
	if id := next.Parent.ReplID; id != l[own].ReplID && id != l[own].Parent.ReplID {
		next.Parent.Offset = -1
	}
	return next
}

// hasChangedSince reports whether clients may have written to the process that t describes since its last reading.
func hasChangedSince(t raftfsm.Tail, i *detector.Info) bool {
	return i.Written > t.Changes || i.LastSave != t.LastSave
}

// hasMoreChangesThanTail reports whether the clients of the process that the branch successor has replaced have made
// more changes than a short tail has. Unlike the offset, that count is not distorted by expiries. It also includes
// the replicated changes after the last reading, so the offset must have grown enough for the extra ones.
func hasMoreChangesThanTail(successor raftfsm.Branch, i *detector.Info) bool {
	t := successor.Tail
	return t.ChangesInTail > 0 && i.LastSave == t.LastSave && i.ClientChanges()-t.ClientChanges > t.ChangesInTail &&
		i.Offset-successor.Parent.Offset > min(t.ChangesInTail*smallestDeletionSize, t.Bytes/2)
}

// wakeUpPeriod is how soon after a hang the leader reads a master, which may have begun an overdue save by then.
const wakeUpPeriod = 3 * time.Second

// hasSavedWhileAway reports whether a master has saved an RDB file since the reading t, and too long ago for the end of a
// hang. It has then kept running, so its expiries are part of its usual rate.
func hasSavedWhileAway(t raftfsm.Tail, i *detector.Info) bool {
	return i.Role == raftfsm.RoleMaster && i.LastSave != t.LastSave && i.SinceSave > wakeUpPeriod
}

// typicalDeletionSize is the size of the deletion of a key with 20 bytes. A higher estimate would hide real writes.
const typicalDeletionSize = 40

// withoutExpiries returns the INFO of a master as if only as many keys had expired as t expects. After a hang, a master
// deletes all keys that have expired in the meantime, and those deletions are no lost writes. If fewer have expired, half
// of the tail still remains for real writes.
func withoutExpiries(i *detector.Info, t raftfsm.Tail) *detector.Info {
	less, bytes := *i, max((i.Removed-t.Expired)*typicalDeletionSize, -t.Bytes/2)
	less.Offset = max(i.Offset-bytes, 0)
	if i.AOFSize > 0 {
		less.AOFSize = max(i.AOFSize-bytes, 1)
	}
	return &less
}

// withLongestTail returns the branch at index n, with the longest tail that any failover from its parent has recorded.
// There are several such failovers if a new master failed before its replicas had connected.
func (l branches) withLongestTail(n int) raftfsm.Branch {
	b := l[n]
	for _, other := range l {
		if other.Parent.ReplID == b.Parent.ReplID {
			b.Tail.Bytes = max(b.Tail.Bytes, other.Tail.Bytes)
			b.Tail.AOFBytes = max(b.Tail.AOFBytes, other.Tail.AOFBytes)
		}
	}
	return b
}

// isShortByUptime reports whether a process has begun its own history with only data that the group kept, and is too
// young to have a long tail. This applies to a failover without a recorded tail, as one from before an upgrade, after
// which any write would count as a long tail.
func isShortByUptime(l branches, i *detector.Info, o *detector.Observation) bool {
	n, asMaster := l.departure(i.ReplID2), o.NextMasterInfo(i)
	if n < 0 || l.withLongestTail(n).Tail != (raftfsm.Tail{}) || asMaster == nil || asMaster.ReplID != i.ReplID {
		return false
	}
	served := i.Uptime
	if i.Role == raftfsm.RoleReplica && o.Info.Role == raftfsm.RoleReplica {
		// If its time as a replica counted, a slow resync would reverse the decision that allowed it.
		served = max(asMaster.Uptime, i.Uptime-o.InfoAt.Sub(o.RoleSince))
	}
	return i.SecondOffset-1 <= l[n].Parent.Offset && served < detector.LongestTail
}

// hasLongOwnHistory is [exceedsShortTail] for an instance that has left a history of the group, in a promotion or in a
// restart from an RDB file, and for the replicas of such an instance. began is about when it left that history.
func hasLongOwnHistory(v observed.View, l branches, i *detector.Info, began time.Time) bool {
	left, reached := raftfsm.Position{ReplID: i.ReplID2, Offset: i.SecondOffset - 1}, i.Offset
	if i.Untouched { // A master that loads expired keys adds their deletions to its stream.
		reached = left.Offset
	}
	if n := l.departure(left.ReplID); n >= 0 && l[n].Parent.Offset != raftfsm.EndOfHistory {
		b := l.withLongestTail(n)
		b.Parent.Offset = min(b.Parent.Offset, left.Offset)
		return exceedsTailOf(b, reached, mostPings)
	}
	if l.includesID(i.ReplID) { // It is the master's position that is unknown, as after a restart from an AOF.
		return false
	}
	master, _ := v.Observe(v.Master.Address)
	return exceedsTail(reached-left.Offset, master.Writes.TailBytes(left, began), mostPings)
}

// formerReplicaHasGrown is [exceedsShortTail] for a replica that has restarted, and reports no history of the group. It
// may have been promoted before or after that restart.
func formerReplicaHasGrown(v observed.View, l branches, in raftfsm.Instance, i *detector.Info) bool {
	o, _ := v.Observe(in.Addr)
	s := o.WithInfo(i, o.InfoAt).Start
	switch was := s.BeforeAsMaster; {
	case !isUnsynced(s, i) || l.includesID(i.ReplID):
		return false
	case i.AOF && was != nil && !l.includesID(was.ReplID) && l.includesID(was.ReplID2):
		return hasLongOwnHistory(v, l, was, s.BeforeAt)
	case i.AOF:
		return i.Role == raftfsm.RoleMaster && secondMasterAOFHasGrown(v, in, i, s)
	case !l.includesID(s.Before.ReplID):
		return false
	}
	// The offset in an RDB file has continued from this node's last reading.
	master, _ := v.Observe(v.Master.Address)
	return exceedsTail(i.Offset-s.Before.Offset, master.Writes.TailBytes(s.Before.Position, s.BeforeAt), mostPings)
}

// deletionSize is a generous estimate of the bytes that the expiry of a key adds to an AOF.
const deletionSize = 128

// formerMasterHasGrown is [exceedsShortTail] for the master of the branch own, which the branch successor has replaced, if
// its replication ID is no longer known. It has restarted, or it has freed its backlog after repl-backlog-ttl.
func formerMasterHasGrown(own, successor raftfsm.Branch, i *detector.Info) bool {
	t, sameProcess := successor.Tail, own.RunID == i.RunID
	switch {
	case (sameProcess || !i.AOF) && exceedsTailOf(successor, i.Offset, mostPings): // An RDB file keeps the offset.
		return true
	case t.Stopped && !sameProcess && !hasLongBeenMaster(i): // It has taken no writes, whatever happened to its files.
		return false
	case mayHaveRewrittenAOF(t, i):
		return !sameProcess || hasChangedSince(t, i)
	case t.AOFSize > 0 && i.AOFSize > 0 && sameProcess:
		return i.AOFSize-t.AOFSize > t.AOFBytes
	case t.AOFSize > 0 && i.AOFSize > 0 && hasLongBeenMaster(i): // A generous estimate would hide its own writes.
		return i.AOFSize-t.AOFSize-i.Removed*smallestDeletionSize > t.AOFBytes
	case t.AOFSize > 0 && i.AOFSize > 0:
		return i.AOFSize-t.AOFSize-i.Removed*deletionSize > t.AOFBytes
	case sameProcess: // Without a backlog, writes do not advance the offset.
		return hasChangedSince(t, i)
	}
	return hasLongServedUnseen(i)
}

// hasLongServedUnseen reports whether a process has been a master for longer than a tail, and has accepted writes. A
// save resets the count of changes, but without replicas only changes or an operator cause one.
func hasLongServedUnseen(i *detector.Info) bool {
	hasWritten := i.Written > 0 || i.Saved && i.BacklogFrom == 0
	if i.AOF { // The loaded commands count as changes, and expiries make the file grow.
		hasWritten = !i.Untouched && i.Removed == 0
	}
	return hasLongBeenMaster(i) && hasWritten
}

func hasLongBeenMaster(i *detector.Info) bool {
	return i.Role == raftfsm.RoleMaster && i.Uptime > detector.LongestTail
}

// exceedsTailOf reports whether the given offset in the parent history of b is more than a short tail ahead of b.
func exceedsTailOf(b raftfsm.Branch, offset int64, pings int) bool {
	return !b.Estimated && b.Parent.Offset >= 0 && exceedsTail(offset-b.Parent.Offset, b.Tail.Bytes, pings)
}

// exceedsTail reports whether so many bytes of a replication stream have more writes than the allowed bytes. Up to the
// given number of PINGs are no writes.
func exceedsTail(bytes, allowed int64, pings int) bool {
	return bytes > allowed && !detector.CouldBeOnlyPings(bytes, time.Duration(pings)*time.Second)
}

// A partitioned master sends PINGs until repl-timeout closes its links: one per second at most, and by default one
// every ten seconds.
const mostPings, defaultPings = 60, 6

// IsSavedInFile reports whether a file has the writes of an instance that the master does not have.
func IsSavedInFile(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	saved := v.Master.SavedWrites
	if saved.ReplID != i.ReplID || i.Offset > saved.Offset || i.Writable || i.HasNoPosition() {
		return false
	}
	from, known := divergenceOffset(v, i)
	return known && MasterHasWritesBefore(v, in, i, from)
}

// MasterHasWritesBefore reports whether the master's data descends from all writes of an instance before the given
// offset. Only then is a file of the later writes a complete copy.
func MasterHasWritesBefore(v observed.View, in raftfsm.Instance, i *detector.Info, offset int64) bool {
	// The state does not record where a file begins, and the master may have gone back to older data since it was saved.
	for _, b := range v.Master.Lineage {
		if b.Parent.ReplID == i.ReplID && b.Parent.Offset != raftfsm.EndOfHistory {
			offset = max(offset, b.Parent.Offset+1)
		}
	}
	earlier := *i
	earlier.Offset, earlier.SecondOffset = offset-1, min(i.SecondOffset, offset)
	c := Compare(v, in, &earlier)
	return c.precision == exact && c.position(&earlier) == discard.Behind && !v.Master.PredatesGuess(in) &&
		!HasReplacedData(v, in, i) && !undidRestore(v, c)
}
