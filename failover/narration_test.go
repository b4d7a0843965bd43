package failover_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The functions in this file turn the leader's commits and commands into the output of a scenario.

// logf adds a line to the log of what the cluster did.
func (c *cluster) logf(format string, args ...any) {
	fmt.Fprintf(&c.log, "%s %s\n", c.now.Format("15:04:05.0"), fmt.Sprintf(format, args...))
}

// narrate logs a command that the leader has committed in a step. was is the group before that command.
func (c *cluster) narrate(step steps.Step, command *raftlogv1.Command, was *raftfsm.Master) {
	m := c.master()
	switch op := command.GetOp().(type) {
	case *raftlogv1.Command_BeginFailover:
		c.logf("failover from %s to %s: %s", m.Failover.From, m.Failover.To, m.Failover.Reason)
	case *raftlogv1.Command_SwitchMaster:
		c.logf("%s is the new master", m.Address)
	case *raftlogv1.Command_EndFailover:
		c.narrateEnd(op.EndFailover, was.Failover)
	case *raftlogv1.Command_Correct:
		if loss := op.Correct.GetLoss(); loss != nil {
			c.logf("the demotion of %s is recorded%s", raftfsm.AddrOf(op.Correct.GetInstance()), describeLoss(loss))
		}
	case *raftlogv1.Command_Quarantine:
		in := m.InstanceRef(raftfsm.AddrOf(op.Quarantine.GetInstance()))
		c.logf("%s is quarantined: %s", in.Addr, in.Quarantine.Reason())
	case *raftlogv1.Command_EndQuarantine:
		if a := raftfsm.AddrOf(op.EndQuarantine.GetInstance()); was.Quarantined(a) {
			c.logf("%s is released from quarantine: %s", a, c.lastEvent().Detail)
		} else {
			c.logf("%s needs no quarantine, because its writes are saved", a)
		}
	case *raftlogv1.Command_SyncSet:
		if e := c.lastEvent(); e.Index == c.st.Index() {
			c.logf("%s", e.Detail)
		}
	default:
		c.narrateStep(step)
	}
}

// narrateStep logs a step that has made its only commit.
func (c *cluster) narrateStep(step steps.Step) {
	m := c.master()
	switch step := step.(type) {
	case steps.Guess:
		c.logf("%s is chosen as a best guess: %s", step.Chosen, c.lastEvent().Detail)
	case steps.Adopt:
		c.logf("%s is adopted as the master: %s", step.Address, step.Reason)
	case steps.Hold:
		c.logf("the group is held until an operator decides: %s", step.Reason)
	case steps.EndPause:
		c.logf("the pause expires")
	case steps.BeginMaintenance:
		c.logf("%s is put into maintenance: %s", step.Instance, step.Reason)
	case steps.EndMaintenance:
		c.logf("%s leaves maintenance", step.Instance)
	case steps.Await:
		if step.Await != nil {
			c.logf("the failover waits for %s: %s", m.Address, step.Reason)
		}
	case steps.LimitWrites:
		c.narrateFence(m)
	}
}

func (c *cluster) narrateFence(m *raftfsm.Master) {
	if m.Fence == nil || len(m.Fence.Replicas) == 0 {
		c.logf("%s accepts writes without any replica", m.Address)
		return
	}
	var names []string
	for _, a := range m.Fence.Replicas {
		names = append(names, a.String())
	}
	c.logf("%s accepts writes only while it replicates to %s", m.Address, strings.Join(names, " and "))
}

func (c *cluster) narrateEnd(end *raftlogv1.EndFailover, f *raftfsm.Failover) {
	lost := ""
	switch {
	case f.Durability == raftfsm.DurabilityGuaranteed:
		lost = "; no acknowledged write is lost"
	case f.Durability == raftfsm.DurabilityNotGuaranteed:
		lost = "; acknowledged writes may be lost"
	case end.GetOutcome() != raftfsm.OutcomeAborted:
		lost = describeLoss(end.GetLoss())
	}
	c.logf("the failover %s: %s%s", outcomes[end.GetOutcome()], end.GetReason(), lost)
}

// narrateReplicaOf logs that a step has made the instance at a replicate from another address.
func (c *cluster) narrateReplicaOf(step steps.Step, a, to raftfsm.Addr) {
	switch step := step.(type) {
	case steps.Repoint:
		if to != raftfsm.QuarantineAddr {
			i := slices.IndexFunc(step.Actions, func(f steps.Follow) bool { return f.Addr == a })
			c.logf("%s is repointed to %s: %s", a, to, step.Actions[i].Reason)
		} else if c.server(a).cannotSave {
			c.logf("%s is parked on the unused address", a)
		}
	case steps.Isolate:
		switch m := c.master(); {
		case m.Quarantined(a):
			c.logf("%s is isolated again", a)
		case m.Hold != nil:
			c.logf("%s is detached until the hold ends", a)
		case a == m.Address:
			c.logf("%s is pointed at the unused address", a)
		default:
			c.logf("%s is detached from the failed master", a)
		}
	}
}

var outcomes = map[raftfsm.FailoverOutcome]string{
	raftfsm.OutcomeCompleted: "is complete",
	raftfsm.OutcomeTimedOut:  "has timed out",
	raftfsm.OutcomeAborted:   "is aborted",
}

// describeLoss describes what a failover has lost.
func describeLoss(loss *raftlogv1.Loss) string {
	l := raftfsm.Loss{Kind: loss.GetKind(), Bytes: loss.GetBytes()}
	switch {
	case l == raftfsm.Loss{Kind: raftfsm.LossExact}:
		return "; no data is lost"
	case l == raftfsm.Loss{Kind: raftfsm.LossLowerBound}:
		return "; no data is known to be lost"
	case l.Kind == raftfsm.LossExact:
		return fmt.Sprintf("; %d bytes are lost", l.Bytes)
	case l.Kind == raftfsm.LossLowerBound:
		return fmt.Sprintf("; at least %d bytes are lost", l.Bytes)
	}
	return "; the data loss is unknown"
}

// lastEvent returns the last event of the last entry.
func (c *cluster) lastEvent() (last raftfsm.Event) {
	events, _ := c.st.EventsSince(raftfsm.Cursor{Index: c.st.Index() - 1})
	for e := range events {
		last = e
	}
	return last
}
