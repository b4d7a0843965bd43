// Package topology decides how to reconfigure the instances of a group once its master is known:
// which ones are repointed, demoted, quarantined or ignored.
package topology

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ConnectTimeout is how long a repointed instance has to connect to the master. After that it no
// longer counts toward parallel-syncs unless it is syncing, and may be repointed again.
const ConnectTimeout = 10 * time.Second

// Plan describes how the instances of a group differ from the committed topology, and what to do
// about it.
type Plan struct {
	Actions    []steps.Follow
	Following  []raftfsm.Addr // instances that replicate from the master
	Stale      []raftfsm.Addr // instances that must be read again before a decision
	Done       bool           // every replica that is up replicates from the master
	WaitReason string         // why no instance may be reconfigured now
	// Alternative is the step, such as a maintenance or a hold, for an instance that must not be
	// repointed. It is nil if there is none.
	Alternative steps.Step
}

// Reconcile plans the commands that make the instances of a group replicate from the committed
// master, within the limit of parallel-syncs. If the plan has a WaitReason, it has no actions. The
// plan depends only on the current situation and not on a particular failover, so it covers
// replicas after a failover, an old master that has returned, and an abandoned candidate.
func Reconcile(v observed.View) Plan {
	m := v.Master
	r := Plan{Done: true}
	master, fresh := v.Info(m.Address)
	switch {
	case m.Failover != nil && !m.Failover.Switched:
		return Plan{WaitReason: "a failover has not switched the master yet"}
	case IsSuspended(m):
		r.WaitReason = "the master is paused or held"
	case v.MasterInDoubt():
		r.WaitReason = "the master may be down"
	case master == nil:
		r.WaitReason = "this node has not received INFO from the master"
	case master.Role != raftfsm.RoleMaster:
		r.WaitReason = "the master does not report the master role"
	case master.Loading:
		r.WaitReason = "the master is loading its data"
	case lineage.FindRestartLoss(v).RunID != "":
		r.WaitReason = "the master restarted without data that other instances still have"
	}
	room := m.Options.ParallelSyncs
	var replicas []steps.Follow
	for _, in := range v.Replicas() {
		act, busy := r.planInstance(v, in, master)
		if busy && in.Addr != formerMaster(m) {
			room--
		}
		switch {
		case act == nil:
		case act.Demote, m.Sync.HasMember(in.Addr): // replies wait for a member
			r.Actions = append(r.Actions, *act)
		default:
			replicas = append(replicas, *act)
		}
	}
	if len(replicas) > 0 && lineage.MayStillExpireAllKeys(v) { // A repoint now might have to be taken back.
		r.Stale, replicas = append(r.Stale, m.Address), nil
	}
	r.Actions = append(r.Actions, replicas[:min(len(replicas), max(room, 0))]...)
	switch {
	case r.WaitReason != "":
		r.Actions, r.Alternative = nil, nil
	case len(r.Actions) == 0 && lineage.CameBackEmpty(v, master):
		r.WaitReason = "the master restarted without data that other instances still have"
	case len(r.Actions) > 0 && !fresh:
		r.Stale = append(r.Stale, m.Address)
		r.Actions = slices.DeleteFunc(r.Actions, func(f steps.Follow) bool { return !IsDemotionDue(v, f.Addr) })
	}
	return r
}

// IsDemotionDue reports whether the instance at a is a master that a failover has left behind, and its demotion
// needs no fresh readings. The step reads both masters again before it changes anything.
func IsDemotionDue(v observed.View, a raftfsm.Addr) bool {
	return lineage.IsOtherMaster(v, a) && lineage.LeftByFailover(v, a) && v.HasRecentInfo(a) &&
		v.HasRecentInfo(v.Master.Address)
}

// Demotes reports whether the plan demotes a second master. A demotion is urgent, because every
// write that such a master accepts is lost.
func (r Plan) Demotes() bool {
	return slices.ContainsFunc(r.Actions, func(f steps.Follow) bool { return f.Demote })
}

