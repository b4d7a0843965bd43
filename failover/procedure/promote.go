package procedure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// promote makes the failover's candidate a master, unless it already is one, and commits the
// switch. If [failover.MayHandOver] is true, it tries a lossless handover first. A failure of the
// candidate is recorded in the memory and is not an error. The next evaluation then chooses another
// candidate under a new epoch, or retries this one after a delay. The leader's own slowness is an error, and does
// not count against the candidate, because failures outrank the offset.
func (x *execution) promote(ctx context.Context, m *raftfsm.Master, step steps.Promote) error {
	f := step.Failover
	if x.group.begunEpoch != f.Epoch {
		x.log.Info("failover resumed", "master", m.Name, "epoch", f.Epoch, "to", f.To.String(), "promoted",
			step.AlreadyPromoted)
		x.lockOutAll(ctx, m)
	}
	stepLog := &stepLog{x: x, f: f}
	c, info, err := x.controlCandidate(ctx, m, f, stepLog)
	if err != nil || c == nil {
		return err
	}
	already, why := candidates.CheckPromotable(x.group.View(x.cluster.State(), m), f.To, info)
	switch {
	case why != "":
		x.group.keepConn(f.To, c)
		x.result.failPromotion(f.To, why)
		x.log.Warn("candidate cannot be promoted", "master", m.Name, "epoch", f.Epoch, "candidate", f.To.String(),
			"reason", why)
		return nil
	case already:
	case failover.MayHandOver(x.group.View(x.cluster.State(), m), f):
		var promoted *detector.Info
		if c, promoted = x.tryHandOver(ctx, m, f, c, stepLog); promoted != nil {
			info = promoted
			break
		}
		if c == nil {
			x.result.failPromotion(f.To, "the connection to it was lost")
			return nil
		}
		fallthrough
	default:
		x.allowWritesWithoutReplicas(ctx, m, f.To, c)
		if info, err = x.promoteCandidate(ctx, c, f, stepLog); err != nil {
			_ = c.Close()
			if x.isOwnFault(err) {
				return err
			}
			x.result.failPromotion(f.To, err.Error())
			x.log.Warn("promotion failed", "master", m.Name, "epoch", f.Epoch, "candidate",
				f.To.String(), "error", err)
			return nil
		}
	}
	x.group.keepConn(f.To, c)
	if v := x.group.View(x.cluster.State(), m); lineage.CandidateIsEmpty(v, f, info) ||
		lineage.SyncCandidateLostData(v, info) {
		x.result.failPromotion(f.To, "it resynced from the master after the master lost its data")
		x.log.Warn("candidate resynced from the master after the master lost its data", "master", m.Name, "epoch",
			f.Epoch, "candidate", f.To.String())
		return nil
	}
	began := x.clock.Now()
	if switched, err := x.switchMaster(ctx, f, info, stepLog); !switched || err != nil {
		return err
	}
	return x.recordStep(ctx, f, stepLog.newStep(raftfsm.StepSwitch, f.To, began, ""))
}

// controlCandidate opens the control connection to the candidate, and adds that step to t. It
// returns a nil connection and no error if the failover is no longer wanted, or if the candidate
// cannot be reached, which counts as a failed promotion.
func (x *execution) controlCandidate(
	ctx context.Context,
	m *raftfsm.Master,
	f *raftfsm.Failover,
	t *stepLog,
) (Conn, *detector.Info, error) {
	began := x.clock.Now()
	c, info, err := x.openControl(ctx, m, f.To)
	if err != nil {
		if x.isOwnFault(err) || ctx.Err() == nil && x.verifyLeadership(ctx) != nil {
			return nil, nil, err
		}
		x.result.failPromotion(f.To, err.Error())
		x.log.Warn("candidate cannot be reached", "master", m.Name, "epoch", f.Epoch, "candidate",
			f.To.String(), "error", err)
		return nil, nil, nil
	}
	t.add(raftfsm.StepFence, f.To, began, x.group.lockoutDetail(f.To))
	if !x.isStillWanted(f) {
		x.group.keepConn(f.To, c)
		return nil, nil, nil
	}
	return c, info, nil
}

