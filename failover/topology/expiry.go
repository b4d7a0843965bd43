package topology

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A replica does not delete expired keys, and INFO includes them in its key count. The leader therefore
// counts the live keys of a quarantined instance, and ends a quarantine that protects only expired keys.
//
// A count is not a step: it can take minutes, and no rule may wait for it. The executor runs the counts
// of [DueCounts] in the background, and records the results in [observed.Memory.Counts].

const (
	// firstCountWindow is how soon after the start of a quarantine its first count must begin. A later
	// count misses keys that were live at the start, so it cannot show that the quarantine was needless.
	firstCountWindow = 10 * time.Second
	// firstCountRetry is the wait after a temporary failure within firstCountWindow.
	firstCountRetry = time.Second
	// The wait between two counts is recountFactor times the duration of the last count, and at least
	// minRecountWait.
	minRecountWait = 10 * time.Second
	recountFactor  = 50
)

// DueCounts returns the counts that should be running now, and the earliest time at which another count
// becomes due. That time is zero if no count is waiting.
func DueCounts(v observed.View) (due []observed.CountRequest, next time.Time) {
	for _, in := range v.Master.Instances {
		r, useful := countRequest(v, in)
		if !useful {
			continue
		}
		switch at := nextCountAt(v, in); {
		case !v.Now.Before(at):
			due = append(due, r)
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	return due, next
}

// MayContinueCount reports whether a count that was requested earlier may still send commands.
func MayContinueCount(v observed.View, r observed.CountRequest) bool {
	in, _ := v.Master.Instance(r.Instance)
	return countableInfo(v, in) != nil && in.Quarantine.SinceMs == r.SinceMs
}

// LastCount returns the last count of an instance, if it applies to the present quarantine and data.
func LastCount(v observed.View, in raftfsm.Instance) (observed.Count, bool) {
	c, counted := v.Memory.Counts[in.Addr]
	if !counted {
		return c, false
	}
	i := countableInfo(v, in)
	return c, i != nil && c.SinceMs == in.Quarantine.SinceMs && c.Data == observed.DataVersionOf(i)
}

// countableInfo returns the last INFO of an instance whose keys may be counted, and nil for any other instance.
func countableInfo(v observed.View, in raftfsm.Instance) *detector.Info {
	if in.Quarantine == nil || v.Master.PausedOrHeld() {
		return nil
	}
	if i, _ := v.Info(in.Addr); i != nil && i.ReplicatesFromUnusedAddr() && !i.Loading && i.Keys > 0 {
		return i
	}
	return nil
}

// countRequest returns the request for a count that begins now. It returns false if the instance must not
// be counted, or if its INFO already shows that no count could end the quarantine.
func countRequest(v observed.View, in raftfsm.Instance) (observed.CountRequest, bool) {
	i := countableInfo(v, in)
	if i == nil {
		return observed.CountRequest{}, false
	}
	q := in.Quarantine
	r := observed.CountRequest{Instance: in.Addr, SinceMs: q.SinceMs, Data: observed.DataVersionOf(i)}
	if master, _ := v.Info(v.Master.Address); master != nil {
		r.MasterRunID = master.RunID
	}
	first := isFirstCount(q, v.Now)
	if first {
		r.Limit = q.MasterKeys
	}
	r.ChecksFields = i.ExpiringHashes > 0
	lasting := i.Keys - i.Expiring - i.ExpiringHashes
	return r, lasting <= r.Limit && (first || i.Libraries == 0)
}

// isFirstCount reports whether a count that begins at the given time may end a quarantine although it
// finds live keys. The start of the quarantine may come from another leader's clock.
func isFirstCount(q *raftfsm.Quarantine, begin time.Time) bool {
	return q.MayHaveExpired && begin.Sub(time.UnixMilli(q.SinceMs)).Abs() <= firstCountWindow
}

// nextCountAt returns the earliest time for the next count of a quarantined instance, or zero if this
// leader has not counted the instance in this quarantine.
func nextCountAt(v observed.View, in raftfsm.Instance) time.Time {
	last, counted := v.Memory.Counts[in.Addr]
	if !counted || last.SinceMs != in.Quarantine.SinceMs {
		return time.Time{}
	}
	retry := last.EndedAt.Add(firstCountRetry)
	if last.Failure == observed.CountFailed && isFirstCount(in.Quarantine, retry) {
		return retry
	}
	return last.EndedAt.Add(max(minRecountWait, recountFactor*last.EndedAt.Sub(last.BegunAt)))
}

// keysHaveExpired reports whether the last count of an instance ends its quarantine. Either the instance
// has no live data, or the first count found no more keys than the master had.
//
// The INFO need not be fresh, because a restart closes the probe's connection, and the probe reads INFO as
// soon as it reconnects. While the master is not serving, the quarantine stays, so that an instance with
// obsolete data does not become a candidate.
func keysHaveExpired(v observed.View, in raftfsm.Instance) bool {
	c, applies := LastCount(v, in)
	if !applies || !c.Complete || !v.RespondedRecently(in.Addr) {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	switch {
	case !isServing(master) || !v.RespondedRecently(v.Master.Address) || v.MasterInDoubt():
		return false
	case master.ReplID != v.MasterRecord().ReplID:
		return false // The permission to resync would expire as soon as the master's restart was committed.
	case c.Live == 0 && c.Data.Libraries == 0:
		return true
	}
	// If the master has lost its data since, the live keys may be the last copy.
	masterKeptData := master.RunID == c.MasterRunID && master.HasData()
	return isFirstCount(in.Quarantine, c.BegunAt) && c.Live <= liveMasterKeys(v, in.Quarantine) && masterKeptData
}

// liveMasterKeys returns the master's key count for a comparison with live keys, or -1 if it is not known yet. A
// master that has loaded an AOF began with its expired keys too, and needs a moment to delete them.
func liveMasterKeys(v observed.View, q *raftfsm.Quarantine) int64 {
	switch o, _ := v.Observe(v.Master.Address); {
	case !o.Info.AOF:
		return q.MasterKeys
	case o.InfoAt.Sub(o.Start.At) < lineage.ExpiryDelay:
		return -1
	default:
		return min(q.MasterKeys, o.Info.Keys)
	}
}