// planInstance adds the status of one instance to the plan. It returns the command for the
// instance, if any, and whether the instance currently occupies a parallel-syncs slot. If the
// instance calls for maintenance mode or a hold instead of a command, it sets r.Alternative.
func (r *Plan) planInstance(
	v observed.View,
	in raftfsm.Instance,
	master *detector.Info,
) (act *steps.Follow, busy bool) {
	i, fresh := v.Info(in.Addr)
	protectedByHold := v.Master.Hold != nil && i != nil && master != nil && !master.History().HasAllOf(i.History())
	if IgnoredForMaintenance(in, i) || protectedByHold {
		return nil, false
	}
	if i == nil {
		if v.Responds(in.Addr) {
			r.Done = false
			r.Stale = append(r.Stale, in.Addr)
		}
		return nil, false
	}
	if master == nil {
		r.Done = false
		return nil, false
	}
	if lineage.IsForeign(v, in, i) {
		if r.Alternative == nil {
			r.Alternative = beginForeignMaintenance(v, in)
		}
		return nil, false
	}
	if Follows(v, in.Addr, i, master) {
		r.Following = append(r.Following, in.Addr)
		return nil, false
	}
	if o, _ := v.Observe(in.Addr); o.CannotSave() {
		return nil, false
	}
	r.Done = false
	repointedLately, syncing := repointedRecently(v, in.Addr), i.SyncInProgress ||
		(i.Loading && i.Role == raftfsm.RoleReplica)
	if !fresh && !IsDemotionDue(v, in.Addr) || i.Loading { // its data cannot be compared before it is loaded
		r.Stale = append(r.Stale, in.Addr)
		return nil, repointedLately || syncing
	}
	reason, wrong := wrongMasterReason(v, in.Addr, i, master)
	switch {
	case repointedLately && !(wrong && i.Role == raftfsm.RoleMaster):
		return nil, true
	case !wrong:
		return nil, syncing || (i.MasterLinkDown >= 0 && i.MasterLinkDown < ConnectTimeout)
	case !mayRepoint(v, in, i) || v.Memory.Follow.InBackoff(in.Addr, v.Now):
		return nil, false
	}
	if step := releaseContestedReplica(v, in, i); step != nil {
		r.Alternative = step
		return nil, false
	}
	// it waits for its own quarantine, or for that of a more complete copy
	if dataToKeep(v, in, i, master) != nil {
		return nil, false
	}
	if needsHold(v, in, i, master) {
		r.Alternative = holdForEmpty(v, in.Addr, i)
		return nil, false
	}
	return &steps.Follow{Addr: in.Addr, Demote: i.Role == raftfsm.RoleMaster, Reason: reason}, false
}

// formerMaster returns the master that the last failover replaced, or the zero address. That
// instance does not count toward parallel-syncs. It may need a full resync but was not serving as a
// replica, so the replicas, which can continue from their offsets, do not wait for it.
func formerMaster(m *raftfsm.Master) raftfsm.Addr {
	f := m.LatestFailover()
	if f == nil || !f.Switched {
		return raftfsm.Addr{}
	}
	return f.From
}

// IsSuspended reports whether a pause or a hold forbids reconfiguring the instances. Two kinds of
// failover may still finish once they have switched: a manual failover during a pause, and a
// failover that began during the hold.
func IsSuspended(m *raftfsm.Master) bool {
	f := m.Failover
	ordered := f != nil && f.Switched && f.Kind != raftfsm.KindAutomatic
	return isSuspendedByHold(m) || m.Pause != nil && !ordered
}

func isSuspendedByHold(m *raftfsm.Master) bool { return m.Hold != nil && !switchedDespiteHold(m) }

// switchedDespiteHold reports whether the open failover began during the current hold and has
// switched the master.
func switchedDespiteHold(m *raftfsm.Master) bool {
	f := m.Failover
	return m.Hold != nil && f != nil && f.Switched && m.Hold.SinceMs <= f.BegunAtMs
}

// IgnoredForMaintenance reports whether an instance must not be reconfigured because it is in
// maintenance mode. An instance with the master role is never ignored, because writes to a second
// master are lost. Neither is an instance that has started as a replica of the unused address, because
// it waits for the cluster to assign its role.
func IgnoredForMaintenance(in raftfsm.Instance, i *detector.Info) bool {
	if in.Maintenance == nil || i == nil {
		return in.Maintenance != nil
	}
	awaitsRole := i.ReplicatesFromUnusedAddr() && i.MasterLinkDown < 0 && !in.Isolated()
	return i.Role != raftfsm.RoleMaster && !awaitsRole
}

