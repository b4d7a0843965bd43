package fence

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ResyncInterval is the shortest time between two attempts to force a full resync in one group. By then the
// master lists the first replica as resyncing.
const ResyncInterval = 5 * time.Second

// RecordCompatibility returns the step that commits the changes in the instances' [raftfsm.Compatibility], or
// nil if there are none. It ignores a reading of any process other than the one that the state records.
func RecordCompatibility(v observed.View) steps.Step {
	if v.Master.Sync == nil || v.Predicted {
		return nil
	}
	var changed []steps.InstanceCompatibility
	for _, in := range v.Master.Instances {
		if o, _ := v.Observe(in.Addr); o.Info != nil && o.Info.RunID != in.RunID {
			continue
		}
		if now := lineage.CurrentCompatibility(v, in.Addr, nil); now != in.Compatibility {
			changed = append(changed, steps.InstanceCompatibility{Addr: in.Addr, Compatibility: now})
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return steps.SetCompatibility{Generation: v.Master.Generation, Instances: changed}
}

// isSuitable reports whether the replica at a has the writes that it acknowledges.
func isSuitable(v observed.View, a raftfsm.Addr) bool {
	return lineage.Unsuitability(v, a, nil).IsZero()
}

// replacesUnsuitable reports whether r makes the unsuitable replicas in the set unnecessary once it is a
// member: it is suitable, acknowledges, and may be promoted automatically.
func replacesUnsuitable(v observed.View, master *detector.Info, r raftfsm.SyncReplica) bool {
	return isSuitable(v, r.Addr) && !v.Master.NeedsManualFailover(r.Addr) && !stoppedAcknowledging(v, master, r)
}

// withoutNeedlessReplicas removes the unsuitable replicas from those that could join the set, if a suitable
// replica is among them or in the set.
func withoutNeedlessReplicas(v observed.View, master *detector.Info, all []raftfsm.SyncReplica) []raftfsm.SyncReplica {
	replaces := func(r raftfsm.SyncReplica) bool { return replacesUnsuitable(v, master, r) }
	if len(all) == 0 || !slices.ContainsFunc(slices.Concat(v.Master.Sync.Replicas, all), replaces) {
		return all
	}
	return slices.DeleteFunc(all, func(r raftfsm.SyncReplica) bool { return !isSuitable(v, r.Addr) })
}

// resyncRestartedReplica returns the step that forces a full resync of a replica whose previous process may have
// skipped writes, or nil. An upgraded replica would otherwise stay unsuitable, because it resyncs partially from
// its RDB file. The step waits while another full resync is running.
func resyncRestartedReplica(v observed.View, master *detector.Info) steps.Step {
	isResyncing := func(l detector.ReplicaLine) bool { return l.State != observed.Online }
	if slices.ContainsFunc(master.Replicas, isResyncing) {
		return nil
	}
	for _, in := range v.Master.Instances {
		if i, _ := v.Info(in.Addr); i != nil && MayForceResync(v, in.Addr, i) && repliesPromptly(v, in.Addr) {
			return steps.Resync{Instance: in.Addr}
		}
	}
	return nil
}

// MayForceResync reports whether the leader may force a full resync of the replica at a, whose INFO is i. The
// replica must be in sync with a master that is serving now, must be able to load the master's data, and must
// have no data of its own to keep. A leader does this once for each process.
func MayForceResync(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	m := v.Master
	in, _ := m.Instance(a)
	if in.Compatibility.Skipped != raftfsm.SkippedByEarlierProcess || in.Compatibility.RunID != i.RunID {
		return false
	}
	// The replica's link stays up until repl-timeout if the master's host fails, so it does not show that.
	master, fresh := v.Info(m.Address)
	if !fresh || !repliesPromptly(v, m.Address) || v.MasterInDoubt() {
		return false
	}
	undisturbed := !m.PausedOrHeld() && m.Failover == nil && in.Maintenance == nil && !in.Isolated() &&
		!v.Now.Before(v.Memory.Sync.ResyncAt)
	inSync := i.InSync() && i.ReplID == master.ReplID && lineage.NamesMaster(v, i)
	modulesChecked := in.Compatibility.ModulesKnown || v.MasterRecord().Compatibility.Modules == ""
	return undisturbed && inSync && modulesChecked && v.Memory.Sync.Resyncs[a].RunID != i.RunID &&
		lineage.Unsuitability(v, a, i).Code == raftfsm.UnsuitableRestarted && mayDiscardData(v, in, i)
}

// mayDiscardData reports whether [discard.Decide] allows a resync to replace the data of a replica that is in sync.
func mayDiscardData(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	e := lineage.EvidenceOf(v, in, i)
	if i.Writable { // Its offset does not show the writes of its own clients.
		e.Position = discard.Stray
	}
	return discard.Decide(e) != discard.None
}
