package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ledger records what has really happened. The checks use it instead of the state's lineage, waivers and last
// restore, because a cluster that forgot one of those would otherwise turn off the check for it.
type ledger struct {
	writes map[string]origin
	// master is the committed master, and servedAt is when its process runID last served a majority.
	// servedWrites are the writes that it had then.
	master       *redis
	runID        string
	servedAt     time.Time
	servedWrites []string
	replacements []replacement
	// lastInRole has the last time at which each instance was a replica, or served a majority as the committed master.
	lastInRole map[*redis]processAt
	// readAsMaster has the run ID of each process that a leader has read while it was a master.
	readAsMaster map[string]bool
	// exposures has an entry for each replica that a leader could isolate now.
	exposures map[*redis]exposure
	// repoints has an entry for each replica that a leader has repointed, until the evidence changes.
	repoints map[*redis]evidence
	// waivers has an entry for each instance whose data an operator has given up.
	waivers map[*redis]waiver
	// known is what the cluster must remember, and knownInBackup what a backup of its state must contain.
	known, knownInBackup knowledge
	// saved lists the writes that keep-lost-writes has saved to files.
	saved []string
	// restores lists the data restores that have begun.
	restores []restoreRecord
	// interruptedAt is when an event last interrupted a step.
	interruptedAt time.Time
	// longestDelay is the most by which readings have been late.
	longestDelay time.Duration
	// unsafe is set once an instance has restarted with a role, or an operator has changed a role in Redis. It is
	// also set if the master has restarted before the nodes have discovered its replicas.
	unsafe bool
	// exceptions counts the resyncs that have overwritten a last copy.
	exceptions map[exception]int
	// ordinary is set if no quarantine is allowed.
	ordinary bool
}

func newLedger() ledger {
	return ledger{
		writes: map[string]origin{}, lastInRole: map[*redis]processAt{}, exposures: map[*redis]exposure{},
		repoints: map[*redis]evidence{}, waivers: map[*redis]waiver{}, exceptions: map[exception]int{},
		readAsMaster: map[string]bool{},
	}
}

// knowledge is the part of a group's past that the cluster loses if the group is removed.
type knowledge struct {
	// histories are the last replication IDs that a leader has read from the committed master.
	histories []string
	// restore is the number of the last finished restore, counted from 1, or 0.
	restore int
}

// maxHistories is the documented number of replication histories that the cluster remembers.
const maxHistories = 16

// processAt is a process at a point in time.
type processAt struct {
	runID string
	at    time.Time
}

// origin is where and when a write was made.
type origin struct {
	by    *redis
	runID string
	at    time.Time
	bytes int64
	// announced is set if the instance was the committed master.
	announced bool
	// lastInRole is the instance's entry in [ledger.lastInRole] at the time of the write.
	lastInRole processAt
	// unseen is set if the instance had restarted, and the leader had not read it since.
	unseen bool
	// limited is set if the instance needed replicas to accept writes.
	limited bool
	// acknowledged is set if a proxy has acknowledged the write in synchronous mode.
	acknowledged bool
}

// replacement is a failover or an adoption.
type replacement struct {
	of           *redis
	failedAt, at time.Time
	// writes are those that the master had when it failed.
	writes []string
	// planned is set for a switchover, and forced for a forced failover.
	planned, forced bool
	// toMember is set if a member of the in-sync set took over, so that only unacknowledged writes are missing.
	toMember bool
}

// waiver is an operator's permission to resync an instance from one process of the master.
type waiver struct {
	master *redis
	runID  string
	// discarded is set if the operator has named the instance, as opposed to choosing the master.
	discarded bool
}

// evidence is everything that may change the decision about a resync.
type evidence struct {
	master     *redis
	turns      [2]int
	generation uint64
	quarantine bool
	// limitsTail is set if the group limits the tail, and masterEmpty if the master has no keys.
	limitsTail, masterEmpty bool
	// keptCopies counts the quarantined instances with data, unless the leader has lost contact with them.
	keptCopies int
	// masterKeys is set only if nothing but key counts can place the instance.
	masterKeys int64
}

// exposure is a period in which one leader could read a replica and its master, neither of them changed, and no step
// was interrupted.
type exposure struct {
	leader     *node
	generation uint64
	turns      [2]int
	// keptCopies counts the quarantined instances with data. The replica may resync while one has its writes.
	keptCopies int
	since      time.Time
}

// updateLedger records what has happened since the last round of replication.
func (c *cluster) updateLedger() {
	c.recordUndoneRestore()
	head := c.server(c.master().Address)
	c.recordMaster(head)
	c.recordHistory(head)
	kept := c.countKeptCopies(func(r *redis) bool { return r.up || r.aof })
	for _, r := range c.servers {
		c.recordInstance(r, head)
		c.recordExposure(r, head, kept)
	}
}

// recordMaster records whether the committed master serves, and whether it has replaced another.
func (c *cluster) recordMaster(head *redis) {
	l := &c.ledger
	if l.master != nil && l.master != head {
		x := replacement{of: l.master, failedAt: l.servedAt, at: c.now, writes: l.servedWrites}
		if f := c.master().Failover; f != nil && f.To == head.addr {
			x.planned, x.forced, x.toMember = f.Kind == raftfsm.KindPlanned, f.Kind == raftfsm.KindForced, f.InSync
		}
		l.replacements = append(l.replacements, x)
	}
	// A master that the restart guard replaces has failed when its previous process did.
	onProbation := head.runID != l.runID && c.now.Sub(head.started) <= lineage.GuardWindow
	if l.master != head || head.role == raftfsm.RoleMaster && c.majorityReaches(head) && !onProbation {
		l.master, l.runID, l.servedAt, l.servedWrites = head, head.runID, c.now, head.writes
		l.lastInRole[head] = processAt{head.runID, c.now}
	}
}

