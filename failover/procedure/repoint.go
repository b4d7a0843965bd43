package procedure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// repointResult is the result of repointing one instance.
type repointResult struct {
	repointed bool // it accepted REPLICAOF
	isolated  bool // that command named the unused address instead of the master
	// saved is the end of its history if it needs no quarantine, because all of its lost writes are saved.
	saved      raftfsm.Position
	began      time.Time
	ended      time.Time
	infoBefore *detector.Info // its INFO before the command
	demoted    bool
	taken      bool // an outside master had taken it from this group
	reverted   bool // the demotion has undone a promotion from outside the cluster
	detail     string
	kept       string // describes the writes that the demotion lost; "" if there were none
	keptFiles  raftfsm.KeptFiles
	limited    bool // its min-replicas-to-write was changed and must be restored
	err        error
}

// repoint makes the instances replicate from the committed master, and records the results. An
// instance whose data must be protected is quarantined instead. It handles the instances
// concurrently, because the rules have already applied parallel-syncs. An instance that fails is
// retried later, and causes no error.
func (x *execution) repoint(ctx context.Context, m *raftfsm.Master, actions []steps.Follow) error {
	outcomes := make([]repointResult, len(actions))
	var tasks []func()
	for i, a := range actions {
		tasks = append(tasks, func() { outcomes[i] = x.repointOne(ctx, m, a) })
	}
	x.o.Workers.All(tasks...)
	var failed error
	for i, o := range outcomes {
		a := actions[i].Addr
		if o.repointed && !o.isolated {
			x.result.repointedAt = observed.With(x.result.repointedAt, a, o.ended)
			x.result.reconfigured = append(x.result.reconfigured, a)
		}
		if o.limited {
			x.result.limitsChanged = true
		}
		if o.err != nil && ctx.Err() == nil {
			x.result.notReconfigured = append(x.result.notReconfigured, a)
			x.log.Warn("cannot reconfigure the instance as a replica", "master", m.Name, "instance", a.String(),
				"error", o.err)
		}
		if o.repointed {
			if err := x.recordRepoint(ctx, a, o); err != nil {
				failed = err
			}
		}
		// The exemption covers any data until the resync. It must therefore wait until the instance accepts no
		// more writes, and the history names the files.
		if o.saved.ReplID != "" && len(x.group.uncommitted) == 0 {
			failed = cmp.Or(x.endQuarantine(ctx, m, a, raftfsm.EndWritesSaved, o.saved), failed)
		}
	}
	return failed
}

// recordRepoint commits that an instance was repointed. A demotion goes to [execution.recordDemotion].
// Outside a failover, a repointed replica is recorded as a correction, unless it was quarantined.
// During a failover it is recorded later, once it is in sync.
func (x *execution) recordRepoint(ctx context.Context, a raftfsm.Addr, o repointResult) error {
	m, ok := x.cluster.State().Master(x.group.name)
	switch {
	case !ok:
		return nil
	case o.demoted:
		return x.recordDemotion(ctx, m, a, o)
	case m.Failover != nil, o.isolated:
		return nil
	}
	x.recordCorrection(ctx, m, a, o,
		&raftlogv1.Correct{Kind: raftfsm.CorrectionRepointed, Detail: sanitize(o.detail), Taken: o.taken})
	return nil
}

// repointOne repoints, demotes or quarantines one instance, by calling [execution.repointOnConn] on a
// control connection. It keeps the connection for later steps, unless the attempt fails.
func (x *execution) repointOne(ctx context.Context, m *raftfsm.Master, act steps.Follow) repointResult {
	c, info, err := x.openControl(ctx, m, act.Addr)
	if err != nil {
		return repointResult{err: err}
	}
	o := x.repointOnConn(ctx, m, act, c, info)
	if o.err != nil {
		_ = c.Close() // the next attempt starts with a new connection
	} else {
		x.group.keepConn(act.Addr, c)
	}
	return o
}

