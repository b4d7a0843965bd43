package failover

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// holdIfReplicaMoved is the rule that holds a group whose replica has followed a master that the cluster does not know.
// Repointing that replica could replace the newest data with the outdated data of the committed master.
func holdIfReplicaMoved(v observed.View) steps.Step {
	m := v.Master
	if m.PausedOrHeld() || m.Enforce || m.Failover != nil || v.MasterIsReplica() {
		return nil
	}
	move, moved := lineage.ReplicaMoved(v)
	if !moved || !move.Proven && m.IsODown() && candidates.Select(v, raftfsm.Addr{}).OK {
		return nil
	}
	// An older reading of the master may not show a history that the replica got from it through a proxy.
	needed := []raftfsm.Addr{move.Member}
	if v.Responds(m.Address) {
		needed = append(needed, m.Address)
	}
	for _, a := range needed {
		if _, fresh := v.Info(a); !fresh && v.Responds(a) {
			return steps.Measure{
				Instances: needed, Reason: "a replica replicates from an unknown master", For: v.ProbePeriod(),
			}
		}
	}
	return steps.Hold{Reason: describeMove(move)}
}

func describeMove(move lineage.Move) string {
	return fmt.Sprintf("%s was found to replicate from %s, which is not a known instance but seems to have taken over",
		move.Member, move.Master)
}
