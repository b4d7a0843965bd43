package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// repointResult is what became of one instance that was to follow.
type repointResult struct {
	repointed   bool // it was told to follow the master, or nobody if it is quarantined
	quarantined bool
	began       time.Time
	ended       time.Time
	infoBefore  *detector.Info // what it said of itself before
	demoted     bool
	taken       bool // it had been in sync here, and was with a master outside the group
	detail      string
	kept        string // what became of the writes that the demotion cost it, in words; "" for none
	keptFiles   raftfsm.KeptFiles
	limited     bool // its min-replicas-to-write was changed, and is to be put back
	err         error
}

// repoint orders instances to follow the committed master, all at the same time: there are no more than parallel-syncs.
func (d *duties) repoint(ctx context.Context, s *group, m *raftfsm.Master, actions []steps.Follow) error {
	outcomes := make([]repointResult, len(actions))
	var each sync.WaitGroup
	for i, a := range actions {
		each.Go(func() { outcomes[i] = d.repointOne(ctx, s, m, a) })
	}
	each.Wait()
	var failed error
	for i, o := range outcomes {
		a := actions[i].Addr
		if o.repointed && !o.quarantined {
			s.noteRepointed(a, o.ended)
			delete(s.repointFailures, a)
		}
		if o.limited {
			s.memory.Fence.HasOwnLimits = nil
		}
		if o.err != nil && ctx.Err() == nil {
			s.noteRepointFailure(a)
			d.e.o.Log.Warn("cannot reconfigure the instance as a replica", "master", m.Name, "instance", a.String(), "error", o.err)
		}
		if o.repointed {
			if err := d.recordRepoint(ctx, s, a, o); err != nil {
				failed = err
			}
		}
	}
	return failed
}

// recordRepoint records that an instance was made to follow. In a failover the return of its old master is a step, and so
// is, later, that a replica follows; what was put right otherwise is reported by itself.
func (d *duties) recordRepoint(ctx context.Context, s *group, a raftfsm.Addr, o repointResult) error {
	m, ok := d.e.o.Cluster.State().Master(s.name)
	switch {
	case !ok:
		return nil
	case o.demoted:
		return d.recordDemotion(ctx, s, m, a, o)
	case m.Failover != nil, o.quarantined:
		return nil
	}
	return d.recordCorrection(ctx, s, m, a, &raftlogv1.Correct{Kind: raftfsm.CorrectionRepointed, Detail: sanitize(o.detail), Taken: o.taken})
}

// repointOne makes one instance follow the committed master, if it still has to by what both say on control connections.
func (d *duties) repointOne(ctx context.Context, s *group, m *raftfsm.Master, act steps.Follow) repointResult {
	c, info, err := d.openControl(ctx, s, m, act.Addr)
	if err != nil {
		return repointResult{err: err}
	}
	o := d.repointOnConn(ctx, s, m, act, c, info)
	if o.err != nil {
		_ = c.Close() // a new one begins with the check
	} else {
		s.keepConn(act.Addr, c)
	}
	return o
}

