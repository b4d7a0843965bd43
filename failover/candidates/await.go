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

// A replica that was disconnected is missing the writes made since. If the master has those writes
// on disk, waiting for its restart loses nothing, while a failover loses all of them. The failover
// therefore waits for the master, for as long as the period of writes that is at stake. The wait has no
// deadline if the replica's data is outdated: see [OutdatedReason].

// ToleratedLag is the longest period of writes that a replica may be missing and still be promoted
// immediately. See [MissingWrites].
const ToleratedLag = 10 * time.Second

// MissingWrites returns the period of writes that a replica is missing: the time from the first
// missing write to the master's last reply. It is 0 if nothing is missing. The result ok is false
// if this node has not observed enough to know. The replica's INFO must have been read.
//
// If a missing write is from before this node's first reading of the master, the period is a positive lower limit.
// It then counts as known only if it exceeds [ToleratedLag].
func MissingWrites(v observed.View, replica raftfsm.Addr) (missing time.Duration, ok bool) {
	r, _ := v.Observe(replica)
	if lineage.HasAcknowledgedWrites(v, replica, r.Info) {
		return 0, true
	}
	o, _ := v.Observe(v.Master.Address)
	first, ok := oldestMissingWrite(o, r)
	if !ok && lineage.ReplacedAsMaster(v, replica) {
		return atLeastSince(o, o.Writes.FirstWrite())
	}
	if !ok || first.IsZero() {
		return 0, ok
	}
	// the writes that were missing at the reading have arrived since
	if v.Predicted && r.Info.MasterLinkUp && !IsLagging(v, r) {
		return 0, true
	}
	mayBeOlder := o.Writes.MayBeOlder(first)
	// the writes from before the master's promotion went to a former master
	if h := r.Info.History(); o.Info != nil && observed.IsKnownID(h.ReplID) && h.ReplID == o.Info.ReplID2 {
		for _, in := range v.Replicas() {
			former, _ := v.Observe(in.Addr)
			if came, ok := former.Writes.OldestMissingWrite(h, r.InfoAt); ok && !came.IsZero() && came.Before(first) &&
				h.Offset+1 < o.Info.SecondOffset {
				first, mayBeOlder = came, former.Writes.MayBeOlder(came)
			}
		}
	}
	if mayBeOlder {
		return atLeastSince(o, first)
	}
	return max(servedUntil(o).Sub(first), 0), true
}

// servedUntil returns the last time at which this node knows a master to have accepted writes. After a safe restart, it
// responds again but accepts none.
func servedUntil(master *detector.Observation) time.Time {
	if at, exited := master.HasExited(); exited {
		return earlier(at, master.LastPong)
	}
	return master.LastPong
}

// atLeastSince is [MissingWrites] for a replica that is missing the master's write at the time first, and perhaps
// older ones. first is zero if no such write is known.
func atLeastSince(master *detector.Observation, first time.Time) (missing time.Duration, ok bool) {
	if first.IsZero() {
		return 0, false
	}
	missing = max(servedUntil(master).Sub(first), time.Millisecond)
	return missing, missing > ToleratedLag
}

// oldestMissingWrite returns when the first write arrived that a replica is missing. A restarted replica is assumed to
// have received everything until it exited, unless a reading shows that its link had broken or stalled before.
func oldestMissingWrite(master, replica *detector.Observation) (first time.Time, ok bool) {
	h, restarted := replica.LastPosition()
	first, ok = master.Writes.OldestMissingWrite(h, replica.InfoAt)
	if !restarted || first.IsZero() {
		return first, ok
	}
	s := replica.Start
	if lag, _ := master.Writes.OldestMissingWrite(h, s.BeforeAt.Add(-time.Second)); !lag.IsZero() || !s.Before.Linked {
		return first, ok
	}
	linkedUntil := s.Exited
	if line, _ := observed.ReplicaLine(master.Info, replica.Addr); line.IsLagging() {
		linkedUntil = earlier(linkedUntil, master.InfoAt.Add(-line.Lag))
	}
	if first.Before(linkedUntil) {
		first = linkedUntil
	}
	return first, ok
}

// MaxImmediateLoss returns the longest period of writes that a replica may be missing and still be
// promoted immediately, whatever the master has on disk.
func MaxImmediateLoss(o raftfsm.Options) time.Duration {
	return min(ToleratedLag, cmp.Or(o.MaxFailoverLoss, ToleratedLag))
}

