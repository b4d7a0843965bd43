package failover_test

import (
	"maps"
	"slices"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// restoreRecord is what the checks remember of a restore.
type restoreRecord struct {
	// old is the replica's data at the beginning, and file is the write that stands for the restored data.
	old  data
	file string
	// finished is set once the replica with the restored data has become the master.
	finished bool
	// replaced has the writes that were made before the restore finished, and those made on top of them since.
	replaced map[string]origin
	// undone is set once a master has served the replaced data, because an operator chose it or the master loaded it.
	undone bool
}

// recordFinishedRestore makes the checks protect the restored data of the new master in place of the old data.
func (c *cluster) recordFinishedRestore(master *redis) {
	last := &c.ledger.restores[len(c.ledger.restores)-1]
	last.finished, last.replaced = true, maps.Clone(c.ledger.writes)
	c.ledger.known.restore = len(c.ledger.restores)
	c.ledger.writes[last.file] = origin{by: master, at: c.now, announced: true}
	c.lastMembers = nil
	c.restartPromise()
}

// restoreInEffect returns the last finished restore, or nil if there is none or it has been undone. The removal of
// the group ends it too, and so does the recovery from an older backup.
func (c *cluster) restoreInEffect() *restoreRecord {
	n := c.ledger.known.restore
	if n == 0 || c.ledger.restores[n-1].undone {
		return nil
	}
	return &c.ledger.restores[n-1]
}

// hasReplacedData reports whether the data of r began before the restore that is in effect.
func (c *cluster) hasReplacedData(r *redis) bool {
	x := c.restoreInEffect()
	if x == nil || len(r.writes) == 0 || r.writes[0] == x.file {
		return false
	}
	_, replaced := x.replaced[r.writes[0]]
	return replaced
}

// mayHaveReplacedData is also true for a replica that has restarted from an AOF, unless the nodes have seen that it
// rewrote that file after the restore.
func (c *cluster) mayHaveReplacedData(r *redis) bool {
	m := c.master()
	in, _ := m.Instance(r.addr)
	unknownFile := r.aof && r.noPosition && r.addr != m.Address && c.restoreInEffect() != nil &&
		m.LastRestore.Began(in.SyncedReplID) && !m.LastRestore.Began(in.KeptReplID)
	return unknownFile || c.hasReplacedData(r)
}

// recordUndoneRestore ends the protection of a restore whose replaced data is being served.
func (c *cluster) recordUndoneRestore() {
	if head := c.server(c.master().Address); head.up && head.role == raftfsm.RoleMaster && c.hasReplacedData(head) {
		c.restoreInEffect().undone = true
	}
}

// checkRestoreStays fails if the cluster is about to make r the master automatically, although r has replaced data.
func (c *cluster) checkRestoreStays(r *redis) {
	f := c.master().LatestFailover()
	forced := f != nil && f.To == r.addr && f.Kind == raftfsm.KindForced
	// If the group was empty before the restore, and a fault has emptied it again, nothing is left to undo.
	hasData := slices.ContainsFunc(c.servers, func(s *redis) bool {
		return s.hasLiveData(c.now) && (s.up || s.aof || s.saves)
	})
	if c.hasReplacedData(r) && hasData && !forced && !c.overruled {
		c.t.Fatalf("%s has the data that a restore replaced, but becomes the master automatically", r.addr)
	}
}

// acceptReplacedData applies if the master has failed after a restore, and only the replaced data is available.
func acceptReplacedData(c *cluster) string {
	head := c.server(c.master().Address)
	hasNewer := func(r *redis) bool { return !c.mayHaveReplacedData(r) }
	if c.majorityReaches(head) && head.role == raftfsm.RoleMaster || slices.ContainsFunc(c.promotable(), hasNewer) {
		return ""
	}
	if c.majorityReaches(head) && c.hasReplacedData(head) {
		return head.name + " is manually promoted"
	}
	return c.forceBest(slices.DeleteFunc(slices.Concat(c.promotable(), c.formerMasters()), hasNewer))
}

// isObsoleteAfterRestore reports whether a write was replaced with a file that the master has, or is the file
// of an unfinished restore while the master has the old data.
func (c *cluster) isObsoleteAfterRestore(write string, master *redis) bool {
	return slices.ContainsFunc(c.ledger.restores, func(x restoreRecord) bool {
		if !x.finished {
			return write == x.file && x.hasOldOrRestored(&master.data)
		}
		_, replaced := x.replaced[write]
		return replaced && slices.Contains(master.writes, x.file)
	})
}

func (c *cluster) hasOnlyObsoleteOrSavedWrites(r, master *redis) bool {
	matters := func(write string) bool {
		return !c.isObsoleteAfterRestore(write, master) && !slices.Contains(c.ledger.saved, write)
	}
	return !slices.ContainsFunc(r.writesUnknownTo(&master.data), matters)
}

// hasOldOrRestored reports whether d includes the data from before the restore, or that of its file.
func (x *restoreRecord) hasOldOrRestored(d *data) bool {
	return len(x.old.writesUnknownTo(d)) == 0 || slices.Contains(d.writes, x.file)
}

// checkUndo fails if an undo overwrites r from a master that has neither the old nor the restored data.
func (c *cluster) checkUndo(r *redis, master raftfsm.Addr, masterData *data) {
	last := &c.ledger.restores[len(c.ledger.restores)-1]
	keepsData := func(x restoreRecord) bool { return x.hasOldOrRestored(masterData) }
	if !c.overruled && r.of != master && last.hasOldOrRestored(&r.data) &&
		!slices.ContainsFunc(c.ledger.restores, keepsData) {
		c.t.Fatalf("an undo resyncs %s from %s, which has neither the old nor the restored data", r.addr, master)
	}
}

// checkUndisturbedRestore checks the last restore, which met no fault. Every instance must have the restored
// data if the restore has finished, and the old data otherwise.
func (c *cluster) checkUndisturbedRestore() {
	last := c.ledger.restores[len(c.ledger.restores)-1]
	for _, r := range c.servers {
		if !last.hasOldOrRestored(&r.data) || slices.Contains(r.writes, last.file) != last.finished {
			c.t.Fatalf("%s has the wrong data after a restore without faults", r.addr)
		}
	}
}

// hasAbandonedFile reports whether a replica has the data of an unfinished restore instead of the master's.
func (c *cluster) hasAbandonedFile(r *redis) bool {
	head := c.server(c.master().Address)
	return slices.ContainsFunc(c.ledger.restores, func(x restoreRecord) bool {
		return !x.finished && slices.Contains(r.writes, x.file) && !slices.Contains(head.writes, x.file)
	})
}

// obsoleteKeys counts the keys in d that the master does not have because of a restore or its undo.
func (c *cluster) obsoleteKeys(d *data, master *redis) (keys int64) {
	for _, b := range d.batches {
		if !b.expired(c.now) && !slices.Contains(master.writes, b.write) && c.isObsoleteAfterRestore(b.write, master) {
			keys += b.keys
		}
	}
	return keys
}

// isUndoingRestore reports whether the resync of r is the undo of a restore, and overwrites only the file in had and
// the writes that were made on top of it.
func (c *cluster) isUndoingRestore(r *redis, had *data, master *redis) bool {
	pause := c.master().Pause
	return pause != nil && pause.RestoreInstance == r.addr && slices.ContainsFunc(c.ledger.restores,
		func(x restoreRecord) bool {
			return !x.finished && slices.Contains(had.writes, x.file) && x.hasOldOrRestored(&master.data)
		})
}
