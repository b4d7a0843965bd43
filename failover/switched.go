package failover

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// moveClients lets the clients of an old master go that gave way. Each leadership sees to it once.
// Where the leader was lost in between, the record of a switchover does not say that the old one gave way. Those that a member has sent
// there since, which did not know of the switch, follow once every member does.
func moveClients(v observed.View) steps.Step {
	f, moved := v.Master.Failover, v.Memory.Move
	if f != nil && (f.HandedOver() || f.Kind == raftfsm.KindPlanned) && v.Responds(f.From) && (moved.Epoch != f.Epoch || moved.Early && len(v.UnawareOfSwitch) == 0) {
		return steps.Move{Failover: f}
	}
	return nil
}

// switchPropagationLimit is how long the end of a failover waits for members to know of its switch.
const switchPropagationLimit = 10 * time.Second

// clientsMayBeMisdirected reports whether clients may still come to the old master.
func clientsMayBeMisdirected(v observed.View, f *raftfsm.Failover) bool {
	return v.Memory.Move.Epoch == f.Epoch && v.Memory.Move.Early && v.Now.Sub(v.Memory.Open.SwitchedSince) < switchPropagationLimit
}

// saveAttempts are made to have a new master keep its role, in one leadership.
const saveAttempts = 3

// needsConfigSave reports whether the new master is to be told to keep its role. Each leadership sees to it: it does no harm twice.
func needsConfigSave(v observed.View, f *raftfsm.Failover) bool {
	m := v.Master
	return v.Memory.Follow.SaveFailures < saveAttempts && v.Memory.Follow.SavedEpoch != f.Epoch && v.Responds(m.Address) && len(m.VotesAgainst(m.Address)) == 0 && !topology.IsSuspended(m)
}

// finishFailover returns the next step of a failover that has switched, apart from repointing; nil where it has to wait.
func finishFailover(v observed.View, r topology.Plan) steps.Step {
	m, f := v.Master, v.Master.Failover
	if limit := observed.FailoverTimeout(m.Options); !r.Done && v.Now.Sub(v.Memory.Open.SwitchedSince) > limit {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeTimedOut, Loss: lineage.OpenFailoverLoss(v, f),
			Reason: fmt.Sprintf("failover-timeout (%s) expired before all replicas were replicating from the new master", limit),
		}
	}
	if unrecorded := unrecordedReplicas(f, r.Following); len(unrecorded) > 0 {
		return steps.Record{Following: unrecorded}
	}
	if r.Done && clientsMayBeMisdirected(v, f) {
		return steps.Rest{Reason: "some nodes have not learned of the new master yet", For: 100 * time.Millisecond}
	}
	if r.Done {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeCompleted, Reason: "all reachable replicas replicate from the new master", Loss: lineage.OpenFailoverLoss(v, f),
		}
	}
	return nil
}

// unrecordedReplicas returns the instances that follow and of which the failover's history does not say so, as far as it has room.
func unrecordedReplicas(f *raftfsm.Failover, following []raftfsm.Addr) []raftfsm.Addr {
	recorded := map[raftfsm.Addr]bool{}
	for _, s := range f.Steps {
		if s.Name == raftfsm.StepRepoint || s.Name == raftfsm.StepDemote {
			recorded[s.Instance] = true
		}
	}
	var out []raftfsm.Addr
	for _, a := range following {
		if room := raftfsm.MaxSteps - len(f.Steps); !recorded[a] && len(out) < room {
			out = append(out, a)
		}
	}
	return out
}