// repointOnConn repoints, demotes or quarantines the instance behind c, if its current INFO and the
// master's still call for that. Before a demotion, it saves the lost writes if keep-lost-writes is
// on. If all of them are saved, the instance is isolated without a quarantine, and a later step repoints it.
func (x *execution) repointOnConn(
	ctx context.Context,
	m *raftfsm.Master,
	act steps.Follow,
	c Conn,
	info *detector.Info,
) repointResult {
	demote := info.Role == raftfsm.RoleMaster
	if demote && !act.Demote {
		return repointResult{} // it became a master after the decision, which must be made again
	}
	v, master, order, err := x.recheckAction(ctx, m, act.Addr, info, demote)
	if !demote && order.Reason != "" && order.Quarantine == nil && !isNewAndResponsive(v) {
		// The master may have restarted without its data since the probe's last reading.
		v, master, order, err = x.recheckAction(ctx, m, act.Addr, info, true)
	}
	if err != nil || order.Reason == "" {
		return repointResult{err: err}
	}
	o := repointResult{
		infoBefore: info, demoted: demote, taken: lineage.TakenByOutsideMaster(v, act.Addr, info), detail: order.Reason,
	}
	before, after := BeforeRepoint, AfterRepoint
	if demote {
		before, after = BeforeDemote, AfterDemote
		x.log.Warn("demoting", "master", m.Name, "instance", act.Addr.String(), "reason", order.Reason,
			"offset", info.Offset,
			"repl_id", info.ReplID, "repl_id2", info.ReplID2, "run_id", info.RunID)
	}
	to := x.instances.ReplicaOfAddr(ctx, m, m.Address)
	switch err := x.checkCanSave(ctx, act.Addr, c, info); {
	case errors.Is(err, errCannotSave) && (order.Quarantine != nil || !info.ReplicatesFromUnusedAddr()):
		to, o.isolated, o.detail = raftfsm.QuarantineAddr, true, o.detail+"; "+err.Error()
	case err != nil:
		return repointResult{err: err}
	}
	o.began = x.clock.Now()
	x.o.OnPoint(before)
	if err := ctx.Err(); err != nil {
		return repointResult{err: err}
	}
	var task *keepTask
	if demote && v.State.SavesLostWrites(m, info.ReplID) && x.o.Keep != nil {
		task = x.keepWrites(ctx, lineage.WithMasterInfo(v, master), act.Addr, c, info)
		defer x.allowWrites(ctx, m, act.Addr, c)
		o.limited = task.limited
		// saving took time, so check again
		if _, _, order, err = x.recheckAction(ctx, m, act.Addr, info, true); err != nil || order.Reason == "" {
			task.wait(x.clock)
			return repointResult{limited: o.limited, err: err}
		}
	}
	switch {
	case order.Quarantine == nil:
	case task.savedAll():
		to, o.isolated = raftfsm.QuarantineAddr, true
	default:
		to, o.isolated, o.detail = raftfsm.QuarantineAddr, true, o.detail+"; it is quarantined"
		if demote {
			x.pauseForCommit(ctx, act.Addr, c, task)
			if task == nil {
				defer x.allowWrites(ctx, m, act.Addr, c)
			}
		}
		if err := x.quarantine(ctx, m, act.Addr, order.Quarantine); err != nil {
			task.wait(x.clock)
			return repointResult{limited: o.limited, err: err}
		}
	}
	// once begun, the exchange is finished
	ctx, cancel := x.clock.WithTimeout(context.WithoutCancel(ctx), x.instances.Deadline(act.Addr))
	defer cancel()
	had, rewriteErr, err := c.Follow(ctx, to, demote || o.isolated)
	followedAt := x.clock.Now()
	x.o.OnPoint(after)
	o.kept = task.wait(x.clock)
	o.keptFiles = task.savedFiles()
	if err != nil {
		return repointResult{limited: o.limited, err: err}
	}
	o.repointed, o.ended = true, x.clock.Now()
	if demote {
		o.infoBefore = withOffsetAtLeast(o.infoBefore, task.withoutMarker(had))
		o.reverted = !o.isolated && lineage.PromotedOutsideCluster(v, act.Addr, info, master)
	}
	// A file that was finished only after the demotion ends the quarantine again. So it does for a replica that has
	// the same writes, and was quarantined first. If the stream has grown since the decision, as it does when keys
	// expire, the file also keeps a later reading from taking the resync back.
	needed := order.Quarantine != nil || slices.ContainsFunc(m.Instances, isQuarantined) ||
		o.infoBefore.Offset > info.Offset
	if needed && task.savedAll() && task.blockedWritesAt(followedAt) {
		o.saved = raftfsm.Position{ReplID: info.ReplID, Offset: max(info.Offset, had)}
	}
	if unsaved := rewriteFailure(rewriteErr); unsaved != "" {
		o.detail += "; " + unsaved
	}
	x.log.Info("repointed", "master", m.Name, "instance", act.Addr.String(), "to", to.String(), "reason", o.detail,
		"took_ms", ms(o.ended.Sub(o.began)))
	if info, err = c.Info(ctx); err != nil {
		o.err = fmt.Errorf("INFO after REPLICAOF: %w", err)
		return o
	}
	x.group.recordInfo(act.Addr, info)
	return o
}

func isQuarantined(in raftfsm.Instance) bool { return in.Quarantine != nil }

// isNewAndResponsive reports whether the open failover has promoted the master, and no probe of it is failing. Its
// replicas are then repointed without another round trip, because clients may be waiting for them.
func isNewAndResponsive(v observed.View) bool {
	o, _ := v.Observe(v.Master.Address)
	return v.Master.Failover != nil && !o.Outage.Ongoing && o.UnresponsiveFor(v.Now) < lineage.ReplyTimeout
}

