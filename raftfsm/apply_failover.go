package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// MaxSteps limits the steps recorded for one failover. A command to record another step is refused.
const MaxSteps = 128

// beginFailover opens a failover under a new epoch if checkBeginFailover allows it, and closes any
// open failover of the group as overtaken. The committed master does not change yet. If the
// operation ID is already known, it only returns the epoch of that failover, so a retry is safe.
func (d *draft) beginFailover(c *raftlogv1.BeginFailover) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	if f := m.failoverByOperationID(c.GetOperationId()); f != nil {
		return applyStatus{epoch: f.Epoch}
	}
	if status := d.checkBeginFailover(m, c); status.code != OK {
		return status
	}
	e := d.edit(m.Name)
	if e.Failover != nil {
		why := fmt.Sprintf("overtaken by epoch %d", d.s.epoch+1)
		d.closeFailover(e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_OVERTAKEN, why, Loss{})
	}
	d.s.epoch++
	e.Failover = &Failover{
		OperationID: c.GetOperationId(), Epoch: d.s.epoch, Kind: c.GetKind(), From: m.Address,
		To:     AddrOf(c.GetCandidate()),
		Reason: truncateText(c.GetReason()), Votes: m.VotesAgainst(m.Address),
		Candidates: mapSlice(c.GetCandidates(), candidateOf),
		Leader:     d.header.GetProposer(), Replaces: c.GetReplaces(), OldOffset: c.GetOldOffset(),
		OldOffsetAgeMs: c.GetOldOffsetAgeMs(),
		OldReplID:      c.GetOldReplId(), ODownAtMs: m.ODownAtMs, BegunIndex: d.index,
		BegunAtMs: d.header.GetProposedAtMs(),
		MaxWaitMs: c.GetMaxWaitMs(), LostRunID: c.GetLostRunId(), Dropped: droppedOf(c.DroppedMs),
		NoData: c.GetNoData(), FirstReason: truncateText(c.GetFirstReason()),
		InSync: c.GetInSync() && m.Sync.HasMember(AddrOf(c.GetCandidate())), Failback: c.GetFailback(),
	}
	if d.s.level >= failoverActorLevel {
		e.Failover.Actor = truncateText(d.header.GetActor())
	}
	d.emitOn(e, EventNewEpoch, e.Address, Event{Epoch: d.s.epoch})
	d.emitOn(e, EventTryFailover, e.Address, Event{Epoch: d.s.epoch, Detail: e.Failover.Reason})
	d.emitOn(e, EventSelected, e.Failover.To, Event{Epoch: d.s.epoch, From: e.Failover.From, To: e.Failover.To})
	return applyStatus{epoch: d.s.epoch}
}

