package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// catchUpTimeout is how long the candidate has, while writes are paused, to receive what the master has; checkLimit how long it
	// has once nobody is the master. A candidate that is well takes a millisecond or two.
	catchUpTimeout    = 500 * time.Millisecond
	finalCheckTimeout = 300 * time.Millisecond
	// shortCatchUpTimeout is levelLimit where the master is to be replaced in any case.
	shortCatchUpTimeout = 100 * time.Millisecond
	// pauseSlack is how much longer than all that the pause is leased, so that it ends by itself should this node be frozen.
	pauseSlack = 500 * time.Millisecond
	// exchangeTimeout bounds one exchange with either of the two while the clients of both wait.
	exchangeTimeout = 300 * time.Millisecond
	// catchUpPollInterval is the pause between two readings of both.
	catchUpPollInterval = 300 * time.Microsecond
	// retryPollInterval is that where no client waits.
	retryPollInterval = 10 * time.Millisecond
	// movePause is the pause between two batches of connections that are closed.
	movePause = 10 * time.Millisecond
	// moveTimePerConn is what one connection adds to the time in which all are to be closed; one takes a third of a millisecond on a
	// busy machine.
	moveTimePerConn = time.Millisecond
)

// handover is the old master of a failover on its way to give way to the candidate. Nothing is committed while clients wait: it can be broken
// off anywhere, and whoever leads then goes on from what the two instances say of themselves.
type handover struct {
	d         *duties
	s         *group
	m         *raftfsm.Master
	f         *raftfsm.Failover
	t         *stepLog
	old, cand Conn
	// paused: writes wait at the old one. unpausable: it cannot have them wait. down: it was told to be a replica, and may be one.
	paused, unpausable, steppedDown bool
	// stayedMaster: the old one was seen to be the master, and was not told anything else.
	stayedMaster bool
	// pausedUntil is until when they wait. Nobody steps down later: the candidate may lack by then what was written since, and the
	// old one would copy the candidate's data in place of its own.
	pausedUntil time.Time
	// maxOldOffset is the most that the old one was seen to have. One that is told to follow a candidate which lags copies that one's
	// data, and then has less.
	maxOldOffset int64
}

// infoPair is what both said of themselves.
type infoPair struct{ old, cand *detector.Info }

// switchOver makes a switchover's candidate the master and commits it, from wherever things stand, or rolls back.
func (d *duties) switchOver(ctx context.Context, s *group, m *raftfsm.Master, f *raftfsm.Failover) error {
	if s.begunEpoch != f.Epoch {
		d.e.o.Log.Info("switchover resumed", "master", m.Name, "epoch", f.Epoch, "to", f.To.String())
		d.lockOutAll(ctx, s, m)
	}
	h := &handover{d: d, s: s, m: m, f: f, t: &stepLog{group: s, f: f}}
	defer h.keepConns()
	both, err := h.connect(ctx)
	if err == nil && !d.isStillWanted(s, f) {
		return nil
	}
	var promoted *detector.Info
	if err == nil {
		promoted, err = h.proceed(ctx, catchUpTimeout, both)
	}
	if errors.Is(err, errUnpausedWrites) {
		if both, err = h.startOver(ctx, err); err == nil {
			promoted, err = h.proceed(ctx, catchUpTimeout, both)
		}
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		h.unpauseIfMaster(ctx)
		return d.rollBack(ctx, s, m, f, h, err.Error())
	}
	began := time.Now()
	if switched, err := d.switchMaster(ctx, s, f, promoted, h.t); !switched || err != nil {
		return err
	}
	step := h.t.newStep(raftfsm.StepSwitch, f.To, began, "")
	h.unpauseWrites(ctx)
	return d.recordSteps(ctx, s, f, step)
}

