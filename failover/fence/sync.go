package fence

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// lockOutGrace is how long proxies have to adopt a new version of the in-sync set, before their
// barrier connections are closed.
const lockOutGrace = time.Second

// DropLostReplicas returns the step that removes the replicas which have lost their data from the
// in-sync set of a restarted master, or nil if there are none. Once no member is left, the restart
// is handled as without synchronous mode.
func DropLostReplicas(v observed.View) steps.Step {
	if !mayChangeSet(v) || !lineage.SyncMasterRestarted(v) || !v.State.MayDropReplicas(v.Master) {
		return nil
	}
	set := v.Master.Sync
	kept := slices.DeleteFunc(slices.Clone(set.Replicas), func(r raftfsm.SyncReplica) bool { return isLost(v, r) })
	return changeSet(v, set.MasterRunID, kept)
}

// AllMembersLostData reports whether the master has restarted, and its in-sync set has only members
// that are lost: see [isLost]. It is false for a set without members.
func AllMembersLostData(v observed.View) bool {
	members := v.Master.Sync.Members()
	return lineage.SyncMasterRestarted(v) && len(members) > 0 &&
		!slices.ContainsFunc(members, func(r raftfsm.SyncReplica) bool { return !isLost(v, r) })
}

// isLost reports whether a restarted master gains nothing by waiting for a replica in its set. A replica
// that has exited would be dropped as soon as it started. It is still awaited if the master came back with
// less data, because its disk may then have the best copy.
func isLost(v observed.View, r raftfsm.SyncReplica) bool {
	return hasLostData(v, r) || hasExited(v, r) && lineage.SyncMasterReloadedItsData(v)
}

// hasExited reports whether a replica in the set has refused the connections of a majority of the voters.
// A vote from before the replica joined may be about an earlier process.
func hasExited(v observed.View, r raftfsm.SyncReplica) bool {
	refused := 0
	for _, vote := range v.Master.VotesAgainst(r.Addr) {
		if vote.Cause == raftfsm.CauseRefused && vote.Index > v.Master.Sync.Version && v.State.IsVoter(vote.Node) {
			refused++
		}
	}
	return 2*refused > v.State.Voters() && !v.Responds(r.Addr)
}

// MaintainSyncSet returns the next step that brings the in-sync set in line with the replicas of a
// serving master, or nil if there is none. Removals come first, because clients are waiting.
func MaintainSyncSet(v observed.View) steps.Step {
	m := v.Master
	master, _ := v.Info(m.Address)
	if !mayChangeSet(v) || master == nil || master.Role != raftfsm.RoleMaster || master.Loading ||
		!v.ReadUnderCurrentMaster(m.Address) || !v.State.MayDropReplicas(m) {
		return nil
	}
	if master.RunID != m.Sync.MasterRunID {
		return acceptProcess(v, master)
	}
	if step := changeSet(v, master.RunID, keptReplicas(v, master)); step != nil {
		return step
	}
	if step := resyncRestartedReplica(v, master); step != nil {
		return step
	}
	if step := changeSet(v, master.RunID, slices.Concat(m.Sync.Replicas, newReplicas(v, master))); step != nil {
		return step
	}
	return admitJoining(v)
}

// mayChangeSet reports whether the group has an in-sync set that the leader may change now.
func mayChangeSet(v observed.View) bool {
	m := v.Master
	switching := m.Failover != nil && !m.Failover.Switched
	return m.Sync != nil && !switching && !v.Now.Before(v.Memory.Sync.RetryAt)
}

// changeSet returns the step that commits the given set, or nil if that is the current one.
func changeSet(v observed.View, masterRunID string, replicas []raftfsm.SyncReplica) steps.Step {
	set := v.Master.Sync
	if masterRunID == set.MasterRunID && slices.Equal(replicas, set.Replicas) {
		return nil
	}
	return steps.ChangeSyncSet{Base: set, MasterRunID: masterRunID, Replicas: replicas}
}

// acceptProcess returns the step that lets proxies release the replies of a new master process. It
// returns nil while another instance may have data that this process lost. The only members that
// stay are those which have continued with the new process by a partial resync.
func acceptProcess(v observed.View, master *detector.Info) steps.Step {
	if loss := lineage.FindRestartLoss(v); loss.RunID != "" || len(loss.Stale) > 0 {
		return nil
	}
	var continued []raftfsm.SyncReplica
	for _, r := range v.Master.Sync.Members() {
		if i, _ := v.Info(r.Addr); i != nil && i.ReplID == master.ReplID && lineage.KeepsSyncedData(v, r, i) {
			r.ReplID = i.ReplID
			continued = append(continued, r)
		}
	}
	return changeSet(v, master.RunID, continued)
}

