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

const (
	// linkCheckInterval is how often a fenced master is read, to notice unresponsive replicas.
	linkCheckInterval = time.Second
	// normalLag is the lag of an in-sync replica, which sends an acknowledgement once a second.
	normalLag = time.Second
	// reapplyInterval is how often the settings are sent to the master again. INFO only reveals an
	// outside change if it sets one of them to 0.
	reapplyInterval = time.Minute
	// disconnectWindow is how soon after this node the master loses its connection to a replica, if
	// both connections broke for the same reason.
	disconnectWindow = 200 * time.Millisecond
)

// Slack is the longest time that a master accepts writes beyond its min-replicas-max-lag. Redis
// compares whole seconds, and only once a second.
const Slack = 2100 * time.Millisecond

// MaxLag returns the min-replicas-max-lag for a fenced master, between 4 and 10 s. If down-after
// allows it, the master rejects writes before a replica replaces it. The lower limit leaves time to
// notice an unresponsive replica first.
func MaxLag(o raftfsm.Options) time.Duration {
	return min(max(o.DownAfter.Truncate(time.Second)-Slack.Truncate(time.Second), 4*time.Second), 10*time.Second)
}

// unresponsiveLag returns the lag above which a replica counts as unresponsive. The next reading
// must confirm the lag, because a master that was busy has not processed any acknowledgements.
func unresponsiveLag(o raftfsm.Options) time.Duration { return MaxLag(o) - 2*time.Second }

// hasLaggingReplica reports whether the master reports more than [unresponsiveLag] for a replica
// that its writes depend on.
func hasLaggingReplica(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && v.Master.Fence != nil &&
		slices.ContainsFunc(master.Replicas, func(l detector.ReplicaLine) bool {
			return v.Master.Fence.Includes(l.Addr) && l.Lag > unresponsiveLag(v.Master.Options)
		})
}

// Remember returns the fence's part of the leader's memory, updated from the view. It tracks when a
// replica that the master's writes depend on disconnected, reconnected or began to lag.
func Remember(v observed.View) observed.Fence {
	mem := v.Memory.Fence
	if v.MasterChanged() {
		mem.HasOwnLimits = nil
	}
	mem.PromotedRunID = rememberPromotion(v)
	if cut := hasDisconnectedReplica(v); cut != mem.Disconnected {
		mem.Disconnected, mem.ConnChangedAt = cut, v.Now
	}
	mem.LagSince = observed.TrueSince(hasLaggingReplica(v), mem.LagSince, v.Now)
	return mem
}

// LimitWrites returns the next step that brings the min-replicas settings of the instances in line
// with the option fence. It returns nil if they already are, and also if they cannot be changed
// now: while a failover has not switched yet, or while the master is in doubt, because the replicas may
// be on the other side of a partition.
func LimitWrites(v observed.View) steps.Step {
	m := v.Master
	if m.Failover != nil && !m.Failover.Switched || v.MasterInDoubt() {
		return nil
	}
	if !m.Options.Fence {
		return liftFence(v)
	}
	if unread := respondingInstances(v, func(a raftfsm.Addr) bool {
		return !hasRecordedLimits(v, a) && !lineage.IsOtherMaster(v, a)
	}); len(unread) > 0 {
		return steps.ReadLimits{Instances: unread}
	}
	master, _ := v.Info(m.Address)
	serving := master != nil && master.Role == raftfsm.RoleMaster && !master.Loading
	if !serving || v.Now.Before(v.Memory.Fence.RetryAt[m.Address]) || lineage.FindRestartLoss(v).RunID != "" {
		return nil
	}
	if step := limitMaster(v, master); step != nil {
		return step
	}
	if others := respondingInstances(v, func(a raftfsm.Addr) bool {
		i, _ := v.Info(a) // a master that awaits demotion must not accept writes again
		isReplica := a != m.Address && i != nil && i.Role == raftfsm.RoleReplica
		return isReplica && !v.Memory.Fence.HasOwnLimits[a] && hasRecordedLimits(v, a)
	}); len(others) > 0 {
		return steps.PutBackLimits{Instances: others}
	}
	return nil
}

