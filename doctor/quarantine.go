package doctor

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// UnsavedData reports whether an instance may have data that is in neither an RDB file nor a
// complete AOF. i must not be nil.
func UnsavedData(i *detector.Info) bool {
	return i.Keys != 0 && !i.AOFComplete && (!i.HasRDB || i.Written > 0)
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
		f.Effect = effectNoWrites
	}
	if allReplicasQuarantined(m) {
		facts += ". If the master fails, no replica can take over automatically"
	}
	f.What, f.Text = f.What+facts, f.Text+facts
}
