package topology

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// beginForeignMaintenance begins the maintenance of an instance that the master merely lists, or whose address is somebody else's; nil where it is in one. The master may have begun another
// history since it was read, which is the one that the instance shows: it is read again first.
func beginForeignMaintenance(v observed.View, in raftfsm.Instance) steps.Step {
	o, _ := v.Observe(in.Addr)
	master, _ := v.Observe(v.Master.Address)
	switch {
	case v.State.FeatureLevel() < lineage.ForeignLevel || in.Maintenance != nil:
		return nil
	case master.InfoAt.Before(o.InfoAt):
		return steps.Measure{Instances: []raftfsm.Addr{v.Master.Address}, Reason: "the master lists a replica that may not belong to this group", For: v.ProbePeriod()}
	}
	reason := fmt.Sprintf("the master lists it as a replica, but it has never been seen with the data of %s; a different Redis server may be running at that address", v.Master.Name)
	if lineage.AddressReused(v, in, o.Info) {
		reason = fmt.Sprintf("a different Redis process now runs at its address and replicates from %s:%d, which is outside group %s", o.Info.MasterHost, o.Info.MasterPort, v.Master.Name)
	}
	return steps.BeginMaintenance{Instance: in.Addr, Revision: v.Master.Revision, Reason: reason}
}

// retakeWindow is the time in which a replica is told to come back once; the second time it is let go.
const retakeWindow = time.Hour

// releaseContestedReplica returns the maintenance of a replica that was taken once more within an hour: two clusters that pull at one replica have it copy everything
// each time. nil where it is to be told to come back.
func releaseContestedReplica(v observed.View, in raftfsm.Instance, i *detector.Info) steps.Step {
	before := in.TakenAtMs[0]
	if before == 0 || v.Now.Sub(time.UnixMilli(before)) > retakeWindow || !lineage.TakenByOutsideMaster(v, in.Addr, i) {
		return nil
	}
	return steps.BeginMaintenance{
		Instance: in.Addr, Revision: v.Master.Revision,
		Reason: fmt.Sprintf("for the second time within an hour, it replicates from %s:%d, which is outside group %s; another cluster is also reconfiguring it",
			i.MasterHost, i.MasterPort, v.Master.Name),
	}
}

// EndForeignMaintenance returns the end of a maintenance that the cluster itself has begun, of an instance that shows the history of the group; nil where there is none.
func EndForeignMaintenance(v observed.View) steps.Step {
	for _, in := range v.Master.Instances {
		if i, _ := v.Info(in.Addr); i != nil && lineage.MaintainedByCluster(v, in) && !i.Loading && lineage.HasGroupHistory(v, i) && !lineage.TakenByOutsideMaster(v, in.Addr, i) {
			return steps.EndMaintenance{Instance: in.Addr, UntilMs: in.Maintenance.UntilMs, Revision: v.Master.Revision}
		}
	}
	return nil
}