func (d *duties) repointOnConn(ctx context.Context, s *group, m *raftfsm.Master, act steps.Follow, c Conn, info *detector.Info) repointResult {
	demote := info.Role == raftfsm.RoleMaster
	if demote && !act.Demote {
		return repointResult{} // it became a master since the decision, which must be made anew
	}
	v, master, order, err := d.recheckAction(ctx, s, m, act.Addr, info)
	if err != nil || order.Reason == "" {
		return repointResult{err: err}
	}
	o := repointResult{infoBefore: info, demoted: demote, taken: lineage.TakenByOutsideMaster(v, act.Addr, info), detail: order.Reason}
	before, after := BeforeRepoint, AfterRepoint
	if demote {
		before, after = BeforeDemote, AfterDemote
		d.e.o.Log.Warn("demoting", "master", m.Name, "instance", act.Addr.String(), "reason", order.Reason, "offset", info.Offset,
			"repl_id", info.ReplID, "repl_id2", info.ReplID2, "run_id", info.RunID)
	}
	to := d.replicaOfAddr(ctx, m, m.Address)
	o.began = time.Now()
	d.e.passPoint(before)
	if err := ctx.Err(); err != nil {
		return repointResult{err: err}
	}
	var task *keepTask
	if demote && m.Options.KeepLostWrites && d.e.o.Keep != nil {
		task = d.keepWrites(ctx, m, act.Addr, c, info, master)
		defer d.allowWrites(ctx, m, act.Addr, c)
		o.limited = task.limited
		if _, _, order, err = d.recheckAction(ctx, s, m, act.Addr, info); err != nil || order.Reason == "" { // that took a while
			task.wait()
			return repointResult{limited: o.limited, err: err}
		}
	}
	switch {
	case order.Quarantine == nil:
	case task.savedAll():
		err = d.endQuarantine(ctx, m, act.Addr, raftfsm.EndWritesSaved)
	default:
		to, o.quarantined, o.detail = raftfsm.Nowhere, true, o.detail+"; it is quarantined"
		err = d.quarantine(ctx, m, act.Addr, order.Quarantine)
	}
	if err != nil {
		task.wait()
		return repointResult{limited: o.limited, err: err}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.e.o.Deadline) // once begun, it is finished
	defer cancel()
	had, rewriteErr, err := c.Follow(ctx, to, demote || o.quarantined)
	d.e.passPoint(after)
	o.kept = task.wait()
	o.keptFiles = task.savedFiles()
	if err != nil {
		return repointResult{limited: o.limited, err: err}
	}
	o.repointed, o.ended = true, time.Now()
	if demote {
		o.infoBefore = withOffsetAtLeast(o.infoBefore, had)
	}
	if unsaved := rewriteFailure(rewriteErr); unsaved != "" {
		o.detail += "; " + unsaved
	}
	d.e.o.Log.Info("repointed", "master", m.Name, "instance", act.Addr.String(), "to", to.String(), "reason", o.detail,
		"took_ms", ms(o.ended.Sub(o.began)))
	if info, err = c.Info(ctx); err != nil {
		o.err = fmt.Errorf("INFO after REPLICAOF: %w", err)
		return o
	}
	s.recordInfo(act.Addr, info)
	return o
}

// recheckAction decides again what an instance must be told, by what it and the committed master report now.
func (d *duties) recheckAction(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr, info *detector.Info) (v observed.View, master *detector.Info, order topology.Action, err error) {
	if master, err = d.masterInfo(ctx, s, m, info.Role == raftfsm.RoleMaster); err != nil {
		return v, nil, order, err
	}
	st := d.e.o.Cluster.State()
	now, ok := st.Master(s.name)
	if !ok || now.Generation != m.Generation || topology.IsSuspended(now) {
		return v, nil, order, errChanged
	}
	v = d.viewOf(s, st, now)
	return v, master, topology.ActionFor(v, a, info, master), nil
}

// withOffsetAtLeast returns what an instance said of itself, and that it had more by the time it was told to follow: clients wrote to it
// until then.
func withOffsetAtLeast(was *detector.Info, had int64) *detector.Info {
	if had <= was.Offset {
		return was
	}
	more := *was
	more.Offset = had
	return &more
}

// masterInfo returns what the committed master says of itself. Before another one is demoted, which costs it its data, the
// master is asked at this moment; otherwise the last reading will do.
func (d *duties) masterInfo(ctx context.Context, s *group, m *raftfsm.Master, ask bool) (*detector.Info, error) {
	if !ask {
		if o, ok := d.viewOf(s, d.e.o.Cluster.State(), m).Observe(m.Address); ok && o.Info != nil {
			return o.Info, nil
		}
	}
	c, info, err := d.openControl(ctx, s, m, m.Address)
	if err != nil {
		return nil, fmt.Errorf("cannot check master %s first: %w", m.Address, err)
	}
	s.keepConn(m.Address, c)
	if info.Role != raftfsm.RoleMaster {
		return nil, fmt.Errorf("%s reports that it is not a master: %w", m.Address, errChanged)
	}
	return info, nil
}

