package failover_test

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The checks in this file compare each full resync and each quarantine with what really happened to the
// data. They never ask package discard, whose mistakes they are meant to find.

// exception is a reason why a resync may overwrite the last copy of a write. [TestSchedules] counts them.
type exception string

const noException exception = ""

// An operator has accepted these losses.
const (
	discardedByOperator exception = "operator: discarded the data"
	chosenByOperator    exception = "operator: chose the master"
	acceptedForCache    exception = "operator: set quarantine to no"
	acceptedByOption    exception = "operator: set keep-lost-writes to off"
	acceptedByForce     exception = "operator: forced the failover"
	replacedByImport    exception = "operator: imported other data"
	replacedByFile      exception = "operator: restored a file"
	canceledRestore     exception = "operator: canceled a restore"
)

// These losses are inherent in asynchronous replication, or affect no data that a client could read.
const (
	shortTail         exception = "tail: at most 10 s of writes"
	limitedTail       exception = "tail: limited by min-replicas-to-write or the fence"
	neverAcknowledged exception = "synchronous mode: no proxy acknowledged the writes"
	reportedLoss      exception = "synchronous mode: the promise had ended with a report or an operator's command"
	noLiveData        exception = "obsolete: all keys have expired or were deleted"
	obsoleteFile      exception = "obsolete: an old RDB file of an instance without persistence"
)

// In these cases, the cluster cannot see the loss.
const (
	restartedAsMaster exception = "no evidence: writes to an instance that had restarted as a master"
	promotedUnseen    exception = "no evidence: a replica was promoted and restarted between two readings"
	offsetsLost       exception = "no evidence: the data has passed through a file without offsets"
	unknownHistory    exception = "no evidence: no leader has read the replication history"
	promotedTwice     exception = "no evidence: the master was promoted twice"
)

// In these cases, the cluster cannot prevent the resync. They are failures if all restarts were safe.
const (
	followsOtherServer exception = "unpreventable: the instance replicates from another server than the master"
	groupSuspended     exception = "unpreventable: the group is paused, or its master is unverified"
	noStableLeader     exception = "unpreventable: there is no stable leader"
	unreachable        exception = "unpreventable: the leader cannot read the instance or the master"
	notIsolatable      exception = "unpreventable: the instance is no known member, or is being promoted"
	resyncedFirst      exception = "unpreventable: the resync finished within two probes"
)

// verdict is the judgment of a resync. It is zero if no last copy is overwritten.
type verdict struct {
	exception exception
	// fault describes the loss if no exception applies.
	fault string
}

// obstacleToIsolation returns why the leader cannot stop r from resyncing from the committed master head, if there is
// such a reason.
func (c *cluster) obstacleToIsolation(r, head *redis) exception {
	m := c.master()
	in, _ := m.Instance(r.addr)
	readable := func(r *redis) bool { return c.reaches(c.leader, r) && !r.loads(c.now) }
	switch {
	case r.role != raftfsm.RoleReplica || r.of != head.addr:
		return followsOtherServer
	case m.Pause != nil || m.Unverified:
		return groupSuspended
	case !c.hasLeader() || c.churning:
		return noStableLeader
	case !readable(r) || !readable(head):
		return unreachable
	case !c.isKnownMember(in) || m.Failover != nil && !m.Failover.Switched && m.Failover.To == r.addr:
		return notIsolatable
	}
	return noException
}

// checkResyncs checks the full resyncs that have just finished, and counts those that have overwritten a last copy.
func (c *cluster) checkResyncs() {
	for _, r := range c.servers {
		had := r.overwritten
		if had == nil {
			continue
		}
		r.overwritten = nil
		if x := c.checkResync(r, had); x != noException {
			c.ledger.exceptions[x]++
		}
	}
}

// checkResync fails if r has lost the last copy of a write in had, unless it can return an exception.
func (c *cluster) checkResync(r *redis, had *data) exception {
	master := c.server(r.of)
	if master == nil { // The listener of a restore has sent its file.
		if len(c.onlyCopies(r, had, r)) == 0 {
			return noException
		}
		return replacedByFile
	}
	v := c.judgeOverwrite(r, had, master)
	if v.fault == "" {
		return v.exception
	}
	if c.isUndoingRestore(r, had, master) {
		return canceledRestore
	}
	obstacle := c.obstacleToIsolation(r, c.server(c.master().Address))
	if obstacle == noException {
		e, exposed := c.ledger.exposures[r]
		// The leader needs a reading of the master, then one of r, and each may wait for an earlier one.
		reaction := 2*detector.ProbePeriod(c.master().Options.DownAfter) + 4*c.ledger.longestDelay
		if exposed && c.now.Sub(e.since) > reaction {
			c.t.Fatalf("%s resyncs from %s, although %s", r.addr, master.addr, v.fault)
		}
		obstacle = resyncedFirst
	}
	if !c.ledger.unsafe {
		c.t.Fatalf("all restarts were safe, but %s resyncs from %s, although %s (%s)", r.addr, master.addr, v.fault,
			string(obstacle))
	}
	return obstacle
}