// promoteCandidate sends REPLICAOF NO ONE to the candidate, adds the step to t, and returns the
// candidate's new INFO.
func (x *execution) promoteCandidate(
	ctx context.Context,
	c Conn,
	f *raftfsm.Failover,
	t *stepLog,
) (*detector.Info, error) {
	began := x.clock.Now()
	x.o.OnPoint(BeforePromote)
	info, err := x.sendPromote(ctx, f.To, c)
	x.o.OnPoint(AfterPromote)
	if err != nil {
		return nil, err
	}
	x.group.recordInfo(f.To, info)
	t.add(raftfsm.StepPromote, f.To, began, "")
	x.log.Info("promoted", "master", x.group.name, "epoch", f.Epoch, "instance", f.To.String(), "offset", info.Offset,
		"second_offset", info.SecondOffset, "took_ms", ms(x.since(began)))
	return info, nil
}

// sendPromote promotes the instance behind c. Once the exchange has begun, it runs until its own
// deadline even if ctx is canceled, because an interrupted exchange could leave a master that the
// cluster does not know about.
func (x *execution) sendPromote(ctx context.Context, a raftfsm.Addr, c Conn) (*detector.Info, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := x.clock.WithTimeout(context.WithoutCancel(ctx), x.instances.Deadline(a))
	defer cancel()
	return c.Promote(ctx)
}

// rewriteFailure describes a failed CONFIG REWRITE, or returns "" for a nil error. After such a
// failure, the instance has the wrong role when it restarts.
func rewriteFailure(rewriteErr error) string {
	if rewriteErr == nil {
		return ""
	}
	return "configuration not saved: " + rewriteErr.Error()
}

// isStillWanted reports whether f is still the open failover, has not switched, and would not get
// an End step from the rules now. A switchover that the rules would roll back still counts as
// wanted.
func (x *execution) isStillWanted(f *raftfsm.Failover) bool {
	st := x.cluster.State()
	m, ok := st.Master(x.group.name)
	if !ok || m.Failover == nil || m.Failover.Epoch != f.Epoch || m.Failover.Switched {
		return false
	}
	_, aborted := failover.Next(x.group.View(st, m)).(steps.End)
	return !aborted
}

// switchMaster commits the promoted candidate as the master, which ends the urgent part of a
// failover. It returns false if the failover is no longer wanted.
func (x *execution) switchMaster(
	ctx context.Context,
	f *raftfsm.Failover,
	info *detector.Info,
	t *stepLog,
) (bool, error) {
	x.o.OnPoint(BeforeSwitch)
	if !x.isStillWanted(f) {
		return false, nil
	}
	in := raftfsm.Instance{}
	var branch *raftlogv1.Branch
	var lastInSyncAtMs int64
	st := x.cluster.State()
	if m, ok := st.Master(x.group.name); ok {
		in, _ = m.Instance(f.To)
		v := x.group.View(st, m)
		if b, ok := lineage.NewBranch(v, f, info); ok {
			branch = b.Proto()
		}
		lastInSyncAtMs = lineage.LastInSyncAtMs(v, f, info)
	}
	_, err := x.Propose(ctx,
		&raftlogv1.Command{Op: &raftlogv1.Command_SwitchMaster{SwitchMaster: &raftlogv1.SwitchMaster{
			Master: x.group.name,
			Epoch:  f.Epoch,
			From:   f.From.Proto(),
			To:     f.To.Proto(),
			Steps:  t.steps,
			Offset: info.Offset,
			Branch: branch,
			Promoted: &raftlogv1.InstanceFacts{
				Address: f.To.Proto(), RunId: sanitize(info.RunID), Role: info.Role, ReplId: sanitize(info.ReplID),
				ReplId2:      sanitize(info.ReplID2),
				SecondOffset: info.SecondOffset, SyncedReplId: in.SyncedReplID,
			},
			LastInSyncAtMs: lastInSyncAtMs,
		}}})
	if err != nil {
		return false, err
	}
	x.o.OnPoint(AfterSwitch)
	x.log.Info(
		"master switched",
		"master",
		x.group.name,
		"epoch",
		f.Epoch,
		"from",
		f.From.String(),
		"to",
		f.To.String(),
		"took_ms",
		x.sinceBegin(f, x.clock.Now()),
	)
	return true, nil
}

