package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The checks in this file judge the loss of writes that a replaced or second master has accepted.

const (
	// promisedTail is the period of writes that a resync may overwrite. The nodes read a master only every
	// readInterval, so their estimate can be too short by half of that.
	promisedTail = 10 * time.Second
	readInterval = 10 * time.Second
	longestTail  = promisedTail + readInterval/2
	// tailOverhead is the error in bytes that PINGs and rounding add to an estimate of the write rate.
	tailOverhead = 64
)

// replacementOf returns the failover or adoption that explains the loss of a write to the committed master, or nil.
// The master must have failed soon after the write, or before it. A switchover explains no loss.
func (c *cluster) replacementOf(write string) *replacement {
	o := c.ledger.writes[write]
	for i, x := range c.ledger.replacements {
		hadWrite := x.of == o.by || slices.Contains(x.writes, write)
		if hadWrite && !x.planned && !x.at.Before(o.at) && (x.toMember || x.failedAt.Sub(o.at) <= longestTail) {
			return &c.ledger.replacements[i]
		}
	}
	return nil
}

// wasReplaced reports whether each write was made on an instance that was not the committed master, or has a
// [cluster.replacementOf].
func (c *cluster) wasReplaced(writes []string) bool {
	return !slices.ContainsFunc(writes, func(w string) bool {
		return c.ledger.writes[w].announced && c.replacementOf(w) == nil
	})
}

// judgeTail judges the loss of writes in had, the data of r, for which [cluster.wasReplaced] is true.
func (c *cluster) judgeTail(r *redis, had *data, master *redis, lost []string) verdict {
	isPromised := func(w string) bool { return slices.Contains(c.acknowledged, w) }
	switch {
	case slices.ContainsFunc(lost, isPromised) && !c.overruled:
		return verdict{fault: "it has the last copy of a write that synchronous mode has acknowledged"}
	case slices.ContainsFunc(lost, func(w string) bool { return c.ledger.writes[w].acknowledged }):
		return verdict{exception: reportedLoss}
	case c.master().Options.Synchronous():
		return verdict{exception: neverAcknowledged}
	}
	late := slices.DeleteFunc(slices.Clone(lost), func(w string) bool {
		o := c.ledger.writes[w]
		return !o.at.After(o.lastInRole.at) && o.announced
	})
	if c.isShortTail(late, master) {
		return verdict{exception: shortTail}
	}
	if x := c.excuseLongTail(r, had, master, late); x != noException {
		return verdict{exception: x}
	}
	return verdict{fault: "it has the last copy of more than 10 s of writes"}
}

// isShortTail reports whether the writes that an instance has accepted since it failed, or as a second master, amount
// to at most [longestTail] at the group's earlier write rate.
func (c *cluster) isShortTail(late []string, master *redis) bool {
	if len(late) == 0 {
		return true
	}
	var bytes int64
	for _, w := range late {
		bytes += c.ledger.writes[w].bytes
	}
	first := c.ledger.writes[late[0]]
	failedAt, divergedAt := first.lastInRole.at, first.lastInRole.at
	for _, w := range master.writes { // If only the nodes lost contact, the successor has received later writes.
		if o := c.ledger.writes[w]; o.by == first.by && !o.at.After(first.at) {
			divergedAt = later(divergedAt, o.at)
		}
	}
	rate := c.writeRate(failedAt, divergedAt)
	return float64(bytes) <= rate*longestTail.Seconds()+tailOverhead
}

// writeRate returns the bytes per second that clients wrote to the committed master until the time end. The average
// covers at least [promisedTail]. It may begin up to one [readInterval] earlier than that before the failure, because
// the nodes have no better reading. The highest such average counts.
func (c *cluster) writeRate(failedAt, end time.Time) (rate float64) {
	for period := promisedTail; period <= end.Sub(failedAt)+promisedTail+readInterval; period += time.Second {
		var bytes int64
		for _, o := range c.ledger.writes {
			if o.announced && !o.at.After(end) && end.Sub(o.at) <= period {
				bytes += o.bytes
			}
		}
		rate = max(rate, float64(bytes)/period.Seconds())
	}
	return rate
}

// reasonForUnlimitedTail returns the option that turns off the limit of [promisedTail], if there is one.
func (c *cluster) reasonForUnlimitedTail() exception {
	switch o := c.master().Options; {
	case !o.Quarantine:
		return acceptedForCache
	case o.Synchronous():
		return neverAcknowledged
	case o.KeepLostWrites == raftfsm.KeepLostWritesOff:
		return acceptedByOption
	}
	return noException
}

// excuseLongTail returns the exception, if any, that allows r to lose more than a short tail of late writes.
func (c *cluster) excuseLongTail(r *redis, had *data, master *redis, late []string) exception {
	first, last := c.ledger.writes[late[0]], c.ledger.writes[late[len(late)-1]]
	switch {
	case c.reasonForUnlimitedTail() != noException:
		return c.reasonForUnlimitedTail()
	case c.wasForcedOut(first):
		return acceptedByForce
	case first.limited && last.limited:
		return limitedTail
	case last.runID != last.lastInRole.runID:
		return restartedAsMaster
	case !last.announced && last.runID != last.by.runID && !c.ledger.readAsMaster[last.runID]:
		return promotedUnseen
	case last.by == r && r.aof && master.unplacedAt.Before(first.lastInRole.at):
		return noException // The size of the AOF shows the writes.
	}
	return c.missingEvidence(had, master, first.lastInRole.at)
}

// wasForcedOut reports whether a forced failover has replaced the instance that accepted a late write.
func (c *cluster) wasForcedOut(o origin) bool {
	return slices.ContainsFunc(c.ledger.replacements, func(x replacement) bool {
		return x.forced && x.of == o.by && x.failedAt.Equal(o.lastInRole.at)
	})
}

// checkTailIsUnsavable fails if the leader demotes the predecessor of the master without saving its short tail,
// although the backlog has all of it and nothing has disturbed the step.
func (c *cluster) checkTailIsUnsavable(r, master *redis) {
	disturbed := !c.ledger.interruptedAt.Before(c.leadership.stepBegan)
	lost := c.onlyCopies(r, &r.data, master)
	isForced := func(x replacement) bool { return x.forced && x.of == r }
	if r.role != raftfsm.RoleMaster || r.id != master.former || disturbed ||
		c.reasonForUnlimitedTail() != noException || slices.ContainsFunc(c.ledger.replacements, isForced) {
		return
	}
	savable, _ := r.writesInBacklog(redisconn.StreamPosition{ReplID: r.id, Offset: master.formerEnd})
	if slices.ContainsFunc(lost, func(w string) bool { return slices.Contains(savable, w) }) {
		c.t.Fatalf("%s is demoted without a file of its extra writes, although its backlog has them", r.addr)
	}
}
