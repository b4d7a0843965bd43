package procedure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// exchangeTimeout limits an optional exchange while clients may be waiting.
	exchangeTimeout = 300 * time.Millisecond
	// catchUpPollInterval is the interval between two readings of both instances while clients are
	// waiting.
	catchUpPollInterval = 300 * time.Microsecond
	// retryPollInterval is the same interval while no client is waiting.
	retryPollInterval = 10 * time.Millisecond
)

// handover is one attempt to pass the master role from the old master to the candidate without
// losing writes. Nothing is committed while clients wait. The attempt can be interrupted at any
// point, and the next leader continues from the INFO of the two instances.
type handover struct {
	*execution
	m         *raftfsm.Master
	f         *raftfsm.Failover
	t         *stepLog
	old, cand Conn
	limits    candidates.HandoverLimits
	// paused is set while writes are paused on the old master. unpausable is set if the old master
	// refused the pause. steppedDown is set if it was sent REPLICAOF and may be a replica now.
	paused, unpausable, steppedDown bool
	// stayedMaster is set if the old master was seen with the master role and has certainly not
	// stepped down.
	stayedMaster bool
	// pausedUntil is when the write pause expires. The old master must not step down after that: it
	// may have new writes that the candidate is missing, and would lose them in a resync.
	pausedUntil time.Time
	// maxOldOffset is the highest offset that the old master was seen to have. Its current offset
	// can be lower, if it has resynced from a lagging candidate.
	maxOldOffset int64
	// checkedOld is the old master's INFO from the final check, or nil if this attempt has not passed that check.
	checkedOld *detector.Info
}

// infoPair holds the INFO of the old master and of the candidate.
type infoPair struct{ old, cand *detector.Info }

// switchOver continues a switchover from its current stage until the switch is committed, or rolls
// it back. A successful rollback returns nil. If unpaused writes made the handover fail, it tries
// once more.
func (x *execution) switchOver(ctx context.Context, m *raftfsm.Master, f *raftfsm.Failover) error {
	if x.group.begunEpoch != f.Epoch {
		x.log.Info("switchover resumed", "master", m.Name, "epoch", f.Epoch, "to", f.To.String())
		x.lockOutAll(ctx, m)
	}
	limits := routeTo(observed.Memoize(x.instances.Observe, 2), m, f.To).SwitchoverLimits()
	h := &handover{execution: x, m: m, f: f, t: &stepLog{x: x, f: f}, limits: limits}
	defer h.keepConns()
	both, err := h.connect(ctx)
	// A handover that has begun must continue without delay.
	if err == nil && m.Options.ReplicateUsers && h.stayedMaster && !h.isPromoted(both.cand) {
		if err = x.o.SyncUsers(ctx, m, f.To); err == nil {
			both, err = h.readBoth(ctx)
		}
	}
	if err == nil && !x.isStillWanted(f) {
		return nil
	}
	var promoted *detector.Info
	if err == nil {
		promoted, err = h.proceed(ctx, both)
	}
	if errors.Is(err, errUnpausedWrites) {
		if both, err = h.startOver(ctx, err); err == nil {
			promoted, err = h.proceed(ctx, both)
		}
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		h.unpauseIfMaster(ctx)
		return x.rollBack(ctx, m, f, h, err.Error())
	}
	if promoted.LimitsWrites { // Clients would get NOREPLICAS, which is worse than a longer pause.
		h.attachOldMaster(ctx)
	}
	began := x.clock.Now()
	if switched, err := x.switchMaster(ctx, f, promoted, h.t); !switched || err != nil {
		return err
	}
	step := h.t.newStep(raftfsm.StepSwitch, f.To, began, "")
	h.unpause(ctx)
	if !promoted.LimitsWrites {
		h.attachOldMaster(ctx)
	}
	return x.recordStep(ctx, f, step)
}

