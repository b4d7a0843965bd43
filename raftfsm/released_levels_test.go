package raftfsm_test

import (
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// releasedLevelOf returns the level that the releases up to v0.16.0 wrote in the header of a command.
// Tests use it to write logs at old feature levels that have only what those releases could store.
func releasedLevelOf(c *raftlogv1.Command) uint32 {
	if level := raftfsm.LevelOf(c); level > raftfsm.MinLevel {
		return level
	}
	for level := uint32(14); level > raftfsm.BaseLevel; level-- {
		if usesFeatureOfLevel(c, level) || usesOptionOfLevel(c, level) {
			return level
		}
	}
	return raftfsm.BaseLevel
}

// usesFeatureOfLevel reports whether c is a command that the given level added, or has a field that it added.
func usesFeatureOfLevel(c *raftlogv1.Command, level uint32) bool {
	monitor, begin, correct := c.GetMonitor(), c.GetBeginFailover(), c.GetCorrect()
	evidence := c.GetQuarantine().GetEvidence()
	reports := func(has func(*raftlogv1.InstanceFacts) bool) bool {
		return slices.ContainsFunc(c.GetStateFacts().GetInstances(), has)
	}
	switch level {
	case 2:
		return c.GetConfigure() != nil || c.GetResolveHosts() != nil || correct != nil || c.GetDelivered() != nil ||
			monitor.GetEpoch() != 0 || len(monitor.GetReplicas()) > 0 || monitor.GetPausedUntilMs() != 0 ||
			c.GetResume().GetOverridden() != ""
	case 3:
		hasLag := func(x *raftlogv1.Candidate) bool { return x.BehindBytes != nil || x.BehindMs != nil }
		return c.GetMaintain() != nil || correct.GetEpoch() != 0 || begin.GetKind() == raftfsm.KindPlanned ||
			begin.GetMaxWaitMs() != 0 || slices.ContainsFunc(begin.GetCandidates(), hasLag)
	case 4:
		return c.GetDrainNode() != nil || c.GetRestore() != nil
	case 5:
		return c.GetSetUser() != nil || c.GetSet().GetKeepFormerLogin() || correct.GetTaken() ||
			correct.GetKind() == raftfsm.CorrectionSentinels ||
			reports(func(f *raftlogv1.InstanceFacts) bool { return f.GetKeptReplId() != "" })
	case 6:
		return begin.GetLostRunId() != ""
	case 7:
		return c.GetFence() != nil || correct.GetKept() != ""
	case 8:
		return c.GetSetProxy() != nil
	case 9:
		return c.GetAwait() != nil || monitor.GetUnverified() ||
			c.GetSettle().GetFound() != nil || c.GetSettle().GetPausedReason() != ""
	case 10:
		return strings.ContainsRune(monitor.GetName(), '\u200d')
	case 11:
		return c.GetMarkDrill() != nil
	case 12:
		lineage := c.GetQuarantine() != nil || c.GetEndQuarantine() != nil || c.GetGuess() != nil ||
			c.GetSwitchMaster().GetBranch() != nil || c.GetStateFacts().GetBranch() != nil ||
			begin != nil && begin.DroppedMs != nil
		typedReasons := c.GetHold().GetEmptyMaster() || begin.GetNoData() || begin.GetFirstReason() != "" ||
			correct.GetKeptFiles() != nil
		zones := c.GetSetZone() != nil || c.GetDrainZone() != nil || c.GetSuspendFailback() != nil ||
			c.GetRegisterNode().GetZone() != "" || c.GetMaintain().GetZone() != "" || begin.GetFailback() ||
			len(c.GetRestore().GetZones()) > 0 ||
			reports(func(f *raftlogv1.InstanceFacts) bool { return f != nil && f.ReportedZone != nil })
		return lineage || typedReasons || zones || c.GetSyncSet() != nil || begin.GetInSync() ||
			c.GetPrecondition() != nil
	case 13:
		return c.GetDetach() != nil || c.GetSetCompatibility() != nil || monitor.GetAddReplicas() ||
			c.GetSetRedisUsers() != nil || c.GetRevertedRedisUsers() != nil ||
			c.GetPause().GetRestoreInstance() != nil || c.GetResume().GetFinishRestore() != "" ||
			evidence.GetMayHaveExpired() || evidence.GetCause() == raftfsm.QuarantineRepaired ||
			evidence.GetCause() == raftfsm.QuarantineMoreData ||
			c.GetEndQuarantine().
				GetReason() ==
				raftfsm.EndKeysExpired || reports((*raftlogv1.InstanceFacts).GetSafeStart)
	case 14:
		return c.GetRegisterNode().GetRepair() != nil || evidence.GetCause() == raftfsm.QuarantineReplacedData ||
			c.GetSetRedisUsers().GetCommandRules() != nil || len(c.GetSetRedisUsers().GetReinstated()) > 0 ||
			len(c.GetRevertedRedisUsers().GetReinstated()) > 0 || correct != nil && correct.RevertedBytes != nil ||
			reports(func(f *raftlogv1.InstanceFacts) bool { return f != nil && f.ZeroPriority != nil })
	}
	return false
}

// optionLevels has the level that added each option or setting, unless every level has it.
var optionLevels = map[string]uint32{
	"failover-cooldown": 3, "failover-brake": 3, "remove-dead-nodes-after": 4,
	"crash-after-milliseconds": 6, "restart-guard": 6, "fence": 7, "keep-lost-writes": 7,
	"max-failover-loss-milliseconds": 9, "quarantine": 12, "sync-replication": 12, "announce-proxy": 12,
	"home-zone": 12, "failback-after-milliseconds": 12, "cross-zone-failover": 12,
	"replicate-users": 13, "config-rewrite": 14,
}

// usesOptionOfLevel reports whether c has an option or a setting that the given level added. Level 5
// added values that are not UTF-8.
func usesOptionOfLevel(c *raftlogv1.Command, level uint32) bool {
	values := slices.Concat(c.GetMonitor().GetOptions(), c.GetSet().GetOptions(), c.GetConfigure().GetSettings())
	return slices.ContainsFunc(values, func(v *raftlogv1.OptionValue) bool {
		return optionLevels[strings.ToLower(v.GetName())] == level || level == 5 && len(v.GetRaw()) > 0
	})
}