// checkBeginFailover refuses a failover that must not begin. The proposer must have seen the
// current generation, no other failover may be waiting for its switch unless this one replaces it,
// and the candidate must be eligible. A switchover needs a master that is not objectively down.
//
// An automatic failover also needs a cause: the master is objectively down, reports that it is a
// replica, or has restarted without its data. A pause or the cooldown blocks only automatic
// failovers. A hold blocks every failover except an automatic one of a master that is objectively
// down.
func (d *draft) checkBeginFailover(m *Master, c *raftlogv1.BeginFailover) applyStatus {
	automatic := c.GetKind() == raftlogv1.FailoverKind_FAILOVER_KIND_AUTOMATIC
	open := m.Failover
	to := AddrOf(c.GetCandidate())
	master, _ := m.Instance(m.Address)
	_, member := m.Instance(to)
	lost := automatic && c.GetLostRunId() != ""
	provenMember := automatic && c.GetInSync() && d.s.MayPromoteQuarantined(m, to)
	cooldownApplies := automatic && c.GetReplaces() == 0 && !lost && d.s.level >= cooldownLevel
	switch {
	case m.Generation != c.GetGeneration() || AddrOf(c.GetFrom()) != m.Address:
		return refuse(StaleGeneration, "master %s is %s at generation %d", m.Name, m.Address, m.Generation)
	case c.GetReplaces() != 0 && (open == nil || open.Epoch != c.GetReplaces() || open.Switched):
		return refuse(StaleEpoch, "no failover of %s with epoch %d can be replaced", m.Name, c.GetReplaces())
	case c.GetReplaces() == 0 && open != nil && !open.Switched:
		return refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, open.Epoch)
	case m.Hold != nil && !(automatic && m.IsODown() && d.s.level >= heldFailoverLevel):
		return refuse(Paused, "master %s is held: %s", m.Name, m.Hold.Reason)
	case automatic && m.Pause != nil:
		return refuse(Paused, "master %s is paused: %s", m.Name, m.Pause.Reason)
	case automatic && !m.IsODown() && master.Role != RoleReplica && !lost:
		return refuse(NotDown, "master %s is not objectively down: %d of %d votes",
			m.Name, d.s.DownVotes(m, m.Address), m.Options.Quorum)
	case !member || to == m.Address:
		return refuse(BadCandidate, "%s is not a replica of %s", to, m.Name)
	case m.InMaintenance(to):
		return refuse(BadCandidate, "%s is in maintenance", to)
	case m.Quarantined(to) && c.GetKind() != KindForced && !provenMember:
		return refuse(BadCandidate, "%s is quarantined", to)
	case automatic && !lost && d.s.FenceForbidsPromotion(m, to):
		return refuse(BadCandidate, "master %s may accept writes without replica %s (option fence)", m.Name, to)
	case automatic && !m.Sync.allowsPromotion(to, lost || master.Role == RoleReplica):
		return refuse(BadCandidate, "%s is not a member of the in-sync set of master %s (option %s)", to, m.Name,
			SyncOption)
	case automatic && !m.RecordedUnsuitability(to).IsZero():
		return refuse(BadCandidate, "%s may have skipped writes of master %s (option %s)", to, m.Name, SyncOption)
	case automatic && m.NeedsManualFailover(to):
		return refuse(BadCandidate, "%s is not in the zone of master %s (option %s)", to, m.Name, CrossZoneOption)
	case c.GetKind() == KindPlanned && m.IsODown():
		return refuse(MasterDown,
			"master %s is objectively down, so a switchover without data loss is not possible", m.Name)
	case cooldownApplies && d.cooldownLeftMs(m) > 0:
		return refuse(Cooldown, "master %s has failed over repeatedly; the next automatic failover can start in %d ms",
			m.Name, d.cooldownLeftMs(m))
	case d.s.DownVotes(m, to) >= m.Options.Quorum:
		return refuse(BadCandidate, "%s is considered down by %d nodes", to, d.s.DownVotes(m, to))
	case c.GetFailback():
		return d.checkFailback(m, c)
	}
	return accept()
}

// cooldownLeftMs returns the cooldown that m has left at the time of the current log entry.
func (d *draft) cooldownLeftMs(m *Master) int64 { return m.CooldownLeftMs(d.header.GetProposedAtMs()) }

// CooldownLeftMs returns how many milliseconds after nowMs the next automatic failover may begin,
// or 0 if it may begin now. The cooldown applies only if the last two automatic failovers were less
// than twice failover-cooldown apart, and it runs from the last switch.
//
// The times come from the clocks of the proposing leaders, so every node and every later leader
// computes the same result. If nowMs is before the last switch, the clocks disagree, and the
// failover may begin.
func (m *Master) CooldownLeftMs(nowMs int64) int64 {
	pause := m.Options.FailoverCooldown.Milliseconds()
	last, before := m.AutomaticAtMs, m.AutomaticBeforeMs
	burst := last != 0 && before != 0 && last-before < 2*pause
	if ago := nowMs - last; burst && ago >= 0 && ago < pause {
		return pause - ago
	}
	return 0
}

// failoverByOperationID returns the open or past failover with the given operation ID, or nil.
func (m *Master) failoverByOperationID(id string) *Failover {
	if id == "" {
		return nil
	}
	if m.Failover != nil && m.Failover.OperationID == id {
		return m.Failover
	}
	for _, f := range m.History {
		if f.OperationID == id {
			return f
		}
	}
	return nil
}

