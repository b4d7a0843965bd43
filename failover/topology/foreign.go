package topology

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// beginForeignMaintenance returns the step that puts a foreign instance into maintenance mode. It
// returns nil if the instance is already in maintenance mode. If
// the master's INFO is older than the instance's, it returns a Measure instead, because the master
// may have begun the history that the instance shows.
func beginForeignMaintenance(v observed.View, in raftfsm.Instance) steps.Step {
	o, _ := v.Observe(in.Addr)
	master, _ := v.Observe(v.Master.Address)
	switch {
	case in.Maintenance != nil:
		return nil
	case master.InfoAt.Before(o.InfoAt):
		return steps.Measure{
			Instances: []raftfsm.Addr{v.Master.Address},
			Reason:    "the master lists a replica that may not belong to this group", For: v.ProbePeriod(),
		}
	}
	reason := fmt.Sprintf(
		"the master lists it as a replica, but it has never been seen with the data of %s; a different Redis server may be running at that address",
		v.Master.Name,
	)
	if lineage.AddressReused(v, in, o.Info) {
		reason = fmt.Sprintf(
			"a different Redis process now runs at its address and replicates from %s:%d, which is outside group %s",
			o.Info.MasterHost, o.Info.MasterPort, v.Master.Name,
		)
	}
	return steps.BeginMaintenance{Instance: in.Addr, Revision: v.Master.Revision, Reason: reason}
}

// SetAsideUnrelatedMaster returns the step that puts an unrelated master at a replica's address into maintenance
// mode, or nil if there is none. The step does not touch the server, and keeps clients away from it. It therefore
// also applies while the group is paused or its master is down.
func SetAsideUnrelatedMaster(v observed.View) steps.Step {
	for _, in := range v.Replicas() {
		i, _ := v.Info(in.Addr)
		if in.Maintenance != nil || v.Master.IsLastStrictMember(in.Addr) || !lineage.IsUnrelatedMaster(v, in, i) {
			continue
		}
		return steps.BeginMaintenance{
			Instance: in.Addr,
			Revision: v.Master.Revision,
			Reason: fmt.Sprintf(
				"a different Redis process now runs at its address as a master, with %s whose origin is not known to be group %s",
				text.Count(i.Keys, "key"),
				v.Master.Name,
			),
		}
	}
	return nil
}

// retakeWindow is the period in which the cluster reclaims a replica from an outside master only
// once.
const retakeWindow = time.Hour

// releaseContestedReplica returns the step that puts a replica into maintenance mode if an outside
// master has taken it for the second time within [retakeWindow]. Two clusters that compete for a
// replica would cause a full resync each time. It returns nil if the replica should be repointed.
func releaseContestedReplica(v observed.View, in raftfsm.Instance, i *detector.Info) steps.Step {
	before := in.TakenAtMs[0]
	if before == 0 || v.Now.Sub(time.UnixMilli(before)) > retakeWindow || !lineage.TakenByOutsideMaster(v, in.Addr, i) {
		return nil
	}
	return steps.BeginMaintenance{
		Instance: in.Addr,
		Revision: v.Master.Revision,
		Reason: fmt.Sprintf(
			"for the second time within an hour, it replicates from %s:%d, which is outside group %s; another cluster is also reconfiguring it",
			i.MasterHost,
			i.MasterPort,
			v.Master.Name,
		),
	}
}

// EndForeignMaintenance returns the step that ends a maintenance which the cluster began, once the
// instance shows the group's history again, or an unused master has started at the address of a member. It returns
// nil if there is no such instance.
func EndForeignMaintenance(v observed.View) steps.Step {
	for _, in := range v.Master.Instances {
		i, _ := v.Info(in.Addr)
		if i == nil || i.Loading || !lineage.MaintainedByCluster(in) {
			continue
		}
		isUnused := i.Role == raftfsm.RoleMaster && i.Untouched && !i.HasData() && v.Master.IsMember(in.Addr)
		if isUnused || lineage.HasGroupHistory(v, i) && !lineage.TakenByOutsideMaster(v, in.Addr, i) {
			return steps.EndMaintenance{Instance: in.Addr, UntilMs: in.Maintenance.UntilMs, Revision: v.Master.Revision}
		}
	}
	return nil
}
