package candidates

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A replica that was cut off lacks what was written since. Where the master has that on its disk, a reboot loses nothing and a failover loses all of it. So
// the master is waited for, for as long as is at stake.

// AwaitLevel is the feature level from which that is committed, so that it outlives the leader.
const AwaitLevel = 9

// ToleratedLag is how much a replica may lack to take over at once: how long before the master's last answer the first write came that is missing.
const ToleratedLag = 10 * time.Second

// MissingWrites returns how much the data of a replica lacks in that sense; 0 for nothing. ok is false where this node has not read enough to know.
func MissingWrites(v observed.View, replica raftfsm.Addr) (lacks time.Duration, ok bool) {
	r, _ := v.Observe(replica)
	o, _ := v.Observe(v.Master.Address)
	first, ok := o.Writes.Lacks(r.Info.History(), r.InfoAt)
	if !ok {
		first, ok = missingSinceRestart(o, r)
	}
	if !ok || first.IsZero() {
		return 0, ok
	}
	if v.Predicted && r.Info.MasterLinkUp && !IsLagging(v, r) { // what it lacked when it was read has come since
		return 0, true
	}
	if h := r.Info.History(); o.Info != nil && observed.IsKnownID(h.ReplID) && h.ReplID == o.Info.ReplID2 { // what the master had when it was promoted came to a former one
		for _, in := range v.Replicas() {
			former, _ := v.Observe(in.Addr)
			if came, ok := former.Writes.Lacks(h, r.InfoAt); ok && !came.IsZero() && came.Before(first) && h.Offset+1 < o.Info.SecondOffset {
				first = came
			}
		}
	}
	return max(o.LastPong.Sub(first), 0), true
}

// missingSinceRestart returns when the first write came that a replica is missing, if an AOF restart has erased its replication ID. It uses the last position
// that was read before the restart. A replica that was connected then is assumed to have received everything until it exited.
func missingSinceRestart(master, replica detector.Observation) (first time.Time, ok bool) {
	s := replica.Start
	if s == nil || !s.Estimated || s.Promoted || s.Loaded.ReplID != replica.Info.ReplID {
		return time.Time{}, false
	}
	first, ok = master.Writes.Lacks(detector.History{ReplID: s.Before.ReplID, Offset: s.Before.Offset}, replica.InfoAt)
	if !first.IsZero() && s.Before.Linked && first.Before(s.Exited) {
		first = s.Exited
	}
	return first, ok
}

// MaxImmediateLoss returns how much a replica may lack to take over at once, whatever the master has on its disk.
func MaxImmediateLoss(o raftfsm.Options) time.Duration {
	return min(ToleratedLag, cmp.Or(o.MaxFailoverLoss, ToleratedLag))
}

// IsLagging reports whether a replica lacked more than that for certain when it was read. [MissingWrites] grows with the age of the reading, also where the write was
// only on its way.
func IsLagging(v observed.View, replica detector.Observation) bool {
	master, _ := v.Observe(v.Master.Address)
	first, _ := master.Writes.Lacks(replica.Info.History(), replica.InfoAt.Add(-MaxImmediateLoss(v.Master.Options)))
	return !first.IsZero()
}

// persistedCopyHolder returns who may have on its disk what a replica lacks: the master, or a replica that is away, too; zero for nobody.
func persistedCopyHolder(v observed.View, i *detector.Info) raftfsm.Addr {
	master, _ := v.Observe(v.Master.Address)
	if master.Info == nil || survivesRestart(master) || master.Writes.Dumped(i.History()) {
		return v.Master.Address
	}
	for _, in := range v.Replicas() {
		if o, _ := v.Observe(in.Addr); o.Info != nil && o.Info.ReplID == v.MasterRecord().ReplID && !v.Responds(in.Addr) && survivesRestart(o) {
			return in.Addr
		}
	}
	return raftfsm.Addr{}
}

// survivesRestart reports whether an instance has its data again when it is restarted after an orderly stop, as far as is known. One that was emptied has.
func survivesRestart(o detector.Observation) bool {
	return o.Info.AOF || !o.SavesNothing || o.Info.Keys == 0
}

