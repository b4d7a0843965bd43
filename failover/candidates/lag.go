package candidates

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Behind returns how much of the master's stream the replica a lacks by what was last read of both, -1 for unknown. The two were not
// read at the same moment. Where the master was read later, what it says of the replica counts too, lest what was written in
// between passes for a lag. Where the replica was, and is ahead of what was read of the master, only the master's own word on
// the replica is left, of a master that answers and was read at most maxAge ago: how far the master has come since, nobody knows.
// A master lists a replica that has just connected at offset 0, until its first acknowledgement: that says nothing.
func Behind(a raftfsm.Addr, master, replica detector.Observation, now time.Time, maxAge time.Duration) int64 {
	m, r := master.Info, replica.Info
	if m == nil || r == nil || m.Offset < 0 || r.Offset < 0 || !r.History().SameHistory(m.History()) {
		return -1
	}
	line, listed := observed.ReplicaLine(m, a)
	later := master.InfoAt.After(replica.InfoAt)
	has := r.Offset
	if later && listed {
		has = max(has, line.Offset)
	}
	acknowledged := listed && line.State == observed.Online && (line.Offset > 0 || m.Offset == 0)
	switch {
	case has <= m.Offset:
		return m.Offset - has
	case !later && acknowledged && line.Offset <= m.Offset && !master.Down && now.Sub(master.InfoAt) <= maxAge:
		return m.Offset - line.Offset
	}
	return -1
}

// behindBytes is [Behind] of a replica of the group.
func behindBytes(v observed.View, in raftfsm.Instance, o detector.Observation) int64 {
	master, _ := v.Observe(v.Master.Address)
	return Behind(in.Addr, master, o, v.Now, v.MaxInfoAge())
}

// behindMs returns for how long a replica has received nothing of the master's stream, -1 for unknown. A master that nobody writes
// to sends a PING every 10 s, so that less says nothing.
func behindMs(v observed.View, o detector.Observation) int64 {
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
