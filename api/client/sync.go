package client

import sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"

// Sync holds the state that a proxy needs to serve a master in synchronous mode. It must not be
// modified.
type Sync struct {
	// Set is the in-sync set.
	Set *sentinelv1.SyncSet
	// Strict is true if no reply may be released while the set has no member.
	Strict bool
	// RenameCommand maps the standard name of a command to its name on the instances.
	RenameCommand map[string]string
}

// syncOf returns nil if the master is not in synchronous mode.
func syncOf(m *sentinelv1.Master) *Sync {
	if m.GetSyncSet() == nil {
		return nil
	}
	options := m.GetOptions()
	return &Sync{
		Set: m.GetSyncSet(), Strict: options.GetSyncReplication() == "strict",
		RenameCommand: options.GetRenameCommand(),
	}
}