// IsLagging reports whether a replica was certainly missing more than [MaxImmediateLoss] when it
// was read. The replica's INFO must not be nil. [MissingWrites] is no substitute, because its
// result grows with the age of the reading even if the write was merely in transit.
func IsLagging(v observed.View, replica *detector.Observation) bool {
	master, _ := v.Observe(v.Master.Address)
	first, _ := master.Writes.OldestMissingWrite(replica.Info.History(),
		replica.InfoAt.Add(-MaxImmediateLoss(v.Master.Options)))
	return !first.IsZero()
}

// persistedCopyHolder returns an instance whose disk may hold the writes that are missing from the
// replica with INFO i: the master, or a replica that does not respond. It returns the zero address
// if there is none.
func persistedCopyHolder(v observed.View, i *detector.Info) raftfsm.Addr {
	master, _ := v.Observe(v.Master.Address)
	if master.Info == nil || survivesRestart(master) || master.Writes.RDBIsAheadOf(i.History()) {
		return v.Master.Address
	}
	for _, in := range v.Replicas() {
		if o, _ := v.Observe(in.Addr); o.Info != nil && o.Info.ReplID == v.MasterRecord().ReplID &&
			!v.Responds(in.Addr) && survivesRestart(o) {
			return in.Addr
		}
	}
	return raftfsm.Addr{}
}

// survivesRestart reports whether, as far as is known, an instance has its data again after an
// orderly restart. That is trivially true of an empty instance.
func survivesRestart(o *detector.Observation) bool {
	return !o.IsVolatile() || o.Info.Keys == 0
}

// PlanAwait returns how long the failover waits for an objectively down master before it promotes
// the best replica, or nil if it does not wait. UntilMs may already be in the past. An UntilMs of 0
// means indefinitely, because the loss would exceed max-failover-loss-milliseconds, or because of the
// [OutdatedReason].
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
	missing, ok := MissingWrites(v, best)
	known := HasCommittedWait(v, best)
	// The committed lag applies until the replica is known to have caught up. A new leader that lost the master
	// early measures too little lag, or none.
	if known && (!ok || !DropsOnlyShortTail(v, best)) {
		missing = time.Duration(m.Await.LacksMs) * time.Millisecond
	}
	out.LacksMs = missing.Milliseconds()
	hasDeadline := known && m.Await.UntilMs != 0
	switch disconnection := longDisconnection(v, best); {
	case disconnection > 0:
		out.LacksMs = disconnection.Milliseconds()
		return &out
	case isAboveLossLimit(m.Options, missing), HasOnlyLeftoverFile(v, best):
		return &out
	case missing <= ToleratedLag || !hasDeadline && persistedCopyHolder(v, i).IsZero():
		return nil
	}
	out.UntilMs = out.SinceMs + min(missing, observed.FailoverTimeout(m.Options)).Milliseconds()
	return &out
}

// HasCommittedWait reports whether the cluster has recorded a replica's lag as the reason to wait for the master.
func HasCommittedWait(v observed.View, replica raftfsm.Addr) bool {
	return v.Master.Await != nil && v.Master.Await.Replica == replica
}

func isAboveLossLimit(o raftfsm.Options, missing time.Duration) bool {
	return o.MaxFailoverLoss > 0 && missing > o.MaxFailoverLoss
}

// ExceedsLossLimit reports whether max-failover-loss-milliseconds or the [OutdatedReason] prevents an automatic
// failover from an objectively down master to a replica.
func ExceedsLossLimit(v observed.View, replica raftfsm.Addr) bool {
	a := PlanAwait(v, replica)
	return a != nil && a.UntilMs == 0
}