// limitMaster returns the step that updates the master's min-replicas settings, or nil if they are
// up to date. Unchanged settings are sent again every [reapplyInterval]. The master's original
// min-replicas-to-write is the minimum, except from its promotion until any replica is in sync. The
// fence excludes no replica until one that can be promoted is in sync.
func limitMaster(v observed.View, master *detector.Info) steps.Step {
	m := v.Master
	step := steps.LimitWrites{
		Fence: m.Fence, Limits: raftfsm.WriteLimits{MaxLag: uint32(MaxLag(m.Options) / time.Second)},
	}
	counted := requiredReplicas(v, master)
	switch {
	case m.Fence != nil || len(counted) > 0:
		step.Fence = &raftfsm.Fence{Replicas: counted}
	case m.Epoch == 0 || MinimumSuspended(v):
		return nil
	}
	if step.Fence != nil || v.Memory.Fence.PromotedRunID != master.RunID {
		step.Limits.ToWrite = max(uint32(len(counted)), m.OwnMinimum(m.Address))
		step.SaveOriginal = needsMinimumSaved(v, master)
	}
	set := v.Memory.Fence.Applied
	o, _ := v.Observe(m.Address)
	undone := step.Limits.ToWrite > 0 && !master.LimitsWrites && o.InfoAt.After(set.At) ||
		v.Now.Sub(set.At) >= reapplyInterval
	if step.Fence.Equal(m.Fence) && set.RunID == master.RunID && set.WriteLimits == step.Limits && !undone {
		return nil
	}
	return step
}

// hasRecordedLimits reports whether the state has the original min-replicas settings of an
// instance.
func hasRecordedLimits(v observed.View, a raftfsm.Addr) bool {
	_, known := v.Master.OriginalLimits(a)
	return known
}

// liftFence returns the next step that removes the fence and restores the original settings of the
// instances, or nil if nothing is left to do. An instance that does not respond is handled when it
// is back.
func liftFence(v observed.View) steps.Step {
	if v.Master.Fence != nil {
		return steps.LiftFence{}
	}
	if changed := respondingInstances(v, func(a raftfsm.Addr) bool {
		return hasRecordedLimits(v, a)
	}); len(changed) > 0 {
		return steps.PutBackLimits{Instances: changed}
	}
	return nil
}

// respondingInstances returns the instances that respond, are not waiting for a retry, and satisfy
// the predicate.
func respondingInstances(v observed.View, holds func(raftfsm.Addr) bool) []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		if v.Responds(in.Addr) && !v.Now.Before(v.Memory.Fence.RetryAt[in.Addr]) && holds(in.Addr) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// requiredReplicas returns the replicas that the master's writes must depend on. It returns none if
// none of them could be promoted. Lost replicas are removed before new ones are added. No replica
// is removed while at least half of the voters consider the master down, because the replica may be
// on their side of a partition.
func requiredReplicas(v observed.View, master *detector.Info) []raftfsm.Addr {
	m := v.Master
	var kept, added []raftfsm.Addr
	for _, in := range m.Replicas() {
		switch {
		case !m.Fence.Includes(in.Addr) && isCountable(v, master, in, normalLag):
			added = append(added, in.Addr)
		case m.Fence.Includes(in.Addr) &&
			(isCountable(v, master, in, unresponsiveLag(m.Options)) ||
				v.Now.Sub(v.Memory.Fence.LagSince) < linkCheckInterval/2 &&
					isCountable(v, master, in, MaxLag(m.Options))):
			kept = append(kept, in.Addr)
		}
	}
	all := slices.Concat(kept, added)
	if !slices.ContainsFunc(all, func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return o.Info.Role == raftfsm.RoleReplica && m.MayEverPromote(a, o.Info.Priority)
	}) {
		kept, all = nil, nil
	}
	switch {
	case m.Fence == nil || len(kept) == len(m.Fence.Replicas):
		slices.SortFunc(all, raftfsm.Addr.Compare)
		return all
	case !v.State.MayDropReplicas(m):
		return m.Fence.Replicas
	}
	return kept
}

