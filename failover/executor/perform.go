package executor

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// perform executes one step, and does nothing if the group is no longer monitored. After an error,
// the group is evaluated again after a short delay, and that evaluation sees whatever part of the
// step took effect.
func (d *duties) perform(ctx context.Context, s *group, step steps.Step) error {
	st := d.e.o.Cluster.State()
	m, ok := st.Master(s.name)
	if !ok {
		return nil
	}
	s.waitReason = ""
	d.claimOrder(s, m)
	switch step := step.(type) {
	case steps.Prepare:
		return d.predial(ctx, s, m, step.Candidate)
	case steps.Begin:
		return d.beginFailover(ctx, s, step)
	case steps.Promote:
		return d.promote(ctx, s, m, step)
	case steps.HandOver:
		return d.switchOver(ctx, s, m, step.Failover)
	case steps.RollBack:
		d.lockOutAll(ctx, s, m) // an earlier leader may be about to promote the candidate
		return d.rollBack(ctx, s, m, step.Failover, nil, step.Reason)
	case steps.Move:
		return d.moveClients(ctx, s, m, step.Failover)
	case steps.Save:
		return d.saveMasterConfig(ctx, s, m, step.Failover)
	case steps.Repoint:
		return d.repoint(ctx, s, m, step.Actions)
	case steps.Isolate:
		return d.isolate(ctx, s, m, step)
	case steps.EndDetachment:
		return d.commitDetached(ctx, m, step.Instance, false)
	case steps.EndQuarantine:
		return d.endQuarantine(ctx, m, step.Instance, step.Reason)
	case steps.PauseWrites:
		d.pauseWrites(ctx, s, m, step)
	case steps.UnpauseWrites:
		d.unpauseWrites(ctx, s, m)
	case steps.Guess:
		return d.recordGuess(ctx, m, step)
	case steps.ReadLimits:
		return d.readLimits(ctx, s, m, step.Instances)
	case steps.LimitWrites:
		return d.limitWrites(ctx, s, m, step)
	case steps.LiftFence:
		return d.commitLimits(ctx, m, nil, nil, nil)
	case steps.PutBackLimits:
		return d.putBackLimits(ctx, s, m, step.Instances)
	case steps.ChangeSyncSet:
		return d.changeSyncSet(ctx, s, m, step)
	case steps.SetCompatibility:
		return d.setCompatibility(ctx, m, step)
	case steps.Resync:
		d.forceResync(ctx, s, m, step.Instance)
	case steps.Admit:
		return d.admit(ctx, s, m, step)
	case steps.Record:
		return d.recordFollowing(ctx, s, m, step.Following)
	case steps.End:
		return d.endFailover(ctx, s, m, step)
	case steps.Reappoint:
		return d.reappoint(ctx, s, m, step)
	case steps.Adopt:
		return d.adopt(ctx, s, m, step)
	case steps.Hold:
		d.e.o.Log.Error("master held", "master", m.Name, "reason", step.Reason)
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{
			Name: m.Name, Generation: m.Generation, Reason: sanitize(step.Reason), EmptyMaster: step.EmptyMaster,
		}}})
		return err
	case steps.EndPause:
		d.e.o.Log.Info("pause expired", "master", m.Name)
		_, err := d.propose(ctx,
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: m.Name, UntilMs: step.UntilMs}},
			})
		return err
	case steps.BeginMaintenance:
		d.e.o.Log.Warn("putting the instance into maintenance mode", "master", m.Name, "instance",
			step.Instance.String(), "reason", step.Reason)
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: step.Instance.Proto(), Reason: sanitize(step.Reason), ExpectedRevision: step.Revision,
		}}})
		return err
	case steps.EndMaintenance:
		d.e.o.Log.Info("maintenance mode ended", "master", m.Name, "instance", step.Instance.String())
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
			Instance: step.Instance.Proto(), End: true, UntilMs: step.UntilMs, ExpectedRevision: step.Revision,
		}}})
		return err
	case steps.Await:
		d.e.o.Log.Warn("failover wait updated", "master", m.Name, "reason", step.Reason)
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Await{Await: step.Await.Proto(m)}})
		return err
	case steps.Confirm:
		d.e.o.Log.Info("instances match the cluster state", "master", m.Name)
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: &raftlogv1.Settle{
			Name: m.Name, Generation: m.Generation,
		}}})
		return err
	case retryCorrection:
		d.retryCorrection(ctx, s)
	case steps.Verify:
		return d.findMaster(ctx, s, m)
	case steps.CheckReach:
		d.checkReach(ctx, s, step.Instance)
	case steps.Transfer:
		return d.transfer(ctx, st, m, step)
	}
	return nil
}

