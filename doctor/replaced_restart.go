package doctor

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A master that is restarted with a backup looks like a master that lost data, so it is replaced,
// and its resync undoes the restore. The finding recent_failover explains this.

// describeRestart describes why a restarted master was replaced. Synchronous mode replaces every
// restarted master, so its failover is no evidence of missing data. The failover's record does not
// distinguish an old file from an empty restart.
func describeRestart(f *raftfsm.Failover) string {
	if f.Durability != raftfsm.DurabilityUnspecified {
		return "it restarted, and synchronous mode replaces a restarted master"
	}
	return "it came back from a restart with no data or possibly older data, so the restart guard replaced it"
}

// restoreHint returns sentences that explain how to restore a backup, or "" if none of the
// failovers replaced a restarted master. They belong in the finding's text, because status does not
// show the advice of a warning.
func restoreHint(m *raftfsm.Master, failovers []*raftfsm.Failover) string {
	if !slices.ContainsFunc(failovers, func(f *raftfsm.Failover) bool { return f.LostRunID != "" }) {
		return ""
	}
	return ". If you were restoring a backup, the failover undid the restore. To replace all data on purpose, " +
		"run sentinelctl data restore " + text.Args(m.Name, "FILE")
}
