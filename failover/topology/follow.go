// Package topology says who is to follow whom, once it is decided who the master is.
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

// ConnectTimeout is for how long an instance that was told to follow is given to connect, before it ceases to count as one of
// the parallel syncs and may be told again.
const ConnectTimeout = 10 * time.Second

// Plan is how the instances of a group stand to the committed master.
type Plan struct {
	Actions     []steps.Follow
	Following   []raftfsm.Addr // link up, and the master's history
	Stale       []raftfsm.Addr // to be read again before anything is decided about them
	Done        bool           // every replica that is up follows
	WaitReason  string         // why nothing is done though something differs
	Alternative steps.Step     // a maintenance or a hold, for an instance that must not be told to follow; nil for none
}

// Reconcile says what makes the instances of a group follow the committed master. It belongs to no failover and looks only at
// how things are: replicas after a failover, an old master that returned, a candidate that was abandoned.
func Reconcile(v observed.View) Plan {
	m := v.Master
	r := Plan{Done: true}
	master, fresh := v.Info(m.Address)
	switch {
	case m.Failover != nil && !m.Failover.Switched:
		return Plan{WaitReason: "a failover has not switched the master yet"}
	case IsSuspended(m):
		r.WaitReason = "the master is paused or held"
	case len(m.VotesAgainst(m.Address)) > 0:
		r.WaitReason = "the master has a down vote"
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
		case act.Demote:
			r.Actions = append(r.Actions, *act)
		default:
			replicas = append(replicas, *act)
		}
	}
	r.Actions = append(r.Actions, replicas[:min(len(replicas), max(room, 0))]...)
	switch {
	case r.WaitReason != "":
		r.Actions, r.Alternative = nil, nil
	case len(r.Actions) == 0 && lineage.CameBackEmpty(v, master):
		r.WaitReason = "the master restarted without data that other instances still have"
	case len(r.Actions) > 0 && !fresh:
		r.Stale = append(r.Stale, m.Address)
		r.Actions = nil
	}
	return r
}

// Demotes reports whether somebody beside the master takes writes, which are lost the longer that lasts.
func (r Plan) Demotes() bool {
	return slices.ContainsFunc(r.Actions, func(f steps.Follow) bool { return f.Demote })
}

