package api

import (
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file handles keep-lost-writes during the upgrade to the feature level that turns it on by default.

// spellResetForOldNodes replaces a reset of keep-lost-writes with "off", if the cluster may have nodes that know
// only that spelling of the default. It reports whether it has changed a value. In that case the command must
// require the master's revision, because "off" means something else once the level has risen.
func spellResetForOldNodes(st *raftfsm.State, values []*raftlogv1.OptionValue) bool {
	i := indexOfKeepLostWrites(values, raftfsm.KeepLostWritesDefault)
	if i < 0 || st.HasLostWritesDefault() {
		return false
	}
	values[i] = raftfsm.OptionValue(raftfsm.KeepLostWritesOption, raftfsm.KeepLostWritesOff)
	return true
}

// temporaryOffWarning warns if values turn keep-lost-writes off, but the cluster cannot store that choice yet.
func temporaryOffWarning(st *raftfsm.State, wanted raftfsm.Options, values []*raftlogv1.OptionValue) []string {
	turnsOff := wanted.KeepLostWrites == raftfsm.KeepLostWritesOff &&
		indexOfKeepLostWrites(values, raftfsm.KeepLostWritesOff) >= 0
	if !turnsOff || !st.StoredOptions(wanted).KeepsLostWrites() {
		return nil
	}
	return []string{"keep-lost-writes is off only until all nodes are upgraded, and is then on by default; " +
		"to keep it off, set it again after the upgrade"}
}

func indexOfKeepLostWrites(values []*raftlogv1.OptionValue, value string) int {
	return slices.IndexFunc(values, func(v *raftlogv1.OptionValue) bool {
		return v.GetName() == raftfsm.KeepLostWritesOption && raftfsm.OptionText(v) == value
	})
}