// AwaitReason returns the message that explains why the failover waits, until when, and how to end
// the wait.
func AwaitReason(v observed.View, a *raftfsm.Await) string {
	m := v.Master
	force := "sentinelctl failover " + text.Args(m.Name, "--force", "--to", a.Replica.String())
	if why := OutdatedReason(v, a.Replica); why != "" {
		return fmt.Sprintf("%s; the failover waits indefinitely for %s, which may have newer data; "+
			"to fail over now and lose the newer writes, run: %s", why, m.Address, force)
	}
	until := "until " + time.UnixMilli(a.UntilMs).UTC().Format(observed.TimeFormat)
	if a.UntilMs == 0 {
		until = "indefinitely because of max-failover-loss-milliseconds"
	}
	has := m.Address
	if i, _ := v.Info(a.Replica); i != nil {
		has = cmp.Or(persistedCopyHolder(v, i), has)
	}
	return fmt.Sprintf(
		"%s is missing the last %v of writes, which %s may have on disk; the failover waits %s; to fail over now and lose them, run: %s",
		a.Replica,
		(time.Duration(a.LacksMs) * time.Millisecond).Round(time.Second),
		has,
		until,
		force,
	)
}

// LastResortWait returns the given deadline, and the reason, if a last-resort candidate must wait
// for an instance that may have more data. It returns the zero time if the candidate can be
// promoted. The caller must check whether the deadline has passed.
func LastResortWait(
	v observed.View,
	best raftfsm.Addr,
	r lineage.Relation,
	deadline time.Time,
) (until time.Time, why string) {
	for _, in := range v.Instances() {
		// An instance that has just started can be compared once it has loaded, has been read, and
		// the votes against it are withdrawn.
		i, _ := v.Info(in.Addr)
		starting := v.Responds(in.Addr) && (i == nil || v.DownByQuorum(in.Addr))
		loading := i != nil && i.Loading
		mayReturnWithData := !v.Responds(in.Addr) && !lineage.IsGoneWithoutData(v, in.Addr)
		if starting || loading || mayReturnWithData {
			return deadline,
				fmt.Sprintf("the data of %s is %s; waiting for %s, which may have more data", best, r, in.Addr)
		}
	}
	return time.Time{}, ""
}

// UncertainDataWait returns until when, and why, the best replica must not be promoted
// automatically because its data may be incomplete. It returns the zero time if the replica can be
// promoted now. The wait ends after failover-timeout at the latest.
//
// A replica with the master's history or with every acknowledged write never waits. A replica that loaded
// its data from an AOF waits until every other replica responds, because the best copy may be the last to
// start. A former master is missing the writes made since it was replaced, so it waits for its
// successor. If the successor has come back without those writes, the former master waits only for instances
// that may return with them.
func UncertainDataWait(v observed.View, sel Selection) (until time.Time, why string) {
	deadline := v.NoMasterSince().Add(observed.FailoverTimeout(v.Master.Options))
	if !sel.OK || v.NoMasterSince().IsZero() || !v.Now.Before(deadline) {
		return time.Time{}, ""
	}
	in, _ := v.Master.Instance(sel.Best)
	i, _ := v.Info(sel.Best)
	if lineage.HasAcknowledgedWrites(v, sel.Best, i) {
		return time.Time{}, ""
	}
	relation := BestRelation(v, sel)
	// The master responds again. A restart may have given it a new history, so offsets no longer
	// show that the replica's data is older than the master's.
	master, _ := v.Info(v.Master.Address)
	masterIsBack := master != nil && master.Role == raftfsm.RoleMaster && v.Responds(v.Master.Address)
	if relation > lineage.Previous && masterIsBack &&
		!lineage.CameBackEmpty(v, master) && !lineage.MasterLostMostKeys(master, i, in.SyncedReplID) {
		return deadline, fmt.Sprintf("%s may have less data than %s, which responds again; the failover is delayed",
			sel.Best, v.Master.Address)
	}
	switch relation {
	case lineage.Superseded:
		restartedSafely := master != nil && master.ReplicatesFromUnusedAddr() && master.MasterLinkDown < 0
		if restartedSafely || lineage.CameBackEmpty(v, master) {
			return LastResortWait(v, sel.Best, relation, deadline)
		}
		return deadline,
			fmt.Sprintf("%s is missing the writes made since it was replaced as the master; waiting for %s", sel.Best,
				v.Master.Address)
	case lineage.Older, lineage.Empty:
		return LastResortWait(v, sel.Best, relation, deadline)
	case lineage.FromAOF:
		for _, other := range v.Replicas() {
			if other.Addr != sel.Best && other.Maintenance == nil && !v.Responds(other.Addr) {
				return deadline,
					fmt.Sprintf("%s restarted and may be missing writes; waiting for %s, which may have them",
						sel.Best, other.Addr)
			}
		}
	default:
	}
	return time.Time{}, ""
}
