package doctor

import (
	"cmp"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckStateBackup reports an overdue backup of the cluster state.
func CheckStateBackup(st *raftfsm.State, now time.Time) []Finding {
	rep := &reporter{report: &report{}}
	checkOverdue(rep, st, now, "state_backup_overdue", "the backup of the cluster state")
	return rep.report.findings
}

// checkDataBackup reports an overdue backup of a master's data.
func checkDataBackup(rep *reporter, w MasterView) {
	checkOverdue(rep, w.State, w.Now, "data_backup_overdue", "the data backup")
}

// checkOverdue checks the backup of the reporter's subject. The message has no age, so that it is the same on every
// screen.
func checkOverdue(rep *reporter, st *raftfsm.State, now time.Time, code, backup string) {
	h, _ := st.BackupHistory(rep.subject.Master)
	if at, expected := h.OverdueAt(); expected && now.After(at) {
		rep.add(code, "%s is overdue: it last succeeded at %s on %s, and its longest interval was %v",
			backup, formatDate(time.UnixMilli(h.LastAtMs)), cmp.Or(h.Host, "an unknown host"),
			max(h.LongestInterval().Round(time.Second), time.Second))
	}
}
