package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// LevelOf returns the lowest feature level at which a command may be proposed. All releases that
// support that level apply the command identically, so a command is never given a higher level.
func LevelOf(c *raftlogv1.Command) uint32 {
	level, _ := featureOf(c)
	return level
}

// featureOf returns the level that a command needs, and a description of the feature that needs it,
// for error messages.
func featureOf(c *raftlogv1.Command) (level uint32, feature string) {
	if c.GetRegisterNode().GetRepair() != nil {
		return NodeRepairLevel, "recording the repair of a node"
	}
	reportsPriority := func(f *raftlogv1.InstanceFacts) bool { return f != nil && f.ZeroPriority != nil }
	if slices.ContainsFunc(c.GetStateFacts().GetInstances(), reportsPriority) {
		return ZeroPriorityLevel, "recording the priority of a replica"
	}
	if usesZones(c) {
		return ZonesLevel, "zones"
	}
	level, feature = featureOfOp(c)
	if c.GetPrecondition() != nil && level < PreconditionLevel {
		return PreconditionLevel, "a change with a precondition"
	}
	return level, feature
}

// usesZones reports whether a command is about zones, or has a field that is.
func usesZones(c *raftlogv1.Command) bool {
	reportsZone := func(f *raftlogv1.InstanceFacts) bool { return f != nil && f.ReportedZone != nil }
	return c.GetSetZone() != nil || c.GetDrainZone() != nil || c.GetSuspendFailback() != nil ||
		c.GetRegisterNode().GetZone() != "" || c.GetMaintain().GetZone() != "" || c.GetBeginFailover().GetFailback() ||
		len(c.GetRestore().GetZones()) > 0 || slices.ContainsFunc(c.GetStateFacts().GetInstances(), reportsZone)
}

