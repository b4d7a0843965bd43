package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A master that is restarted without its data answers like a healthy one. Its replicas connect to it again and copy what it has, and then nobody has the
// data any more. So it is replaced by a replica that still has it, although it answers.

// guardLevel is the feature level from which the state machine lets that happen.
const guardLevel = 6

// GuardTime is how long after its return a master is looked at: by then its replicas have copied it, unless they are kept from it.
const GuardTime = 10 * time.Second

// Lost is a restart that took the data of the committed master.
type Lost struct {
	RunID string // the process that came back; "" for no such restart
	What  string
	Stale []raftfsm.Addr // replicas to be read before anything is done: what they had may have been deleted since
}

// LostData reports whether the committed master came back from a restart without data that a replica still has.
func LostData(v observed.View) Lost {
	m := v.Master
	master, _ := v.Info(m.Address)
	if !m.Options.RestartGuard || v.State.FeatureLevel() < guardLevel || m.Restored || m.InMaintenance(m.Address) ||
		master == nil || master.Loading || master.Role != raftfsm.RoleMaster && (master.MasterLinkUp || master.SyncInProgress || len(Masters(v)) > 0) {
		return Lost{}
	}
	first := master // of what it said first: clients may have written to it since
	back, now := v.Memory.Absence, v.Now
	open := IsReplaced(v, m.Failover)
	seen, all := back.Seen, open // all: it does not matter how long a replica has been without its link
	switch o, _ := v.Observe(m.Address); {
	case open:
		empty := *master
		empty.Keys, empty.Expiring = 0, 0
		first = &empty
	case master.Role == raftfsm.RoleReplica && CameBackEmpty(v, master): // nobody can have written to it
		all = true
	case back.Restarted && back.Back.RunID == master.RunID && now.Sub(back.Ended) <= GuardTime:
		first = back.Back
	case back.Restarted || (!mayHaveBegunEmpty(master) || !wasRestarted(v, o)) && (!master.Untouched || master.Keys != 0) || master.Uptime > GuardTime: // a new leader knows of a restart only by that
		return Lost{}
	default:
		seen, back.Had = o.InfoAt.Add(-master.Uptime-GuardTime), o.Writes.KeysBefore()
	}
	out := Lost{RunID: master.RunID}
	var most int64
	for _, in := range m.Replicas() {
		o, _ := v.Observe(in.Addr)
		if !v.Answers(in.Addr) || o.Info == nil || in.Maintenance != nil || !m.Belongs(in.Addr) || o.Info.Role != raftfsm.RoleReplica && !ReplacedAsMaster(v, in.Addr) ||
			!all && !wasLinked(o, seen) && 2*back.Had < o.Info.Keys || lacking(first, master, o.Info) == 0 || hasCopied(v, master, o.Info) {
			continue
		}
		if _, fresh := v.Info(in.Addr); !fresh || o.InfoAt.Before(v.Memory.Absence.Ended) {
			out.Stale = append(out.Stale, in.Addr)
		}
		if n := lacking(first, master, o.Info); n > most {
			most = n
			had := first.Keys
			if beganEmpty(first) {
				had = 0
			}
			out.What = fmt.Sprintf("%s was restarted and came back with %d keys; %s has %d", m.Address, had, in.Addr, o.Info.Keys)
			if 2*had >= o.Info.Keys && isSmaller(first, o.Info) {
				out.What = fmt.Sprintf("%s was restarted and came back with %d KiB of data; %s has %d KiB", m.Address, first.Size>>10, in.Addr, o.Info.Size>>10)
			}
		}
	}
	if most == 0 {
		return Lost{}
	}
	return out
}

// beganEmpty reports whether clients have written all that a master has. A replica that was promoted has loaded nothing either, where its first copy was empty.
func beganEmpty(master *detector.Info) bool {
	return master.LoadedNothing && !observed.Known(master.ReplID2)
}

// mayHaveBegunEmpty is the same with what hints at it where Redis does not say what it has loaded: before 7.0, and with an append-only file.
func mayHaveBegunEmpty(master *detector.Info) bool {
	unsaid := !master.AOF && !detector.From7(master.Version)
	return beganEmpty(master) || (master.AOFNew || unsaid && master.Keys <= master.Written) && !observed.Known(master.ReplID2)
}

// wasRestarted reports whether the master's process is not the group's first: this node has read one before it, or a replica is older.
func wasRestarted(v observed.View, master detector.Observation) bool {
	started := master.InfoAt.Add(-master.Info.Uptime - LinkSlack)
	return master.Writes.KeysBefore() > 0 || slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := v.Observe(in.Addr)
		return o.Info != nil && o.InfoAt.Add(-o.Info.Uptime).Before(started)
	})
}