// Follows reports whether an instance replicates directly from the master: its link is up and it
// has the master's history, under whatever name it knows the master. A replica of another replica
// does not count, because it would stall together with that replica. See also [mayUseProxy].
func Follows(v observed.View, a raftfsm.Addr, i, master *detector.Info) bool {
	connected := i.Role == raftfsm.RoleReplica && i.MasterLinkUp && !i.SyncInProgress
	return connected && i.History().SameHistory(master.History()) &&
		!lineage.FollowsReplica(v, i) && !listedElsewhere(v, a, master) && !mayUseProxy(v, a, i)
}

// mayUseProxy reports whether a replica is configured with the address of an announced proxy. In
// synchronous mode, any address but the master's counts for a promotable replica. Such a replica cannot
// join the in-sync set, because a proxy would hold the replication stream until the replica
// acknowledged it.
func mayUseProxy(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	return lineage.NamesProxy(v, i) ||
		v.Master.Sync != nil && v.Master.MayEverPromote(a, i.ReplicaPriority()) && !lineage.NamesMaster(v, i)
}

// listedElsewhere reports whether the instance at address a is missing from the master's list of
// replicas, but appears in another member's list. These lists identify the upstream of a replica
// that is configured with an unknown address, such as a host name.
func listedElsewhere(v observed.View, a raftfsm.Addr, master *detector.Info) bool {
	if _, listed := observed.ReplicaLine(master, a); listed {
		return false
	}
	return slices.ContainsFunc(v.Replicas(), func(in raftfsm.Instance) bool {
		i, _ := v.Info(in.Addr)
		if i == nil {
			return false
		}
		_, listed := observed.ReplicaLine(i, a)
		return listed
	})
}

// repointedRecently reports whether an instance was repointed within [ConnectTimeout].
func repointedRecently(v observed.View, a raftfsm.Addr) bool {
	at, ok := v.Memory.Follow.RepointedAt[a]
	return ok && v.Now.Sub(at) < ConnectTimeout
}

// wrongMasterReason reports whether, and why, an instance must be repointed: it has the master
// role, is connected to the wrong instance, or is trying to connect to the wrong instance. The
// caller has established that [Follows] is false.
//
// An instance that is configured with the committed master's address is still connecting, and needs
// no command. An unknown address may be another name of the master, so a broken link to it is given
// down-after to recover.
func wrongMasterReason(v observed.View, a raftfsm.Addr, i, master *detector.Info) (reason string, wrong bool) {
	m := v.Master
	at, err := i.MasterAddr()
	_, member := m.Instance(at)
	in, _ := m.Instance(a)
	justStarted := i.MasterLinkDown < 0 && i.Uptime < m.Options.DownAfter
	switch {
	case i.Role == raftfsm.RoleMaster:
		return "it reported that it was a master", true
	case i.Role != raftfsm.RoleReplica || err == nil && at == m.Address:
		return "", false
	case i.ReplicatesFromUnusedAddr():
		return fmt.Sprintf("it was trying to replicate from %s", at), true
	case i.MasterLinkUp && lineage.FollowsReplica(v, i):
		return fmt.Sprintf("it was replicating from %s, which is not the master", at), true
	case i.MasterLinkUp && i.History().SameHistory(master.History()) && listedElsewhere(v, a, master):
		return fmt.Sprintf("it was replicating from %s:%d, which is another replica", i.MasterHost, i.MasterPort), true
	case i.MasterLinkUp && i.History().SameHistory(master.History()) && lineage.NamesProxy(v, i):
		return fmt.Sprintf("it was replicating through the proxy at %s, which announce-proxy returns to "+
			"Sentinel clients; start it with the address from sentinelctl get-master-addr", at), true
	case i.MasterLinkUp && i.History().SameHistory(master.History()) && mayUseProxy(v, a, i):
		return fmt.Sprintf("it was replicating from %s:%d, but synchronous mode needs the master's own address",
			i.MasterHost, i.MasterPort), true
	case i.MasterLinkUp:
		return fmt.Sprintf("it was replicating from %s:%d, which has a different replication history", i.MasterHost,
			i.MasterPort), true
	case !member && lineage.ProcessReplaced(v, in, i) && (i.SyncInProgress || justStarted):
		return "", false // whose data it is loading is known only after the resync
	case m.Sync.HasMember(a) && lineage.NamesProxy(v, i): // the proxy holds its handshake until it acknowledges
		return fmt.Sprintf("it was trying to replicate through the proxy at %s", at), true
	case member || i.MasterLinkDown < 0 || i.MasterLinkDown >= m.Options.DownAfter:
		return fmt.Sprintf("it was trying to replicate from %s:%d", i.MasterHost, i.MasterPort), true
	}
	return "", false
}