// isCountable reports whether a replica is in sync with the master, and is not in maintenance mode.
func isCountable(v observed.View, master *detector.Info, in raftfsm.Instance, lag time.Duration) bool {
	o, _ := v.Observe(in.Addr)
	return in.Maintenance == nil && v.Master.IsMember(in.Addr) && o.Info != nil && isInSync(v, master, in, lag)
}

// isInSync reports whether a replica is online at the master, with at most the given lag. If the
// master may list the replica under another address, the lag is unknown, and the replica only has to
// be up and replicating from the master.
func isInSync(v observed.View, master *detector.Info, in raftfsm.Instance, lag time.Duration) bool {
	line, listed := listing(v, master, in)
	// the master lists it under another address
	if !listed && slices.ContainsFunc(v.Master.Conflicts, func(c raftfsm.Conflict) bool {
		return c.Other == v.Master.Name
	}) {
		o, _ := v.Observe(in.Addr)
		return o.Info != nil && o.Connected && !o.Down && topology.Follows(v, in.Addr, o.Info, master)
	}
	return listed && line.State == observed.Online && line.Lag >= 0 && line.Lag <= lag
}

// listing returns the master's line for a replica. The master may list the replica under its
// address, its IP address, or a second address that the state records.
func listing(v observed.View, master *detector.Info, in raftfsm.Instance) (detector.ReplicaLine, bool) {
	names := []raftfsm.Addr{in.Addr}
	if ip, err := raftfsm.NewAddr(in.IP, int(in.Addr.Port)); err == nil {
		names = append(names, ip)
	}
	for _, c := range v.Master.Conflicts {
		if c.Of == in.Addr {
			names = append(names, c.Addr)
		}
	}
	for _, name := range names {
		if line, listed := observed.ReplicaLine(master, name); listed {
			return line, true
		}
	}
	return detector.ReplicaLine{}, false
}

// hasDisconnectedReplica reports whether this node has lost its connection to a replica that the
// master's writes depend on. The master may have lost the replica too, and then rejects writes.
func hasDisconnectedReplica(v observed.View) bool {
	return v.Master.Fence != nil && slices.ContainsFunc(v.Master.Fence.Replicas, func(a raftfsm.Addr) bool {
		o, ok := v.Observe(a)
		return ok && !o.Connected
	})
}

// WatchLinks adds the regular readings of a fenced master to an idle step. It replaces a Rest with
// a Measure if a reading is due, and otherwise shortens the Rest to end at the next reading. Other
// steps are returned unchanged.
func WatchLinks(v observed.View, step steps.Step) steps.Step {
	rest, idle := step.(steps.Rest)
	m := v.Master
	if !idle || !m.Options.Fence || !v.Responds(m.Address) {
		return step
	}
	o, _ := v.Observe(m.Address)
	age, read := v.Now.Sub(o.InfoAt),
		steps.Measure{Instances: []raftfsm.Addr{m.Address}, For: linkCheckInterval, Urgent: true}
	switch {
	case o.InfoAt.Before(v.Memory.Fence.ConnChangedAt.Add(disconnectWindow)):
		read.For = disconnectWindow / 4
		return read
	case m.Fence == nil && replicaInSyncSince(v, o.InfoAt):
		return read
	case age >= linkCheckInterval:
		return read
	case rest.For == 0 || linkCheckInterval-age < rest.For:
		rest.For = linkCheckInterval - age
	}
	return rest
}

// replicaInSyncSince reports whether any replica was seen in sync after the given time.
func replicaInSyncSince(v observed.View, at time.Time) bool {
	return slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := v.Observe(in.Addr)
		return o.Info != nil && o.Info.InSync() && o.InfoAt.After(at)
	})
}
