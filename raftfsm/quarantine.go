package raftfsm

import (
	"fmt"
	"slices"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// QuarantineAddr is the address that a quarantined or detached instance replicates from. Nothing
// listens there, so the instance is read-only and keeps its data. An instance that is set up for safe
// restarts starts as a replica of the same address.
var QuarantineAddr = Addr{Host: "127.0.0.1", Port: 1}

// Quarantine is the evidence that an instance may have significant data that the master never had.
type Quarantine struct {
	Cause QuarantineCause
	// Keys is the instance's key count. MasterKeys is the count that Keys was compared with, which
	// is usually the master's count when it was promoted or restarted.
	Keys, MasterKeys int64
	// Dropped is the period of writes that the failover dropped, if that is the cause and it is
	// known.
	Dropped time.Duration
	// MayHaveExpired is set if key counts are the only evidence, and all surplus keys have a TTL. The
	// quarantine then ends if a prompt count finds no more than MasterKeys live keys.
	MayHaveExpired bool
	// SinceMs is when the quarantine began, in Unix milliseconds on the leader's clock.
	SinceMs int64
}

// QuarantineCause is why the data of an instance is kept.
type QuarantineCause = raftlogv1.QuarantineCause

// The causes of a quarantine. raftlog.proto describes them.
const (
	QuarantineMoreKeys        = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_MORE_KEYS
	QuarantineDroppedWrites   = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_DROPPED_WRITES
	QuarantineEmptyMaster     = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_EMPTY_MASTER
	QuarantineMasterRestarted = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_MASTER_RESTARTED
	QuarantineGuessedMaster   = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_GUESSED_MASTER
	QuarantineRepaired        = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_REPAIRED
	QuarantineMoreData        = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_MORE_DATA
	QuarantineReplacedData    = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_REPLACED_DATA
	QuarantineUnsavedWrites   = raftlogv1.QuarantineCause_QUARANTINE_CAUSE_UNSAVED_WRITES
)

// QuarantineEnd is the reason why a quarantine ends.
type QuarantineEnd = raftlogv1.QuarantineEnd

// The reasons to end a quarantine. raftlog.proto describes them.
const (
	EndDiscarded     = raftlogv1.QuarantineEnd_QUARANTINE_END_DISCARDED
	EndWritesSaved   = raftlogv1.QuarantineEnd_QUARANTINE_END_WRITES_SAVED
	EndDataGone      = raftlogv1.QuarantineEnd_QUARANTINE_END_DATA_GONE
	EndMasterHasData = raftlogv1.QuarantineEnd_QUARANTINE_END_MASTER_HAS_DATA
	EndKeysExpired   = raftlogv1.QuarantineEnd_QUARANTINE_END_KEYS_EXPIRED
)

// Waiver is the permission to resync an instance although it has writes that the master never had.
// It expires once the instance is in sync, and when the master is replaced or restarted.
type Waiver = raftlogv1.Waiver

// The waivers. raftlog.proto describes them.
const (
	WaiverNone         = raftlogv1.Waiver_WAIVER_UNSPECIFIED
	WaiverMasterChosen = raftlogv1.Waiver_WAIVER_MASTER_CHOSEN
	WaiverDiscarded    = raftlogv1.Waiver_WAIVER_DISCARDED
)

// Quarantined reports whether the instance at a is quarantined.
func (m *Master) Quarantined(a Addr) bool {
	in := m.InstanceRef(a)
	return in != nil && in.Quarantine != nil
}

// MayQuarantine reports whether the open failover of m, if any, allows a quarantine of the replica at a.
// Until the switch, it forbids that for its candidate, and below [dataEvidenceLevel] for every replica.
func (s *State) MayQuarantine(m *Master, a Addr) bool {
	f := m.Failover
	return f == nil || f.Switched || f.To != a && s.level >= dataEvidenceLevel
}

// Reason describes the evidence for operators, or returns "" for an unknown cause. The text is the
// detail of an event, and so part of the state: rewording it needs a new feature level.
func (q *Quarantine) Reason() string {
	counts := q.counts()
	switch q.Cause {
	case QuarantineMoreKeys:
		return "it has more keys than the master started with (" + counts + ")"
	case QuarantineDroppedWrites:
		if q.Dropped == 0 {
			return "it may have writes that a failover dropped, over an unknown period (" + counts + ")"
		}
		return fmt.Sprintf("it may have writes from the %v that a failover dropped (%s)",
			q.Dropped.Round(time.Second), counts)
	case QuarantineEmptyMaster:
		return "it has data, and the master is empty (" + counts + ")"
	case QuarantineMasterRestarted:
		return "it may be ahead of the restarted master, and was not promoted (" + counts + ")"
	case QuarantineGuessedMaster:
		return "the master was chosen by key count, and this copy may be newer (" + counts + ")"
	case QuarantineRepaired:
		return "it is a former master, and its AOF has brought back keys that the master does not have (" + counts + ")"
	case QuarantineMoreData:
		return "it has function libraries that the master is missing, or far more data (" + counts + ")"
	case QuarantineReplacedData:
		return "it has the data that a restore replaced, and the master may have lost the restored data (" + counts + ")"
	case QuarantineUnsavedWrites:
		return "it has more than 10 s of writes that the master never had, and no file has them (" + counts + ")"
	case raftlogv1.QuarantineCause_QUARANTINE_CAUSE_UNSPECIFIED:
	}
	return ""
}

func (q *Quarantine) counts() string {
	return fmt.Sprintf("key count %d, master %d", q.Keys, q.MasterKeys)
}

// reasonAt returns [Quarantine.Reason] as the nodes of the given feature level write it into the state.
func (q *Quarantine) reasonAt(level uint32) string {
	switch {
	case level >= cautiousReasonsLevel:
	case q.Cause == QuarantineMoreKeys:
		return "it has writes that the master never had (" + q.counts() + ")"
	case q.Cause == QuarantineDroppedWrites && q.Dropped == 0:
		return "it has writes that a failover dropped, over an unknown period (" + q.counts() + ")"
	case q.Cause == QuarantineDroppedWrites:
		return fmt.Sprintf("it has writes from the %v that a failover dropped (%s)",
			q.Dropped.Round(time.Second), q.counts())
	case q.Cause == QuarantineMasterRestarted:
		return "it is ahead of the restarted master, and could not be promoted (" + q.counts() + ")"
	}
	return q.Reason()
}

// beginQuarantine marks a replica as a quarantined member, and removes its waiver. An existing
// quarantine is kept unchanged. The command is refused if the quarantine option is off, or
// [State.MayQuarantine] is false.
func (d *draft) beginQuarantine(c *raftlogv1.Quarantine) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	a, q := AddrOf(c.GetInstance()), quarantineOf(c.GetEvidence())
	in, member := m.Instance(a)
	switch {
	case q == nil || q.Reason() == "":
		return refuse(InvalidArgument, "master %s: a quarantine needs a known cause", m.Name)
	case !member || a == m.Address:
		return refuse(NotFound, "%s is not a replica of master %s", a, m.Name)
	case !d.s.MayQuarantine(m, a):
		return refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	case !m.Options.Quarantine:
		return refuse(InvalidArgument, "master %s has the quarantine option set to no", m.Name)
	case in.Quarantine != nil:
		return accept()
	}
	e := d.edit(m.Name)
	q.SinceMs = d.header.GetProposedAtMs()
	// The master no longer lists the instance, so its membership must not depend on being listed.
	in.Quarantine, in.Waiver, in.Member, in.Unconfirmed = q, WaiverNone, true, false
	in.Detached = false
	d.putInstance(e, in)
	if d.s.level < dataEvidenceLevel {
		e.Guessed = false
	}
	d.emitOn(e, EventQuarantine, a, Event{Detail: q.reasonAt(d.s.level)})
	return accept()
}