// checkOverwrite fails unless r may lose its data in a resync from master.
func (c *cluster) checkOverwrite(r, master *redis) exception {
	v := c.judgeOverwrite(r, &r.data, master)
	if v.fault != "" {
		c.t.Fatalf("%s is made to resync from %s, although %s", r.addr, master.addr, v.fault)
	}
	return v.exception
}

// judgeOverwrite judges the loss of had, the data of r, in a resync from master.
func (c *cluster) judgeOverwrite(r *redis, had *data, master *redis) verdict {
	lost := c.onlyCopies(r, had, master)
	w, waived := c.waiverOf(r)
	switch {
	case len(lost) == 0:
		return verdict{}
	case waived && w.discarded:
		return verdict{exception: discardedByOperator}
	case waived:
		return verdict{exception: chosenByOperator}
	case !c.master().Options.Quarantine:
		return verdict{exception: acceptedForCache}
	case !had.hasLiveData(c.now):
		return verdict{exception: noLiveData}
	case had.volatile != nil && c.wasReplaced(had.volatile.writesUnknownTo(&master.data)):
		return verdict{exception: obsoleteFile}
	}
	baseline := max(master.keys, master.began)
	surplus := min(had.keysUnknownTo(&master.data, c.now)-c.obsoleteKeys(had, master), had.keys-baseline)
	switch {
	case surplus >= 100 && 10*surplus >= baseline:
		return verdict{fault: "it has the last copy of many keys"}
	case c.wasReplaced(lost):
		return c.judgeTail(r, had, master, lost)
	}
	return c.judgeOlderWrites(had, master, c.ledger.writes[lost[0]].at)
}

// judgeOlderWrites judges the loss of writes that no failover explains. The first of them was made at the given time.
func (c *cluster) judgeOlderWrites(had *data, master *redis, since time.Time) verdict {
	switch {
	case master.emptyAt.After(since):
		return verdict{fault: "it has the last copy of some writes, and the master started empty"}
	case had.libraries > master.libraries && master.unplacedAt.After(since):
		return verdict{fault: "it has the last copy of a function library"}
	case had.liveSize(c.now) > 1<<20 && had.liveSize(c.now) >= 10*max(master.size(), master.beganSize):
		return verdict{fault: "it has the last copy of a large value"}
	}
	if x := c.missingEvidence(had, master, since); x != noException {
		return verdict{exception: x}
	}
	return verdict{fault: "offsets show that no other instance has some of its writes"}
}

// missingEvidence returns why offsets cannot show the writes in had that were made since the given time, if there is
// such a reason.
func (c *cluster) missingEvidence(had *data, master *redis, since time.Time) exception {
	switch {
	case c.isImported(&master.data):
		return replacedByImport
	case !had.unplacedAt.Before(since) || !master.unplacedAt.Before(since):
		return offsetsLost
	case !c.hasKnownHistory(had) || !c.hasKnownHistory(&master.data):
		return unknownHistory
	case c.wasPromotedTwice(master):
		return promotedTwice
	}
	return noException
}

// onlyCopies returns the writes in had, the data of r, that no other instance and no lost-writes file has.
// It omits the writes that a data restore has made obsolete.
func (c *cluster) onlyCopies(r *redis, had *data, master *redis) []string {
	return slices.DeleteFunc(had.writesUnknownTo(&master.data), func(w string) bool {
		if slices.Contains(c.ledger.saved, w) {
			return true
		}
		return c.isObsoleteAfterRestore(w, master) || slices.ContainsFunc(c.servers, func(other *redis) bool {
			return other != r && (other.up || other.aof) && slices.Contains(other.writes, w)
		})
	})
}

// isImported reports whether an operator has brought the data from a server outside the group.
func (c *cluster) isImported(d *data) bool {
	return len(d.writes) > 0 && !c.ledger.writes[d.writes[0]].announced &&
		c.master().InstanceRef(c.ledger.writes[d.writes[0]].by.addr) == nil
}

// hasKnownHistory reports whether the data is in one of the master's recorded histories, or continues one.
func (c *cluster) hasKnownHistory(d *data) bool {
	return slices.Contains(c.ledger.known.histories, d.id) || slices.Contains(c.ledger.known.histories, d.former)
}