// tryHandOver has the old master of an automatic failover, which this node reaches though others do not, hand over first. It gives the connection to the
// candidate to go on with, nil where that is lost, and what the promoted candidate says of itself, nil where the old master did not give way at once.
func (d *duties) tryHandOver(ctx context.Context, s *group, m *raftfsm.Master, f *raftfsm.Failover, cand Conn, t *stepLog) (Conn, *detector.Info) {
	h := &handover{d: d, s: s, m: m, f: f, t: t, cand: cand}
	short, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	old, is, err := d.openControl(short, s, m, f.From)
	if err != nil {
		return cand, nil
	}
	h.old = old
	defer s.keepConn(f.From, old)
	says, err := h.info(ctx, cand)
	if err == nil {
		says, err = h.proceed(ctx, shortCatchUpTimeout, infoPair{is, says})
	}
	if err == nil {
		return h.cand, says
	}
	if errors.Is(err, errUnpausedWrites) && h.steppedDown { // as a replica it would copy the candidate: it is demoted later, when its writes are counted and kept
		_, backErr := d.sendPromote(ctx, old)
		err = errors.Join(err, backErr)
	}
	h.unpauseIfMaster(ctx)
	d.e.o.Log.Info("the old master did not hand over cleanly; writes may be lost", "master", s.name, "epoch", f.Epoch,
		"instance", f.From.String(), "error", err)
	return h.cand, nil
}

// connect gets control connections to both at the same time. Where an earlier leader has promoted the candidate already, the old
// one is not needed.
func (h *handover) connect(ctx context.Context) (infoPair, error) {
	var both infoPair
	var oldErr, candErr error
	began := time.Now()
	var each sync.WaitGroup
	each.Go(func() { h.old, both.old, oldErr = h.d.openControl(ctx, h.s, h.m, h.f.From) })
	each.Go(func() { h.cand, both.cand, candErr = h.d.openControl(ctx, h.s, h.m, h.f.To) })
	each.Wait()
	h.stayedMaster = oldErr == nil && both.old.Role == raftfsm.RoleMaster
	if candErr != nil {
		return both, fmt.Errorf("candidate %s cannot be reached: %w", h.f.To, candErr)
	}
	if oldErr != nil && !h.isPromoted(both.cand) {
		return both, fmt.Errorf("master %s cannot be reached: %w", h.f.From, oldErr)
	}
	h.t.add(raftfsm.StepFence, h.f.To, began, h.s.lockoutDetail(h.f.To))
	return both, nil
}

// isPromoted reports whether the candidate is the master, from this group.
func (h *handover) isPromoted(is *detector.Info) bool {
	already, _ := candidates.CheckPromotable(h.d.viewOf(h.s, h.d.e.o.Cluster.State(), h.m), h.f.To, is)
	return already
}

// keepConns gives the connections back for the steps that follow.
func (h *handover) keepConns() {
	if h.old != nil {
		h.s.keepConn(h.f.From, h.old)
	}
	if h.cand != nil {
		h.s.keepConn(h.f.To, h.cand)
	}
	h.old, h.cand = nil, nil
}

// proceed gives what the candidate says of itself once it is the master and has all that the old one had. Once begun, it goes
// on though ctx ends, within its limits: the less remains for the next leader.
func (h *handover) proceed(ctx context.Context, limit time.Duration, both infoPair) (*detector.Info, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	if h.isPromoted(both.cand) {
		return both.cand, nil
	}
	stage, why := candidates.StageOf(h.d.viewOf(h.s, h.d.e.o.Cluster.State(), h.m), h.f, both.old, both.cand)
	if why != "" {
		return nil, errors.New(why)
	}
	if h.maxOldOffset = max(h.maxOldOffset, both.old.Offset); both.old.ReplID == h.f.OldReplID {
		h.maxOldOffset = max(h.maxOldOffset, h.f.OldOffset)
	}
	switch stage {
	case candidates.StageBegin:
		if err := h.commitHistory(ctx, both.old); err != nil {
			return nil, err
		}
		if err := h.stepDown(ctx, limit); err != nil {
			return nil, err
		}
	case candidates.StageDemoted:
		h.steppedDown = true
	case candidates.StageDiverged: // it has its why
	}
	began := time.Now()
	last, err := h.waitForCatchUp(ctx, finalCheckTimeout)
	if err != nil {
		return nil, fmt.Errorf("after master %s had stepped down: %w", h.f.From, err)
	}
	if last.old.Role != raftfsm.RoleReplica {
		return nil, fmt.Errorf("master %s did not stay a replica; something else is reconfiguring it", h.f.From)
	}
	h.t.add(raftfsm.StepCheck, h.f.To, began, fmt.Sprintf("has all of replication history %s up to offset %d", last.old.ReplID, last.old.Offset))
	h.d.e.passPoint(AfterCheck)
	return h.promote(ctx)
}

// errUnpausedWrites is why the candidate lacks something where writes cannot be paused.
var errUnpausedWrites = errors.New("new writes arrived because they could not be paused (Redis before 6.2, or no ACL permission for CLIENT PAUSE)")

