package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

const (
	// Level is the feature level of this build: the highest command level that it can apply.
	Level = 15
	// MinLevel is the feature level of the previous release, and the lowest at which this build manages
	// masters. Below it, the nodes serve lookups and raise the level, but change nothing else.
	MinLevel = 14
	// BaseLevel is the level of a newly founded cluster. Every release supports it.
	BaseLevel = 1
)

// closedDefaultsLevel is the level from which new proxies and new names of commands are protected. The
// state records the older ones; see legacy.go.
const closedDefaultsLevel = 15

// lostWritesLevel is the level from which keep-lost-writes is on by default, and the state records the evidence
// that limits the writes that a resync discards.
const lostWritesLevel = 15

// safeRestartSetupLevel is the level from which the state records [Instance.SafeRestartSetup].
const safeRestartSetupLevel = 15

// linksLevel is the level from which the state records [Instance.Disconnected].
const linksLevel = 15

// cautiousReasonsLevel is the level from which the event of a quarantine claims only what its evidence shows.
const cautiousReasonsLevel = 15

// lastInSyncLevel is the level from which the state records [Failover.LastInSyncAtMs].
const lastInSyncLevel = 15

// adoptUnknownLevel lets an operator end a hold by adopting a master that is not an instance of the group yet.
const adoptUnknownLevel = 15

// routineRecordsLevel is the level from which the state records each [BackupHistory] and [Rotation].
const routineRecordsLevel = 15

// RepairEraLevel is the level from which a repair can give the cluster a new [Cluster.PublicID].
const RepairEraLevel = 15

// LevelOf returns the lowest feature level at which a command may be proposed.
func LevelOf(c *raftlogv1.Command) uint32 {
	if c.GetRegisterNode().GetRepair().GetEra() != "" {
		return RepairEraLevel
	}
	switch c.GetOp().(type) {
	case *raftlogv1.Command_Mark, *raftlogv1.Command_FoundCluster, *raftlogv1.Command_RegisterNode,
		*raftlogv1.Command_SetFeatureLevel:
		// A cluster needs these commands to reach MinLevel.
		return BaseLevel
	case *raftlogv1.Command_Report, *raftlogv1.Command_ExpireReports:
		// Lookups and proxies need the down votes to avoid instances that are down.
		return BaseLevel
	case *raftlogv1.Command_RecordSafeRestart:
		return safeRestartSetupLevel
	case *raftlogv1.Command_RecordBackup, *raftlogv1.Command_DismissBackup, *raftlogv1.Command_RecordRotation:
		return routineRecordsLevel
	}
	if len(c.GetStateFacts().GetLinks()) > 0 {
		return linksLevel
	}
	if c.GetQuarantine().GetEvidence().GetCause() == QuarantineUnsavedWrites ||
		slices.ContainsFunc(c.GetSet().GetOptions(), resetsKeepLostWrites) {
		return lostWritesLevel
	}
	return MinLevel
}

// BelowMinLevel reports whether the cluster has not reached [MinLevel] yet.
func (s *State) BelowMinLevel() bool { return s.level < MinLevel }

// CheckLevel returns a [Refusal] if the command needs a higher feature level than the cluster has.
// Such a command must not be appended to the log. An older node would stop at an unknown command
// or, worse, ignore an unknown field and diverge from the other nodes.
func (s *State) CheckLevel(c *raftlogv1.Command) error {
	return s.RequireLevel(max(LevelOf(c), c.GetHeader().GetLevel()))
}

// RequireLevel returns a [Refusal] if the cluster is below the given feature level.
func (s *State) RequireLevel(level uint32) error {
	if level <= max(s.level, BaseLevel) {
		return nil
	}
	return Refusal{Code: LevelTooHigh, Detail: fmt.Sprintf(
		"feature level %d is needed, but the cluster is at level %d: %s", level, s.level, s.upgradeAdvice(level))}
}

// upgradeAdvice returns advice on how to bring the cluster to a feature level.
func (s *State) upgradeAdvice(level uint32) string {
	switch old := s.NodesBelow(level); {
	case len(old) > 0:
		return "upgrade or remove " + strings.Join(old, ", ") + " first"
	case s.SupportedLevel() >= level:
		return "every node supports it, so try again in a second"
	}
	return "upgrade every node first"
}

// NodesBelow returns the names of the registered members that do not support a feature level.
func (s *State) NodesBelow(level uint32) []string {
	var names []string
	for n := range s.Nodes() {
		if n.MaxLevel < level {
			names = append(names, n.NodeID)
		}
	}
	return names
}

// UnregisteredVoters returns the Raft IDs of the voters that have not registered yet.
func (s *State) UnregisteredVoters() []string {
	var ids []string
	for _, v := range s.servers {
		if _, registered := s.Node(v.ID); v.Voter && !registered {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// SupportedLevel returns the highest level that the cluster can be raised to, which is the lowest
// level that this build or any registered member supports. It returns 0 while a voter has not
// registered.
func (s *State) SupportedLevel() uint32 {
	if len(s.UnregisteredVoters()) > 0 {
		return 0
	}
	level := uint32(Level)
	for n := range s.Nodes() {
		level = min(level, n.MaxLevel)
	}
	return level
}
