package failover_test

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The checks in this file compare each full resync and each quarantine with what really happened to the
// data. They never ask package discard, whose mistakes they are meant to find.

// longestTail is how long before its master's failure a write may have been made, if a failover is to
// discard it. It is 10 s, plus the interval at which the nodes read a master.
const longestTail = 20 * time.Second

// ledger records the origin of every write, and the changes of the master.
type ledger struct {
	writes map[string]origin
	// master is the committed master, and servedAt is when its process runID last served a majority.
	master       *redis
	runID        string
	servedAt     time.Time
	replacements []replacement
	// exposures has an entry for each replica that a leader could isolate now.
	exposures map[*redis]exposure
	// saved lists the writes that keep-lost-writes has saved to files.
	saved []string
	// restores lists the data restores that have begun.
	restores []restoreRecord
	// ordinary is set if no quarantine is allowed.
	ordinary bool
}

// origin is where and when a write was made.
type origin struct {
	by *redis
	at time.Time
	// announced is set if the instance was the committed master.
	announced bool
	// unseen is set if the instance had restarted, and the leader had not read it since.
	unseen bool
}

// replacement is a failover or an adoption.
type replacement struct {
	of           *redis
	failedAt, at time.Time
	// toMember is set if a member of the in-sync set took over, so that only unacknowledged writes are missing.
	toMember bool
}

// exposure is a period in which one leader could read a replica and its master, and neither of them changed.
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
	l, m := &c.ledger, c.master()
	head := c.server(m.Address)
	if l.master != nil && l.master != head {
		toMember := m.Failover != nil && m.Failover.InSync
		l.replacements = append(l.replacements, replacement{l.master, l.servedAt, c.now, toMember})
	}
	// A master that the restart guard replaces has failed when its previous process did.
	onProbation := head.runID != l.runID && c.now.Sub(head.started) <= lineage.GuardWindow
	if l.master != head || head.role == raftfsm.RoleMaster && c.majorityReaches(head) && !onProbation {
		l.master, l.runID, l.servedAt = head, head.runID, c.now
	}
	if l.writes == nil {
		l.writes, l.exposures = map[string]origin{}, map[*redis]exposure{}
	}
	kept := c.countKeptCopies()
	for _, r := range c.servers {
		for _, w := range slices.Backward(r.writes) {
			if _, known := l.writes[w]; known {
				break
			}
			l.writes[w] = origin{by: r, at: c.now, announced: r == head, unseen: r.unread && r.starts > 1}
			if c.hasReplacedData(r) {
				c.restoreInEffect().replaced[w] = l.writes[w]
			}
		}
		if i := c.obs[r.addr].Info; i != nil && i.RunID == r.runID && !i.Loading {
			r.unread = false
		}
		was, is := l.exposures[r], exposure{c.leader, m.Generation, [2]int{r.turns, head.turns}, kept, c.now}
		switch {
		case !c.couldIsolate(r, head):
			delete(l.exposures, r)
		case was.leader != is.leader || was.generation != is.generation || was.turns != is.turns, kept < was.keptCopies:
			l.exposures[r] = is
		case kept > was.keptCopies:
			was.keptCopies = kept
			l.exposures[r] = was
		}
	}
}

func (c *cluster) countKeptCopies() (n int) {
	for _, in := range c.master().Instances {
		if in.Quarantine == nil {
			continue
		}
		if r := c.server(in.Addr); r.keys > 0 && (r.up || r.aof) {
			n++
		}
	}
	return n
}

// couldIsolate reports whether the leader can read a replica of the committed master and that master, and
// may send commands to the replica.
func (c *cluster) couldIsolate(r, head *redis) bool {
	m := c.master()
	in, _ := m.Instance(r.addr)
	readable := func(r *redis) bool { return c.reaches(c.leader, r) && !r.loads(c.now) }
	suspended := m.Pause != nil
	isCandidate := m.Failover != nil && !m.Failover.Switched && m.Failover.To == r.addr
	return r.role == raftfsm.RoleReplica && r.of == head.addr && !isCandidate && c.isKnownMember(in) && c.hasLeader() &&
		!c.churning && !suspended && !m.Unverified && readable(r) && readable(head)
}

// checkResyncs checks the full resyncs that have just finished, if the leader could have prevented them.
func (c *cluster) checkResyncs() {
	for _, r := range c.servers {
		had := r.overwritten
		r.overwritten = nil
		e, exposed := c.ledger.exposures[r]
		if had != nil && exposed && c.now.Sub(e.since) > 2*detector.ProbePeriod(c.master().Options.DownAfter) {
			c.checkOverwrite(r, had, c.server(r.of))
		}
	}
}

