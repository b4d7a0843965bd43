package web

import "github.com/raftsentinel/raftsentinel/raftfsm"

var backupFamilies = []*family{
	backupMetric("sentineld_backup_first_success_timestamp_seconds",
		"Unix time of the first recorded backup of the cluster state, or of a master's data.",
		func(h raftfsm.BackupHistory) int64 { return h.FirstAtMs }),
	backupMetric("sentineld_backup_last_success_timestamp_seconds",
		"Unix time of the last successful backup of the cluster state, or of a master's data.",
		func(h raftfsm.BackupHistory) int64 { return h.LastAtMs }),
}

// backupMetric defines a metric with one time for each recorded backup.
func backupMetric(name, help string, atMs func(raftfsm.BackupHistory) int64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		if s.st == nil {
			return
		}
		for h := range s.st.BackupHistories() {
			kind := "data"
			if h.Master == "" {
				kind = "state"
			}
			add(float64(atMs(h))/1000, "kind", kind, "master", h.Master)
		}
	})
}
