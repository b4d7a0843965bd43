package render

import (
	"cmp"
	"fmt"
	"slices"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxBackupRows limits the data backups that a status lists.
const maxBackupRows = 10

// AddBackups adds the last successful backups to the table of a status. The oldest data backups come first.
func AddBackups(t *Table, s *sentinelv1.GetStatusResponse) {
	const none = "none recorded"
	state, data := none, slices.Clone(s.GetBackups())
	if len(data) > 0 && data[0].GetMaster() == "" {
		state, data = lastBackup(data[0]), data[1:]
	}
	t.Add("state backup", state)
	if len(data) == 0 {
		t.Add("data backup", none)
		return
	}
	slices.SortStableFunc(data, func(a, b *sentinelv1.BackupStatus) int {
		return a.GetLastSuccess().AsTime().Compare(b.GetLastSuccess().AsTime())
	})
	for _, b := range data[:min(len(data), maxBackupRows)] {
		t.Add("data backup", b.GetMaster()+": "+lastBackup(b))
	}
	if more := len(data) - maxBackupRows; more > 0 {
		t.Add("data backup", fmt.Sprintf("%d more with newer backups; see -o json", more))
	}
	if without := int(s.GetMasters()) - len(data); without > 0 {
		t.Add("data backup", fmt.Sprintf("%s for %d of %d masters", none, without, s.GetMasters()))
	}
}

func lastBackup(b *sentinelv1.BackupStatus) string {
	return Time(b.GetLastSuccess()) + " on " + cmp.Or(b.GetHost(), "an unknown host")
}
