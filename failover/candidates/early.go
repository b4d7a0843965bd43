package candidates

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// EarlyFailoverWait returns until when, and why, the best replica must not be promoted after a
// crash of the master. It returns the zero time if the replica can be promoted now.
//
// crash-after-milliseconds detects a crashed master long before down-after-milliseconds would.
// Failing over that early is safe only if the replica is in sync, or the master has no persistence.
// Otherwise the master may return at any moment with writes that no replica has.
func EarlyFailoverWait(v observed.View, best raftfsm.Addr) (until time.Time, why string) {
	m := v.Master
	master, _ := v.Observe(m.Address)
	volatile := master.IsVolatile()
	if !m.IsODown() || !lineage.DownByCrash(m) || volatile || isUpToDate(v, best) {
		return time.Time{}, ""
	}
	until = downSince(v, master).Add(m.Options.DownAfter)
	if period := m.Options.MasterRebootDownAfter; period > 0 && master.Rebooted {
		until = earlier(until, downSince(v, master).Add(period))
	}
	if !v.Now.Before(until) {
		return time.Time{}, ""
	}
	return until,
		fmt.Sprintf(
			"%s was not in sync when the master stopped, so %s has down-after-milliseconds to return with its data",
			best, m.Address,
		)
}

// isUpToDate reports whether a replica has every acknowledged write, is in sync according to
// [lineage.InSync], or has a higher offset in the same history than another replica that is in sync.
func isUpToDate(v observed.View, a raftfsm.Addr) bool {
	own, _ := v.Info(a)
	if lineage.HasAcknowledgedWrites(v, a, own) {
		return true
	}
	return lineage.InSync(v, a) || own != nil && slices.ContainsFunc(v.Replicas(), func(in raftfsm.Instance) bool {
		other, fresh := v.Info(in.Addr)
		return fresh && other.History().SameHistory(own.History()) && other.Offset < own.Offset &&
			lineage.InSync(v, in.Addr)
	})
}

// downSince returns when the master stopped serving, as far as this node knows. It uses the start
// of the ongoing outage, or else the probe's down time, or else the down time in the leader's
// memory.
func downSince(v observed.View, master *detector.Observation) time.Time {
	if master.Outage.Ongoing {
		return master.Outage.Since
	}
	return cmp.Or(master.DownSince, v.Memory.Master.DownSince)
}

// earlier returns the earlier of two times. A zero time is not treated as unset, so it is returned.
func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// DroppedWrites returns the period of writes that a failover to a replica would drop. The period is
// 0 only for an up-to-date replica within [ToleratedLag], and at least a millisecond for any other.
// Known is false if this node has not observed enough.
func DroppedWrites(v observed.View, replica raftfsm.Addr) raftfsm.Dropped {
	o, _ := v.Observe(replica)
	dropped := observedDroppedWrites(v, replica)
	if discard.IsShortTail(dropped) && lineage.MayHaveUnobservedWrites(v) &&
		!lineage.HasAcknowledgedWrites(v, replica, o.Info) {
		return raftfsm.Dropped{}
	}
	return dropped
}

// DropsOnlyShortTail reports whether a failover to a replica is known to drop at most [detector.LongestTail] of writes.
func DropsOnlyShortTail(v observed.View, replica raftfsm.Addr) bool {
	return discard.IsShortTail(DroppedWrites(v, replica))
}

// observedDroppedWrites is [DroppedWrites] on the assumption that the master failed when this node lost it.
func observedDroppedWrites(v observed.View, replica raftfsm.Addr) raftfsm.Dropped {
	o, _ := v.Observe(replica)
	if o.Info == nil || lineage.WouldUndoRestore(v, replica) {
		return raftfsm.Dropped{}
	}
	// An operator can force a failover to a replica that is in sync with another server.
	in, _ := v.Master.Instance(replica)
	if o.Info.MasterLinkUp && lineage.Classify(v, in, o.Info).Relation == lineage.None {
		return raftfsm.Dropped{}
	}
	missing, known := MissingWrites(v, replica)
	position, _ := o.LastPosition()
	missing = lineage.CautiousLag(v, missing, position, o.InfoAt)
	// Redis reports a stalled link as up until repl-timeout.
	mayBeLong := missing > ToleratedLag || !known && (missing > 0 || o.Info.IsLinkSilent())
	if !mayBeLong && isUpToDate(v, replica) {
		return raftfsm.Dropped{Known: true}
	}
	if !known {
		return raftfsm.Dropped{}
	}
	// The master may have taken writes after it was last read, so a disconnected replica is never
	// known to miss none.
	return raftfsm.Dropped{Known: true, Period: max(missing, time.Millisecond)}
}
