package fence

import (
	"math"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// AckCheckInterval is how often the leader reads a master in synchronous mode.
	AckCheckInterval = 200 * time.Millisecond
	// maxAckDelay is how long a replica in the in-sync set may take to acknowledge an offset. Unless
	// the master asks, a replica acknowledges once a second.
	maxAckDelay = 1500 * time.Millisecond
	// maxReadingGap is the longest gap between two readings of the master that still counts toward a
	// replica's delay. A master that was blocked for longer has not processed any acknowledgements.
	maxReadingGap = time.Second
	// silentLag is the lowest lag that proves a delay above maxAckDelay. The master reports the lag as the
	// difference of two times in whole seconds.
	silentLag = 3 * time.Second
)

// RememberAcks returns the leader's memory of the in-sync set, updated from the view. Each replica
// gets the master's current offset as its target, and the next target once it has acknowledged
// that one.
func RememberAcks(v observed.View) observed.Sync {
	set, mem := v.Master.Sync, v.Memory.Sync
	if set == nil {
		return observed.Sync{}
	}
	if set.Version != mem.Version {
		mem.Version, mem.Since, mem.AdmitAt = set.Version, v.Now, time.Time{}
	}
	o, _ := v.Observe(v.Master.Address)
	if o.Info == nil || o.Info.RunID != mem.MasterRunID || o.InfoAt.Sub(mem.ReadAt) > maxReadingGap {
		mem.Acks = nil
	}
	if o.Info == nil || o.Info.Role != raftfsm.RoleMaster || mem.Acks != nil && !o.InfoAt.After(mem.ReadAt) {
		return mem
	}
	acks := map[raftfsm.Addr]observed.Ack{}
	for _, in := range v.Master.Replicas() {
		last := mem.Acks[in.Addr]
		next := nextAck(v, o, in, last)
		next.SilentSince = observed.TrueSince(isSilent(v, o.Info, in), last.SilentSince, o.InfoAt)
		acks[in.Addr] = next
	}
	mem.MasterRunID, mem.ReadAt, mem.Acks = o.Info.RunID, o.InfoAt, acks
	return mem
}

// nextAck returns the progress of a replica after a new reading of the master. last is its previous
// progress, or zero.
//
// Reaching a target is timely only if the same process has been online since it got that target. A
// full resync reaches earlier targets too, but the master may then send nothing for up to a second.
func nextAck(v observed.View, master *detector.Observation, in raftfsm.Instance, last observed.Ack) observed.Ack {
	offset := acknowledgedOffset(v, master.Info, in)
	next := observed.Ack{Target: master.Info.Offset, Since: master.InfoAt, Timely: offset >= master.Info.Offset}
	if i, _ := v.Info(in.Addr); i != nil && offset >= 0 {
		next.OnlineRunID = i.RunID
	}
	if last.OnlineRunID != next.OnlineRunID {
		last.OnlineRunID = ""
	}
	switch {
	case last.Since.IsZero():
	case offset < last.Target:
		return last
	case last.OnlineRunID != "" && master.InfoAt.Sub(last.Since) <= maxAckDelay:
		next.Timely = true
	}
	return next
}

// acknowledgedOffset returns the offset that a replica has acknowledged to the master, or -1 if it
// is not online. As in a proxy's barrier, the lowest offset counts if the master lists the replica
// more than once.
func acknowledgedOffset(v observed.View, master *detector.Info, in raftfsm.Instance) int64 {
	line, _ := listing(v, master, in)
	if r, inSet := v.Master.Sync.Replica(in.Addr); inSet {
		line.Addr = r.Listed
	}
	lowest := int64(math.MaxInt64)
	for _, l := range master.Replicas {
		if l.Addr == line.Addr && l.State == observed.Online {
			lowest = min(lowest, l.Offset)
		}
	}
	if lowest == math.MaxInt64 {
		return -1
	}
	return lowest
}

// isSilent reports whether a replica is missing writes, and the master has had no acknowledgement from it
// for longer than [maxAckDelay]. The master measures that time, so it does not start again with each leader.
func isSilent(v observed.View, master *detector.Info, in raftfsm.Instance) bool {
	line, listed := listing(v, master, in)
	return listed && line.State == observed.Online && line.Lag >= silentLag && line.Offset < master.Offset
}

// isBehind reports whether the master has shown a replica short of its target for longer than
// [maxAckDelay]. A silent replica needs a second reading, because a master that was blocked may reply
// before it has processed the acknowledgements.
func isBehind(v observed.View, a raftfsm.Addr) bool {
	mem := v.Memory.Sync
	ack, known := mem.Acks[a]
	silent := !ack.SilentSince.IsZero() && mem.ReadAt.Sub(ack.SilentSince) >= AckCheckInterval/2
	return known && (silent || mem.ReadAt.Sub(ack.Since) > maxAckDelay)
}

// keepsUp reports whether the replica's process with the given run ID reached its last target in time,
// and is not late for the next.
func keepsUp(v observed.View, a raftfsm.Addr, runID string) bool {
	ack := v.Memory.Sync.Acks[a]
	return ack.Timely && ack.OnlineRunID == runID && !isBehind(v, a)
}