// featureOfOp is like featureOf, but ignores repairs, priorities, zones and the command's precondition.
func featureOfOp(c *raftlogv1.Command) (level uint32, feature string) {
	switch op := c.GetOp().(type) {
	case *raftlogv1.Command_DrainNode:
		return drainLevel, "draining a node"
	case *raftlogv1.Command_Monitor:
		switch level, feature = levelOfOptions(op.Monitor.GetOptions()); {
		case op.Monitor.GetAddReplicas():
			return addReplicasLevel, "adding a replica to a master"
		case level > emojiNamesLevel:
			return level, feature
		case strings.ContainsRune(op.Monitor.GetName(), zeroWidthJoiner):
			return emojiNamesLevel, "a name that contains a multi-part emoji"
		case op.Monitor.GetUnverified():
			return UnverifiedLevel, "monitoring a master that has not been verified yet"
		case level > BaseLevel:
			return level, feature
		case op.Monitor.GetEpoch() != 0 || len(op.Monitor.GetReplicas()) > 0:
			return importedStateLevel, "monitoring with an epoch or with replicas"
		case op.Monitor.GetPausedUntilMs() != 0:
			return MonitorTimedPauseLevel, "monitoring with a timed pause"
		}
	case *raftlogv1.Command_Set:
		switch level, feature = levelOfOptions(op.Set.GetOptions()); {
		case level <= FormerCredentialsLevel && op.Set.GetKeepFormerLogin():
			return FormerCredentialsLevel, "setting credentials that Redis does not accept yet"
		case level > BaseLevel:
			return level, feature
		}
	case *raftlogv1.Command_SetUser:
		return usersLevel, "cluster-wide users"
	case *raftlogv1.Command_SetProxy:
		return proxiesLevel, "cluster-wide proxies"
	case *raftlogv1.Command_Restore:
		return restoreLevel, "restoring a backup"
	case *raftlogv1.Command_Maintain:
		return maintenanceLevel, "maintenance mode"
	case *raftlogv1.Command_Hold:
		if op.Hold.GetEmptyMaster() {
			return TypedReasonsLevel, "the cause of a hold"
		}
	case *raftlogv1.Command_BeginFailover:
		if op.BeginFailover.GetNoData() || op.BeginFailover.GetFirstReason() != "" {
			return TypedReasonsLevel, "the cause of a failover"
		}
		if op.BeginFailover.GetInSync() {
			return syncLevel, "synchronous mode"
		}
		if op.BeginFailover.DroppedMs != nil {
			return QuarantineLevel, "recording the writes that a failover drops"
		}
		if op.BeginFailover.GetLostRunId() != "" {
			return RestartGuardLevel, "the failover of a master that lost its data"
		}
		if op.BeginFailover.GetKind() == KindPlanned || op.BeginFailover.GetMaxWaitMs() != 0 ||
			hasCandidateLag(op.BeginFailover) {
			return SwitchoverLevel, "switchovers and recording the replication lag of candidates"
		}
	case *raftlogv1.Command_Pause:
		if op.Pause.GetRestoreInstance() != nil {
			return dataRestoreLevel, "restoring Redis data"
		}
	case *raftlogv1.Command_Resume:
		if op.Resume.GetFinishRestore() != "" {
			return dataRestoreLevel, "restoring Redis data"
		}
		if op.Resume.GetOverridden() != "" {
			return ResumeOverridesLevel, "recording the checks that a resume overrides"
		}
	case *raftlogv1.Command_Configure:
		switch {
		case containsOption(op.Configure.GetSettings(), settingNames[removeDeadNodesAfter]):
			return removeDeadNodesLevel, "the setting " + settingNames[removeDeadNodesAfter]
		case containsOption(op.Configure.GetSettings(), settingNames[failoverBrake]):
			return failoverBrakeLevel, "the setting " + settingNames[failoverBrake]
		}
		return clusterSettingsLevel, "cluster settings"
	case *raftlogv1.Command_ResolveHosts:
		return resolvedHostsLevel, "resolved host names"
	case *raftlogv1.Command_SwitchMaster:
		if op.SwitchMaster.GetBranch() != nil {
			return QuarantineLevel, "recording the replication history of a master"
		}
	case *raftlogv1.Command_Quarantine:
		q := op.Quarantine.GetEvidence()
		if q.GetCause() == QuarantineReplacedData {
			return ReplacedDataLevel, "the quarantine of data that a restore replaced"
		}
		if q.GetMayHaveExpired() || q.GetCause() == QuarantineRepaired || q.GetCause() == QuarantineMoreData {
			return DataEvidenceLevel, "this evidence for a quarantine"
		}
		return QuarantineLevel, "quarantine"
	case *raftlogv1.Command_EndQuarantine:
		if op.EndQuarantine.GetReason() == EndKeysExpired {
			return DataEvidenceLevel, "ending a quarantine whose keys have expired"
		}
		return QuarantineLevel, "quarantine"
	case *raftlogv1.Command_Guess:
		return QuarantineLevel, "quarantine"
	case *raftlogv1.Command_SetCompatibility:
		return SuitabilityLevel, "recording whether a replica is suitable for synchronous mode"
	case *raftlogv1.Command_SetRedisUsers:
		if op.SetRedisUsers.GetCommandRules() != nil || len(op.SetRedisUsers.GetReinstated()) > 0 {
			return UserHistoryLevel, "recording the history of Redis users"
		}
		return redisUsersLevel, "replicating Redis users"
	case *raftlogv1.Command_RevertedRedisUsers:
		if len(op.RevertedRedisUsers.GetReinstated()) > 0 {
			return UserHistoryLevel, "recording the history of Redis users"
		}
		return redisUsersLevel, "replicating Redis users"
	case *raftlogv1.Command_Detach:
		return DetachLevel, "recording a detached replica"
	case *raftlogv1.Command_StateFacts:
		if slices.ContainsFunc(op.StateFacts.GetInstances(), (*raftlogv1.InstanceFacts).GetSafeStart) {
			return SafeStartLevel, "recording how an instance started"
		}
		if op.StateFacts.GetBranch() != nil {
			return QuarantineLevel, "recording the replication history of a master"
		}
		if slices.ContainsFunc(op.StateFacts.GetInstances(), func(f *raftlogv1.InstanceFacts) bool {
			return f.GetKeptReplId() != ""
		}) {
			return AOFTrackingLevel, "tracking data that is loaded from an AOF"
		}
	case *raftlogv1.Command_Correct:
		switch {
		case op.Correct != nil && op.Correct.RevertedBytes != nil:
			return RevertedPromotionLevel, "recording a reverted promotion"
		case op.Correct.GetKeptFiles() != nil:
			return TypedReasonsLevel, "the list of files with lost writes"
		case op.Correct.GetKept() != "":
			return keepLostWritesLevel, "recording saved lost writes"
		case op.Correct.GetTaken():
			return takenReplicaLevel, "tracking replicas that another cluster reconfigures"
		case op.Correct.GetKind() == CorrectionSentinels:
			return SentinelsActiveLevel, "recording that Redis Sentinels are active again"
		}
		if op.Correct.GetEpoch() != 0 {
			return LossCorrectionLevel, "corrections of a past failover's loss"
		}
		return correctionsLevel, "recording corrections to instances"
	case *raftlogv1.Command_Settle:
		if op.Settle.GetFound() != nil || op.Settle.GetPausedReason() != "" {
			return UnverifiedLevel, "a master that was found at another address"
		}
	case *raftlogv1.Command_Fence:
		return FenceLevel, "fencing"
	case *raftlogv1.Command_SyncSet:
		return syncLevel, "synchronous mode"
	case *raftlogv1.Command_Await:
		return AwaitLevel, "delaying a failover to a lagging replica"
	case *raftlogv1.Command_MarkDrill:
		return drillLevel, "marking a failover as a drill"
	case *raftlogv1.Command_Delivered:
		return webhookCursorLevel, "tracking webhook delivery"
	}
	return BaseLevel, "the command"
}