// quarantineEnds has the waiver and the event detail for each reason to end a quarantine.
var quarantineEnds = map[QuarantineEnd]struct {
	waiver Waiver
	detail string
}{
	EndDiscarded:     {WaiverDiscarded, "its data is discarded"},
	EndWritesSaved:   {WaiverDiscarded, "its extra writes are saved in a file"},
	EndDataGone:      {WaiverNone, "it no longer has the data"},
	EndMasterHasData: {WaiverNone, "the master now has all of its data"},
	EndKeysExpired:   {WaiverDiscarded, "its extra keys have expired"},
}

// endQuarantine ends the quarantine of a replica, and gives it the waiver for the command's reason.
// If the replica is not quarantined, only EndWritesSaved has an effect: it grants the waiver.
func (d *draft) endQuarantine(c *raftlogv1.EndQuarantine) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	a := AddrOf(c.GetInstance())
	in, member := m.Instance(a)
	end, known := quarantineEnds[c.GetReason()]
	switch {
	case !known:
		return refuse(InvalidArgument, "master %s: unknown reason %d to end a quarantine", m.Name, c.GetReason())
	case !member || a == m.Address:
		return refuse(NotFound, "%s is not a replica of master %s", a, m.Name)
	case m.Failover != nil && !m.Failover.Switched && m.Failover.To == a:
		return refuse(InProgress, "%s is being promoted in a failover of %s (epoch %d)", a, m.Name, m.Failover.Epoch)
	case in.Quarantine != nil:
		d.clearQuarantine(d.edit(m.Name), in, end.waiver, end.detail)
	case c.GetReason() == EndWritesSaved:
		in.Waiver = end.waiver
		d.putInstance(d.edit(m.Name), in)
	}
	d.recordSavedWrites(m, c)
	return accept()
}

