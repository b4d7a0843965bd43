package history

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A master that crashes comes back with its last dump, and its replicas have what was written since. Redis 7.0 and later say of which history a dump is, and
// how far it goes: as the second replication id and its offset.

// isOlder reports whether the file that a restarted master has loaded is older than the data of a replica that followed it until then. A history that the
// replica does not know ended before its own began; a file without any was saved before the master had a replica. An append-only file never says.
func isOlder(master, replica *detector.Info) bool {
	if replica.History().Continues(master.ReplID2) {
		return master.SecondOffset <= replica.Offset
	}
	return observed.Known(master.ReplID2) || !master.AOF && detector.From7(master.Version)
}

// unreadSinceStart returns the replicas that answer and were last read before the master loaded its dump. They may have had less than the dump then, and have more now.
func unreadSinceStart(v observed.View) []raftfsm.Addr {
	master, _ := v.Observe(v.Master.Address)
	if master.Info.AOF || !observed.Known(master.Info.ReplID2) {
		return nil
	}
	return slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return o.Info == nil || !v.AnsweredLately(a) || !o.InfoAt.Before(master.InfoAt.Add(-master.Info.Uptime))
	})
}

// dumpLacksWrites reports whether the dump that the master has loaded lacks writes that another instance has. followed says that this one had the history of
// the master's former process until the end. Where both are of one history the offsets tell, unless PINGs alone may lie between them. Else the keys tell,
// without those that expire.
func dumpLacksWrites(master, other *detector.Info, followed bool) bool {
	if master.AOF || master.Keys < 0 || !isOlder(master, other) || !followed && other.ReplID != master.ReplID2 {
		return false
	}
	own, its := master.Keys-master.Expiring, other.Keys-other.Expiring
	if other.History().Continues(master.ReplID2) {
		return own < its || !detector.MayBePings(other.Offset-master.SecondOffset+1)
	}
	return own-master.Written < its
}

// hasLaterWrites reports whether a replica has writes that the master's dump lacks, and could take over. The master's former process was last seen at a moment.
func hasLaterWrites(master, replica detector.Observation, seen time.Time) bool {
	m, r := master.Info, replica.Info
	followed := wasLinked(replica, seen) && r.ReplID == master.Writes.ReplID()
	return r.Role == raftfsm.RoleReplica && r.Priority > 0 && !r.Loading && !r.History().Continues(m.ReplID) && dumpLacksWrites(m, r, followed)
}

// HasNoMoreThanDump reports whether a master is to be replaced because of its dump, and the instance is none of those that have more.
func HasNoMoreThanDump(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Info(v.Master.Address)
	if master == nil || master.AOF || !observed.Known(master.ReplID2) && master.Keys <= master.Written {
		return false
	}
	lost := LostData(v)
	return lost.RunID != "" && !slices.Contains(lost.Holders, a)
}
