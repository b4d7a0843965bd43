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

// moveClients is the rule that disconnects the clients of an old master that has stepped down. Each
// leader does this once per failover. It applies to every switchover, because after a change of
// leader the record may not show that the old master stepped down. If some nodes did not know of
// the switch yet and may have sent clients back, the step is repeated once all nodes know.
//
// A failed attempt is repeated by [finishFailover], so that it does not delay the replicas.
func moveClients(v observed.View) steps.Step {
	if f := v.Master.Failover; f != nil && clientsMustMove(v, f) && v.Memory.Move.Failures == 0 {
		return steps.Move{Failover: f}
	}
	return nil
}

// clientsMustMove reports whether a pass of [moveClients] is due, and the old master responds.
func clientsMustMove(v observed.View, f *raftfsm.Failover) bool {
	moved := v.Memory.Move
	steppedDown := f.HandedOver() || f.Kind == raftfsm.KindPlanned
	secondPassDue := moved.Early && len(v.UnawareOfSwitch) == 0
	return steppedDown && v.Responds(f.From) && (moved.Epoch != f.Epoch || secondPassDue)
}

// rememberMove returns the leader's memory of [moveClients], without the failures of another failover.
func rememberMove(v observed.View) observed.Move {
	mem := v.Memory.Move
	if f := v.Master.Failover; f == nil || f.Epoch != v.Memory.Open.Epoch {
		mem.Failures, mem.RetryAt = 0, time.Time{}
	}
	return mem
}

// switchPropagationLimit is how long the end of a failover waits for all nodes to learn of the
// switch.
const switchPropagationLimit = 10 * time.Second

// clientsMayBeMisdirected reports whether some nodes may still be sending clients to the old
// master, up to [switchPropagationLimit] after the switch.
func clientsMayBeMisdirected(v observed.View, f *raftfsm.Failover) bool {
	return v.Memory.Move.Epoch == f.Epoch && v.Memory.Move.Early &&
		v.Now.Sub(v.Memory.Open.SwitchedSince) < switchPropagationLimit
}

// saveAttempts is how often one leader tries to make a new master save its configuration.
const saveAttempts = 3

// needsConfigSave reports whether the new master should be sent CONFIG REWRITE now. Each leader
// does this once per failover, with up to [saveAttempts] tries, because repeating it is harmless.
// The result is false while the master does not respond or is in doubt, or the group is
// suspended.
func needsConfigSave(v observed.View, f *raftfsm.Failover) bool {
	m := v.Master
	pending := v.Memory.Follow.SaveFailures < saveAttempts && v.Memory.Follow.SavedEpoch != f.Epoch
	return m.Options.ConfigRewrite && pending && v.Responds(m.Address) && !v.MasterInDoubt() &&
		!topology.IsSuspended(m)
}

// finishFailover returns the step that records progress in a switched failover, or ends the
// failover because all replicas are done or failover-timeout has expired. It returns nil while the
// failover waits for replicas, and a Rest while some nodes have not learned of the switch. It also
// repeats a failed attempt to move the clients, before the failover ends.
func finishFailover(v observed.View, r topology.Plan) steps.Step {
	m, f := v.Master, v.Master.Failover
	if limit := observed.FailoverTimeout(m.Options); !r.Done && v.Now.Sub(v.Memory.Open.SwitchedSince) > limit {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeTimedOut, Loss: lineage.OpenFailoverLoss(v, f),
			Reason: fmt.Sprintf(
				"failover-timeout (%s) expired before all replicas were replicating from the new master", limit,
			),
		}
	}
	if unrecorded := unrecordedReplicas(f, r.Following); len(unrecorded) > 0 {
		return steps.Record{Following: unrecorded}
	}
	if v.Memory.Move.Failures > 0 && clientsMustMove(v, f) {
		wait := v.Memory.Move.RetryAt.Sub(v.Now)
		if wait <= 0 {
			return steps.Move{Failover: f}
		}
		if r.Done {
			return steps.Rest{Reason: "disconnecting the clients of the old master failed", For: wait}
		}
	}
	if r.Done && clientsMayBeMisdirected(v, f) {
		return steps.Rest{Reason: "some nodes have not learned of the new master yet", For: 100 * time.Millisecond}
	}
	if r.Done {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeCompleted,
			Reason: "all reachable replicas replicate from the new master", Loss: lineage.OpenFailoverLoss(v, f),
		}
	}
	return nil
}

// unrecordedReplicas returns the instances in following that the failover's steps do not mention
// yet, limited to the number of steps that the failover can still record.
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
