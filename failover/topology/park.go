package topology

import (
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ParkIfUnableToSave returns a Repoint for an instance that needs one but cannot save its data, or nil if there
// is none. [Reconcile] skips such an instance, but an old master keeps its clients until it is demoted.
//
// Since Redis 7.0, a replica that cannot save exits at the first write from its master. The procedure therefore
// parks the instance: it points it at the unused address. Reconciliation repoints it once it can save again.
func ParkIfUnableToSave(v observed.View) steps.Step {
	for _, in := range v.Replicas() {
		o, _ := v.Observe(in.Addr)
		if !o.CannotSave() || o.Info == nil || o.Info.ReplicatesFromUnusedAddr() ||
			v.Memory.Follow.InBackoff(in.Addr, v.Now) || Reconcile(v).WaitReason != "" {
			continue
		}
		master, _ := v.Info(v.Master.Address)
		if action := ActionFor(v, in.Addr, o.Info, master); action.Reason != "" {
			return steps.Repoint{Actions: []steps.Follow{
				{Addr: in.Addr, Demote: o.Info.Role == raftfsm.RoleMaster, Reason: action.Reason},
			}}
		}
	}
	return nil
}