// tryHandOver attempts a lossless handover in an automatic failover, when this node can still reach
// the old master. It does not commit the switch. It returns the connection to the candidate, or nil
// if that connection was lost. It also returns the INFO of the promoted candidate, or nil if the
// handover failed and the caller must promote the candidate.
//
// If the old master has stepped down with unpaused writes that the candidate is missing,
// tryHandOver promotes it back, so that a later demotion can count and save those writes.
func (x *execution) tryHandOver(
	ctx context.Context,
	m *raftfsm.Master,
	f *raftfsm.Failover,
	cand Conn,
	t *stepLog,
) (Conn, *detector.Info) {
	h := &handover{execution: x, m: m, f: f, t: t, cand: cand, limits: candidates.FailoverLimits()}
	short, cancel := x.clock.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	old, is, err := x.openControl(short, m, f.From)
	if err != nil {
		return cand, nil
	}
	h.old = old
	defer x.group.keepConn(f.From, old)
	candInfo, err := x.readInfo(ctx, cand, h.limits.CandidateExchange)
	if err == nil {
		candInfo, err = h.proceed(ctx, infoPair{is, candInfo})
	}
	if err == nil {
		h.attachOldMaster(ctx)
		return h.cand, candInfo
	}
	// As a replica, the old master would resync from the candidate. Promote it again, so that it is
	// demoted later, when its writes can be counted and saved.
	if errors.Is(err, errUnpausedWrites) && h.steppedDown {
		_, backErr := x.sendPromote(ctx, f.From, old)
		err = errors.Join(err, backErr)
	}
	h.unpauseIfMaster(ctx)
	x.log.Info("the old master did not hand over cleanly; writes may be lost", "master", x.group.name, "epoch", f.Epoch,
		"instance", f.From.String(), "error", err)
	return h.cand, nil
}

// connect opens control connections to both instances concurrently, and returns their INFO. The
// connections stay in h even after an error. An unreachable old master is no error if the candidate
// is already promoted, and its INFO is then nil.
func (h *handover) connect(ctx context.Context) (infoPair, error) {
	var both infoPair
	var oldErr, candErr error
	began := h.clock.Now()
	h.o.Workers.All(
		func() { h.old, both.old, oldErr = h.openControl(ctx, h.m, h.f.From) },
		func() { h.cand, both.cand, candErr = h.openControl(ctx, h.m, h.f.To) },
	)
	h.stayedMaster = oldErr == nil && both.old.Role == raftfsm.RoleMaster
	if candErr != nil {
		return both, h.candidateError("cannot be reached", candErr)
	}
	if oldErr != nil && !h.isPromoted(both.cand) {
		return both, fmt.Errorf("master %s cannot be reached: %w", h.f.From, oldErr)
	}
	h.t.add(raftfsm.StepFence, h.f.To, began, h.group.lockoutDetail(h.f.To))
	return both, nil
}

// isPromoted reports whether the candidate's INFO shows that it has been promoted from this group.
func (h *handover) isPromoted(is *detector.Info) bool {
	already, _ := candidates.CheckPromotable(h.group.View(h.cluster.State(), h.m), h.f.To, is)
	return already
}

// keepConns returns both connections to the group for later steps.
func (h *handover) keepConns() {
	if h.old != nil {
		h.group.keepConn(h.f.From, h.old)
	}
	if h.cand != nil {
		h.group.keepConn(h.f.To, h.cand)
	}
	h.old, h.cand = nil, nil
}

// proceed runs the remaining stages of the handover, and returns the candidate's INFO once the
// candidate is the master and has all of the old master's data. It neither commits the switch nor
// lifts the write pause, and undoes nothing after an error. Once begun, proceed continues within
// its own timeouts even if ctx is canceled, so that less remains for the next leader.
func (h *handover) proceed(ctx context.Context, both infoPair) (*detector.Info, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	if h.isPromoted(both.cand) {
		return both.cand, nil
	}
	stage, why := candidates.StageOf(h.group.View(h.cluster.State(), h.m), h.f, both.old, both.cand)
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
		if err := h.stepDown(ctx, both.old); err != nil {
			return nil, err
		}
	case candidates.StageDemoted:
		h.steppedDown = true
	case candidates.StageDiverged: // already handled, because this stage always has a reason
	}
	began := h.clock.Now()
	last, err := h.waitForCatchUp(ctx, h.limits.FinalCheck)
	if err != nil {
		return nil, fmt.Errorf("after master %s had stepped down: %w", h.f.From, err)
	}
	if last.old.Role != raftfsm.RoleReplica {
		return nil, fmt.Errorf("master %s did not stay a replica; something else is reconfiguring it", h.f.From)
	}
	h.t.add(raftfsm.StepCheck, h.f.To, began,
		fmt.Sprintf("has all of replication history %s up to offset %d", last.old.ReplID, last.old.Offset))
	h.checkedOld = last.old
	h.o.OnPoint(AfterCheck)
	return h.promoteOrConfirm(ctx)
}