// recheckAction decides again how to reconfigure an instance, from its current INFO and the
// master's. If askMaster is set, it first reads the committed master on a control
// connection. It returns errChanged if the group has changed, or if its suspension forbids the command.
func (x *execution) recheckAction(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	info *detector.Info,
	askMaster bool,
) (v observed.View, master *detector.Info, order topology.Action, err error) {
	if master, err = x.masterInfo(ctx, m, askMaster); err != nil {
		return v, nil, order, err
	}
	st := x.cluster.State()
	now, ok := st.Master(x.group.name)
	if !ok || now.Generation != m.Generation {
		return v, nil, order, errChanged
	}
	v = x.group.View(st, now)
	if topology.IsSuspended(now) && topology.ReattachReason(v, a, info, master) == "" {
		return v, nil, order, errChanged
	}
	return v, master, topology.ActionFor(v, a, info, master), nil
}

// withOffsetAtLeast returns a copy of the INFO with its offset raised to had, or the INFO itself if
// had is not higher. Clients may have written to the instance between the INFO and its demotion.
func withOffsetAtLeast(was *detector.Info, had int64) *detector.Info {
	if had <= was.Offset {
		return was
	}
	more := *was
	more.Offset = had
	return &more
}

// masterInfo returns the INFO of the committed master. If ask is set, or there is no reading, it
// reads the INFO on a control connection and fails unless the instance still has the master role.
func (x *execution) masterInfo(ctx context.Context, m *raftfsm.Master, ask bool) (*detector.Info, error) {
	if !ask {
		if o, ok := x.group.View(x.cluster.State(), m).Observe(m.Address); ok && o.Info != nil {
			return o.Info, nil
		}
	}
	c, info, err := x.openControl(ctx, m, m.Address)
	if err != nil {
		return nil, fmt.Errorf("cannot check master %s first: %w", m.Address, err)
	}
	x.group.keepConn(m.Address, c)
	if info.Role != raftfsm.RoleMaster {
		return nil, fmt.Errorf("%s reports that it is not a master: %w", m.Address, errChanged)
	}
	return info, nil
}

// recordDemotion commits the demotion of a second master. For the old master of a failover it
// includes the loss, as a step of that failover if it is still open, and otherwise as a correction
// of its record. The state machine accepts an exact loss if the old master's process survived. From
// a restarted process, it only concludes that an earlier exact loss is doubtful.
func (x *execution) recordDemotion(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, o repointResult) error {
	f := m.LastSwitchFrom(a)
	if f == nil {
		x.recordCorrection(ctx, m, a, o,
			&raftlogv1.Correct{Kind: raftfsm.CorrectionDemoted, Detail: sanitize(o.detail + keptSuffix(o.kept))})
		return nil
	}
	promoted, _ := m.Instance(f.To)
	loss := lineage.Loss(f, promoted, o.infoBefore)
	detail := fmt.Sprintf("%s; lost %s%s; offset %d of replication history %s", o.detail, describeLoss(loss),
		keptSuffix(o.kept), o.infoBefore.Offset, o.infoBefore.ReplID)
	x.log.Warn("old master demoted", "master", x.group.name, "epoch", f.Epoch, "instance", a.String(), "offset",
		o.infoBefore.Offset,
		"loss", loss.Kind.String(), "lost_bytes", loss.Bytes)
	var stepErr error
	if m.Failover != nil && m.Failover.Epoch == f.Epoch {
		x.result.oldMaster = o.infoBefore
		t := &stepLog{x: x, f: f}
		if stepErr = x.recordStep(ctx, f, t.newStep(raftfsm.StepDemote, a, o.began, detail)); o.kept == "" {
			return stepErr
		}
	}
	x.recordCorrection(ctx, m, a, o, &raftlogv1.Correct{
		Kind: raftfsm.CorrectionDemoted, Detail: sanitize(detail), Kept: sanitize(o.kept),
		KeptFiles: o.keptFiles.Proto(), Epoch: f.Epoch, Loss: &raftlogv1.Loss{Kind: loss.Kind, Bytes: loss.Bytes},
	})
	return stepErr
}

// describeLoss formats a loss for a message, for example "12 bytes or more".
func describeLoss(l raftfsm.Loss) string {
	if l.Kind == raftfsm.LossExact {
		return fmt.Sprintf("%d bytes", l.Bytes)
	}
	if l.Kind == raftfsm.LossLowerBound {
		return fmt.Sprintf("%d bytes or more", l.Bytes)
	}
	return "an unknown amount"
}

// recordFollowing adds a step to the open failover for each instance that now replicates from the
// new master.
func (x *execution) recordFollowing(ctx context.Context, m *raftfsm.Master, following []raftfsm.Addr) error {
	f := m.Failover
	if f == nil {
		return nil
	}
	for _, a := range following {
		began, repointed := x.group.memory.Follow.RepointedAt[a]
		if !repointed {
			began = x.clock.Now()
		}
		t := &stepLog{x: x, f: f}
		if err := x.recordStep(ctx, f,
			t.newStep(raftfsm.StepRepoint, a, began, "replicates from the new master")); err != nil {
			return err
		}
		x.log.Info("replica is in sync with the new master", "master", x.group.name, "epoch", f.Epoch,
			"instance", a.String())
	}
	return nil
}