// recordHistory records the replication ID of the committed master, if a leader has read it and can commit it.
func (c *cluster) recordHistory(head *redis) {
	known, i := &c.ledger.known, c.obs[head.addr].Info
	isRead := i != nil && i.ReplID == head.id && i.Role == raftfsm.RoleMaster && c.reaches(c.leader, head)
	if isRead && c.hasLeader() && !slices.Contains(known.histories, head.id) {
		kept := known.histories[max(0, len(known.histories)+1-maxHistories):]
		known.histories = append(slices.Clip(kept), head.id)
	}
}

// recordInstance records the role and the new writes of an instance, and drops the entries that no longer apply.
func (c *cluster) recordInstance(r, head *redis) {
	l := &c.ledger
	if r.role == raftfsm.RoleReplica {
		l.lastInRole[r] = processAt{r.runID, c.now}
	}
	for _, w := range slices.Backward(r.writes) {
		if _, known := l.writes[w]; known {
			break
		}
		l.writes[w] = origin{
			by: r, runID: r.runID, at: c.now, bytes: r.writeSizes[w], announced: r == head,
			lastInRole: l.lastInRole[r], unseen: r.unread && r.starts > 1,
			limited: r.limits.ToWrite > 0 && r.limits.MaxLag > 0,
		}
		if c.hasReplacedData(r) {
			c.restoreInEffect().replaced[w] = l.writes[w]
		}
	}
	if i := c.obs[r.addr].Info; i != nil && i.RunID == r.runID && !i.Loading {
		r.unread = false
		l.readAsMaster[r.runID] = l.readAsMaster[r.runID] || i.Role == raftfsm.RoleMaster
	}
	undiscovered := r.of == head.addr && head.role != raftfsm.RoleMaster && c.master().InstanceRef(r.addr) == nil
	l.unsafe = l.unsafe || r.startedWithRole || undiscovered
	if x, repointed := l.repoints[r]; repointed && (r.link || x != c.evidenceFor(r, head)) {
		delete(l.repoints, r)
	}
	if x, waived := l.waivers[r]; waived && (x.master != head || c.replicates(r, head)) {
		delete(l.waivers, r)
	}
}

func (c *cluster) recordExposure(r, head *redis, kept int) {
	l := &c.ledger
	was, is := l.exposures[r], exposure{c.leader, c.master().Generation, [2]int{r.turns, head.turns}, kept, c.now}
	switch {
	case c.obstacleToIsolation(r, head) != noException:
		delete(l.exposures, r)
	case was.leader != is.leader || was.generation != is.generation || was.turns != is.turns, kept < was.keptCopies,
		l.interruptedAt.After(was.since):
		l.exposures[r] = is
	case kept > was.keptCopies:
		was.keptCopies = kept
		l.exposures[r] = was
	}
}

func (c *cluster) evidenceFor(r, master *redis) evidence {
	m := c.master()
	e := evidence{
		master: master, turns: [2]int{r.turns, master.turns}, generation: m.Generation,
		quarantine: m.Options.Quarantine, limitsTail: c.reasonForUnlimitedTail() == noException,
		masterEmpty: master.keys == 0, keptCopies: c.countKeptCopies(c.isInContact),
	}
	if r.id != master.id && c.wasPromotedTwice(r) {
		e.masterKeys = master.keys
	}
	return e
}

// isInContact reports whether the leader reaches r, or did so a moment ago.
func (c *cluster) isInContact(r *redis) bool {
	return c.reaches(c.leader, r) || c.now.Sub(c.obs[r.addr].InfoAt) <= c.view().MaxInfoAge()
}

func (c *cluster) countKeptCopies(counts func(*redis) bool) (n int) {
	for _, in := range c.master().Instances {
		if in.Quarantine == nil {
			continue
		}
		if r := c.server(in.Addr); r.keys > 0 && counts(r) {
			n++
		}
	}
	return n
}

// recordDiscard records that an operator has given up the data of r.
func (c *cluster) recordDiscard(r *redis) {
	head := c.server(c.master().Address)
	c.ledger.waivers[r] = waiver{master: head, runID: c.master().InstanceRef(head.addr).RunID, discarded: true}
}

// recordChosenMaster records that an operator has chosen the committed master. That gives up the data of all other
// instances, except for those that are quarantined.
func (c *cluster) recordChosenMaster() {
	head := c.server(c.master().Address)
	for _, r := range c.servers {
		was := c.ledger.waivers[r]
		if r != head && !c.master().Quarantined(r.addr) && (!was.discarded || was.master != head) {
			c.ledger.waivers[r] = waiver{master: head, runID: c.master().InstanceRef(head.addr).RunID}
		}
	}
}

// waiverOf returns the operator's permission to resync r. It ends when the cluster learns that the master has
// restarted.
func (c *cluster) waiverOf(r *redis) (x waiver, valid bool) {
	m := c.master()
	x, valid = c.ledger.waivers[r]
	return x, valid && x.master.addr == m.Address && x.runID == m.InstanceRef(m.Address).RunID
}

// replaceKnowledge records that an operator has replaced the state of the group.
func (l *ledger) replaceKnowledge(k knowledge) {
	l.known = k
	clear(l.waivers)
}
