// Package fence keeps a master that is cut off from taking writes, by the settings of Redis: the option fence.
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

// A master that is cut off goes on to take writes, which are lost once a replica has taken its place. With the option fence its writes depend on all of its
// replicas: Redis itself refuses them as soon as one is missing, and one is, wherever a replica is promoted. Also
// those count that are never promoted, because Redis takes their answers for those of others. Whoever is lost while
// most nodes reach the master is given up, by a commit before the master may do without it, and is promoted no more until it is in sync and counts again.

// fenceLevel is the feature level from which the state machine knows on which replicas a master's writes depend.
const fenceLevel = 7

const (
	// linkCheckInterval is how often a master with the option fence is read: by then it tells that a replica is silent.
	linkCheckInterval = time.Second
	// normalLag is what replicas that are in sync lag behind; they answer once a second.
	normalLag = time.Second
	// reapplyInterval is how often the master is given its settings again: INFO only says whether somebody else has set one to 0.
	reapplyInterval = time.Minute
	// disconnectWindow is within what time a master loses a replica that this node has lost, where both broke by the same.
	disconnectWindow = 200 * time.Millisecond
)

// Slack is for how long beyond its min-replicas-max-lag a master takes writes at most: Redis compares whole seconds, once a second.
const Slack = 2100 * time.Millisecond

// MaxLag returns the min-replicas-max-lag of a master with the option fence: it refuses writes before a replica takes its place, as far as that is possible.
// A replica that is silent is to be noticed before.
func MaxLag(o raftfsm.Options) time.Duration {
	return min(max(o.DownAfter.Truncate(time.Second)-Slack.Truncate(time.Second), 4*time.Second), 10*time.Second)
}

// unresponsiveLag returns the lag from which on a replica is silent, if it still has it at the next reading: a master that was busy has heard nobody.
func unresponsiveLag(o raftfsm.Options) time.Duration { return MaxLag(o) - 2*time.Second }

// hasLaggingReplica reports whether the master has not heard one of the replicas for that long on which its writes depend.
func hasLaggingReplica(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && v.Master.Fence != nil && slices.ContainsFunc(master.Replicas, func(l detector.ReplicaLine) bool {
		return v.Master.Fence.Counts(l.Addr) && l.Lag > unresponsiveLag(v.Master.Options)
	})
}

// Remember returns the memory of the fence after one more look at the group.
func Remember(v observed.View) observed.Fence {
	mem := v.Memory.Fence
	if v.MasterChanged() {
		mem.HasOwnLimits = nil
	}
	if cut := hasDisconnectedReplica(v); cut != mem.Disconnected {
		mem.Disconnected, mem.ConnChangedAt = cut, v.Now
	}
	mem.LagSince = observed.TrueSince(hasLaggingReplica(v), mem.LagSince, v.Now)
	return mem
}

// LimitWrites returns what brings the settings of the group's instances in line with the option fence; nil where they are.
func LimitWrites(v observed.View) steps.Step {
	m := v.Master
	if v.State.FeatureLevel() < fenceLevel || m.Failover != nil && !m.Failover.Switched {
		return nil
	}
	if !m.Options.Fence {
		return liftFence(v)
	}
	if unread := respondingInstances(v, func(a raftfsm.Addr) bool { return !hasRecordedLimits(v, a) && !lineage.IsOtherMaster(v, a) }); len(unread) > 0 {
		return steps.ReadLimits{Instances: unread}
	}
	master, _ := v.Info(m.Address)
	if master == nil || master.Role != raftfsm.RoleMaster || master.Loading || v.Now.Before(v.Memory.Fence.RetryAt[m.Address]) || lineage.FindRestartLoss(v).RunID != "" {
		return nil
	}
	if step := limitMaster(v, master); step != nil {
		return step
	}
	if others := respondingInstances(v, func(a raftfsm.Addr) bool {
		i, _ := v.Info(a) // a master that is to be demoted must not take writes again
		return a != m.Address && !v.Memory.Fence.HasOwnLimits[a] && hasRecordedLimits(v, a) && i != nil && i.Role == raftfsm.RoleReplica
	}); len(others) > 0 {
		return steps.PutBackLimits{Instances: others}
	}
	return nil
}

// limitMaster returns what the master's own settings lack; nil for nothing. Until a replica is in sync with a new master none was given up, and it takes writes
// on its own. From then on its own min-replicas-to-write holds, too.
func limitMaster(v observed.View, master *detector.Info) steps.Step {
	m := v.Master
	step := steps.LimitWrites{Fence: m.Fence, Limits: raftfsm.WriteLimits{MaxLag: uint32(MaxLag(m.Options) / time.Second)}}
	if counted := requiredReplicas(v, master); m.Fence != nil || len(counted) > 0 {
		own, _ := m.LimitsOf(m.Address)
		step.Fence = &raftfsm.Fence{Replicas: counted}
		step.Limits.ToWrite = max(uint32(len(counted)), own.ToWrite)
	} else if m.Epoch == 0 {
		return nil
	}
	set := v.Memory.Fence.Applied
	o, _ := v.Observe(m.Address)
	undone := step.Limits.ToWrite > 0 && !master.LimitsWrites && o.InfoAt.After(set.At) || v.Now.Sub(set.At) >= reapplyInterval
	if step.Fence.Equal(m.Fence) && set.RunID == master.RunID && set.WriteLimits == step.Limits && !undone {
		return nil
	}
	return step
}