// levelOfOptions returns the highest level that any of the option values needs, and a description
// of that feature.
func levelOfOptions(values []*raftlogv1.OptionValue) (level uint32, feature string) {
	level, feature = BaseLevel, "the command"
	for _, o := range optionTable {
		if o.Level > level && containsOption(values, o.Name) {
			level, feature = o.Level, "the option "+o.Name
		}
	}
	if level < binaryPasswordLevel && slices.ContainsFunc(values, isRaw) {
		return binaryPasswordLevel, "a password that is not UTF-8"
	}
	return level, feature
}

// isRaw reports whether the value is stored as bytes because it is not UTF-8.
func isRaw(v *raftlogv1.OptionValue) bool { return len(v.GetRaw()) > 0 }

// containsOption reports whether values includes the named option or setting, ignoring case.
func containsOption(values []*raftlogv1.OptionValue, name string) bool {
	return slices.ContainsFunc(values, func(v *raftlogv1.OptionValue) bool {
		return strings.EqualFold(v.GetName(), name)
	})
}

// hasCandidateLag reports whether the command records the replication lag of any candidate.
func hasCandidateLag(c *raftlogv1.BeginFailover) bool {
	return slices.ContainsFunc(c.GetCandidates(), func(x *raftlogv1.Candidate) bool {
		return x.BehindBytes != nil || x.BehindMs != nil
	})
}

// CheckLevel returns a [Refusal] if the command needs a higher feature level than the cluster has.
// Such a command must not be appended to the log. An older node would stop at an unknown command
// or, worse, ignore an unknown field and diverge from the other nodes.
func (s *State) CheckLevel(c *raftlogv1.Command) error {
	need, feature := featureOf(c)
	need = max(need, c.GetHeader().GetLevel())
	if need <= max(s.level, BaseLevel) {
		return nil
	}
	return Refusal{Code: LevelTooHigh, Detail: fmt.Sprintf(
		"feature level %d is needed for %s, but the cluster is at level %d: %s", need, feature, s.level,
		s.UpgradeAdvice(need))}
}

// UpgradeAdvice returns advice on how to bring the cluster to a feature level. It names the nodes
// that do not support the level.
func (s *State) UpgradeAdvice(level uint32) string {
	var old []string
	for n := range s.Nodes() {
		if n.MaxLevel < level {
			old = append(old, n.NodeID)
		}
	}
	switch {
	case len(old) > 0:
		return "upgrade " + strings.Join(old, ", ") + " first"
	case s.SupportedLevel() >= level:
		return "every node supports it, so try again in a second"
	}
	return "upgrade every node first"
}

// SupportedLevel returns the highest level that the cluster can be raised to, which is the lowest
// level that this build or any registered member supports. It returns 0 while a voter has not
// registered.
func (s *State) SupportedLevel() uint32 {
	level := uint32(Level)
	for _, v := range s.servers {
		n, registered := s.Node(v.ID)
		switch {
		case registered:
			level = min(level, n.MaxLevel)
		case v.Voter:
			return 0
		}
	}
	return level
}

// BelowMinLevel reports whether the cluster has not reached [MinLevel] yet. It then makes no
// failovers, and accepts no changes.
func (s *State) BelowMinLevel() bool { return s.level < MinLevel }