// claimOrder marks the open failover as opened by this leader if it comes from an operator's
// request in this leadership. The failover is then not treated as resumed from an earlier leader.
func (d *duties) claimOrder(s *group, m *raftfsm.Master) {
	if f := m.Failover; f != nil && s.begunEpoch != f.Epoch {
		if at, ours := d.e.takeOrder(operation{m.Name, f.OperationID}); ours {
			s.begunEpoch, s.begunAt = f.Epoch, at
		}
	}
}

// checkReach reports whether a majority of the voters reaches an instance now, and records their answers
// for the rules.
func (d *duties) checkReach(ctx context.Context, s *group, a raftfsm.Addr) bool {
	voters := d.e.o.VotersReaching(ctx, a, d.e.o.Cluster.Heard())
	reach := s.memory.Reach[a].Renew(time.Now(), voters)
	s.memory.Reach = cloneWith(s.memory.Reach, a, reach)
	return reach.IsMajority(d.e.o.Cluster.State())
}

// transfer hands leadership to another voter, and waits for the result. A voter that fails to take
// over is not chosen again for transferRetryDelay.
func (d *duties) transfer(ctx context.Context, st *raftfsm.State, m *raftfsm.Master, step steps.Transfer) error {
	d.e.o.Log.Warn("transferring leadership", "master", m.Name, "to", st.NodeName(step.To), "reason", step.Reason)
	ctx, cancel := context.WithTimeout(ctx, proposeDeadline)
	defer cancel()
	if err := d.e.o.Cluster.TransferLeadership(ctx, step.To); err != nil {
		d.e.noteFailedTransfer(step.To)
		return fmt.Errorf("%s did not take over leadership: %w", st.NodeName(step.To), err)
	}
	return nil
}

// predial opens a named connection to the likely candidate in advance. No command that changes
// anything is sent on it until leadership is confirmed. A failure is only logged, and does not
// count as a failed promotion.
func (d *duties) predial(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) error {
	c, err := d.dial(ctx, m, a)
	if err != nil {
		s.redialAt[a] = time.Now().Add(detector.ProbePeriod(m.Options.DownAfter))
		d.e.o.Log.Warn("no control connection to the likely candidate", "master", m.Name, "instance",
			a.String(), "error", err)
		return nil
	}
	s.keepConn(a, c)
	return nil
}

// beginFailover commits the start of an automatic failover or a failback, or the replacement of an
// open failover, and notes in the group that this leader opened it. It sends nothing to Redis.
func (d *duties) beginFailover(ctx context.Context, s *group, b steps.Begin) error {
	d.e.o.Log.Info("failover begins", "master", s.name, "from", b.From.String(), "to", b.To.String(),
		"reason", b.Reason,
		"replaces", b.Replaces, "candidates", describeCandidates(b.Candidates), "old_offset", b.OldOffset)
	d.e.passPoint(BeforeBegin)
	at := time.Now()
	id, err := newOperationID()
	if err != nil {
		return err
	}
	res, err := d.propose(ctx, beginCommand(s.name, id, "", b))
	if err != nil {
		return err
	}
	s.begunEpoch, s.begunAt = res.Epoch, at
	d.e.passPoint(AfterBegin)
	return nil
}