// recordStep commits one step to the record of the open failover. It drops the step without an
// error if the failover is already closed or its record is full.
func (x *execution) recordStep(ctx context.Context, f *raftfsm.Failover, step *raftlogv1.Step) error {
	x.o.OnPoint(BeforeRecord)
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: x.group.name, Epoch: f.Epoch, Step: step,
	}}})
	if r, refused := errors.AsType[raftfsm.Refusal](err); refused &&
		(r.Code == raftfsm.StaleEpoch || r.Code == raftfsm.TooMany) {
		x.log.Debug("step not recorded", "master", x.group.name, "epoch", f.Epoch, "step", step.GetName(),
			"reason", r.Detail)
		return nil
	}
	if err != nil {
		return fmt.Errorf("step %s of epoch %d: %w", step.GetName(), f.Epoch, err)
	}
	x.o.OnPoint(AfterRecord)
	return nil
}

// saveMasterConfig makes the new master save its role to its configuration file, and records that
// step. If Redis refuses the save, the step records the refusal and is not retried. Any other
// failure is returned.
//
// The save is separate from the promotion, because it waits twice for the instance's disk and
// clients must not wait for that. A master that restarts before the save comes back as a replica,
// and is then reappointed or replaced as usual.
func (x *execution) saveMasterConfig(ctx context.Context, m *raftfsm.Master, f *raftfsm.Failover) error {
	t, began := &stepLog{x: x, f: f}, x.clock.Now()
	x.o.OnPoint(BeforeSave)
	c, _, err := x.openControl(ctx, m, f.To)
	if err == nil {
		err = x.saveConfig(ctx, f.To, c)
		x.group.keepConn(f.To, c)
	}
	x.o.OnPoint(AfterSave)
	if _, refused := errors.AsType[redisconn.ReplyError](err); err != nil && !refused {
		x.result.saveFailed = true
		return fmt.Errorf("save the configuration of %s: %w", f.To, err)
	}
	x.result.savedEpoch = f.Epoch
	if err != nil {
		x.log.Warn("configuration not saved", "master", m.Name, "epoch", f.Epoch, "instance",
			f.To.String(), "error", err)
	}
	return x.recordStep(ctx, f, t.newStep(raftfsm.StepSave, f.To, began, rewriteFailure(err)))
}

// saveConfig makes the instance behind c rewrite its configuration file.
func (x *execution) saveConfig(ctx context.Context, a raftfsm.Addr, c Conn) error {
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	// The file keeps the operator's own min-replicas-to-write, even while the fence overrides it.
	if m, ok := x.cluster.State().Master(x.group.name); ok && m.OwnMinimum(a) > 0 {
		own, _ := m.OriginalLimits(a)
		return c.SaveConfigWithLimits(ctx, own)
	}
	return c.SaveConfig(ctx)
}

// reappoint promotes the committed master again after it has become a replica, and saves its
// configuration. It commits nothing, and only logs a failed save. If the INFO from the control
// connection shows that the rules no longer call for the promotion, it does nothing and returns
// nil.
func (x *execution) reappoint(ctx context.Context, m *raftfsm.Master, step steps.Reappoint) error {
	c, _, err := x.openControl(ctx, m, m.Address)
	if err != nil {
		return err
	}
	defer x.group.keepConn(m.Address, c)
	if due, err := isStillDue[steps.Reappoint](x, m); !due {
		return err
	}
	x.log.Warn("promoting the recorded master again", "master", m.Name, "instance", m.Address.String(),
		"reason", step.Reason)
	x.allowWritesWithoutReplicas(ctx, m, m.Address, c)
	x.o.OnPoint(BeforeReappoint)
	info, err := x.sendPromote(ctx, m.Address, c)
	x.o.OnPoint(AfterReappoint)
	if err != nil {
		return err
	}
	x.group.recordInfo(m.Address, info)
	if err := x.saveConfig(ctx, m.Address, c); err != nil {
		x.log.Warn("configuration not saved", "master", m.Name, "instance", m.Address.String(), "error", err)
	}
	return nil
}

// stepLog collects the steps of a failover that are committed together with SwitchMaster.
type stepLog struct {
	x     *execution
	f     *raftfsm.Failover
	steps []*raftlogv1.Step
}

// newStep returns the record of a step that started at began and ends now. It neither adds the step
// to t nor commits it.
func (t *stepLog) newStep(name string, a raftfsm.Addr, began time.Time, detail string) *raftlogv1.Step {
	now := t.x.clock.Now()
	return &raftlogv1.Step{
		Name: name, Instance: a.Proto(), AtMs: t.x.sinceBegin(t.f, now), TookMs: ms(now.Sub(began)),
		Detail: sanitize(detail),
	}
}

func (t *stepLog) add(name string, a raftfsm.Addr, began time.Time, detail string) {
	t.steps = append(t.steps, t.newStep(name, a, began, detail))
}
