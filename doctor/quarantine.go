package doctor

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// UnsavedData reports whether an instance may have data that is in neither an RDB file nor a
// complete AOF. i must not be nil.
func UnsavedData(i *detector.Info) bool {
	mayHaveData := i.Keys != 0 || i.Libraries > 0 // the key count is -1 if it is unknown
	return mayHaveData && !i.AOFComplete && (!i.HasRDB || i.Written > 0)
}

// allReplicasQuarantined reports whether a master has replicas, and all of them are quarantined.
func allReplicasQuarantined(m *raftfsm.Master) bool {
	return len(m.Instances) > 1 && !slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		return in.Addr != m.Address && in.Quarantine == nil
	})
}

// reportQuarantine reports a quarantined instance. The finding leaves the cluster healthy, because
// an operator may need days to decide whether to keep the instance's data.
func reportQuarantine(rep *reporter, w MasterView, in raftfsm.Instance) {
	m := w.Master
	f := rep.addForInstance(in.Addr, "quarantined", "is quarantined: %s", in.Quarantine.Reason())
	f.Commands[1] = "sentinelctl failover " + text.Args(m.Name, "--force", "--to", in.Addr.String())
	if in.Quarantine.Cause == raftfsm.QuarantineRepaired {
		f.setAdvice(repairedAdvice, f.Commands[1], f.Commands[0], f.Commands[2])
	}
	if in.Quarantine.Cause == raftfsm.QuarantineReplacedData {
		f.setAdvice(replacedDataAdvice, f.Commands[2], f.Commands[1])
	}
	if in.Quarantine.Cause == raftfsm.QuarantineUnsavedWrites {
		f.setAdvice(rep.expand(in.Addr, unsavedWritesAdvice), f.Commands[0], f.Commands[2], f.Commands[1])
	}
	if n := countQuarantined(m); n > 1 {
		f.Advice += fmt.Sprintf(". To discard the data of all %d quarantined instances, run ", n) +
			"sentinelctl quarantine discard " + text.Args(m.Name, "--all")
	}
	facts := ""
	if i := w.Seen(m.Address).Info; i != nil && i.Keys >= 0 && i.Keys != in.Quarantine.MasterKeys {
		facts += fmt.Sprintf(". The master now has %s", text.Count(i.Keys, "key"))
	}
	if o := w.Seen(in.Addr); o.Info != nil && !o.Down && !o.Info.Loading && UnsavedData(o.Info) {
		if o.Info.HasRDB {
			facts += ". The latest writes of this copy exist only in memory"
		} else {
			facts += ". This copy exists only in memory"
		}
		f.Advice = rep.expand(
			in.Addr,
			"first save the copy with {redis-cli} BGSAVE (redis-cli --rdb does not work on a quarantined instance). Then ",
		) + f.Advice
	}
	if w.Ready != nil && slices.ContainsFunc(w.Ready.Warnings, func(b failover.Blocker) bool {
		return b.Code == failover.BlockWritesRefused
	}) {
		facts += ". The master rejects writes (NOREPLICAS), because min-replicas-to-write needs this replica"
		f.setEffect(effectNoWrites, true)
	}
	if allReplicasQuarantined(m) {
		facts += ". If the master fails, no replica can take over automatically"
	}
	if c, failed := failedCount(w, in.Addr); failed {
		facts += ". Its live keys cannot be counted (" + c.Detail + "), so the quarantine does not end when they expire"
		f.Advice += ". " + failedCountAdvice(rep, c)
	}
	f.What, f.Text = f.What+facts, f.Text+facts
}

// repairedAdvice is the advice about a former master whose AOF was probably repaired on purpose.
const repairedAdvice = "if you restored this instance's data on purpose, make it the master with the first command. " +
	"That replaces the data of the current master and its replicas, so all writes that only they have are lost. " +
	"To keep those writes, copy the missing keys to the master instead. If you do not need this instance's data, " +
	"discard it. Each command shows which data it would destroy, and asks for confirmation"

// countQuarantined returns the number of quarantined instances of a master.
func countQuarantined(m *raftfsm.Master) (n int) {
	for _, in := range m.Instances {
		if in.Quarantine != nil {
			n++
		}
	}
	return n
}

// failedCount returns the last count of an instance's live keys, if it failed.
func failedCount(w MasterView, a raftfsm.Addr) (observed.Count, bool) {
	if w.Ready != nil {
		for _, c := range w.Ready.FailedCounts {
			if c.Instance == a {
				return c, true
			}
		}
	}
	return observed.Count{}, false
}

// failedCountAdvice returns the fix for a failed count. Its command is not among the finding's commands, which
// are alternatives that each end the quarantine.
func failedCountAdvice(rep *reporter, c observed.Count) string {
	switch c.Failure {
	case observed.CountMasterDown:
		return rep.expand(c.Instance, "To allow the count, let the instance serve reads until the quarantine ends: "+
			"{redis-cli} CONFIG SET replica-serve-stale-data yes")
	case observed.CountDenied:
		return rep.withACLRules("scan", "select").expand(c.Instance,
			"To allow the count, grant the ACL permissions: {redis-cli} ACL SETUSER {value}")
	case observed.CountUnknownCommand:
		return "If SCAN or SELECT is renamed, configure the new name: sentinelctl set " +
			text.Args(rep.master.Name, "rename-command=COMMAND NEWNAME")
	case observed.CountFailed:
	}
	return "The count is retried automatically"
}
