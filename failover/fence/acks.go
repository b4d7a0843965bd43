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
		offset := acknowledgedOffset(v, o.Info, in)
		next := observed.Ack{Target: o.Info.Offset, Since: o.InfoAt, Timely: offset >= o.Info.Offset}
		switch last, known := mem.Acks[in.Addr]; {
		case !known:
		case offset >= last.Target:
			next.Timely = next.Timely || o.InfoAt.Sub(last.Since) <= maxAckDelay
		default:
			next = last
		}
		acks[in.Addr] = next
	}
	mem.MasterRunID, mem.ReadAt, mem.Acks = o.Info.RunID, o.InfoAt, acks
	return mem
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

// isBehind reports whether the master has shown a replica short of its target for longer than
// [maxAckDelay].
func isBehind(v observed.View, a raftfsm.Addr) bool {
	ack, known := v.Memory.Sync.Acks[a]
	return known && v.Memory.Sync.ReadAt.Sub(ack.Since) > maxAckDelay
}

// keepsUp reports whether a replica reached its last target in time, and is not late for the next.
func keepsUp(v observed.View, a raftfsm.Addr) bool {
	return v.Memory.Sync.Acks[a].Timely && !isBehind(v, a)
}