// switchMaster makes the candidate of the open failover the committed master, announces the switch
// and records the data loss. The failover stays open while the other instances are reconfigured.
// The command is refused if the failover has already switched or the candidate has left the group.
func (d *draft) switchMaster(c *raftlogv1.SwitchMaster) applyStatus {
	m, status := d.requireOpenFailover(c.GetMaster(), c.GetEpoch())
	if m == nil {
		return status
	}
	from, to := AddrOf(c.GetFrom()), AddrOf(c.GetTo())
	if _, member := m.Instance(to); !member {
		return refuse(BadCandidate, "%s is no longer an instance of master %s", to, m.Name)
	}
	if f := m.Failover; f.Switched || from != f.From || from != m.Address || to != f.To {
		return refuse(StaleEpoch, "the failover of %s with epoch %d is not waiting to switch from %s to %s", m.Name,
			f.Epoch, from, to)
	}
	e := d.edit(m.Name)
	f := *e.Failover
	f.Switched, f.SwitchedIndex, f.SwitchedAtMs = true, d.index, d.header.GetProposedAtMs()
	f.PromotedOffset = c.GetOffset()
	if d.s.level >= lastInSyncLevel {
		f.LastInSyncAtMs = c.GetLastInSyncAtMs()
	}
	f.Steps = appendSteps(f.Steps, mapSlice(c.GetSteps(), stepOf))
	e.Failover = &f
	if in, known := e.Instance(to); known && c.GetPromoted() != nil {
		d.putInstance(e, d.mergeFacts(e, in, c.GetPromoted()))
	}
	f.Durability = e.durabilityOf(&f)
	// Record the loss now. A failover that overtakes this one has no better information, and the
	// promoted instance may be a replica again by then.
	if d.s.level >= lossAtSwitchLevel {
		promoted, _ := e.Instance(to)
		f.setLoss(f.LossFromRecord(promoted))
	}
	e.Epoch = f.Epoch
	if f.Kind == KindAutomatic && d.s.level >= cooldownLevel {
		e.AutomaticBeforeMs, e.AutomaticAtMs = e.AutomaticAtMs, f.SwitchedAtMs
	}
	d.emitOn(e, EventPromoted, to, Event{Epoch: f.Epoch, OffsetMs: f.lastStepAtMs()})
	d.suspendFailbackAfter(e, &f)
	d.installMaster(e, from, to)
	e.extendLineage(c.GetBranch(), d.s.level)
	return accept()
}

// lastStepAtMs returns when the last step ended, in milliseconds since the failover began, or 0 if
// there are no steps.
func (f *Failover) lastStepAtMs() float64 {
	if len(f.Steps) == 0 {
		return 0
	}
	return f.Steps[len(f.Steps)-1].AtMs
}

// recordStep appends a step to the open failover and emits its event, or refuses the step beyond
// [MaxSteps]. It recomputes an exact loss, because a demotion of the old master invalidates that
// figure.
func (d *draft) recordStep(c *raftlogv1.RecordStep) applyStatus {
	m, status := d.requireOpenFailover(c.GetMaster(), c.GetEpoch())
	if m == nil {
		return status
	}
	if len(m.Failover.Steps) >= MaxSteps {
		return refuse(TooMany, "the failover of %s with epoch %d has %d steps; no more are recorded", m.Name,
			c.GetEpoch(), MaxSteps)
	}
	e := d.edit(m.Name)
	f := *e.Failover
	step := stepOf(c.GetStep())
	f.Steps = appendSteps(f.Steps, []Step{step})
	if f.Loss.Kind == LossExact {
		promoted, _ := e.Instance(f.To)
		f.setLoss(f.LossFromRecord(promoted))
	}
	e.Failover = &f
	kind, detail := eventKindOfStep(step.Name), step.Detail
	if kind == EventStep {
		detail = strings.TrimSuffix(step.Name+": "+detail, ": ")
	}
	d.emitOn(e, kind, step.Instance, Event{Epoch: f.Epoch, OffsetMs: step.AtMs, Detail: detail})
	return accept()
}

// markDrill marks an open or past failover as caused by a drill.
func (d *draft) markDrill(c *raftlogv1.MarkDrill) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	all := append(slices.Clone(m.History), m.Failover)
	at := slices.IndexFunc(all, func(f *Failover) bool { return f != nil && f.Epoch == c.GetEpoch() })
	if at < 0 {
		return refuse(StaleEpoch, "no failover of %s with epoch %d is in the history", m.Name, c.GetEpoch())
	}
	if !all[at].Drill {
		marked := *all[at]
		marked.Drill = true
		all[at] = &marked
		e, past := d.edit(m.Name), len(m.History)
		e.History, e.Failover = all[:past:past], all[past]
	}
	return accept()
}

// eventKindOfStep returns Redis Sentinel's event for a repoint or a demotion, and EventStep for any
// other step.
func eventKindOfStep(name string) string {
	switch name {
	case StepRepoint:
		return EventReconfDone
	case StepDemote:
		return EventConvert
	}
	return EventStep
}

