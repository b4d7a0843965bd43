package failover

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Blocker is one thing that stands in the way of a failover or a switchover.
type Blocker struct {
	// Code is one of the constants below: a closed set, which alarms and gauges go by.
	Code   string
	Detail string
}

// What can stand in the way.
const (
	BlockPaused           = "paused"            // by an operator
	BlockHeld             = "held"              // the instances contradict the state
	BlockInProgress       = "in_progress"       // a failover is before its switch
	BlockFeatureLevel     = "feature_level"     // not every node knows what is needed
	BlockNoReplica        = "no_replica"        // the group has none
	BlockNoGoodReplica    = "no_good_replica"   // it has some, and none can be promoted
	BlockSaving           = "saving"            // the same, and one of them could be once it has saved its data
	BlockSyncing          = "syncing"           // the same, and one of them could be once it has the master's data
	BlockHistory          = "lineage"           // the same, because all hold data of another history
	BlockReplication      = "replication"       // a replica has got nothing of the master for a while
	BlockRights           = "rights"            // our user may not do there what a failover needs
	BlockFormerLogin      = "former_login"      // an instance does not accept the login that was set
	BlockWritesRefused    = "writes_refused"    // the master needs more replicas in sync than it has
	BlockWritesLimited    = "writes_limited"    // the same, if it needs all that it had
	BlockReplicaDown      = "replica_down"      // this node holds it down
	BlockCopiedAddress    = "copied_address"    // a replica announces the address of another instance
	BlockModuleMissing    = "module_missing"    // a replica has not loaded one of the master's modules
	BlockQuorumImpossible = "quorum_impossible" // there are fewer voters than the quorum
	BlockVotersUnheard    = "voters_unheard"    // too few of them are heard
	BlockNotProbed        = "not_probed"        // enough are heard, and too few of them get answers from the master
	BlockNoLeader         = "no_leader"         // this node hears none
	BlockCooldown         = "cooldown"          // failovers have followed each other
	BlockBackoff          = "backoff"           // one was given up lately
	BlockWaiting          = "waiting"           // for an instance that may have more than the best that answers
	BlockVotesUnconfirmed = "votes_unconfirmed" // the master is down by votes from before this leadership
	BlockBrake            = "brake"             // this node doubts itself
	BlockMasterDown       = "master_down"       // it gives no answer, to this node or to the quorum
	BlockMasterUnseen     = "master_unseen"     // this node has not read it, or not lately
	BlockMasterRole       = "master_role"       // it says that it is no master
	BlockMasterLoading    = "master_loading"    // it loads its data
	BlockUnverified       = "unverified"        // its master was not found yet
	BlockMasterBusy       = "master_busy"       // it moves by a command of its own
)

// noFailover is what a master that moves by no command of its own shows; "" before Redis 6.2.
const noFailover = "no-failover"

// switchoverLevel is the feature level that a switchover's failover needs.
const switchoverLevel = 3

// Preflight says which replica a switchover would promote, why each other one would not be, and what stands in the way of
// it at this moment; nothing where it can begin. Where to is not zero, only that one may be chosen.
func Preflight(v observed.View, to raftfsm.Addr) (candidates.Selection, []Blocker) {
	sel := candidates.SelectWith(v, to, candidates.CheckPlanned)
	blockers := commonBlockers(v)
	if v.State.FeatureLevel() < switchoverLevel {
		blockers = append(blockers, Blocker{BlockFeatureLevel, fmt.Sprintf(
			"a switchover needs feature level %d, but the cluster is at level %d: %s",
			switchoverLevel, v.State.FeatureLevel(), v.State.ToReach(switchoverLevel))})
	}
	if b, blocked := masterBlocker(v); blocked {
		blockers = append(blockers, b)
	}
	return sel, append(blockers, noCandidateBlockers(v, sel, to)...)
}

// commonBlockers returns the blockers that both kinds have in common.
func commonBlockers(v observed.View) []Blocker {
	var out []Blocker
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

// masterBlocker returns why nobody can switch over from the master without loss.
func masterBlocker(v observed.View) (Blocker, bool) {
	m := v.Master
	o, seen := v.Observe(m.Address)
	age := v.Now.Sub(o.InfoAt)
	switch {
	case m.IsODown():
		return Blocker{BlockMasterDown, fmt.Sprintf("master %s is objectively down", m.Address)}, true
	case seen && o.Down:
		return Blocker{BlockMasterDown, fmt.Sprintf("master %s does not respond to this node: %s", m.Address, o.Why())}, true
	case o.AuthRejected:
		return Blocker{BlockMasterDown, fmt.Sprintf("master %s %s", m.Address, o.Rejects())}, true
	case !seen || o.Info == nil || o.LastReply.IsZero():
		return Blocker{BlockMasterUnseen, fmt.Sprintf("this node has not received INFO from master %s yet", m.Address)}, true
	case age > v.MaxInfoAge():
		return Blocker{BlockMasterUnseen, fmt.Sprintf("the last INFO from master %s is %d ms old; the limit is %d ms",
			m.Address, age.Milliseconds(), v.MaxInfoAge().Milliseconds())}, true
	case o.Info.Role != raftfsm.RoleMaster:
		return Blocker{BlockMasterRole, fmt.Sprintf("%s reports that it is a %s, not a master", m.Address, raftfsm.RoleWord(o.Info.Role))}, true
	case o.Info.Loading || o.Info.AsyncLoading:
		return Blocker{BlockMasterLoading, fmt.Sprintf("master %s is loading its data", m.Address)}, true
	case o.Info.FailoverState != "" && o.Info.FailoverState != noFailover:
		return Blocker{BlockMasterBusy, fmt.Sprintf("master %s is running a FAILOVER command that sentineld did not send: %s", m.Address, o.Info.FailoverState)}, true
	}
	return Blocker{}, false
}

// noCandidateBlockers says why a selection has no best.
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
		case c.Rejection == candidates.RejectSaving:
			code = BlockSaving
		case code == BlockSaving:
		case c.Rejection == candidates.RejectSyncing || c.Rejection == candidates.RejectLoading:
			code = BlockSyncing
		case c.Rejection != candidates.RejectHistory && code != BlockSyncing:
			code = BlockNoGoodReplica
		}
		if to.IsZero() || c.Addr == to {
			why = append(why, c.Addr.String()+": "+c.Detail)
		}
	}
	return []Blocker{{code, "no replica can be promoted: " + text.Few(why, "; ")}}
}