func hasRecordedLimits(v observed.View, a raftfsm.Addr) bool {
	_, known := v.Master.LimitsOf(a)
	return known
}

// liftFence gives the instances their own settings again. One that does not answer has its turn when it is back.
func liftFence(v observed.View) steps.Step {
	if v.Master.Fence != nil {
		return steps.LiftFence{}
	}
	if changed := respondingInstances(v, func(a raftfsm.Addr) bool { return hasRecordedLimits(v, a) }); len(changed) > 0 {
		return steps.PutBackLimits{Instances: changed}
	}
	return nil
}

// respondingInstances returns the instances that answer, and of which something holds.
func respondingInstances(v observed.View, holds func(raftfsm.Addr) bool) []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Master.Instances {
		if v.Responds(in.Addr) && !v.Now.Before(v.Memory.Fence.RetryAt[in.Addr]) && holds(in.Addr) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// requiredReplicas returns the replicas on which the writes of the master are to depend; none where none of them could be promoted. Those that are lost are given up before others are added, and none is while
// most nodes do not reach the master: it may be on their side.
func requiredReplicas(v observed.View, master *detector.Info) []raftfsm.Addr {
	m := v.Master
	var kept, added []raftfsm.Addr
	for _, in := range m.Replicas() {
		switch {
		case !m.Fence.Counts(in.Addr) && isCountable(v, master, in, normalLag):
			added = append(added, in.Addr)
		case m.Fence.Counts(in.Addr) && (isCountable(v, master, in, unresponsiveLag(m.Options)) || v.Now.Sub(v.Memory.Fence.LagSince) < linkCheckInterval/2 && isCountable(v, master, in, MaxLag(m.Options))):
			kept = append(kept, in.Addr)
		}
	}
	all := slices.Concat(kept, added)
	if !slices.ContainsFunc(all, func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return o.Info.Priority > 0
	}) {
		kept, all = nil, nil
	}
	switch {
	case m.Fence == nil || len(kept) == len(m.Fence.Replicas):
		slices.SortFunc(all, raftfsm.Addr.Compare)
		return all
	case 2*v.State.DownVotes(m, m.Address) >= v.State.Voters():
		return m.Fence.Replicas
	}
	return kept
}

// isCountable reports whether a replica is in service and in sync with the master, and lags no more than so much.
func isCountable(v observed.View, master *detector.Info, in raftfsm.Instance, lag time.Duration) bool {
	o, _ := v.Observe(in.Addr)
	if in.Maintenance != nil || !v.Master.Belongs(in.Addr) || o.Info == nil {
		return false
	}
	line, listed := observed.ReplicaLine(master, in.Addr)
	if ip, err := raftfsm.NewAddr(in.IP, int(in.Addr.Port)); !listed && err == nil {
		line, listed = observed.ReplicaLine(master, ip)
	}
	if !listed && slices.ContainsFunc(v.Master.Conflicts, func(c raftfsm.Conflict) bool { return c.Other == v.Master.Name }) { // it is listed by another address
		return o.Connected && !o.Down && topology.Follows(v, in.Addr, o.Info, master)
	}
	return listed && line.State == observed.Online && line.Lag >= 0 && line.Lag <= lag
}

// hasDisconnectedReplica reports whether this node has lost its connection to a replica on which the writes of the master depend. The master may have lost it, too, and
// refuses writes then.
func hasDisconnectedReplica(v observed.View) bool {
	return v.Master.Fence != nil && slices.ContainsFunc(v.Master.Fence.Replicas, func(a raftfsm.Addr) bool {
		o, ok := v.Observe(a)
		return ok && !o.Connected
	})
}

// WatchLinks returns when to read a master with the option fence again, where step has nothing sooner to do.
func WatchLinks(v observed.View, step steps.Step) steps.Step {
	rest, idle := step.(steps.Rest)
	m := v.Master
	if !idle || !m.Options.Fence || v.State.FeatureLevel() < fenceLevel || !v.Responds(m.Address) {
		return step
	}
	o, _ := v.Observe(m.Address)
	age, read := v.Now.Sub(o.InfoAt), steps.Measure{Instances: []raftfsm.Addr{m.Address}, For: linkCheckInterval, Urgent: true}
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

// replicaInSyncSince reports whether a replica was seen in sync after a moment.
func replicaInSyncSince(v observed.View, at time.Time) bool {
	return slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := v.Observe(in.Addr)
		return o.Info != nil && o.Info.InSync() && o.InfoAt.After(at)
	})
}