// PlanAwait says until when the master is waited for where a replica is the best that there is; nil where that takes over at once.
func PlanAwait(v observed.View, best raftfsm.Addr) *raftfsm.Await {
	m := v.Master
	i, _ := v.Info(best)
	if !m.IsODown() || i == nil {
		return nil
	}
	out := raftfsm.Await{Replica: best, SinceMs: v.Memory.Master.DownSince.UnixMilli()}
	if m.Await != nil {
		out.SinceMs = m.Await.SinceMs
	}
	lacks, ok := MissingWrites(v, best)
	known := m.Await != nil && m.Await.Replica == best
	if known && (!ok || lacks > ToleratedLag) { // by the leader that has seen the master last
		lacks, ok = time.Duration(m.Await.LacksMs)*time.Millisecond, true
	}
	if !ok {
		return nil
	}
	out.LacksMs = lacks.Milliseconds()
	switch most := m.Options.MaxFailoverLoss; {
	case most > 0 && lacks > most:
		return &out
	case lacks <= ToleratedLag || !known && persistedCopyHolder(v, i).IsZero():
		return nil
	}
	out.UntilMs = out.SinceMs + min(lacks, observed.FailoverTimeout(m.Options)).Milliseconds()
	return &out
}

// AwaitReason says why, until when, and what ends it.
func AwaitReason(v observed.View, a *raftfsm.Await) string {
	m := v.Master
	until := "until " + time.UnixMilli(a.UntilMs).UTC().Format(observed.TimeFormat)
	if a.UntilMs == 0 {
		until = "indefinitely because of max-failover-loss-milliseconds"
	}
	has := m.Address
	if i, _ := v.Info(a.Replica); i != nil {
		has = cmp.Or(persistedCopyHolder(v, i), has)
	}
	return fmt.Sprintf("%s is missing the last %v of writes, which %s may have on disk; the failover waits %s; to fail over now and lose them, run: sentinelctl failover %s",
		a.Replica, (time.Duration(a.LacksMs) * time.Millisecond).Round(time.Second), has, until, text.Args(m.Name, "--force", "--to", a.Replica.String()))
}

// LastResortWait returns until when a replica of the last resort waits for those that may have more; zero where it takes over.
func LastResortWait(v observed.View, best raftfsm.Addr, r lineage.Relation, deadline time.Time) (until time.Time, why string) {
	for _, in := range v.Instances() {
		// An instance that has just started can be compared once it has loaded, has been read, and the votes against it are withdrawn.
		i, _ := v.Info(in.Addr)
		starting := v.Responds(in.Addr) && (i == nil || v.DownByQuorum(in.Addr))
		if starting || i != nil && i.Loading || !v.Responds(in.Addr) && !lineage.IsGoneWithoutData(v, in.Addr) {
			return deadline, fmt.Sprintf("the data of %s is %s; waiting for %s, which may have more data", best, r, in.Addr)
		}
	}
	return time.Time{}, ""
}

// UncertainDataWait returns until when the best of a selection is not promoted by itself, and why; zero where it may be now. One whose data is certain never waits. One
// that has it by its file alone waits until every other replica has answered, for the best copy may be the last to start; a former master, which lacks
// what was written since, for the one that has it.
func UncertainDataWait(v observed.View, sel Selection) (until time.Time, why string) {
	deadline := v.NoMasterSince().Add(observed.FailoverTimeout(v.Master.Options))
	if !sel.OK || v.NoMasterSince().IsZero() || !v.Now.Before(deadline) {
		return time.Time{}, ""
	}
	in, _ := v.Master.Instance(sel.Best)
	i, _ := v.Info(sel.Best)
	relation := BestRelation(v, sel)
	// Its restart may have given the master another history, by which nobody's data is known to be older than its own any more.
	if master, _ := v.Info(v.Master.Address); relation > lineage.Previous && master != nil && master.Role == raftfsm.RoleMaster && v.Responds(v.Master.Address) &&
		!lineage.CameBackEmpty(v, master) && !lineage.MasterLostMostKeys(master, i, in.SyncedReplID) {
		return deadline, fmt.Sprintf("%s may have less data than %s, which responds again; the failover is delayed", sel.Best, v.Master.Address)
	}
	switch relation {
	case lineage.Superseded:
		return deadline, fmt.Sprintf("%s is missing the writes made since it was replaced as the master; waiting for %s", sel.Best, v.Master.Address)
	case lineage.Older, lineage.Empty:
		return LastResortWait(v, sel.Best, relation, deadline)
	case lineage.FromAOF:
		for _, other := range v.Replicas() {
			if other.Addr != sel.Best && other.Maintenance == nil && !v.Responds(other.Addr) {
				return deadline, fmt.Sprintf("%s restarted and may be missing writes; waiting for %s, which may have them", sel.Best, other.Addr)
			}
		}
	default:
	}
	return time.Time{}, ""
}