// checkOverwrite fails unless one of the documented reasons allows the instance r to lose the data had in a
// resync from master.
func (c *cluster) checkOverwrite(r *redis, had *data, master *redis) {
	in, _ := c.master().Instance(r.addr)
	waived := in.Waiver != raftfsm.WaiverNone && !c.isWaivedInVain(in, master)
	if waived || !c.master().Options.Quarantine {
		return
	}
	lost := c.onlyCopies(r, had, master)
	isObsoleteFile := had.volatile != nil && c.isTail(had.volatile.writesUnknownTo(&master.data))
	if len(lost) == 0 || !had.hasLiveData(c.now) || isObsoleteFile {
		return
	}
	first := c.ledger.writes[lost[0]]
	baseline := max(master.keys, master.began)
	surplus := min(had.keysUnknownTo(&master.data, c.now)-c.obsoleteKeys(had, master), had.keys-baseline)
	switch {
	case surplus >= 100 && 10*surplus >= baseline:
		c.t.Fatalf(
			"%s has the last copy of %d keys that %s never had, but resyncs from it",
			r.addr,
			surplus,
			master.addr,
		)
	case c.isTail(lost):
	case master.emptyAt.After(first.at):
		c.t.Fatalf("%s has the last copy of some writes, but resyncs from %s, which started empty", r.addr, master.addr)
	case had.libraries > master.libraries && master.unplacedAt.After(first.at):
		c.t.Fatalf("%s has the last copy of a function library, but resyncs from %s", r.addr, master.addr)
	case had.liveSize(c.now) > 1<<20 && had.liveSize(c.now) >= 10*max(master.size(), master.beganSize):
		c.t.Fatalf("%s has the last copy of a large value, but resyncs from %s", r.addr, master.addr)
	case c.isImported(&master.data):
	case !c.isPlaced(had, first.at) || !c.isPlaced(&master.data, first.at) || c.wasPromotedTwice(master):
	default:
		c.t.Fatalf("offsets show that only %s has some writes, but it resyncs from %s", r.addr, master.addr)
	}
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

// isTail reports whether each write was made on an instance that was not the committed master, or on a
// master that failed soon afterwards and was replaced.
func (c *cluster) isTail(writes []string) bool {
	return !slices.ContainsFunc(writes, func(w string) bool {
		o := c.ledger.writes[w]
		return o.announced && !slices.ContainsFunc(c.ledger.replacements, func(x replacement) bool {
			return x.of == o.by && !x.at.Before(o.at) && (x.toMember || x.failedAt.Sub(o.at) <= longestTail)
		})
	})
}

// isImported reports whether an operator has brought the data from a server outside the group.
func (c *cluster) isImported(d *data) bool {
	return len(d.writes) > 0 && !c.ledger.writes[d.writes[0]].announced &&
		c.master().InstanceRef(c.ledger.writes[d.writes[0]].by.addr) == nil
}

// isPlaced reports whether the data has kept its offsets since the given time, and the state knows its
// replication history.
func (c *cluster) isPlaced(d *data, since time.Time) bool {
	return d.unplacedAt.Before(since) && slices.ContainsFunc(c.master().Lineage, func(b raftfsm.Branch) bool {
		return b.ReplID == d.id || b.ReplID == d.former
	})
}

// wasPromotedTwice reports whether a master came from a history that it had begun itself, without ever being the
// committed master. Redis remembers only one earlier history, so nothing shows where it left the group's.
func (c *cluster) wasPromotedTwice(master *redis) bool {
	return strings.HasPrefix(master.former, master.name) &&
		!slices.ContainsFunc(c.master().Lineage, func(b raftfsm.Branch) bool { return b.ReplID == master.former })
}

// backUpData copies an RDB file of an instance.
func (c *cluster) backUpData(r *redis) {
	copied := *r
	copied.save()
	c.dataBackup = copied.rdb
}

// checkRepoint fails if r would lose data as a replica of master, unless an operator asked for that.
func (c *cluster) checkRepoint(r, master *redis) {
	in, _ := c.master().Instance(r.addr)
	c.checkOverwrite(r, &r.data, master)
	if c.looksLikeOldFile(r, master) {
		return
	}
	if r.keysUnknownTo(&master.data, c.now) > 0 && master.keys == 0 && !master.flushed && !c.emptyChosen &&
		in.Waiver != raftfsm.WaiverDiscarded && !c.hasQuarantinedCopy(r) && !c.hasOnlyObsoleteWrites(r, master) {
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
	if q := command.GetQuarantine(); q != nil && c.ledger.ordinary {
		c.t.Fatalf("%s is quarantined, although nothing unusual has happened", raftfsm.AddrOf(q.GetInstance()))
	}
	if adopt := command.GetAdopt(); adopt != nil {
		c.checkRestoreStays(c.server(raftfsm.AddrOf(adopt.GetAddress())))
	}
	end := command.GetEndQuarantine()
	if end.GetReason() == raftfsm.EndKeysExpired || end.GetReason() == raftfsm.EndWritesSaved {
		r := c.server(raftfsm.AddrOf(end.GetInstance()))
		c.checkOverwrite(r, &r.data, c.server(c.master().Address))
	}
}