// errUnpausedWrites means that the candidate could not catch up because writes could not be paused.
var errUnpausedWrites = errors.New(
	"new writes arrived because they could not be paused (Redis before 6.2, or no ACL permission for CLIENT PAUSE)",
)

// startOver prepares a second attempt at the handover, after the first failed with the error why.
// It promotes the old master again if it has stepped down, and waits for the candidate to catch up.
// If max-wait expires first, it returns why. During the wait, no client is blocked and both
// instances have their original roles.
func (h *handover) startOver(ctx context.Context, why error) (both infoPair, err error) {
	h.log.Info("retrying the switchover", "master", h.group.name, "epoch", h.f.Epoch, "reason", why.Error())
	if h.steppedDown {
		began := h.clock.Now()
		info, err := h.sendPromote(ctx, h.f.From, h.old)
		if err != nil {
			return both, errors.Join(why, err)
		}
		h.steppedDown = false
		h.group.recordInfo(h.f.From, info)
		h.t.add(raftfsm.StepPromote, h.f.From, began,
			"promoted back to master before retrying the switchover: "+why.Error())
	}
	until := h.group.memory.Open.Since.Add(time.Duration(h.f.MaxWaitMs) * time.Millisecond)
	for {
		if both, err = h.readBoth(ctx); err != nil {
			return both, err
		}
		switch {
		case both.cand.MasterLinkUp && candidates.CaughtUp(both.old, both.cand):
			return both, nil
		case !h.clock.Now().Before(until):
			return both, why
		case ctx.Err() != nil:
			return both, ctx.Err()
		}
		h.clock.Sleep(retryPollInterval)
	}
}

// commitHistory commits the new replication ID of an old master that this or an earlier leader has
// promoted again, unless the state already has that ID. The next leader needs the ID to recognize
// that the candidate was promoted from this group. A probe may never see this short history, so its
// lineage branch is committed here too.
func (h *handover) commitHistory(ctx context.Context, old *detector.Info) error {
	st := h.cluster.State()
	m, ok := st.Master(h.m.Name)
	if !ok {
		return errChanged
	}
	in, _ := m.Instance(h.f.From)
	if old.ReplID == h.f.OldReplID || old.ReplID == in.ReplID {
		return nil
	}
	var branch *raftlogv1.Branch
	if b, missing := lineage.MasterBranch(h.group.View(st, m), old); missing {
		branch = b.Proto()
	}
	_, err := h.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: m.Name, Generation: m.Generation, Branch: branch, Instances: []*raftlogv1.InstanceFacts{{
			Address: h.f.From.Proto(), RunId: sanitize(old.RunID), Role: old.Role, ReplId: sanitize(old.ReplID),
			ReplId2:      sanitize(old.ReplID2),
			SecondOffset: old.SecondOffset, SyncedReplId: in.SyncedReplID, KeptReplId: in.KeptReplID,
		}},
	}}})
	return err
}

