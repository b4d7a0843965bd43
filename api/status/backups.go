package status

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api/message"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// backupStatuses returns the recorded backups of the cluster state and of the named masters. Without names, it
// includes all masters.
func backupStatuses(st *raftfsm.State, names []string) (out []*sentinelv1.BackupStatus) {
	for h := range st.BackupHistories() {
		if h.Master != "" && len(names) > 0 && !slices.Contains(names, h.Master) {
			continue
		}
		b := &sentinelv1.BackupStatus{
			Master: h.Master, LastSuccess: message.Timestamp(h.LastAtMs), Host: h.Host, Count: h.Count,
			LongestIntervalMs: h.LongestInterval().Milliseconds(),
		}
		if at, expected := h.OverdueAt(); expected {
			b.OverdueAt = timestamppb.New(at)
		}
		out = append(out, b)
	}
	return out
}