// startOver makes the old master the master again, where it had stepped down, and waits until the candidate has caught up, so that the hand-over can be
// tried once more. No client waits meanwhile. Should this leadership end, both are as they were before the hand-over.
func (h *handover) startOver(ctx context.Context, why error) (both infoPair, err error) {
	h.d.e.o.Log.Info("retrying the switchover", "master", h.s.name, "epoch", h.f.Epoch, "reason", why.Error())
	if h.steppedDown {
		began := time.Now()
		info, err := h.d.sendPromote(ctx, h.old)
		if err != nil {
			return both, errors.Join(why, err)
		}
		h.steppedDown = false
		h.s.recordInfo(h.f.From, info)
		h.t.add(raftfsm.StepPromote, h.f.From, began, "promoted back to master before retrying the switchover: "+why.Error())
	}
	until := h.s.memory.Open.Since.Add(time.Duration(h.f.MaxWaitMs) * time.Millisecond)
	for {
		if both, err = h.readBoth(ctx); err != nil {
			return both, err
		}
		switch {
		case both.cand.MasterLinkUp && candidates.CaughtUp(both.old, both.cand):
			return both, nil
		case !time.Now().Before(until):
			return both, why
		case ctx.Err() != nil:
			return both, ctx.Err()
		}
		time.Sleep(retryPollInterval)
	}
}

// commitHistory commits the replication id of an old master that was made the master again, by this leader or an earlier one. The next leader knows by
// that id alone that the candidate was promoted from this group. A probe may never see this short history, so its lineage branch is committed here too.
func (h *handover) commitHistory(ctx context.Context, old *detector.Info) error {
	st := h.d.e.o.Cluster.State()
	m, ok := st.Master(h.m.Name)
	if !ok {
		return errChanged
	}
	in, _ := m.Instance(h.f.From)
	if old.ReplID == h.f.OldReplID || old.ReplID == in.ReplID {
		return nil
	}
	var branch *raftlogv1.Branch
	if b, missing := lineage.MasterBranch(h.d.viewOf(h.s, st, m), old); missing {
		branch = b.Proto()
	}
	_, err := h.d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: m.Name, Generation: m.Generation, Branch: branch, Instances: []*raftlogv1.InstanceFacts{{
			Address: h.f.From.Proto(), RunId: sanitize(old.RunID), Role: old.Role, ReplId: sanitize(old.ReplID), ReplId2: sanitize(old.ReplID2),
			SecondOffset: old.SecondOffset, SyncedReplId: in.SyncedReplID, KeptReplId: in.KeptReplID,
		}},
	}}})
	return err
}

// stepDown pauses writes, waits until the candidate is level, and makes the old master its replica.
func (h *handover) stepDown(ctx context.Context, limit time.Duration) error {
	to := h.d.replicaOfAddr(ctx, h.m, h.f.To)
	if err := h.pause(ctx, limit); err != nil {
		return err
	}
	// Without a pause, too: what the candidate lacks must be on its way, or the old one would copy its data in place of its own.
	began := time.Now()
	if _, err := h.waitForCatchUp(ctx, limit); err != nil {
		return err
	}
	h.t.add(raftfsm.StepLevel, h.f.To, began, "")
	began = time.Now()
	h.d.e.passPoint(BeforeDown)
	if h.paused && time.Until(h.pausedUntil) < finalCheckTimeout {
		return fmt.Errorf("the write pause on master %s has almost expired because this node stalled", h.f.From)
	}
	within, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	had, err := h.old.Demote(within, to)
	h.maxOldOffset = max(h.maxOldOffset, had)
	h.d.e.passPoint(AfterDown)
	_, refused := errors.AsType[redisconn.ReplyError](err)
	h.stayedMaster, h.steppedDown = refused, !refused
	if err != nil {
		return fmt.Errorf("master %s did not step down: %w", h.f.From, err)
	}
	h.t.add(raftfsm.StepDown, h.f.From, began, "")
	return nil
}

