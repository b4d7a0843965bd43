package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// failbackCheckInterval is how often the master and the replicas at home are read before a failback.
	failbackCheckInterval = time.Second
	// profileInterval is how often their profiles are read, so that the status shows a problem early.
	profileInterval = 10 * time.Second
	// maxProfileAge is the age limit for the profiles on which a failback begins.
	maxProfileAge = 3 * time.Second
	// maxAckLag is the highest lag that the master reports for a replica with a working link.
	maxAckLag = 2 * time.Second
	// failbackMaxWait is the max-wait of a failback. It allows for a slow link between the zones.
	failbackMaxWait = 30 * time.Second
	// failbackProbation is how long a master must stay up at home for its failback to count as successful.
	failbackProbation = time.Minute
)

// failbackBackoff is the delay after failed failbacks.
var failbackBackoff = backoff.Policy{First: 30 * time.Second, Max: time.Hour}

// failBack is the rule that begins a switchover to the home zone, once a replica there has been in
// sync for failback-after-milliseconds. It waits while the promotion would harm clients.
func failBack(v observed.View) steps.Step {
	m := v.Master
	if len(v.Memory.Failback) == 0 || v.MasterInDoubt() || v.State.FailingBack() != "" ||
		v.Now.Before(FailbackRetryAt(m)) || hasWaivedResync(v) {
		return nil
	}
	due := slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		home, inSync := v.Memory.Failback[a]
		return !inSync || v.Now.Sub(home.Since) < m.Options.FailbackAfter
	})
	isDue := func(in raftfsm.Instance) bool { return slices.Contains(due, in.Addr) }
	if len(due) == 0 || candidates.PossibleMembers(m, due[0], isDue) < candidates.MembersWantedInZone(m.Options) {
		return nil
	}
	sel := candidates.SelectWith(v, raftfsm.Addr{},
		func(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
			if !isDue(in) {
				return candidates.RejectZone, "it has not been in sync in the home zone for failback-after-milliseconds"
			}
			return candidates.CheckFailback(v, in, o)
		})
	if _, fresh := v.Info(m.Address); !fresh || len(sel.Stale) > 0 {
		return steps.Measure{Instances: append(due, m.Address), Reason: "a failback is due", For: v.ProbePeriod()}
	}
	if _, blockers := Preflight(v, sel.Best); !sel.OK || len(blockers) > 0 {
		return nil
	}
	if old := outdatedProfiles(v, maxProfileAge+v.ReadingDelay, sel.Best, m.Address); len(old) > 0 {
		return steps.Measure{Profiles: old, Reason: "a failback is due", For: v.ProbePeriod()}
	}
	b := NewBegin(v, sel, raftfsm.KindPlanned, "failback to home zone "+m.Options.HomeZone)
	b.Failback, b.MaxWait = true, failbackMaxWait
	return b
}

// hasWaivedResync reports whether a resync that an operator has accepted is in progress, as after a data restore.
// A switchover would interrupt the resync, and without its waiver, the replica would be quarantined.
func hasWaivedResync(v observed.View) bool {
	return slices.ContainsFunc(v.Master.Instances, func(in raftfsm.Instance) bool {
		i, _ := v.Info(in.Addr)
		return (in.Waiver != raftfsm.WaiverNone || in.PredatesRestore) && i != nil &&
			(i.SyncInProgress || candidates.AwaitsFullResync(v, in.Addr))
	})
}

// FailbackRetryAt returns the earliest time for the next failback after failbacks that have failed, or
// zero if the last one did not. A failback has failed if it was rolled back, or if its new master was
// failed over within failbackProbation. The result comes from the history, so a new leader keeps to it.
func FailbackRetryAt(m *raftfsm.Master) (retry time.Time) {
	var failures int
	var lastSwitch *raftfsm.Failover
	for _, f := range m.History {
		undone := f.Switched && f.Kind == raftfsm.KindAutomatic && lastSwitch != nil && lastSwitch.Failback &&
			f.SwitchedAtMs-lastSwitch.SwitchedAtMs < (failbackProbation+m.Options.DownAfter).Milliseconds()
		switch {
		case undone, f.Failback && !f.Switched:
			failures++
			retry = time.UnixMilli(f.EndedAtMs).Add(failbackBackoff.Delay(failures))
		case f.Switched && !f.Failback:
			failures, retry = 0, time.Time{}
		}
		if f.Switched {
			lastSwitch = f
		}
	}
	return retry
}

// FailbackCondition describes what the failback of m waits for if nothing forbids it.
func FailbackCondition(m *raftfsm.Master, masterInDoubt bool) string {
	if masterInDoubt {
		return "the leader and a majority of the nodes reach the master again"
	}
	replicas := "a healthy replica has"
	if n := 1 + candidates.MembersWantedInZone(m.Options); n > 1 {
		replicas = fmt.Sprintf("%d healthy replicas have", n)
	}
	return fmt.Sprintf("%s been in sync there for %v", replicas, m.Options.FailbackAfter)
}

