package candidates

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// LagBytes returns the replication lag of the replica at address a in bytes, or -1 if it is
// unknown.
//
// The master and the replica were not read at the same moment. If the master was read later, the
// offset that it lists for the replica counts too, so that writes between the two readings do not
// appear as lag. If the replica was read later and is ahead of the master's reading, the master's
// current offset is unknown. The result then comes from the master's INFO alone, provided that the
// master is not down and the INFO is no older than maxAge. A master lists a newly connected replica
// at offset 0 until its first acknowledgement, so that value is ignored.
func LagBytes(a raftfsm.Addr, master, replica *detector.Observation, now time.Time, maxAge time.Duration) int64 {
	m, r := master.Info, replica.Info
	haveOffsets := m != nil && r != nil && m.Offset >= 0 && r.Offset >= 0
	if !haveOffsets || !r.History().SameHistory(m.History()) {
		return -1
	}
	line, listed := observed.ReplicaLine(m, a)
	later := master.InfoAt.After(replica.InfoAt)
	has := r.Offset
	if later && listed {
		has = max(has, line.Offset)
	}
	acknowledged := listed && line.State == observed.Online && (line.Offset > 0 || m.Offset == 0)
	masterIsFresh := !master.Down && now.Sub(master.InfoAt) <= maxAge
	switch {
	case has <= m.Offset:
		return m.Offset - has
	case !later && acknowledged && line.Offset <= m.Offset && masterIsFresh:
		return m.Offset - line.Offset
	}
	return -1
}

// behindBytes returns [LagBytes] for a replica of the group, or -1 if the lag is unknown.
func behindBytes(v observed.View, in raftfsm.Instance, o *detector.Observation) int64 {
	master, _ := v.Observe(v.Master.Address)
	return LagBytes(in.Addr, master, o, v.Now, v.MaxInfoAge())
}

// behindMs returns how long a replica has received nothing from the master, in milliseconds, or -1
// if that is unknown. An idle master only sends a PING every 10 s, so a lower value does not
// indicate lag.
func behindMs(v observed.View, o *detector.Observation) int64 {
	var silent time.Duration
	switch {
	case o.Info == nil:
		return -1
	case o.Info.MasterLinkUp:
		silent = o.Info.MasterLastIO
	default:
		silent = o.Info.MasterLinkDown
	}
	if silent < 0 {
		return -1
	}
	return (silent + v.Now.Sub(o.InfoAt)).Milliseconds()
}