// These are the names of the steps in a failover's history.
const (
	StepFence   = "fence"
	StepPause   = "pause"
	StepLevel   = "level"
	StepDown    = "step-down"
	StepCheck   = "check"
	StepPromote = "promote"
	StepSwitch  = "switch"
	StepMove    = "move"
	StepSave    = "save"
	StepRepoint = "repoint"
	StepDemote  = "demote"
)

// endFailover closes the open failover. It refuses the outcome "aborted" after the switch, and any
// other outcome before the switch.
func (d *draft) endFailover(c *raftlogv1.EndFailover) applyStatus {
	m, status := d.requireOpenFailover(c.GetMaster(), c.GetEpoch())
	if m == nil {
		return status
	}
	aborted := c.GetOutcome() == raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED
	if aborted == m.Failover.Switched {
		return refuse(StaleEpoch, "the failover of %s with epoch %d cannot end with this outcome: switched is %t",
			m.Name, m.Failover.Epoch, m.Failover.Switched)
	}
	e := d.edit(m.Name)
	d.closeFailover(e, c.GetOutcome(), truncateText(c.GetReason()),
		Loss{Kind: c.GetLoss().GetKind(), Bytes: c.GetLoss().GetBytes()})
	return accept()
}

// requireOpenFailover returns the named master if its open failover has the given epoch. Otherwise
// it returns nil and a refusal.
func (d *draft) requireOpenFailover(name string, epoch uint64) (*Master, applyStatus) {
	m, status := d.requireMaster(name)
	if m != nil && (m.Failover == nil || m.Failover.Epoch != epoch) {
		return nil, refuse(StaleEpoch, "no failover of %s with epoch %d is open", name, epoch)
	}
	return m, status
}

// closeFailover moves the open failover of m into the history and emits the event for its end. loss
// is the newly reported loss; the zero value means that none was reported.
func (d *draft) closeFailover(m *Master, outcome raftlogv1.FailoverOutcome, reason string, loss Loss) {
	f := *m.Failover
	f.Outcome, f.EndReason = outcome, reason
	f.setLoss(d.lossAtEnd(&f, loss))
	f.EndedIndex, f.EndedAtMs = d.index, d.header.GetProposedAtMs()
	m.Failover = nil
	kind := EventFailoverEnd
	switch {
	case !f.Switched:
		kind = EventFailoverAbort
	case outcome == raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_TIMED_OUT:
		kind = EventFailoverTimeout
	}
	d.emitOn(m, kind, m.Address, Event{Epoch: f.Epoch, Detail: reason})
	d.addHistory(m, &f)
}

// appendSteps returns steps followed by as many of more as MaxSteps allows. It does not write to
// the array of steps, which a published state may share.
func appendSteps(steps, more []Step) []Step {
	room := max(0, MaxSteps-len(steps))
	return append(slices.Clip(steps), more[:min(len(more), room)]...)
}

// stepOf converts a failover step from a log entry or snapshot. It truncates the detail to
// maxTextBytes, and does not validate the address.
func stepOf(p *raftlogv1.Step) Step {
	return Step{
		Name: p.GetName(), Instance: AddrOf(p.GetInstance()), AtMs: p.GetAtMs(), TookMs: p.GetTookMs(),
		Detail: truncateText(p.GetDetail()),
	}
}

// candidateOf converts the record of a replica that a failover considered, whether or not it was
// chosen. It truncates the texts to maxTextBytes, and uses -1 for a lag that was not measured.
func candidateOf(p *raftlogv1.Candidate) Candidate {
	return Candidate{
		Addr: AddrOf(p.GetAddress()), Chosen: p.GetChosen(), Rejection: truncateText(p.GetRejection()),
		Detail: truncateText(p.GetDetail()),
		Offset: p.GetOffset(), Priority: int(p.GetPriority()), RunID: p.GetRunId(), AgeMs: p.GetAgeMs(),
		BehindBytes: measurementOf(p.BehindBytes), BehindMs: measurementOf(p.BehindMs),
	}
}

// measurementOf returns the value of an optional measurement, or -1 if it is absent.
func measurementOf(v *int64) int64 {
	if v == nil {
		return -1
	}
	return *v
}

// measurementProto is the inverse of measurementOf: it returns nil for a negative value.
func measurementProto(v int64) *int64 {
	if v < 0 {
		return nil
	}
	return &v
}