// wasPromotedTwice reports whether a master came from a history that it had begun itself, without ever being the
// committed master. Redis remembers only one earlier history, so nothing shows where it left the group's.
func (c *cluster) wasPromotedTwice(master *redis) bool {
	return strings.HasPrefix(master.former, master.name) && !slices.Contains(c.ledger.known.histories, master.former)
}

// backUpData copies an RDB file of an instance.
func (c *cluster) backUpData(r *redis) {
	copied := *r
	copied.save()
	c.dataBackup = copied.rdb
}

// checkRepoint fails if r would lose data as a replica of master, unless an operator asked for that.
func (c *cluster) checkRepoint(r, master *redis) {
	if c.checkOverwrite(r, master) == shortTail {
		c.checkTailIsUnsavable(r, master)
	}
	if c.looksLikeOldFile(r, master) {
		return
	}
	w, waived := c.waiverOf(r)
	if r.keysUnknownTo(&master.data, c.now) > 0 && master.keys == 0 && !master.flushed && !c.emptyChosen &&
		!(waived && w.discarded) && !c.hasQuarantinedCopy(r) && !c.hasOnlyObsoleteOrSavedWrites(r, master) {
		c.t.Fatalf("%s has %d keys, but is repointed to %s, which is empty", r.addr, r.keys, master.addr)
	}
}

// looksLikeOldFile reports whether the extra writes of r come from an RDB file that an earlier process saved, and
// no leader ever read that process. Nothing distinguishes such a file from an old one.
func (c *cluster) looksLikeOldFile(r, master *redis) bool {
	wasSeen := func(write string) bool { return !c.ledger.writes[write].unseen }
	return !r.aof && r.written == 0 && !slices.ContainsFunc(r.writesUnknownTo(&master.data), wasSeen)
}

func (c *cluster) hasQuarantinedCopy(r *redis) bool {
	return slices.ContainsFunc(c.servers, func(other *redis) bool {
		return c.master().Quarantined(other.addr) && r.keysUnknownTo(&other.data, c.now) == 0
	})
}

// checkPromotion fails if r is about to replace a master that has more data, either in a switchover or after
// a restart.
func (c *cluster) checkPromotion(r *redis) {
	c.checkRestoreStays(r)
	f := c.master().Failover
	if f == nil || f.To != r.addr || r.role == raftfsm.RoleMaster {
		return
	}
	old := c.server(f.From)
	if f.Switched && !old.up { // The new master has restarted, and is promoted again.
		return
	}
	if f.Kind == raftfsm.KindPlanned && !f.Switched && len(old.writesUnknownTo(&r.data)) > 0 {
		c.t.Fatalf("a switchover promotes %s, which is missing writes of %s", r.addr, old.addr)
	}
	loaded := old.keys - old.written
	if f.LostRunID != "" && f.LostRunID == old.runID && !f.InSync && !r.flushed && r.keys < loaded &&
		old.keysUnknownTo(&r.data, c.now) > old.written {
		c.t.Fatalf("%s has only %d keys, but replaces the restarted master %s, which loaded %d", r.addr, r.keys,
			old.addr, loaded)
	}
}

// checkProposal checks a command that adopts a master, or begins or ends a quarantine, before it is applied.
func (c *cluster) checkProposal(command *raftlogv1.Command) {
	if q := command.GetQuarantine(); q != nil {
		c.checkQuarantine(c.server(raftfsm.AddrOf(q.GetInstance())))
	}
	if adopt := command.GetAdopt(); adopt != nil {
		c.checkRestoreStays(c.server(raftfsm.AddrOf(adopt.GetAddress())))
	}
	end := command.GetEndQuarantine()
	if end.GetReason() == raftfsm.EndKeysExpired || end.GetReason() == raftfsm.EndWritesSaved {
		c.checkOverwrite(c.server(raftfsm.AddrOf(end.GetInstance())), c.server(c.master().Address))
	}
}

// checkQuarantine fails if the quarantine of r is needless, or contradicts a repoint. A real replica would usually
// have resynced in between.
func (c *cluster) checkQuarantine(r *redis) {
	if c.ledger.ordinary {
		c.t.Fatalf("%s is quarantined, although nothing unusual has happened", r.addr)
	}
	if was, repointed := c.ledger.repoints[r]; repointed && was == c.evidenceFor(r, c.server(c.master().Address)) {
		c.t.Fatalf("%s is quarantined, although a leader has just repointed it to the master", r.addr)
	}
}