// planInstance judges one instance: what to do about it, and whether it counts as one that syncs at this moment.
func (r *Plan) planInstance(v observed.View, in raftfsm.Instance, master *detector.Info) (act *steps.Follow, busy bool) {
	i, fresh := v.Info(in.Addr)
	if IgnoredForMaintenance(in, i) || v.Master.Hold != nil && i != nil && master != nil && !master.History().HasAllOf(i.History()) {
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
	r.Done = false
	repointedLately, syncing := repointedRecently(v, in.Addr), i.SyncInProgress || (i.Loading && i.Role == raftfsm.RoleReplica)
	if !fresh || i.Loading { // its data cannot be compared before it is loaded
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
	if hasUnprotectedData(v, in, i, master) { // it waits for its quarantine, or for that of a more complete copy
		return nil, false
	}
	if needsHold(v, in, i, master) {
		r.Alternative = holdForEmpty(v, in.Addr, i)
		return nil, false
	}
	return &steps.Follow{Addr: in.Addr, Demote: i.Role == raftfsm.RoleMaster, Reason: reason}, false
}

// formerMaster returns the master that the last failover replaced. It may have to copy everything, and serves nobody meanwhile
// that was served before: the others, which go on from where they are, do not wait for it.
func formerMaster(m *raftfsm.Master) raftfsm.Addr {
	f := m.Failover
	if f == nil && len(m.History) > 0 {
		f = m.History[len(m.History)-1]
	}
	if f == nil || !f.Switched {
		return raftfsm.Addr{}
	}
	return f.From
}

// IsSuspended reports whether the instances of a group are left alone: it is held, or paused, and not in the midst of a failover that went on all the
// same: one that an operator ordered in a pause, or one of a master that died while the group was held.
func IsSuspended(m *raftfsm.Master) bool {
	f := m.Failover
	ordered := f != nil && f.Switched && f.Kind != raftfsm.KindAutomatic
	return m.Hold != nil && !switchedDespiteHold(m) || m.Pause != nil && !ordered
}

// switchedDespiteHold reports whether the open failover has switched although the group was held before it.
func switchedDespiteHold(m *raftfsm.Master) bool {
	f := m.Failover
	return m.Hold != nil && f != nil && f.Switched && m.Hold.SinceMs <= f.BegunAtMs
}

// IgnoredForMaintenance reports whether an instance is in maintenance and nothing is to be done about it. One that says it is a master is
// not left alone: a second master takes writes that are lost, whoever is at work on it.
func IgnoredForMaintenance(in raftfsm.Instance, i *detector.Info) bool {
	return in.Maintenance != nil && (i == nil || i.Role != raftfsm.RoleMaster)
}

// Follows reports whether an instance is a replica of the master: its link is up and its history is the master's, however the address is spelled. An address that another member
// has is no spelling of the master's: such a replica hangs on a replica and would stand still with it.
func Follows(v observed.View, a raftfsm.Addr, i, master *detector.Info) bool {
	return i.Role == raftfsm.RoleReplica && i.MasterLinkUp && !i.SyncInProgress && i.History().SameHistory(master.History()) &&
		!lineage.FollowsReplica(v, i) && !listedElsewhere(v, a, master)
}

// listedElsewhere reports whether another member than the committed master lists an instance as its replica. An address that is no member's, such as a
// host name, does not say whom it follows.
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

// repointedRecently reports whether an instance was told to follow within [ConnectTimeout].
func repointedRecently(v observed.View, a raftfsm.Addr) bool {
	at, ok := v.Memory.Follow.RepointedAt[a]
	return ok && v.Now.Sub(at) < ConnectTimeout
}

// wrongMasterReason says why an instance must be told whom to follow: it says that it is a master, its data is of another history,
// or its link is down and it looks elsewhere. One that looks at the committed master is left alone: it is on its way. An
// address that nobody of the group has may be another spelling of the master's, and its link be down for a moment only:
// that is given down-after.
func wrongMasterReason(v observed.View, a raftfsm.Addr, i, master *detector.Info) (reason string, wrong bool) {
	m := v.Master
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	_, member := m.Instance(at)
	in, _ := m.Instance(a)
	switch {
	case i.Role == raftfsm.RoleMaster:
		return "it reported that it was a master", true
	case i.Role != raftfsm.RoleReplica || err == nil && at == m.Address:
		return "", false
	case IsIsolated(i):
		return fmt.Sprintf("it was trying to replicate from %s", at), true
	case i.MasterLinkUp && lineage.FollowsReplica(v, i):
		return fmt.Sprintf("it was replicating from %s, which is not the master", at), true
	case i.MasterLinkUp && i.History().SameHistory(master.History()) && listedElsewhere(v, a, master):
		return fmt.Sprintf("it was replicating from %s:%d, which is another replica", i.MasterHost, i.MasterPort), true
	case i.MasterLinkUp:
		return fmt.Sprintf("it was replicating from %s:%d, which has a different replication history", i.MasterHost, i.MasterPort), true
	case !member && lineage.ProcessReplaced(v, in, i) && (i.SyncInProgress || i.MasterLinkDown < 0 && i.Uptime < m.Options.DownAfter):
		return "", false // whose data it copies is known once it has it
	case member || i.MasterLinkDown < 0 || i.MasterLinkDown >= m.Options.DownAfter:
		return fmt.Sprintf("it was trying to replicate from %s:%d", i.MasterHost, i.MasterPort), true
	}
	return "", false
}

// mayRepoint reports whether an instance may be repointed: it is known to be of this group, and the master's address does not lead
// it to itself.
func mayRepoint(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	m := v.Master
	if in.Addr == m.Address || in.RunID != "" && in.RunID == v.MasterRecord().RunID || i.RunID != "" && i.RunID == v.MasterRecord().RunID {
		return false
	}
	if m.Address.IsLoopback() && !in.Addr.IsLoopback() {
		return false
	}
	known := !in.Unconfirmed || lineage.HasGroupHistory(v, i) || lineage.HasOldMasterHistory(v, i) || lineage.ReplacedAsMaster(v, in.Addr)
	return !lineage.IsForeign(v, in, i) && (lineage.BelongsToGroup(v, in, i) && known || lineage.NeverLinked(v, in, i))
}

// NeedsRepoint reports whether the instance a must be told to follow the committed master by what both say of themselves at this
// moment, and why. The instances of the view are not looked at again. Where the master is another process than the one that this was decided by,
// it was away, and who is a master beside it must be judged anew.
func NeedsRepoint(v observed.View, a raftfsm.Addr, i, master *detector.Info) (reason string, wrong bool) {
	in, member := v.Master.Instance(a)
	switch {
	case !member || in.Quarantine != nil || IgnoredForMaintenance(in, i) || Follows(v, a, i, master) || !mayRepoint(v, in, i):
		return "", false
	case hasUnprotectedData(v, in, i, master) || needsHold(v, in, i, master):
		return "", false
	case i.Loading, i.Role == raftfsm.RoleMaster && master.Restarted(v.Memory.Master.Absence.RunID):
		return "", false
	}
	return wrongMasterReason(v, a, i, master)
}

// Action is what one instance must be told.
type Action struct {
	// Reason is why it must be told anything; "" if it need not be.
	Reason string
	// Quarantine is set if it must be quarantined. Otherwise it is to follow the committed master.
	Quarantine *raftfsm.Quarantine
}

// ActionFor decides what the instance a must be told, by what it and the master report at this moment. The executor asks right before it sends the command.
func ActionFor(v observed.View, a raftfsm.Addr, i, master *detector.Info) Action {
	if q := EvidenceToQuarantine(v, a, i, master); q != nil && !master.Restarted(v.Memory.Master.Absence.RunID) {
		return Action{Reason: q.Reason(), Quarantine: q}
	}
	reason, _ := NeedsRepoint(v, a, i, master)
	return Action{Reason: reason}
}

// HoldIfFresh holds a group because of what its instances say of themselves, once all of that was read just now, and since the committed master
// is this one, as far as this leadership knows. What was read before was said of another.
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
		return steps.Measure{Instances: stale, Reason: "the instances report roles that differ from the cluster state", For: v.ProbePeriod()}
	}
	return steps.Hold{Reason: reason}
}