// hasCopied reports whether the state says that a replica has the history of the master's present process. Redis begins another history for its first
// replica, and this node may have read the master before that.
func hasCopied(v observed.View, master, replica *detector.Info) bool {
	return v.Fact().RunID == master.RunID && v.Fact().ReplID == replica.ReplID
}

// LinkSlack is by how much the moments at which replicas lost their link may differ and still be the same moment: INFO
// counts in whole seconds, and a replica notices on its own timer.
const LinkSlack = 2 * time.Second

// wasLinked reports whether a replica had its link to the master until that was restarted. One that was without it for longer may have data that nobody
// wants back: it counts where the master itself had as much when it was last read.
func wasLinked(o detector.Observation, seen time.Time) bool {
	return o.Info.MasterLinkUp || o.Info.MasterLinkDown >= 0 && !o.InfoAt.Add(-o.Info.MasterLinkDown).Before(seen.Add(-LinkSlack))
}

// lacking returns how many of a replica's keys a restarted master has lost; 0 for none. first is the master's first INFO after the restart.
//
// A master that has loaded nothing has lost all keys, whatever clients have written since: one key may be a hash with all data.
// Any other one must have less than half of the replica's data, by keys or by size, and no file or an older one.
// Keys that expire do not count where it has loaded a file: it has dropped those that ran out, and its replicas have not.
// A replica that has copied the present process shows no loss.
func lacking(first, now, replica *detector.Info) int64 {
	own, its := now.Keys, replica.Keys
	if first.Keys < 0 || its < 0 || replica.Loading || replica.History().Continues(now.ReplID) {
		return 0
	}
	if beganEmpty(first) {
		return its
	}
	fresh := first.Keys == 0 || !first.AOF && first.Keys <= first.Written        // all that it had was written since its start
	if first.AOF && !first.AOFEmpty || observed.Known(first.ReplID2) || !fresh { // it has loaded a file
		own, its = own-now.Expiring, its-replica.Expiring
	}
	switch older := fresh || isOlder(first, replica); {
	case older && 2*own < its:
		return its - own
	case (older || mayHaveBegunEmpty(first)) && isSmaller(first, replica):
		return replica.Keys
	}
	return 0
}

// sizeSlack is by how much the sizes of the same data may differ: Redis counts some of its buffers and statistics as data.
const sizeSlack = 1 << 20

// isSmaller reports whether a restarted master has less than half of a replica's data by size. Where it has fewer keys that expire, those may have run out.
func isSmaller(master, replica *detector.Info) bool {
	return master.Size > 0 && 2*master.Size+sizeSlack < replica.Size && master.Expiring >= replica.Expiring
}

// isOlder reports whether the file that a restarted master has loaded is older than the data of a replica that followed it until then. Redis 7.0 and later
// say as their second id of which history a file was. One that the replica does not know ended before its own began; a file without any was saved before the
// master had a replica. An append-only file never says.
func isOlder(master, replica *detector.Info) bool {
	if replica.History().Continues(master.ReplID2) {
		return master.SecondOffset <= replica.Offset
	}
	return observed.Known(master.ReplID2) || !master.AOF && detector.From7(master.Version)
}

// IsReplaced reports whether a failover replaces the process that the committed master is now, because that came back without its data.
func IsReplaced(v observed.View, f *raftfsm.Failover) bool {
	if f == nil || f.Switched || f.LostRunID == "" {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	return master == nil || master.RunID == f.LostRunID
}

// SavesData reports whether data is to be saved that the committed master has lost.
func SavesData(v observed.View) bool {
	return IsReplaced(v, v.Master.Failover) || LostData(v).RunID != ""
}

// CopiedLoss reports whether a replica has copied a master that lost its data.
func CopiedLoss(v observed.View, i *detector.Info) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && i.ReplID == master.ReplID && SavesData(v)
}

// StillHas reports whether a replica that copies a master which lost its data still has its own: until it begins to load the copy. Redis before 7.0 hides its
// offset meanwhile.
func StillHas(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return i.SyncInProgress && i.Keys > 0 && i.History().Continues(in.SyncedReplID) && SavesData(v)
}

// CandidateIsEmpty reports whether the candidate of a failover that is to save data has none any more, by what it said as it was promoted.
func CandidateIsEmpty(f *raftfsm.Failover, promoted *detector.Info) bool {
	return f.LostRunID != "" && promoted.Keys == 0
}