// failbackRejection returns why a failback would reject a replica in the home zone, if it would reject all of
// them. It returns "" if one is eligible, or is only waiting to be read or to finish a resync or a save.
func failbackRejection(v observed.View) (why string) {
	m := v.Master
	if !m.WantsFailback() {
		return ""
	}
	for _, in := range m.Replicas() {
		if in.Zone != m.Options.HomeZone {
			continue
		}
		o, _ := v.Observe(in.Addr)
		switch code, detail := candidates.CheckFailback(v, in, o); code {
		case candidates.RejectHarmful:
			if awaitsProfile(v, in.Addr) || awaitsProfile(v, m.Address) {
				return ""
			}
			why = cmp.Or(why, fmt.Sprintf("promoting %s would harm clients: %s", in.Addr, detail))
		case "", candidates.RejectUnseen, candidates.RejectStale, candidates.RejectLoading, candidates.RejectSyncing,
			candidates.RejectSaving:
			return ""
		default:
			why = cmp.Or(why, fmt.Sprintf("%s cannot be promoted: %s", in.Addr, detail))
		}
	}
	return why
}

// awaitsProfile reports whether an instance has neither a current profile nor a failed reading.
func awaitsProfile(v observed.View, a raftfsm.Addr) bool {
	p, failure := candidates.CurrentProfile(v, a)
	return p == nil && failure == ""
}

// outdatedProfiles returns those of the instances whose profile is missing, is older than maxAge, or
// describes another process.
func outdatedProfiles(v observed.View, maxAge time.Duration, instances ...raftfsm.Addr) []raftfsm.Addr {
	return slices.DeleteFunc(slices.Clone(instances), func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		if o.Profile == nil {
			return false
		}
		age := v.Now.Sub(o.Profile.At)
		return age < failbackCheckInterval || age < maxAge && !awaitsProfile(v, a)
	})
}

// replicasAtHome returns the replicas in the home zone, or nil if the group must not fail back now.
func replicasAtHome(v observed.View) []raftfsm.Addr {
	m := v.Master
	if !m.WantsFailback() || v.State.FailbackObstacle(m, v.Now.UnixMilli()) != "" {
		return nil
	}
	return slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		return m.ZoneOf(a) != m.Options.HomeZone || m.InMaintenance(a) || !v.Responds(a)
	})
}

// rememberFailback returns since when each replica at home has been in sync. Any interruption starts
// the time again, so that a flapping link causes no failback.
func rememberFailback(v observed.View) (mem map[raftfsm.Addr]observed.InSyncPeriod) {
	for _, a := range replicasAtHome(v) {
		masterIsSteady := !v.MasterChanged() && !v.MasterInDoubt() && wasReadRecently(v, v.Master.Address)
		replicaIsSteady := len(v.Master.VotesAgainst(a)) == 0 && wasReadRecently(v, a)
		if !masterIsSteady || !replicaIsSteady || !isFitForFailback(v, a) {
			continue
		}
		o, _ := v.Observe(a)
		period, known := v.Memory.Failback[a]
		if !known || period.RunID != o.Info.RunID {
			period = observed.InSyncPeriod{RunID: o.Info.RunID, Since: v.Now}
		}
		if mem == nil {
			mem = map[raftfsm.Addr]observed.InSyncPeriod{}
		}
		mem[a] = period
	}
	return mem
}

// wasReadRecently reports whether an instance responds and has a recent INFO.
func wasReadRecently(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return v.RespondedRecently(a) && o.Info != nil && v.Now.Sub(o.InfoAt) <= failbackCheckInterval+maxAckLag
}

// isFitForFailback reports whether a replica keeps up with the master, and could do its job. Both must
// have an INFO.
func isFitForFailback(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	master, _ := v.Info(v.Master.Address)
	line, listed := observed.ReplicaLine(master, a)
	if !listed {
		line, listed = observed.ReplicaLine(master, v.State.ResolvedAddr(a))
	}
	stalled := listed && (line.State != observed.Online || line.Lag > maxAckLag) || candidates.IsLagging(v, o)
	capable := v.Master.MayEverPromote(a, o.Info.ReplicaPriority()) && len(o.Denied) == 0
	return topology.Follows(v, a, o.Info, master) && !stalled && capable
}

// watchHomeZone adds the regular readings before a failback to an idle step, which is a Rest or a
// Measure.
func watchHomeZone(v observed.View, idle steps.Step) steps.Step {
	home := replicasAtHome(v)
	if len(home) == 0 {
		return idle
	}
	step, _ := idle.(steps.Measure)
	if rest, is := idle.(steps.Rest); is {
		step = steps.Measure{Reason: rest.Reason, For: rest.For}
	}
	if step.For == 0 || step.For > failbackCheckInterval/2 {
		step.For = failbackCheckInterval / 2
	}
	home = append(home, v.Master.Address)
	step.Profiles = outdatedProfiles(v, profileInterval, home...)
	for _, a := range home {
		if o, _ := v.Observe(a); v.Now.Sub(o.InfoAt) >= failbackCheckInterval {
			step.Instances = append(step.Instances, a)
		}
	}
	return step
}