// pause has writes wait at the old master. A server that cannot do that has them fail instead, for as short.
func (h *handover) pause(ctx context.Context, limit time.Duration) error {
	began := time.Now()
	h.d.e.passPoint(BeforePause)
	within, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	lease := limit + finalCheckTimeout + pauseSlack
	h.pausedUntil = began.Add(lease)
	err := h.old.PauseWrites(within, lease)
	h.d.e.passPoint(AfterPause)
	detail := ""
	if refusal, refused := errors.AsType[redisconn.ReplyError](err); refused {
		detail = "writes fail instead of waiting because CLIENT PAUSE WRITE is unavailable (Redis before 6.2, or no ACL permission): " + refusal.Text
	} else if err != nil {
		return fmt.Errorf("master %s does not respond: %w", h.f.From, err)
	}
	h.paused, h.unpausable = detail == "", detail != ""
	h.t.add(raftfsm.StepPause, h.f.From, began, sanitize(detail))
	return nil
}

// waitForCatchUp reads both until the candidate has all that the old master has.
func (h *handover) waitForCatchUp(ctx context.Context, limit time.Duration) (infoPair, error) {
	until := time.Now().Add(limit)
	for {
		last, err := h.readBoth(ctx)
		if err != nil {
			return last, err
		}
		h.maxOldOffset = max(h.maxOldOffset, last.old.Offset)
		switch {
		case candidates.CaughtUp(last.old, last.cand) && last.cand.Offset >= h.maxOldOffset:
			return last, nil
		case !time.Now().Before(until):
			err = fmt.Errorf("candidate %s has only reached offset %d of %d after %s", h.f.To, last.cand.Offset, h.maxOldOffset, limit)
			if h.unpausable {
				err = fmt.Errorf("%w: %w", err, errUnpausedWrites)
			}
			return last, err
		}
		time.Sleep(catchUpPollInterval)
	}
}

// readBoth asks both, the candidate last: it may have what was written in between.
func (h *handover) readBoth(ctx context.Context) (both infoPair, err error) {
	if both.old, err = h.info(ctx, h.old); err != nil {
		return both, fmt.Errorf("master %s does not respond: %w", h.f.From, err)
	}
	if both.cand, err = h.info(ctx, h.cand); err != nil {
		return both, fmt.Errorf("candidate %s does not respond: %w", h.f.To, err)
	}
	return both, nil
}

func (h *handover) info(ctx context.Context, c Conn) (*detector.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	return c.Info(ctx)
}

// promote makes the candidate the master. Where its answer is lost, it is asked once more what it is.
func (h *handover) promote(ctx context.Context) (*detector.Info, error) {
	began := time.Now()
	h.d.e.passPoint(BeforePromote)
	h.d.allowWritesWithoutReplicas(ctx, h.s, h.m, h.f.To, h.cand)
	within, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	info, err := h.cand.Promote(within)
	h.d.e.passPoint(AfterPromote)
	if err != nil {
		_ = h.cand.Close() // the error says why it is of no use
		h.cand = nil
		again, cancel := context.WithTimeout(ctx, exchangeTimeout)
		defer cancel()
		c, now, lookErr := h.d.openControl(again, h.s, h.m, h.f.To)
		if lookErr != nil {
			return nil, fmt.Errorf("candidate %s was not promoted: %w", h.f.To, err)
		}
		h.cand, info = c, now
		if !h.isPromoted(now) {
			return nil, fmt.Errorf("candidate %s was not promoted: %w", h.f.To, err)
		}
	}
	h.s.recordInfo(h.f.To, info)
	h.t.add(raftfsm.StepPromote, h.f.To, began, "")
	h.d.e.o.Log.Info("promoted", "master", h.s.name, "epoch", h.f.Epoch, "instance", h.f.To.String(), "offset", info.Offset,
		"second_offset", info.SecondOffset, "took_ms", ms(time.Since(began)))
	return info, nil
}

// unpauseIfMaster lets the old master's clients write on, where it is still the master.
func (h *handover) unpauseIfMaster(ctx context.Context) {
	if h.paused && !h.steppedDown {
		h.unpauseWrites(ctx)
	}
}

// unpauseWrites ends the pause of writes: at one that is a replica by now, those that wait are refused and look for the new master.
func (h *handover) unpauseWrites(ctx context.Context) {
	if !h.paused {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exchangeTimeout)
	defer cancel()
	if err := h.old.Unpause(ctx); err != nil {
		h.d.e.o.Log.Warn("cannot unpause writes; they are blocked until the pause expires", "master", h.s.name, "instance", h.f.From.String(), "error", err)
	}
	h.paused = false
}

