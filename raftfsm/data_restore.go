package raftfsm

import "slices"

// DataRestore identifies the data of a finished restore by replication IDs. The zero value means that the
// group has had no restore.
type DataRestore struct {
	// LoadedReplID is the ID under which an instance loaded the file, and PromotedReplID is the ID that it took as
	// the new master.
	LoadedReplID, PromotedReplID string
	// ReplacedReplID is the last history in the lineage from before the restore. The restore's own branch cannot mark
	// that place, because the new master may fail before the branch is recorded.
	ReplacedReplID string
}

// Began reports whether the replication history with the given ID began with the restored data.
func (r DataRestore) Began(replID string) bool {
	return replID != "" && (replID == r.LoadedReplID || replID == r.PromotedReplID)
}

// IsPausedForRestore reports whether the group has the pause of a data restore.
func (m *Master) IsPausedForRestore() bool {
	return m.Pause != nil && !m.Pause.RestoreInstance.IsZero()
}

// isRestoring reports whether the group is paused for the data restore with the given reason, in
// which the instance at a loads the RDB file.
func (m *Master) isRestoring(a Addr, reason string) bool {
	return m.IsPausedForRestore() && m.Pause.RestoreInstance == a && m.Pause.Reason == reason
}

// recordDataRestore records that the master has the restored data, and that all replicas have the replaced data.
func (d *draft) recordDataRestore(m *Master) {
	master := m.InstanceRef(m.Address)
	m.LastRestore = DataRestore{LoadedReplID: master.ReplID2, PromotedReplID: master.ReplID}
	for _, b := range m.Lineage {
		if !m.LastRestore.Began(b.ReplID) {
			m.LastRestore.ReplacedReplID = b.ReplID
		}
	}
	for _, in := range m.Replicas() {
		in.PredatesRestore = true
		d.putInstance(m, in)
	}
}

// expirePredatesRestore clears [Instance.PredatesRestore] on the master, and on the replicas that have its
// replication ID. A master that has restarted as a replica may have the ID of an old file, which proves nothing.
func (m *Master) expirePredatesRestore() {
	master := m.InstanceRef(m.Address)
	for i, in := range m.Instances {
		resynced := master.Role == RoleMaster && in.ReplID != "" && in.ReplID == master.ReplID
		if in.PredatesRestore && (resynced || in.Addr == m.Address) {
			m.Instances = slices.Clone(m.Instances)
			m.Instances[i].PredatesRestore = false
		}
	}
}