// keptReplicas returns the replicas that stay in the set, with their current replication IDs. In
// strict mode, stalled members stay until another member acknowledges. Removing them would release
// no reply, and they are the only replicas that are known to have every acknowledged write.
// In strict mode and during a switch, members that cross-zone-failover manual excludes stay until the
// master's zone has a member. Unsuitable replicas stay until a suitable one is a member.
func keptReplicas(v observed.View, master *detector.Info) []raftfsm.SyncReplica {
	usable := slices.DeleteFunc(slices.Clone(v.Master.Sync.Replicas), func(r raftfsm.SyncReplica) bool {
		return hasLostData(v, r) || isUnpromotable(v, r.Addr) || isAmbiguous(master, r.Listed)
	})
	keepStalled := v.Master.Options.SyncReplication == raftfsm.SyncStrict &&
		!slices.ContainsFunc(usable, func(r raftfsm.SyncReplica) bool {
			return !r.Joining && !stoppedAcknowledging(v, master, r)
		})
	keepRemote := (v.Master.Options.SyncReplication == raftfsm.SyncStrict || v.Master.Failover != nil) &&
		!slices.ContainsFunc(usable, func(r raftfsm.SyncReplica) bool {
			return !r.Joining && !v.Master.NeedsManualFailover(r.Addr) && !stoppedAcknowledging(v, master, r)
		})
	keepUnsuitable := !slices.ContainsFunc(usable, func(r raftfsm.SyncReplica) bool {
		return !r.Joining && replacesUnsuitable(v, master, r)
	})
	var kept []raftfsm.SyncReplica
	for _, r := range usable {
		if v.Master.NeedsManualFailover(r.Addr) && !keepRemote || !keepUnsuitable && !isSuitable(v, r.Addr) {
			continue
		}
		if stoppedAcknowledging(v, master, r) && !(keepStalled && mayResumeAsMember(v, master, r)) {
			continue
		}
		if i, _ := v.Info(r.Addr); i != nil && i.RunID == r.RunID && i.ReplID == master.ReplID {
			r.ReplID = i.ReplID
		}
		kept = append(kept, r)
	}
	return kept
}

// mayResumeAsMember reports whether r is a member that could acknowledge again without rejoining.
// It cannot if it has exited, or has reconnected from another address. A member that needs a full resync
// keeps its data until it begins to load the master's, which [hasLostData] notices.
func mayResumeAsMember(v observed.View, master *detector.Info, r raftfsm.SyncReplica) bool {
	if r.Joining {
		return false
	}
	in, _ := v.Master.Instance(r.Addr)
	if line, listed := listing(v, master, in); listed {
		return line.Addr == r.Listed || line.State != observed.Online
	}
	o, _ := v.Observe(r.Addr)
	return o.CurrentCause() != raftfsm.CauseRefused
}

// hasLostData reports whether a replica in the set has restarted or resynced. An INFO that may be
// older than the set proves nothing.
func hasLostData(v observed.View, r raftfsm.SyncReplica) bool {
	o, _ := v.Observe(r.Addr)
	return o.Info != nil && !o.InfoAt.Before(v.Memory.Sync.Since) && !lineage.KeepsSyncedData(v, r, o.Info)
}

// isUnpromotable reports whether a replica is quarantined or may never be promoted.
func isUnpromotable(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	return v.Master.Quarantined(a) || !v.Master.MayEverPromote(a, i.ReplicaPriority())
}

// isAmbiguous reports whether several connections acknowledge under one listed address, as they can
// behind NAT. If the member's connection closed, proxies would take another one for it.
func isAmbiguous(master *detector.Info, listed raftfsm.Addr) bool {
	connections := 0
	for _, l := range master.Replicas {
		if l.Addr == listed && l.State == observed.Online && l.Lag <= normalLag {
			connections++
		}
	}
	return connections > 1
}

// stoppedAcknowledging reports whether the master's replies would wait too long for a replica. A
// replica that the master does not list gets time to connect, unless this node has lost its
// connection to it too, or considers it down.
func stoppedAcknowledging(v observed.View, master *detector.Info, r raftfsm.SyncReplica) bool {
	o, probed := v.Observe(r.Addr)
	line, listed := observed.ReplicaLine(master, r.Listed)
	crashed := !listed && probed && (!o.Connected || o.Down)
	resyncing := listed && line.State != observed.Online
	return crashed || resyncing || isBehind(v, r.Addr)
}

// newReplicas returns the promotable replicas that are in sync and not in the set yet.
func newReplicas(v observed.View, master *detector.Info) []raftfsm.SyncReplica {
	var out []raftfsm.SyncReplica
	for _, in := range v.Replicas() {
		_, inSet := v.Master.Sync.Replica(in.Addr)
		i, _ := v.Info(in.Addr)
		line, listed := listing(v, master, in)
		if inSet || !listed || !repliesPromptly(v, in.Addr) || !isCountable(v, master, in, normalLag) {
			continue
		}
		if v.Master.NeedsManualFailover(in.Addr) {
			continue
		}
		direct := topology.Follows(v, in.Addr, i, master) && lineage.NamesMaster(v, i)
		if direct && keepsUp(v, in.Addr, i.RunID) && !isUnpromotable(v, in.Addr) && !isAmbiguous(master, line.Addr) {
			out = append(out, raftfsm.SyncReplica{
				Addr: in.Addr, Listed: line.Addr, RunID: i.RunID, ReplID: i.ReplID, Joining: true,
			})
		}
	}
	return withoutNeedlessReplicas(v, master, out)
}

// admitJoining returns the step that makes the joining replicas members, or nil if none responds.
func admitJoining(v observed.View) steps.Step {
	set, mem := v.Master.Sync, v.Memory.Sync
	step := steps.Admit{Set: set, LockOut: v.Now.Sub(mem.Since) >= lockOutGrace}
	for _, r := range set.Replicas {
		if r.Joining && repliesPromptly(v, r.Addr) {
			step.Replicas = append(step.Replicas, r)
		}
	}
	if len(step.Replicas) == 0 || v.Now.Before(mem.AdmitAt) || !repliesPromptly(v, v.Master.Address) {
		return nil
	}
	return step
}

// repliesPromptly reports whether this node is connected to an instance, has read it since its last
// outage, and is not waiting for an overdue reply.
func repliesPromptly(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return v.Responds(a) && o.Connected && o.ReadSinceOutage() && o.UnresponsiveFor(v.Now) < maxReadingGap
}