// mayRepoint reports whether it is safe to repoint an instance: it is known to belong to this
// group, is not a duplicate address, and the master's address would not make it replicate from itself.
func mayRepoint(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	m := v.Master
	if _, isDuplicate := v.DuplicateOf(in.Addr); isDuplicate || in.Addr == m.Address {
		return false
	}
	if m.Address.IsLoopback() && !in.Addr.IsLoopback() {
		return false
	}
	known := !in.Unconfirmed || lineage.HasGroupHistory(v, i) || lineage.HasOldMasterHistory(v, i) ||
		lineage.ReplacedAsMaster(v, in.Addr)
	return !lineage.IsForeign(v, in, i) &&
		(lineage.BelongsToGroup(v, in, i) && known || lineage.NeverLinked(v, in, i) || lineage.IsUnassigned(v, i))
}

// NeedsRepoint reports whether, and why, the instance at address a must be repointed now. It uses
// the given INFO of the instance and of the master instead of those in the view.
//
// A false result does not mean that the instance replicates from the master. It is also false if
// the instance is exempt, is loading, or has data that must be protected first. If the master has
// restarted since the decision, a second master is not demoted, because it may have been promoted
// during the outage and must be evaluated again.
func NeedsRepoint(v observed.View, a raftfsm.Addr, i, master *detector.Info) (reason string, wrong bool) {
	in, member := v.Master.Instance(a)
	exempt := !member || in.Quarantine != nil || IgnoredForMaintenance(in, i)
	switch {
	case exempt || Follows(v, a, i, master) || !mayRepoint(v, in, i):
		return "", false
	case dataToKeep(v, in, i, master) != nil || needsHold(v, in, i, master):
		return "", false
	case i.Loading, i.Role == raftfsm.RoleMaster && master.Restarted(v.Memory.Master.Absence.RunID):
		return "", false
	}
	return wrongMasterReason(v, a, i, master)
}

// Action is the reconfiguration that one instance needs.
type Action struct {
	// Reason explains why the instance must be reconfigured. It is "" if no command is needed.
	Reason string
	// Quarantine is set if the instance must be quarantined. Otherwise it must replicate from the
	// committed master.
	Quarantine *raftfsm.Quarantine
}

// ActionFor decides whether to repoint or to quarantine the instance at address a, from its current
// INFO and the master's. The result is zero if no command may be sent. The step calls it
// immediately before it sends the command.
func ActionFor(v observed.View, a raftfsm.Addr, i, master *detector.Info) Action {
	v = v.WithInstanceUp(a) // It responds to INFO, even if it fails its probes.
	if reason := ReattachReason(v, a, i, master); reason != "" {
		return Action{Reason: reason}
	}
	if q := EvidenceToQuarantine(v, a, i, master); q != nil && !master.Restarted(v.Memory.Master.Absence.RunID) {
		return Action{Reason: q.Reason(), Quarantine: q}
	}
	reason, _ := NeedsRepoint(v, a, i, master)
	return Action{Reason: reason}
}

// HoldIfFresh returns a Hold with the given reason. The rivals are the instances whose roles or
// data contradict the state. If the INFO of a rival or of the master is stale, or predates the
// current master or leadership, it returns a Measure instead, because that INFO may describe an
// earlier situation. It does the same if the master was read much earlier than a rival.
func HoldIfFresh(v observed.View, rivals []raftfsm.Addr, reason string) steps.Step {
	var stale []raftfsm.Addr
	master, _ := v.Observe(v.Master.Address)
	late := false // the master may have died since the others were read
	for _, a := range rivals {
		o, _ := v.Observe(a)
		late = late || o.InfoAt.Sub(master.InfoAt) > v.ProbePeriod()/2
	}
	for _, a := range append(slices.Clip(rivals), v.Master.Address) {
		if _, fresh := v.Info(a); !fresh || !v.ReadUnderCurrentMaster(a) || late && a == v.Master.Address {
			stale = append(stale, a)
		}
	}
	if len(stale) > 0 {
		return steps.Measure{
			Instances: stale, Reason: "the instances report roles that differ from the cluster state",
			For: v.ProbePeriod(),
		}
	}
	return steps.Hold{Reason: reason}
}