// stepDown pauses writes, waits for the candidate to catch up, and makes the old master a replica of the
// unused address. It does not lift the pause, even after an error.
//
// The old master must not connect to the candidate yet. With I/O threads, Redis 8.8.0 can crash if it is
// promoted just after a PSYNC.
func (h *handover) stepDown(ctx context.Context, old *detector.Info) error {
	if err := h.prepareNonMember(ctx); err != nil {
		return err
	}
	h.awaitProxies(ctx)
	receiving, err := h.pause(ctx, old)
	if err != nil {
		return err
	}
	h.awaitReplies(ctx, receiving)
	// This is needed even without a pause. Any writes that the candidate is missing must already be
	// in transit, or the old master would lose them in a resync.
	began := h.clock.Now()
	if _, err := h.waitForCatchUp(ctx, h.limits.CatchUp); err != nil {
		return err
	}
	h.t.add(raftfsm.StepLevel, h.f.To, began, "")
	began = h.clock.Now()
	h.o.OnPoint(BeforeStepDown)
	if h.paused && h.pausedUntil.Sub(h.clock.Now()) < h.limits.Reserve {
		return fmt.Errorf("the write pause on master %s has almost expired because this node stalled or a link is slow",
			h.f.From)
	}
	within, cancel := h.clock.WithTimeout(ctx, h.limits.MasterExchange)
	defer cancel()
	had, err := h.old.Demote(within, raftfsm.QuarantineAddr)
	h.maxOldOffset = max(h.maxOldOffset, had)
	h.o.OnPoint(AfterStepDown)
	_, refused := errors.AsType[redisconn.ReplyError](err)
	h.stayedMaster, h.steppedDown = refused, !refused
	if err != nil {
		return fmt.Errorf("master %s did not step down: %w", h.f.From, err)
	}
	h.t.add(raftfsm.StepDown, h.f.From, began, "")
	return nil
}

// pause pauses writes on the old master. A refusal is not an error: writes then fail briefly during
// the handover instead of waiting. pause returns the clients to pass to awaitReplies.
func (h *handover) pause(ctx context.Context, old *detector.Info) (receiving []int64, err error) {
	began := h.clock.Now()
	h.o.OnPoint(BeforePause)
	within, cancel := h.clock.WithTimeout(ctx, h.limits.MasterExchange)
	defer cancel()
	h.pausedUntil = began.Add(h.limits.Lease)
	if h.isPlanned() && h.m.Sync == nil && old.Clients.Connected <= maxListedClients {
		receiving, err = h.old.PauseAndListReceiving(within, h.limits.Lease)
	} else {
		err = h.old.PauseWrites(within, h.limits.Lease)
	}
	h.o.OnPoint(AfterPause)
	detail := ""
	if refusal, refused := errors.AsType[redisconn.ReplyError](err); refused {
		detail = "writes fail instead of waiting because CLIENT PAUSE WRITE is unavailable (Redis before 6.2, or no ACL permission): " + refusal.Text
	} else if err != nil {
		return nil, fmt.Errorf("master %s does not respond: %w", h.f.From, err)
	}
	h.paused, h.unpausable = detail == "", detail != ""
	h.t.add(raftfsm.StepPause, h.f.From, began, sanitize(detail))
	return receiving, nil
}

// waitForCatchUp polls both instances until the candidate has all the data that the old master was
// ever seen to have. It fails after the given limit.
func (h *handover) waitForCatchUp(ctx context.Context, limit time.Duration) (infoPair, error) {
	until := h.clock.Now().Add(limit)
	for {
		last, err := h.readBoth(ctx)
		if err != nil {
			return last, err
		}
		h.maxOldOffset = max(h.maxOldOffset, last.old.Offset)
		switch {
		case candidates.CaughtUp(last.old, last.cand) && last.cand.Offset >= h.maxOldOffset:
			return last, nil
		case !h.clock.Now().Before(until):
			err = fmt.Errorf("candidate %s has only reached offset %d of %d after %s", h.f.To, last.cand.Offset,
				h.maxOldOffset, limit)
			if h.unpausable {
				err = fmt.Errorf("%w: %w", err, errUnpausedWrites)
			}
			return last, err
		}
		h.clock.Sleep(catchUpPollInterval)
	}
}

// readBoth reads the INFO of the old master and then of the candidate, so that the candidate has
// had time to reach the offset that the old master reported.
func (h *handover) readBoth(ctx context.Context) (both infoPair, err error) {
	if both.old, err = h.readInfo(ctx, h.old, h.limits.MasterExchange); err != nil {
		return both, fmt.Errorf("master %s does not respond: %w", h.f.From, err)
	}
	if both.cand, err = h.readInfo(ctx, h.cand, h.limits.CandidateExchange); err != nil {
		return both, h.candidateError("does not respond", err)
	}
	return both, nil
}

// readInfo reads the INFO of the instance behind c, within the given limit.
func (x *execution) readInfo(ctx context.Context, c Conn, limit time.Duration) (*detector.Info, error) {
	ctx, cancel := x.clock.WithTimeout(ctx, limit)
	defer cancel()
	return c.Info(ctx)
}