// recordDemotion records that a master beside the committed one was made a replica: of an old master with what may have been lost, in
// the open failover if that is its own. The record of a past one is corrected: the state machine takes what the old master says to the byte if
// its process has survived, and of one that was restarted only that an exact 0 is doubtful.
func (d *duties) recordDemotion(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr, o repointResult) error {
	f := lastSwitchFrom(m, a)
	if f == nil {
		return d.recordCorrection(ctx, s, m, a, &raftlogv1.Correct{Kind: raftfsm.CorrectionDemoted, Detail: sanitize(o.detail + keptSuffix(o.kept))})
	}
	promoted, _ := m.Instance(f.To)
	loss := lineage.Loss(f, promoted, o.infoBefore)
	detail := fmt.Sprintf("%s; lost %s%s; offset %d of replication history %s", o.detail, describeLoss(loss), keptSuffix(o.kept), o.infoBefore.Offset, o.infoBefore.ReplID)
	d.e.o.Log.Warn("old master demoted", "master", s.name, "epoch", f.Epoch, "instance", a.String(), "offset", o.infoBefore.Offset,
		"loss", loss.Kind.String(), "lost_bytes", loss.Bytes)
	if m.Failover != nil && m.Failover.Epoch == f.Epoch {
		s.memory.Follow.OldMaster = o.infoBefore
		t := &stepLog{group: s, f: f}
		if err := d.recordSteps(ctx, s, f, t.newStep(raftfsm.StepDemote, a, o.began, detail)); err != nil || o.kept == "" {
			return err
		}
	}
	c := &raftlogv1.Correct{Kind: raftfsm.CorrectionDemoted, Detail: sanitize(detail), Kept: sanitize(o.kept)}
	if d.e.o.Cluster.State().FeatureLevel() >= raftfsm.TypedReasonsLevel {
		c.KeptFiles = o.keptFiles.Proto()
	}
	if d.e.o.Cluster.State().FeatureLevel() >= amendLevel {
		c.Epoch, c.Loss = f.Epoch, &raftlogv1.Loss{Kind: loss.Kind, Bytes: loss.Bytes}
	}
	return d.recordCorrection(ctx, s, m, a, c)
}

// amendLevel is the feature level from which the loss of a past failover can be corrected.
const amendLevel = 3

// recordCorrection says what was put right on the instance a in no failover: once, until the instance was seen to follow. Where the state machine refuses it,
// because the group has changed or the cluster is not upgraded yet, it is not told at all.
func (d *duties) recordCorrection(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr, c *raftlogv1.Correct) error {
	if s.corrected[a] == m.Address {
		return nil
	}
	s.corrected[a] = m.Address
	c.Master, c.Generation, c.Instance = s.name, m.Generation, a.Proto()
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Correct{Correct: c}})
	if errors.Is(err, errChanged) {
		d.e.o.Log.Debug("correction not recorded", "master", s.name, "instance", a.String(), "error", err)
		return nil
	}
	return err
}

// lastSwitchFrom returns the newest failover that took the mastership from an instance; nil for none.
func lastSwitchFrom(m *raftfsm.Master, a raftfsm.Addr) *raftfsm.Failover {
	if f := m.Failover; f != nil && f.Switched && f.From == a {
		return f
	}
	for _, f := range slices.Backward(m.History) {
		if f.Switched && f.From == a {
			return f
		}
	}
	return nil
}

func describeLoss(l raftfsm.Loss) string {
	if l.Kind == raftfsm.LossExact {
		return fmt.Sprintf("%d bytes", l.Bytes)
	}
	if l.Kind == raftfsm.LossLowerBound {
		return fmt.Sprintf("%d bytes or more", l.Bytes)
	}
	return "an unknown amount"
}

// recordFollowing notes in the open failover that instances follow.
func (d *duties) recordFollowing(ctx context.Context, s *group, m *raftfsm.Master, following []raftfsm.Addr) error {
	f := m.Failover
	if f == nil {
		return nil
	}
	for _, a := range following {
		began, repointed := s.memory.Follow.RepointedAt[a]
		if !repointed {
			began = time.Now()
		}
		t := &stepLog{group: s, f: f}
		if err := d.recordSteps(ctx, s, f, t.newStep(raftfsm.StepRepoint, a, began, "replicates from the new master")); err != nil {
			return err
		}
		d.e.o.Log.Info("replica is in sync with the new master", "master", s.name, "epoch", f.Epoch, "instance", a.String())
	}
	return nil
}
