package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// FullResync records whether this node has seen the current process of a replica complete a full resync.
// Redis has no such counter on a replica, and a full resync does not reset [Info.ErrorReplies]. The node can
// miss a full resync, but never takes a partial resync for one.
type FullResync struct {
	// Done is set after a full resync. ErrorsSince is set if the replica may have rejected a command since the
	// last one.
	Done, ErrorsSince bool
	// At is the time of the reading that showed the last one.
	At time.Time
	// Source is the master that the replica named at the last one, or when it was first read with its present
	// replication ID, whichever is later.
	Source raftfsm.Addr
	// pending is set if the replica can get in sync only by a full resync.
	pending bool
}

// Next returns the record after the reading i at the given time. last is the previous reading, or nil.
func (r FullResync) Next(last, i *Info, at time.Time) FullResync {
	if last == nil || last.RunID != i.RunID {
		return FullResync{Source: masterOf(i), pending: needsFullResync(i)}
	}
	// A replica can give up a transfer and continue partially with another master. It then has a second
	// replication ID, which a full resync clears.
	sameMaster := last.MasterHost == i.MasterHost && last.MasterPort == i.MasterPort
	if r.pending && sameMaster && i.InSync() && i.SecondOffset <= 0 || backlogRestarted(last, i) {
		r.Done, r.ErrorsSince, r.At, r.Source = true, false, at, masterOf(i)
	} else if last.ReplID != i.ReplID {
		// A disconnected replica with a new ID has been made to resync again, and still has the earlier data.
		awaitsResync := i.Role == raftfsm.RoleReplica && !i.InSync()
		r.Done, r.Source = r.Done && !awaitsResync, masterOf(i)
	}
	r.pending = needsFullResync(i) || r.pending && i.Loading
	r.ErrorsSince = r.ErrorsSince || HasNewErrorReplies(last.ErrorReplies, i.ErrorReplies)
	return r
}

// masterOf returns the address of a replica's master, or zero if there is no valid one.
func masterOf(i *Info) (a raftfsm.Addr) {
	if i.Role == raftfsm.RoleReplica {
		a, _ = i.MasterAddr()
	}
	return a
}

// HasNewErrorReplies reports whether a replica has rejected a command between two values of
// [Info.ErrorReplies]. A value that has fallen counts from a CONFIG RESETSTAT.
func HasNewErrorReplies(before, now int64) bool { return now != before && now > 0 }

// needsFullResync reports whether a replica is receiving a full resync, or has no position to continue from.
// Redis reports the offset 1 in the second case.
func needsFullResync(i *Info) bool {
	hasNoPosition := !i.MasterLinkUp && !i.Loading && (i.Offset == 0 || i.Offset == 1)
	return i.Role == raftfsm.RoleReplica && (i.SyncInProgress || hasNoPosition)
}

// backlogRestarted reports whether a replica has replaced its replication backlog between two readings, which
// only a full resync does. Otherwise the start of a backlog moves only while the backlog is full, or if Redis 6
// is given another repl-backlog-size.
func backlogRestarted(last, i *Info) bool {
	sameReplica := last.Role == raftfsm.RoleReplica && last.BacklogLimit == i.BacklogLimit
	return sameReplica && i.InSync() && last.BacklogFrom > 0 && i.BacklogFrom > last.BacklogFrom &&
		i.BacklogSize < i.BacklogLimit
}
