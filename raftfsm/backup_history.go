package raftfsm

import (
	"iter"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

const (
	// backupsForSchedule is the number of successes after which a backup is expected to recur.
	backupsForSchedule = 3
	// firstBackupRun is how long backups from other hosts count as part of the first backup. The shipped timers
	// start within 30 minutes of each other, and their first night must not look like a schedule.
	firstBackupRun = time.Hour
	// intervalPeriod is the minimum time for which an interval is remembered. It covers a schedule that skips
	// weekends, and lets the interval of an outage expire.
	intervalPeriod = 7 * 24 * time.Hour
	// maxRecordedNameBytes limits the host of a backup and the user of a rotation.
	maxRecordedNameBytes = 255
)

// BackupHistory summarizes the successful backups of the cluster state, or of one master's data. Its times are
// Unix milliseconds, each on the clock of the node that recorded the backup.
type BackupHistory struct {
	// Master is empty for the cluster state.
	Master string
	// Host is the host that made the last backup.
	Host string
	// Count is the number of backups; see [firstBackupRun].
	Count               uint64
	FirstAtMs, LastAtMs int64

	// longestMs is the longest interval that has ended since periodStartMs, and previousLongestMs is that of the
	// period before. Unlike a list of the last intervals, they cannot be displaced by a burst of manual backups.
	periodStartMs, longestMs, previousLongestMs int64
}

// LongestInterval returns the longest recent interval between two backups.
func (h BackupHistory) LongestInterval() time.Duration {
	return time.Duration(max(h.longestMs, h.previousLongestMs)) * time.Millisecond
}

// OverdueAt returns the time after which the next backup is overdue. expected is false if there have been too few
// backups to expect another.
func (h BackupHistory) OverdueAt() (at time.Time, expected bool) {
	return time.UnixMilli(h.LastAtMs + 2*max(h.longestMs, h.previousLongestMs)), h.Count >= backupsForSchedule
}

// with returns the history after another backup. A time may be earlier than its predecessor, because clocks
// differ. It then replaces the later times, so that one wrong clock cannot postpone the check forever.
func (h BackupHistory) with(host string, atMs int64) BackupHistory {
	if h.Count == 0 {
		h.Host, h.Count, h.FirstAtMs, h.LastAtMs, h.periodStartMs = host, 1, atMs, atMs, atMs
		return h
	}
	if host == h.Host || atMs-h.FirstAtMs >= firstBackupRun.Milliseconds() {
		h.Count++
	}
	if atMs-h.periodStartMs >= intervalPeriod.Milliseconds() {
		h.periodStartMs, h.longestMs, h.previousLongestMs = atMs, 0, h.longestMs
	}
	h.longestMs = max(h.longestMs, atMs-h.LastAtMs)
	h.Host, h.LastAtMs = host, atMs
	h.FirstAtMs, h.periodStartMs = min(h.FirstAtMs, atMs), min(h.periodStartMs, atMs)
	return h
}

// BackupHistory returns the history of the backups of a master's data, or of the cluster state if the name is
// empty.
func (s *State) BackupHistory(master string) (BackupHistory, bool) {
	return s.backups.Get([]byte(master))
}

// BackupHistories returns all histories in name order, so that of the cluster state is first.
func (s *State) BackupHistories() iter.Seq[BackupHistory] { return treeValues(s.backups) }

// recordBackup adds a backup to its history. Repeating the command has no effect.
func (d *draft) recordBackup(c *raftlogv1.RecordBackup) applyStatus {
	if status := d.checkBackupSubject(c.GetMaster()); status.code != OK {
		return status
	}
	if len(c.GetHost()) > maxRecordedNameBytes {
		return refuse(InvalidArgument, "the host name must not exceed %d bytes", maxRecordedNameBytes)
	}
	h, known := d.s.BackupHistory(c.GetMaster())
	if known && h.LastAtMs == c.GetAtMs() && h.Host == c.GetHost() {
		return accept()
	}
	h.Master = c.GetMaster()
	d.s.backups, d.changed = insert(d.s.backups, h.Master, h.with(c.GetHost(), c.GetAtMs())), true
	return accept()
}

// dismissBackup deletes the history of a backup. The event shows who has turned the check off.
func (d *draft) dismissBackup(c *raftlogv1.DismissBackup) applyStatus {
	if status := d.checkBackupSubject(c.GetMaster()); status.code != OK {
		return status
	}
	if d.s.backups, _, d.changed = d.s.backups.Delete([]byte(c.GetMaster())); !d.changed {
		return accept()
	}
	detail := "state backup dismissed"
	if c.GetMaster() != "" {
		detail = "data backup of " + c.GetMaster() + " dismissed"
	}
	d.emit(Event{Kind: EventConfigure, Detail: detail})
	return accept()
}

// checkBackupSubject accepts the name of a master, and the empty name of the cluster state.
func (d *draft) checkBackupSubject(master string) applyStatus {
	if master == "" {
		return accept()
	}
	_, status := d.requireMaster(master)
	return status
}

func (h BackupHistory) record() *raftlogv1.BackupHistoryRecord {
	return &raftlogv1.BackupHistoryRecord{
		Master: h.Master, Host: h.Host, Count: h.Count, FirstAtMs: h.FirstAtMs, LastAtMs: h.LastAtMs,
		PeriodStartMs: h.periodStartMs, LongestMs: h.longestMs, PreviousLongestMs: h.previousLongestMs,
	}
}

func backupHistoryOf(r *raftlogv1.BackupHistoryRecord) BackupHistory {
	return BackupHistory{
		Master: r.GetMaster(), Host: r.GetHost(), Count: r.GetCount(), FirstAtMs: r.GetFirstAtMs(),
		LastAtMs: r.GetLastAtMs(), periodStartMs: r.GetPeriodStartMs(), longestMs: r.GetLongestMs(),
		previousLongestMs: r.GetPreviousLongestMs(),
	}
}
