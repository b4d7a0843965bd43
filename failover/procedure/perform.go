package procedure

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ErrUnknownStep means that a step has no procedure, which is a bug.
var ErrUnknownStep = errors.New("no procedure performs this step")

var (
	// errChanged means that the group changed between a decision and its execution, so the decision
	// must be made again.
	errChanged = errors.New("the group changed in the meantime")
	// errNotConfirmed means that no quorum has confirmed this leader in time.
	errNotConfirmed = errors.New("leadership is not confirmed")
	// errNotLockedOut means that an earlier leader may still have a connection to the candidate.
	errNotLockedOut = errors.New("the failover stays open until previous leaders are locked out of the candidate")
	// errOtherProcess means that another process now has the instance's address, or that the
	// instance has restarted and the state does not record that yet.
	errOtherProcess = errors.New("the instance has a different run ID on record")
)

// StepTimeout limits a whole step. It is only a safeguard: each dial and exchange has its own deadline, a proposal ends
// with the leadership, and most steps take milliseconds. Disconnecting 10,000 clients takes seconds.
const StepTimeout = 30 * time.Second

// execution is one attempt at one step. The procedures are its methods.
type execution struct {
	*Leader
	group  *Group
	result result
	// stalledBefore is the value of [Clock.Stalled] at the start of the step.
	stalledBefore time.Duration
}

func (g *Group) newExecution() *execution {
	return &execution{Leader: g.leader, group: g, stalledBefore: g.leader.clock.Stalled()}
}

// isOwnFault reports whether the leader has caused err, and not the instance that it was talking to. A deadline
// shows nothing about an instance if this process was stalled for a large part of it.
func (x *execution) isOwnFault(err error) bool {
	_, refused := errors.AsType[redisconn.ReplyError](err)
	return errors.Is(err, errNotConfirmed) || !refused && x.clock.Stalled()-x.stalledBefore > x.o.Deadline/2
}

// Perform executes one step, and does nothing if the group is no longer monitored. It logs an error before
// returning it. The group must then be evaluated again at [Group.NotBefore], and that evaluation sees whatever
// part of the step took effect.
func (g *Group) Perform(ctx context.Context, step steps.Step) error {
	x := g.newExecution()
	within, cancel := x.clock.WithTimeout(ctx, StepTimeout)
	defer cancel()
	err := x.perform(within, step)
	g.remember(x.result, x.clock.Now())
	if err == nil {
		g.failures = 0
	} else if ctx.Err() == nil {
		g.failures++
		wait := stepBackoff.Delay(g.failures)
		g.notBefore = x.clock.Now().Add(wait)
		x.log.Warn("step failed; retrying", "master", g.name, "step", stepName(step), "error", err, "wait_ms",
			wait.Milliseconds())
	}
	return err
}