// endQuarantines ends all quarantines of m, with waivers that discard the instances' data. It is
// called when the quarantine option is turned off.
func (d *draft) endQuarantines(m *Master) {
	for _, in := range m.Instances {
		if in.Quarantine != nil {
			d.clearQuarantine(m, in, WaiverDiscarded, "the option quarantine is set to no")
		}
	}
}

// clearQuarantine ends the quarantine of an instance, gives it the waiver, and emits the event.
func (d *draft) clearQuarantine(m *Master, in Instance, waiver Waiver, detail string) {
	in.Quarantine, in.Waiver = nil, waiver
	d.putInstance(m, in)
	d.emitOn(m, EventQuarantineEnd, in.Addr, Event{Detail: detail})
}

// waiveOthers gives WaiverMasterChosen to the replicas of m, because an operator who chose the
// master accepted that they are resynced. It skips replicas that are quarantined or already have a
// waiver. It also skips those that a quorum considered down in before, the group before the
// command, because the operator could not inspect them.
func (d *draft) waiveOthers(m, before *Master) {
	for _, in := range m.Replicas() {
		if in.Quarantine == nil && in.Waiver == WaiverNone && d.s.DownVotes(before, in.Addr) < m.Options.Quorum {
			in.Waiver = WaiverMasterChosen
			d.putInstance(m, in)
		}
	}
}

// voidWaivers removes all waivers of the group, because they applied to the outgoing master.
func (d *draft) voidWaivers(m *Master) {
	for _, in := range m.Instances {
		if in.Waiver != WaiverNone {
			in.Waiver = WaiverNone
			d.putInstance(m, in)
		}
	}
}

// expireWaivers removes the waivers of replicas that have the master's replication ID. It removes
// all waivers if the master has restarted, because the master may have lost the data that the
// operator chose. before is the group before the current entry, or nil for a new group.
func (m *Master) expireWaivers(before *Master) {
	master := m.InstanceRef(m.Address)
	restarted := before != nil && before.Address == m.Address && before.InstanceRef(m.Address).RunID != master.RunID
	expired := func(in Instance) bool {
		return in.Waiver != WaiverNone &&
			(restarted || in.Role == RoleReplica && in.ReplID != "" && in.ReplID == master.ReplID)
	}
	if !slices.ContainsFunc(m.Instances, expired) {
		return
	}
	m.Instances = slices.Clone(m.Instances)
	for i, in := range m.Instances {
		if expired(in) {
			m.Instances[i].Waiver = WaiverNone
		}
	}
}

// recordGuess records that an instance was chosen as the master by key count, because no
// replication offsets were left to compare. It sets [Master.Guessed] and emits an event, unless
// Guessed is already set. It does not change the master's address.
func (d *draft) recordGuess(c *raftlogv1.Guess) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	chosen := AddrOf(c.GetChosen())
	if m.InstanceRef(chosen) == nil {
		return refuse(NotFound, "%s is not an instance of master %s", chosen, m.Name)
	}
	if !m.Guessed {
		e := d.edit(m.Name)
		e.Guessed = true
		detail := fmt.Sprintf("no replication offsets are left to compare, and it has the most keys (%d)", c.GetKeys())
		d.emitOn(e, EventGuess, chosen, Event{Detail: detail})
	}
	return accept()
}

// PredatesGuess reports whether the master was chosen by key count, and the replica in may have a newer copy
// that is neither quarantined nor resynced yet. Such a replica stays in the group although the master does not
// list it.
func (m *Master) PredatesGuess(in Instance) bool {
	return m.Guessed && in.Addr != m.Address && in.SyncedReplID == "" && in.Quarantine == nil
}

// expireGuess clears [Master.Guessed] once no replica has an unexamined copy from before the guess.
func (m *Master) expireGuess() {
	m.Guessed = m.Guessed && (m.Unverified || slices.ContainsFunc(m.Instances, m.PredatesGuess))
}

// Proto returns q as the log stores it, or nil for no quarantine.
func (q *Quarantine) Proto() *raftlogv1.QuarantineRecord {
	if q == nil {
		return nil
	}
	return &raftlogv1.QuarantineRecord{
		Cause: q.Cause, Keys: q.Keys, MasterKeys: q.MasterKeys, DroppedMs: q.Dropped.Milliseconds(), SinceMs: q.SinceMs,
		MayHaveExpired: q.MayHaveExpired,
	}
}

// quarantineOf decodes the evidence for a quarantine from a command or snapshot, or returns nil if
// r is nil. It does not validate the cause, and a dropped period that is out of range becomes 0.
func quarantineOf(r *raftlogv1.QuarantineRecord) *Quarantine {
	if r == nil {
		return nil
	}
	dropped := r.GetDroppedMs()
	return &Quarantine{
		Cause: r.GetCause(), Keys: r.GetKeys(), MasterKeys: r.GetMasterKeys(), Dropped: droppedOf(&dropped).Period,
		SinceMs: r.GetSinceMs(), MayHaveExpired: r.GetMayHaveExpired(),
	}
}
