package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// blockerRule describes how one code of [failover.Readiness] is reported. With the zero value, a
// blocker is a failover_blocked finding, and a warning is left to another check.
type blockerRule struct {
	// finding replaces the code failover_blocked, and format replaces the default message.
	finding, format string
	// checkedElsewhere is set if another check reports the condition, including its effect on health.
	checkedElsewhere bool
	// explained reports whether another finding explains the blocker, whose own finding is then
	// redundant. It may be nil.
	explained func(MasterView) bool
	// whileDown is set if the blocker is also reported while the master is down. Other blockers then
	// only affect the master_down finding.
	whileDown bool
	// transient is set if the blocker goes away without an operator's help.
	transient bool
	// aboutReplicas is set if the blocker explains why no replica could take over.
	aboutReplicas bool
	// warning is the finding code if the condition would not prevent a failover.
	warning string
}

// blockerRules translates the codes of blockers and readiness warnings to findings.
var blockerRules = map[string]blockerRule{
	failover.BlockHeld:             {checkedElsewhere: true},
	failover.BlockInProgress:       {checkedElsewhere: true},
	failover.BlockQuorumImpossible: {checkedElsewhere: true},
	failover.BlockNoLeader:         {checkedElsewhere: true},
	failover.BlockBrake:            {checkedElsewhere: true},

	failover.BlockFeatureLevel:  {explained: alwaysExplained},
	failover.BlockPaused:        {explained: alwaysExplained},
	failover.BlockRights:        {explained: alwaysExplained},
	failover.BlockReplicaDown:   {explained: alwaysExplained},
	failover.BlockVotersUnheard: {finding: "quorum_unheard", explained: MasterView.hasNoMajority},

	failover.BlockCooldown:         {transient: true, explained: MasterView.failsOverRepeatedly},
	failover.BlockBackoff:          {transient: true},
	failover.BlockWaiting:          {transient: true},
	failover.BlockVotesUnconfirmed: {transient: true},

	failover.BlockNoReplica:     {finding: "no_replica", whileDown: true},
	failover.BlockHistory:       {finding: "no_promotable", whileDown: true},
	failover.BlockNoGoodReplica: {finding: "no_promotable", whileDown: true, aboutReplicas: true},
	failover.BlockNoSyncReplica: {finding: "no_promotable", aboutReplicas: true},
	failover.BlockSyncing:       {finding: "replica_syncing", transient: true, aboutReplicas: true},
	failover.BlockReplication: {
		finding: "replication_down", format: "master %s has no up-to-date replica: %s", aboutReplicas: true,
		warning: "replica_link_down",
	},

	failover.BlockWritesRefused: {warning: "min_replicas_unmet"},
	failover.BlockWritesLimited: {warning: "min_replicas_at_risk"},
	failover.BlockFormerLogin:   {warning: "former_login"},
	failover.BlockCopiedAddress: {warning: "copied_address"},
	failover.BlockModuleMissing: {warning: "module_missing"},

	failover.BlockMinimumSuspended: {warning: "min_replicas_suspended"},
}

func alwaysExplained(MasterView) bool { return true }

func (w MasterView) hasNoMajority() bool { return !w.Ready.Quorum.MajorityOK }

// hasNoLeader reports whether this node evaluates the failover itself, and cannot reach a leader.
func (w MasterView) hasNoLeader() bool {
	return w.Ready != nil &&
		slices.ContainsFunc(w.Ready.Blockers, func(b failover.Blocker) bool { return b.Code == failover.BlockNoLeader })
}

func (w MasterView) failsOverRepeatedly() bool { return RepeatedFailovers(w.Master, w.Now) != nil }

// isTransient reports whether a blocker goes away without an operator's help.
func isTransient(b failover.Blocker) bool { return blockerRules[b.Code].transient }

// isAboutReplicas reports whether a blocker explains why no replica could take over.
func isAboutReplicas(b failover.Blocker) bool { return blockerRules[b.Code].aboutReplicas }