// promoteOrConfirm makes the candidate a master. If the command fails, it reconnects to check whether
// the promotion took effect and only the reply was lost.
func (h *handover) promoteOrConfirm(ctx context.Context) (*detector.Info, error) {
	began := h.clock.Now()
	h.o.OnPoint(BeforePromote)
	h.allowWritesWithoutReplicas(ctx, h.m, h.f.To, h.cand)
	within, cancel := h.clock.WithTimeout(ctx, h.limits.CandidateExchange)
	defer cancel()
	info, err := h.cand.Promote(within)
	h.o.OnPoint(AfterPromote)
	if err != nil {
		_ = h.cand.Close() // the promotion's error is the one to report
		h.cand = nil
		again, cancel := h.clock.WithTimeout(ctx, h.limits.Reconnect)
		defer cancel()
		c, now, controlErr := h.openControl(again, h.m, h.f.To)
		if controlErr != nil {
			return nil, h.candidateError("stopped responding during its promotion, and may have crashed", controlErr)
		}
		h.cand, info = c, now
		if !h.isPromoted(now) {
			return nil, fmt.Errorf("candidate %s was not promoted: %w", h.f.To, err)
		}
	}
	h.group.recordInfo(h.f.To, info)
	h.t.add(raftfsm.StepPromote, h.f.To, began, "")
	h.log.Info("promoted", "master", h.group.name, "epoch", h.f.Epoch, "instance", h.f.To.String(),
		"offset", info.Offset,
		"second_offset", info.SecondOffset, "took_ms", ms(h.since(began)))
	return info, nil
}

// attachOldMaster makes the old master a replica of the promoted candidate, which may reject writes until it has
// a replica. After a failure, reconciliation does the same a little later.
func (h *handover) attachOldMaster(ctx context.Context) {
	if h.checkedOld == nil {
		return
	}
	ctx, cancel := h.clock.WithTimeout(ctx, h.limits.MasterExchange)
	defer cancel()
	err := h.checkCanSave(ctx, h.f.From, h.old, h.checkedOld)
	if err == nil {
		err = h.old.Attach(ctx, h.instances.ReplicaOfAddr(ctx, h.m, h.f.To))
	}
	if err != nil {
		h.log.Warn("cannot attach the old master to the new one yet", "master", h.group.name,
			"instance", h.f.From.String(), "error", err)
	}
}

// candidateError describes a failed exchange with the candidate. If the candidate seems to have died, the
// error reports that instead of the given symptom.
func (h *handover) candidateError(symptom string, err error) error {
	if cause := redisconn.CauseOf(err); cause == raftfsm.CauseRefused || cause == raftfsm.CauseReset {
		return fmt.Errorf("candidate %s has probably crashed or was stopped (%s); check its log", h.f.To,
			redisconn.DescribeError(err))
	}
	return fmt.Errorf("candidate %s %s: %w", h.f.To, symptom, err)
}

// unpauseIfMaster lifts the write pause, unless the old master has stepped down.
func (h *handover) unpauseIfMaster(ctx context.Context) {
	if h.paused && !h.steppedDown {
		h.unpause(ctx)
	}
}

// unpause lifts the write pause on the old master, if there is one. If it is a replica by
// now, the waiting writes are rejected, and their clients look for the new master.
func (h *handover) unpause(ctx context.Context) {
	if !h.paused {
		return
	}
	ctx, cancel := h.clock.WithTimeout(context.WithoutCancel(ctx), h.limits.MasterExchange)
	defer cancel()
	if err := h.old.Unpause(ctx); err != nil {
		h.log.Warn("cannot unpause writes; they are blocked until the pause expires", "master", h.group.name,
			"instance", h.f.From.String(), "error", err)
	}
	h.paused = false
}

// routeTo returns the route of a switchover to the given replica, as this node measures it.
func routeTo(observe observed.Observer, m *raftfsm.Master, to raftfsm.Addr) candidates.Route {
	master, _ := observe(m.Address)
	candidate, _ := observe(to)
	return candidates.RouteOf(m, master, candidate)
}
