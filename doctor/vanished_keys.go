package doctor

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkVanishedKeys reports the largest loss of keys that this node has seen on any master of the group within the
// last hour. Every node reports it, because the leader may have restarted since. The finding names no instance, so
// that the reports of all nodes are merged into one.
func checkVanishedKeys(rep *reporter, w MasterView) {
	m := w.Master
	var largest detector.KeyLoss
	for _, in := range m.Instances {
		for _, loss := range w.Seen(in.Addr).KeyLosses.Recent(w.Now) {
			if loss.Lost > largest.Lost && (loss.RestartedAs == "" || continuedWithoutKeys(m, loss)) {
				largest = loss
			}
		}
	}
	if largest.Lost == 0 {
		return
	}
	cause, urgent := "not by expiry or eviction", ""
	if largest.RestartedAs != "" {
		cause = "a period in which it restarted"
	} else if i := w.Seen(m.Address).Info; i != nil && i.AOF {
		urgent = "Without a backup, copy the AOF files now, before Redis rewrites them. "
	}
	// The message has the advice, because status prints none for a warning.
	rep.addVerbatim(raftfsm.Addr{}, "keys_vanished",
		"master %s lost %d of its %d keys between %s and %s, %s. %sTo get the keys back, restore an earlier backup "+
			"(docs/guides/data-backup.md). A restore replaces all data, including newer writes. See: %s",
		m.Name, largest.Lost, largest.Had, formatTime(largest.From), formatTime(largest.To), cause, urgent,
		restoreHelpCommand)
}

// continuedWithoutKeys reports whether the group has continued with the process that restarted without its keys.
// Otherwise another instance may still have the keys, and a restore would only lose data.
func continuedWithoutKeys(m *raftfsm.Master, loss detector.KeyLoss) bool {
	becameMaster := slices.ContainsFunc(m.Lineage, func(b raftfsm.Branch) bool {
		return b.RunID == loss.RestartedAs && 2*b.Keys.Total < loss.Had
	})
	isReplaced := func(f *raftfsm.Failover) bool { return f.LostRunID == loss.RestartedAs }
	replaced := m.Failover != nil && isReplaced(m.Failover) || slices.ContainsFunc(switchedFailovers(m), isReplaced)
	return becameMaster && !replaced && m.Hold == nil && countQuarantined(m) == 0
}