// rollBack commits that a switchover is given up, and then makes its old master the master again, where it had stepped down.
// Should this node not come to that, the next leader does it, as for any committed master that calls itself a replica. h is this
// leadership's attempt, nil for none: what an old master has that may have stepped down is not known before it is the master.
func (d *duties) rollBack(ctx context.Context, s *group, m *raftfsm.Master, f *raftfsm.Failover, h *handover, reason string) error {
	d.e.passPoint(BeforeBack)
	loss := raftfsm.LossUnknown
	if h != nil && h.stayedMaster {
		loss = raftfsm.LossExact
	}
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: m.Name, Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: sanitize(reason), Loss: &raftlogv1.Loss{Kind: loss},
	}}})
	if _, watched := d.e.o.Cluster.State().Master(m.Name); !watched && h != nil && h.steppedDown {
		// Nobody watches it any more: what was taken from it in the midst of this is given back.
		_, backErr := d.sendPromote(ctx, h.old)
		return errors.Join(err, backErr)
	}
	if err != nil {
		return err
	}
	d.e.passPoint(AfterBack)
	d.e.o.Log.Warn("switchover rolled back", "master", m.Name, "epoch", f.Epoch, "reason", reason)
	if h != nil {
		h.keepConns() // the old master may take no second connection
	}
	within, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	c, info, err := d.openControl(within, s, m, f.From)
	if err != nil {
		return fmt.Errorf("master %s after the rollback: %w", f.From, err)
	}
	defer s.keepConn(f.From, c)
	if info.Role == raftfsm.RoleReplica {
		if info, err = d.sendPromote(ctx, c); err != nil {
			return fmt.Errorf("master %s after the rollback: %w", f.From, err)
		}
		s.recordInfo(f.From, info)
	}
	if err := c.Unpause(within); err != nil {
		d.e.o.Log.Debug("not unpaused", "master", m.Name, "instance", f.From.String(), "error", err)
	}
	return nil
}

// moveClients lets the clients of the old master go, once in a leadership: writes that still wait are refused, and all connections of
// applications are closed, some at a time, so that they come back to the new master. Its configuration is saved, too. Where a member that
// did not know of the switch may have sent some of them back, those are closed later.
func (d *duties) moveClients(ctx context.Context, s *group, m *raftfsm.Master, f *raftfsm.Failover) error {
	again := s.memory.Move.Epoch == f.Epoch
	if !again {
		s.lastClient = 0
	}
	s.memory.Move.Epoch = f.Epoch
	t, began := &stepLog{group: s, f: f}, time.Now()
	d.e.passPoint(BeforeMove)
	closed, err := d.disconnectClients(ctx, s, m, f.From, again)
	d.e.passPoint(AfterMove)
	s.memory.Move.Early = !again && len(d.e.o.Cluster.Behind(f.SwitchedIndex)) > 0
	if again && closed == 0 {
		return nil
	}
	detail := fmt.Sprintf("%d connections closed", closed)
	if err != nil {
		detail += "; " + err.Error()
		d.e.o.Log.Warn("cannot disconnect all clients from the old master", "master", m.Name, "epoch", f.Epoch,
			"instance", f.From.String(), "closed", closed, "error", err)
	}
	return d.recordSteps(ctx, s, f, t.newStep(raftfsm.StepMove, f.From, began, detail))
}

func (d *duties) disconnectClients(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr, again bool) (closed int, err error) {
	c, info, err := d.openControl(ctx, s, m, a)
	if err != nil {
		return 0, err
	}
	defer s.keepConn(a, c)
	if info.Role != raftfsm.RoleReplica {
		return 0, nil // demoting it will disconnect its clients
	}
	within, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	if err := c.Unpause(within); err != nil {
		d.e.o.Log.Debug("not unpaused", "master", m.Name, "instance", a.String(), "error", err)
	}
	ids, err := c.Applications(within)
	ids = slices.DeleteFunc(ids, func(id int64) bool { return id <= s.lastClient })
	if refused, _ := splitRefusal(err); refused != nil { // they cannot be told from the nodes' connections, which are made anew
		closed, err = c.KillAll(within)
	} else if err == nil {
		all, cancel := context.WithTimeout(ctx, d.e.o.Deadline+time.Duration(len(ids))*moveTimePerConn)
		defer cancel()
		closed, err = c.KillClients(all, ids, movePause)
		s.lastClient = slices.Max(append(ids, s.lastClient)) // ids grow
	}
	if again {
		return closed, err
	}
	return closed, errors.Join(err, d.saveConfig(ctx, c))
}
