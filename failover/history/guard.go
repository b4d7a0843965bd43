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

// ReplyTime is how long a replica's reply is waited for where another one has what the master lost. A copy by way of the disk may begin after that time.
const ReplyTime = 100 * time.Millisecond

// Lost is a restart that took the data of the committed master.
type Lost struct {
	RunID   string // the process that came back; "" for no such restart
	What    string
	Holders []raftfsm.Addr // those that have what was lost
	Stale   []raftfsm.Addr // replicas to be read before anything is done: what they had may have been deleted since, and they may have got more
	Skipped []raftfsm.Addr // replicas that are not waited for: see [skipped]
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
	back, now := v.Memory.Master.Absence, v.Now
	open := IsReplaced(v, m.Failover)
	seen, all := back.Seen, open // all: it does not matter how long a replica has been without its link
	own, _ := v.Observe(m.Address)
	switch {
	case open:
		empty := *master
		empty.Keys, empty.Expiring = 0, 0
		first = &empty
	case master.Role == raftfsm.RoleReplica && CameBackEmpty(v, master): // nobody can have written to it
		all = true
	case back.Restarted && back.Back.RunID == master.RunID && now.Sub(back.Ended) <= GuardTime:
		first = back.Back
	case back.Restarted || master.Uptime > GuardTime || !looksRestarted(v, own):
		return Lost{}
	default:
		seen, back.Had = own.InfoAt.Add(-master.Uptime-GuardTime), own.Writes.KeysBefore()
	}
	out := Lost{RunID: master.RunID}
	var most int64
	var linked *detector.Info // of the holder that has come furthest, among those that have a priority, had their link until the restart and were read since
	for _, in := range m.Replicas() {
		o, _ := v.Observe(in.Addr)
		if !v.Answers(in.Addr) || o.Info == nil || in.Maintenance != nil || !m.Belongs(in.Addr) || o.Info.Role != raftfsm.RoleReplica && !ReplacedAsMaster(v, in.Addr) ||
			!all && !wasLinked(o, seen) && 2*back.Had < o.Info.Keys || hasCopied(v, master, o.Info) {
			continue
		}
		n := lacking(first, master, o.Info)
		if n == 0 && hasLaterWrites(own, o, seen) {
			n = 1
		}
		if n == 0 {
			continue
		}
		out.Holders = append(out.Holders, in.Addr)
		if !readSinceReturn(v, in.Addr) {
			out.Stale = append(out.Stale, in.Addr)
		} else if o.Info.Priority > 0 && wasLinked(o, seen) && !overdue(v, o) && (linked == nil || o.Info.Offset > linked.Offset) {
			linked = o.Info
		}
		if n > most {
			most, out.What = n, fmt.Sprintf("%s was restarted and came back with %s", m.Address, compared(first, in.Addr, o.Info))
		}
	}
	if most == 0 {
		return Lost{Stale: unreadSinceStart(v)}
	}
	if linked != nil && !open {
		out.Skipped = skipped(v, linked)
		out.Stale = slices.DeleteFunc(out.Stale, func(a raftfsm.Addr) bool { return slices.Contains(out.Skipped, a) })
	}
	return out
}

// readSinceReturn reports whether an instance was read lately, and since the master came back.
func readSinceReturn(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	_, fresh := v.Info(a)
	return fresh && !o.InfoAt.Before(v.Memory.Master.Absence.Ended)
}

// overdue reports whether this node has no connection to an instance, or has waited for its reply for [ReplyTime].
func overdue(v observed.View, o detector.Observation) bool {
	return !o.Connected || !o.LastPingSent.IsZero() && v.Now.Sub(o.LastPingSent) >= ReplyTime
}

// skipped returns the replicas that have not answered since the master came back and are not waited for. Such a replica may have died with the master, and is held
// down only after down-after: by then the others have copied the loss. One that was seen with more than the linked one has is waited for, until the copy of
// the linked one begins.
func skipped(v observed.View, linked *detector.Info) []raftfsm.Addr {
	return slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return o.Info == nil || o.Info.Role != raftfsm.RoleReplica || readSinceReturn(v, a) || !overdue(v, o) ||
			!linked.SyncInProgress && o.Info.ReplID == linked.ReplID && o.Info.Offset > linked.Offset
	})
}

// compared says in words what a restarted master has, and what the replica at an address has more.
func compared(master *detector.Info, a raftfsm.Addr, replica *detector.Info) string {
	had := master.Keys
	if beganEmpty(master) {
		had = 0
	}
	switch {
	case 2*had >= replica.Keys && isSmaller(master, replica):
		return fmt.Sprintf("%d KiB of data; %s has %d KiB", master.Size>>10, a, replica.Size>>10)
	case had >= replica.Keys:
		return fmt.Sprintf("an older dump; %s has later writes", a)
	}
	return fmt.Sprintf("%d keys; %s has %d", had, a, replica.Keys)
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

// looksRestarted reports whether a young master may have lost data, by what a new leader knows: this node has read a master with keys there before, or it has
// begun empty.
func looksRestarted(v observed.View, master detector.Observation) bool {
	i := master.Info
	return master.Writes.KeysBefore() > 0 || mayHaveBegunEmpty(i) && hasOlderReplica(v, master) || i.Untouched && i.Keys == 0
}

// hasOlderReplica reports whether the process of a replica was started before the master's.
func hasOlderReplica(v observed.View, master detector.Observation) bool {
	started := master.InfoAt.Add(-master.Info.Uptime - LinkSlack)
	return slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool {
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
	switch {
	case !fresh && !isOlder(first, replica) && !mayHaveBegunEmpty(first):
	case 2*own < its:
		return its - own
	case isSmaller(first, replica):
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

// IsReplaced reports whether a failover replaces the process that the committed master is now, because that came back without its data.
func IsReplaced(v observed.View, f *raftfsm.Failover) bool {
	if f == nil || f.Switched || f.LostRunID == "" {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	return master == nil || master.RunID == f.LostRunID
}

// SavesData reports whether data is to be saved that the committed master has lost. An automatic failover that is open already does so without restart-guard, too.
func SavesData(v observed.View) bool {
	f := v.Master.Failover
	return GuardActs(v) || f != nil && !f.Switched && f.Kind == raftfsm.KindAutomatic && MasterLostData(v, f)
}

// GuardActs reports whether restart-guard replaces the committed master. The state machine lets only such a failover promote a replica that the fence gave up.
func GuardActs(v observed.View) bool {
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