// reportBlocker reports a condition that would block a failover of the master. down is true if any
// node considers the master down.
func reportBlocker(rep *reporter, w MasterView, b failover.Blocker, down bool) {
	m, rule := w.Master, blockerRules[b.Code]
	switch {
	case rule.checkedElsewhere, down && !rule.whileDown:
	case b.Code == failover.BlockNoGoodReplica && allReplicasQuarantined(m):
		// The finding of the quarantine reports it.
	case b.Code == failover.BlockNoReplica:
		reportNoReplica(rep, w, rule.finding, b.Detail)
	case down:
		f := rep.add(rule.finding, "%s", b.Detail)
		f.Advice = "follow the advice of the master_down finding first, then check each replica"
		f.Unhealthy = false // master_down already makes the cluster unhealthy.
	default:
		code := cmp.Or(rule.finding, "failover_blocked")
		f := rep.withValue(majorityArg(w.State.Voters())).addVerbatim(raftfsm.Addr{}, code,
			cmp.Or(rule.format, "master %s is not ready for a failover: %s"), m.Name, b.Detail)
		f.Settling, f.Redundant = rule.transient, rule.explained != nil && rule.explained(w)
		adviseOnBlocker(f, rep, w, b)
	}
}

// reportNoReplica reports a master that has no replica, or only replicas that need a manual failover.
func reportNoReplica(rep *reporter, w MasterView, code, detail string) {
	switch m := w.Master; {
	case w.Ready.ManualChoice.IsZero():
		rep.addVerbatim(raftfsm.Addr{}, code, "master %s has no replica", m.Name)
	case m.Zone() == "":
		rep.add(code, "%s", detail).setAdvice(
			"assign a zone to the master with sentinelctl zone set", "sentinelctl zone list")
	default:
		rep.add(code, "%s", detail).setAdvice(
			"add a replica in the master's zone, unless every failover should be manual", "sentinelctl zone list")
	}
}

// adviseOnBlocker replaces the effect or the advice of f if the blocker calls for more specific ones.
func adviseOnBlocker(f *Finding, rep *reporter, w MasterView, b failover.Blocker) {
	switch m := w.Master; {
	case b.Code == failover.BlockMasterRole:
		f.setEffect(effectNoWrites, true)
		if !w.replicaWithReplacedData().IsZero() {
			adviseOnLostRestore(f, w)
		}
	case b.Code == failover.BlockCrossZone:
		adviseOnManualFailover(f, w, w.Ready.ManualChoice)
	case b.Code == failover.BlockUnverified && w.Ready.NeedsManualAppointment:
		f.setEffect(effectNoWrites, true)
		f.setAdvice("start the missing master. If it is permanently gone, promote " + m.Address.String() +
			", which loses the writes that it has not received: " + strings.Join(
			rep.expandCommands(m.Address, "{redis-cli} REPLICAOF NO ONE", configRewriteCommand), " && "))
	case f.Code == "no_promotable":
		if a := w.bestZeroPriorityReplica(); !a.IsZero() {
			adviseOnPriority(f, rep, w, a)
		}
	}
}

// reportReadinessWarning reports a fault that would not prevent a failover of the master.
func reportReadinessWarning(rep *reporter, w MasterView, b failover.Blocker) {
	switch m, code := w.Master, blockerRules[b.Code].warning; {
	case code == "":
		// Another check lists the fault in its own words.
	case b.Code == failover.BlockWritesRefused:
		// The leader resolves this by removing the lost replica from the fence, down to the operator's minimum.
		canLower := m.OwnMinimum(m.Address) == 0 ||
			m.Fence != nil && len(m.Fence.Replicas) > int(m.OwnMinimum(m.Address))
		rep.addVerbatim(m.Address, code, "master %s: %s", m.Name, b.Detail).
			Settling = m.Options.Fence && m.Pause == nil && canLower
	default:
		rep.add(code, "%s", b.Detail)
	}
}