// newOperationID returns 128 random bits as the ID of a failover that no operator requested.
func newOperationID() (string, error) {
	var b [16]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", fmt.Errorf("operation id: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// beginCommand returns the log command for a Begin step. The actor is "" if no operator requested
// the failover.
func beginCommand(master, operation, actor string, b steps.Begin) *raftlogv1.Command {
	c := &raftlogv1.BeginFailover{
		Master: master, Generation: b.Generation, OperationId: operation, Kind: b.Kind, From: b.From.Proto(),
		Candidate: b.To.Proto(),
		Replaces:  b.Replaces, MaxWaitMs: b.MaxWait.Milliseconds(), Reason: sanitize(b.Reason), OldOffset: b.OldOffset,
		OldOffsetAgeMs: b.OldOffsetAgeMs, OldReplId: sanitize(b.OldReplID),
		LostRunId: b.LostRunID, DroppedMs: b.Dropped.Proto(), NoData: b.NoData, FirstReason: sanitize(b.FirstReason),
		InSync: b.InSync, Failback: b.Failback,
	}
	for _, x := range b.Candidates {
		x.Detail, x.RunID = sanitize(x.Detail), sanitize(x.RunID)
		c.Candidates = append(c.Candidates, x.Proto())
	}
	return &raftlogv1.Command{
		Header: &raftlogv1.Header{Actor: actor},
		Op:     &raftlogv1.Command_BeginFailover{BeginFailover: c},
	}
}

// describeCandidates formats candidates for a log line.
func describeCandidates(cs []raftfsm.Candidate) []string {
	out := make([]string, len(cs))
	for i, c := range cs {
		why := "chosen"
		if !c.Chosen {
			why = c.Rejection + ": " + c.Detail
		}
		out[i] = fmt.Sprintf("%s offset %d behind %d priority %d age %d ms: %s", c.Addr, c.Offset, c.BehindBytes,
			c.Priority, c.AgeMs, why)
	}
	return out
}

// endFailover locks former leaders out of the instances, and commits the end of the failover. If
// the failover has not switched and no lockout of its candidate is recorded, it returns
// errNotLockedOut instead, because a former leader may still be about to promote the candidate.
// That check is skipped if the candidate is unreachable or the failover has timed out.
func (d *duties) endFailover(ctx context.Context, s *group, m *raftfsm.Master, step steps.End) error {
	d.lockOutAll(ctx, s, m)
	if f := m.Failover; f != nil && !f.Switched && d.reachable(f.To) && !step.TimedOut {
		if tried, _ := s.lockout(f.To); !tried {
			return fmt.Errorf("%s: %w", f.To, errNotLockedOut)
		}
	}
	d.e.passPoint(BeforeEnd)
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: m.Name, Epoch: step.Epoch, Outcome: step.Outcome, Reason: sanitize(step.Reason),
		Loss: &raftlogv1.Loss{Kind: step.Loss.Kind, Bytes: step.Loss.Bytes},
	}}})
	if err != nil {
		return err
	}
	d.e.passPoint(AfterEnd)
	d.e.o.Log.Info("failover ended", "master", m.Name, "epoch", step.Epoch, "outcome", step.Outcome.String(),
		"reason", step.Reason,
		"loss", step.Loss.Kind.String(), "lost_bytes", step.Loss.Bytes)
	return nil
}

// propose commits a command in this leadership's term. If the state machine refuses the command,
// the error wraps errChanged, because the group has changed since the decision.
func (d *duties) propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeDeadline)
	defer cancel()
	res, err := d.e.o.Cluster.ProposeIn(ctx, d.term, c)
	if err != nil {
		return res, fmt.Errorf("proposal: %w", err)
	}
	if err := res.Err(); err != nil {
		return res, fmt.Errorf("%w: %w", errChanged, err)
	}
	return res, nil
}

// sinceBegin returns the milliseconds since the failover began. It uses the monotonic clock if this
// leader opened the failover. Otherwise it compares the wall clocks of two nodes, and never returns
// less than 0.
func (s *group) sinceBegin(f *raftfsm.Failover, now time.Time) float64 {
	if s.begunEpoch == f.Epoch {
		return ms(now.Sub(s.begunAt))
	}
	return max(0, float64(now.UnixMilli()-f.BegunAtMs))
}

// maxText limits the length of a committed text in bytes, because parts of it come from Redis.
const maxText = 400

// sanitize makes a text safe to commit: valid UTF-8, and cut to maxText.
func sanitize(s string) string { return text.Cut(strings.ToValidUTF8(s, "?"), maxText) }

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// adopt commits an instance that is already a master as the group's master, and sends nothing to Redis.
func (d *duties) adopt(ctx context.Context, s *group, m *raftfsm.Master, step steps.Adopt) error {
	d.e.o.Log.Warn("adopting master", "master", m.Name, "from", m.Address.String(), "to", step.Address.String(),
		"reason", step.Reason)
	c := &raftlogv1.Adopt{
		Master: m.Name, Generation: m.Generation, Address: step.Address.Proto(), Reason: sanitize(step.Reason),
	}
	if b, ok := lineage.AdoptedBranch(d.viewOf(s, d.e.o.Cluster.State(), m), step.Address); ok {
		c.Branch = b.Proto()
	}
	d.e.passPoint(BeforeAdopt)
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: c}})
	d.e.passPoint(AfterAdopt)
	return err
}