// perform calls the procedure for a step.
func (x *execution) perform(ctx context.Context, step steps.Step) error {
	st := x.cluster.State()
	m, ok := st.Master(x.group.name)
	if !ok {
		return nil
	}
	switch step := step.(type) {
	case steps.Prepare:
		return x.predial(ctx, m, step.Candidate)
	case steps.Begin:
		return x.beginFailover(ctx, step)
	case steps.Promote:
		return x.promote(ctx, m, step)
	case steps.HandOver:
		return x.switchOver(ctx, m, step.Failover)
	case steps.RollBack:
		x.lockOutAll(ctx, m) // an earlier leader may be about to promote the candidate
		return x.rollBack(ctx, m, step.Failover, nil, step.Reason)
	case steps.Move:
		return x.moveClients(ctx, m, step.Failover)
	case steps.Save:
		return x.saveMasterConfig(ctx, m, step.Failover)
	case steps.Repoint:
		return x.repoint(ctx, m, step.Actions)
	case steps.Isolate:
		return x.isolate(ctx, m, step)
	case steps.EndDetachment:
		return x.commitDetached(ctx, m, step.Instance, false)
	case steps.EndQuarantine:
		return x.endQuarantine(ctx, m, step.Instance, step.Reason, raftfsm.Position{})
	case steps.PauseWrites:
		x.pauseWrites(ctx, m, step)
	case steps.UnpauseWrites:
		x.unpauseWrites(ctx, m)
	case steps.Guess:
		return x.recordGuess(ctx, m, step)
	case steps.ReadLimits:
		return x.readLimits(ctx, m, step.Instances)
	case steps.LimitWrites:
		return x.limitWrites(ctx, m, step)
	case steps.LiftFence:
		return x.commitLimits(ctx, m, nil, nil, nil)
	case steps.PutBackLimits:
		return x.putBackLimits(ctx, m, step.Instances)
	case steps.ChangeSyncSet:
		return x.changeSyncSet(ctx, m, step)
	case steps.SetCompatibility:
		return x.setCompatibility(ctx, m, step)
	case steps.Resync:
		x.forceResync(ctx, m, step.Instance)
	case steps.Admit:
		return x.admit(ctx, m, step)
	case steps.Record:
		return x.recordFollowing(ctx, m, step.Following)
	case steps.End:
		return x.endFailover(ctx, m, step)
	case steps.Reappoint:
		return x.reappoint(ctx, m, step)
	case steps.AbortFailoverCommand:
		x.abortFailoverCommand(ctx, m)
	case steps.Adopt:
		return x.adopt(ctx, m, step)
	case steps.Hold:
		x.log.Error("master held", "master", m.Name, "reason", step.Reason)
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{
			Name: m.Name, Generation: m.Generation, Reason: sanitize(step.Reason), EmptyMaster: step.EmptyMaster,
		}}})
		return err
	case steps.EndPause:
		x.log.Info("pause expired", "master", m.Name)
		_, err := x.Propose(ctx,
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: m.Name, UntilMs: step.UntilMs}},
			})
		return err
	case steps.BeginMaintenance:
		x.log.Warn("putting the instance into maintenance mode", "master", m.Name, "instance",
			step.Instance.String(), "reason", step.Reason)
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: step.Instance.Proto(), Reason: sanitize(step.Reason), ExpectedRevision: step.Revision,
		}}})
		return err
	case steps.EndMaintenance:
		x.log.Info("maintenance mode ended", "master", m.Name, "instance", step.Instance.String())
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: step.Instance.Proto(), End: true, UntilMs: step.UntilMs, ExpectedRevision: step.Revision,
		}}})
		return err
	case steps.Await:
		x.log.Warn("failover wait updated", "master", m.Name, "reason", step.Reason)
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Await{Await: step.Await.Proto(m)}})
		return err
	case steps.Confirm:
		x.log.Info("instances match the cluster state", "master", m.Name)
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: &raftlogv1.Settle{
			Name: m.Name, Generation: m.Generation,
		}}})
		return err
	case retryCorrection:
		x.retryCorrection(ctx)
	case steps.Verify:
		return x.findMaster(ctx, m)
	case steps.CheckReach:
		x.checkReach(ctx, step.Instance)
	case steps.Transfer:
		return x.transfer(ctx, st, m, step)
	default:
		return fmt.Errorf("%w: %T", ErrUnknownStep, step)
	}
	return nil
}

// isStillDue reports whether the rules still choose a step of type S, after the readings that the step has made.
// It returns errChanged if the group m has changed.
func isStillDue[S steps.Step](x *execution, m *raftfsm.Master) (bool, error) {
	st := x.cluster.State()
	now, ok := st.Master(x.group.name)
	if !ok || now.Generation != m.Generation {
		return false, errChanged
	}
	_, due := failover.Next(x.group.View(st, now)).(S)
	return due, nil
}

