package failover

import (
	"cmp"
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Blocker is a condition that prevents a failover or a switchover. Warnings use the same type.
type Blocker struct {
	// Code is one of the Block constants. Alerts and metrics depend on this closed set.
	Code   string
	Detail string
}

// The codes of blockers and warnings.
const (
	BlockPaused           = "paused"            // an operator has paused the group
	BlockHeld             = "held"              // the instances contradict the state
	BlockInProgress       = "in_progress"       // a failover has not switched yet
	BlockFeatureLevel     = "feature_level"     // the cluster's feature level is too low
	BlockNoReplica        = "no_replica"        // the group has no replica
	BlockNoGoodReplica    = "no_good_replica"   // no replica can be promoted
	BlockNoSyncReplica    = "no_sync_replica"   // no member of the in-sync set can be promoted
	BlockCrossZone        = "cross_zone"        // only an operator may promote a replica
	BlockSyncing          = "syncing"           // a replica is eligible after its resync
	BlockHistory          = "lineage"           // all replicas have another history
	BlockReplication      = "replication"       // a replica is disconnected or lagging
	BlockRights           = "rights"            // sentineld is missing ACL permissions
	BlockFormerLogin      = "former_login"      // an instance rejects the new credentials
	BlockWritesRefused    = "writes_refused"    // the master has too few in-sync replicas
	BlockWritesLimited    = "writes_limited"    // the master may have too few of them
	BlockMinimumSuspended = "minimum_suspended" // the fence has lowered min-replicas-to-write to 0
	BlockReplicaDown      = "replica_down"      // this node considers a replica down
	BlockCopiedAddress    = "copied_address"    // a replica announces another's address
	BlockModuleMissing    = "module_missing"    // a replica is missing a module
	BlockSlowMember       = "slow_member"       // a member of the in-sync set delays replies
	BlockQuorumImpossible = "quorum_impossible" // there are fewer voters than the quorum
	BlockVotersUnheard    = "voters_unheard"    // too few voters are reachable
	BlockNotProbed        = "not_probed"        // too few voters reach the master
	BlockNoLeader         = "no_leader"         // this node cannot reach a leader
	BlockCooldown         = "cooldown"          // failover-cooldown applies
	BlockBackoff          = "backoff"           // a failover was aborted recently
	BlockWaiting          = "waiting"           // another instance may have more data
	BlockVotesUnconfirmed = "votes_unconfirmed" // the down votes predate this leadership
	BlockBrake            = "brake"             // this node distrusts its own probes
	BlockMasterDown       = "master_down"       // the master does not respond
	BlockMasterUnseen     = "master_unseen"     // the master has no fresh INFO
	BlockMasterRole       = "master_role"       // the master reports another role
	BlockMasterLoading    = "master_loading"    // the master is loading its data
	BlockUnverified       = "unverified"        // the master has not been found yet
	BlockMasterBusy       = "master_busy"       // the master is running Redis's FAILOVER
)

// Preflight checks whether a switchover can begin now. It returns the selection of the replica, and
// the blockers, which are empty if it can. If to is not zero, only that replica may be chosen.
func Preflight(v observed.View, to raftfsm.Addr) (candidates.Selection, []Blocker) {
	sel := candidates.SelectPlanned(v, to)
	return sel, switchoverBlockers(v, sel, to)
}

// PreflightForced is [Preflight] for a switchover with [Order.Force].
func PreflightForced(v observed.View, to raftfsm.Addr) (candidates.Selection, []Blocker) {
	sel := candidates.SelectPlannedForced(v, to)
	return sel, switchoverBlockers(v, sel, to)
}

// PreflightHarmless is [Preflight] for a switchover with [Order.RefuseHarm].
func PreflightHarmless(v observed.View, to raftfsm.Addr) (candidates.Selection, []Blocker) {
	sel := candidates.SelectHarmless(v, to)
	return sel, switchoverBlockers(v, sel, to)
}

// switchoverBlockers returns the blockers of a switchover with the given selection.
func switchoverBlockers(v observed.View, sel candidates.Selection, to raftfsm.Addr) []Blocker {
	blockers := commonBlockers(v)
	if b, blocked := masterBlocker(v); blocked {
		blockers = append(blockers, b)
	}
	return append(blockers, noCandidateBlockers(v, sel, to)...)
}

// commonBlockers returns the blockers that apply to both failovers and switchovers: a feature level
// that is too low, a hold, and an open failover that has not switched the master yet.
func commonBlockers(v observed.View) []Blocker {
	var out []Blocker
	if err := v.State.RequireLevel(raftfsm.MinLevel); err != nil {
		out = append(out, Blocker{BlockFeatureLevel, err.Error()})
	}
	m := v.Master
	if m.Hold != nil {
		out = append(out, Blocker{BlockHeld, "the master is held: " + m.Hold.Reason})
	}
	if f := m.Failover; f != nil && !f.Switched {
		what := fmt.Sprintf("a failover to %s is in progress (epoch %d)", f.To, f.Epoch)
		if v.Memory.Attempts.LastError != "" {
			what += "; the last attempt failed: " + v.Memory.Attempts.LastError
		}
		out = append(out, Blocker{BlockInProgress, what})
	}
	return out
}

// masterBlocker returns the blocker, if any, that the master's own condition causes for a
// switchover. The master must be up, have a fresh INFO with the master role, and be neither loading
// nor running a FAILOVER command.
func masterBlocker(v observed.View) (Blocker, bool) {
	m := v.Master
	o, seen := v.Observe(m.Address)
	age := v.Now.Sub(o.InfoAt)
	switch {
	case m.IsODown():
		return Blocker{BlockMasterDown, fmt.Sprintf("master %s is objectively down", m.Address)}, true
	case seen && o.Down:
		return Blocker{
			BlockMasterDown, fmt.Sprintf("master %s does not respond to this node: %s", m.Address, o.DownReason()),
		}, true
	case o.AuthRejected:
		return Blocker{BlockMasterDown, fmt.Sprintf("master %s %s", m.Address, o.RejectionReason())}, true
	case !seen || o.Info == nil || o.LastReply.IsZero():
		return Blocker{BlockMasterUnseen, fmt.Sprintf("this node has not received INFO from master %s yet", m.Address)},
			true
	case age > v.MaxInfoAge():
		return Blocker{BlockMasterUnseen, fmt.Sprintf("the last INFO from master %s is %d ms old; the limit is %d ms",
			m.Address, age.Milliseconds(), v.MaxInfoAge().Milliseconds())}, true
	case o.Info.Role != raftfsm.RoleMaster:
		return Blocker{
			BlockMasterRole,
			fmt.Sprintf("%s reports that it is a %s, not a master", m.Address, raftfsm.RoleName(o.Info.Role)),
		}, true
	case o.Info.Loading || o.Info.AsyncLoading:
		return Blocker{BlockMasterLoading, fmt.Sprintf("master %s is loading its data", m.Address)}, true
	case lineage.SyncMasterRestarted(v):
		return Blocker{
			BlockMasterDown,
			fmt.Sprintf("master %s was restarted, so it may be missing acknowledged writes", m.Address),
		}, true
	case o.Info.AwaitsFailover():
		return Blocker{
			BlockMasterBusy, fmt.Sprintf("master %s is running a FAILOVER command that sentineld did not send: %s",
				m.Address, o.Info.FailoverState),
		}, true
	}
	return Blocker{}, false
}

// noCandidateBlockers returns one blocker that explains why a selection has no replica to promote,
// or nil if it has one. A temporary obstacle, such as a resync, determines the code if
// there is one.
func noCandidateBlockers(v observed.View, sel candidates.Selection, to raftfsm.Addr) []Blocker {
	_, member := v.Master.Instance(to)
	switch {
	case sel.OK:
		return nil
	case len(sel.Candidates) == 0:
		return []Blocker{{BlockNoReplica, "the master has no replica"}}
	case !to.IsZero() && (!member || to == v.Master.Address):
		return []Blocker{{BlockNoGoodReplica, fmt.Sprintf("%s is not a replica of %s", to, v.Master.Name)}}
	}
	code := BlockHistory
	var why []string
	for _, c := range sel.Candidates {
		switch {
		case c.Rejection == candidates.RejectSyncing || c.Rejection == candidates.RejectLoading:
			code = BlockSyncing
		case c.Rejection != candidates.RejectHistory && code != BlockSyncing:
			code = BlockNoGoodReplica
		}
		if to.IsZero() || c.Addr == to {
			why = append(why, c.Addr.String()+": "+c.Detail)
		}
	}
	advice := cmp.Or(noMemberAdvice(v, sel), harmAdvice(v, sel))
	return []Blocker{{code, "no replica can be promoted: " + text.JoinFirstFew(why, "; ") + advice}}
}

// harmAdvice returns the sentence that ends a refusal if a replica was rejected because its promotion
// would harm clients. Otherwise it returns "".
func harmAdvice(v observed.View, sel candidates.Selection) string {
	for _, c := range sel.Candidates {
		if c.Rejection == candidates.RejectHarmful {
			return ". Fix the replica. To promote it anyway, run: sentinelctl switchover " +
				text.Args(v.Master.Name, "--to", c.Addr.String())
		}
	}
	return ""
}

// noMemberAdvice returns the sentences that end a refusal if a replica was rejected because it could
// keep no member of its in-sync set. Otherwise it returns "".
func noMemberAdvice(v observed.View, sel candidates.Selection) string {
	for _, c := range sel.Candidates {
		if c.Rejection == candidates.RejectNoMember {
			return ". Without a member, clients get no replies. " + candidates.CrossZoneAdvice +
				". To accept that replies can stop, run: sentinelctl switchover " +
				text.Args(v.Master.Name, "--to", c.Addr.String(), "--force")
		}
	}
	return ""
}