// checkReach reports whether a majority of the voters reaches an instance now, and records their answers
// for the rules.
func (x *execution) checkReach(ctx context.Context, a raftfsm.Addr) bool {
	voters := x.o.VotersReaching(ctx, a, x.cluster.Heard())
	reach := x.group.memory.Reach[a].Renew(x.clock.Now(), voters)
	x.result.reach = observed.With(x.result.reach, a, reach)
	return reach.IsMajority(x.cluster.State())
}

// transfer hands leadership to another voter, and waits for the result.
func (x *execution) transfer(ctx context.Context, st *raftfsm.State, m *raftfsm.Master, step steps.Transfer) error {
	x.log.Warn("transferring leadership", "master", m.Name, "to", st.NodeName(step.To), "reason", step.Reason)
	if err := x.cluster.TransferLeadership(ctx, step.To); err != nil {
		return fmt.Errorf("%s did not take over leadership: %w", st.NodeName(step.To), err)
	}
	return nil
}

// endFailover locks former leaders out of the instances, and commits the end of the failover. If
// the failover has not switched and no lockout of its candidate is recorded, it returns
// errNotLockedOut instead, because a former leader may still be about to promote the candidate.
// That check is skipped if the candidate is unreachable or the failover has timed out.
func (x *execution) endFailover(ctx context.Context, m *raftfsm.Master, step steps.End) error {
	x.lockOutAll(ctx, m)
	if f := m.Failover; f != nil && !f.Switched && x.reachable(f.To) && !step.TimedOut {
		if tried, _ := x.group.lockout(f.To); !tried {
			return fmt.Errorf("%s: %w", f.To, errNotLockedOut)
		}
	}
	x.o.OnPoint(BeforeEnd)
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: m.Name, Epoch: step.Epoch, Outcome: step.Outcome, Reason: sanitize(step.Reason),
		Loss: &raftlogv1.Loss{Kind: step.Loss.Kind, Bytes: step.Loss.Bytes},
	}}})
	if err != nil {
		return err
	}
	x.o.OnPoint(AfterEnd)
	x.log.Info("failover ended", "master", m.Name, "epoch", step.Epoch, "outcome", step.Outcome.String(),
		"reason", step.Reason,
		"loss", step.Loss.Kind.String(), "lost_bytes", step.Loss.Bytes)
	return nil
}

// sinceBegin returns the milliseconds since the failover began. It uses the monotonic clock if this
// leader opened the failover. Otherwise it compares the wall clocks of two nodes, and never returns
// less than 0.
func (x *execution) sinceBegin(f *raftfsm.Failover, now time.Time) float64 {
	if x.group.begunEpoch == f.Epoch {
		return ms(now.Sub(x.group.begunAt))
	}
	return max(0, float64(now.UnixMilli()-f.BegunAtMs))
}

// maxText limits the length of a committed text in bytes, because parts of it come from Redis.
const maxText = 400

// sanitize makes a text safe to commit: valid UTF-8, and cut to maxText.
func sanitize(s string) string { return text.Cut(strings.ToValidUTF8(s, "?"), maxText) }

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// adopt commits an instance that is already a master as the group's master, and sends nothing to Redis.
func (x *execution) adopt(ctx context.Context, m *raftfsm.Master, step steps.Adopt) error {
	x.log.Warn("adopting master", "master", m.Name, "from", m.Address.String(), "to", step.Address.String(),
		"reason", step.Reason)
	c := &raftlogv1.Adopt{
		Master: m.Name, Generation: m.Generation, Address: step.Address.Proto(), Reason: sanitize(step.Reason),
	}
	if b, ok := lineage.AdoptedBranch(x.group.View(x.cluster.State(), m), step.Address); ok {
		c.Branch = b.Proto()
	}
	x.o.OnPoint(BeforeAdopt)
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: c}})
	x.o.OnPoint(AfterAdopt)
	return err
}

// stepName returns the lower-case name of a step's type.
func stepName(s steps.Step) string {
	name := fmt.Sprintf("%T", s)
	return strings.ToLower(name[strings.LastIndexByte(name, '.')+1:])
}
