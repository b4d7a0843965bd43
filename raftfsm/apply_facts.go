package raftfsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// applyFacts commits one reading. An instance that is named and unknown was listed by the committed master: it joins the
// group, unless another one owns the address. A named unconfirmed one is confirmed.
func (d *draft) applyFacts(c *raftlogv1.StateFacts) applyStatus {
	m, v := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return v
	}
	e := d.edit(m.Name)
	for _, f := range c.GetInstances() {
		a := AddrOf(f.GetAddress())
		if before, known := e.Instance(a); known {
			d.updateInstance(e, before, f)
			continue
		}
		if _, err := checkedAddrOf(f.GetAddress()); err == nil {
			d.addReplica(e, Instance{Addr: a}, f)
		}
	}
	for _, p := range c.GetGone() {
		a := AddrOf(p)
		in, known := e.Instance(a)
		candidate := e.Failover != nil && e.Failover.To == a
		if known && in.Unconfirmed && a != e.Address && !candidate && !e.Restored && in.Quarantine == nil {
			d.dropInstance(e, a, "")
		}
		if d.s.level >= 9 && slices.ContainsFunc(e.Conflicts, func(c Conflict) bool { return c.Addr == a }) {
			e.Conflicts = slices.DeleteFunc(slices.Clone(e.Conflicts), func(c Conflict) bool { return c.Addr == a })
		}
	}
	e.extendLineage(c.GetBranch())
	d.updateODown(e)
	return accept()
}

// Bounds on a group. A master that lists more replicas, or ever new ones, does not fill the state.
const (
	maxInstances = 256
	// maxConflicts is as many replicas as a node reads of a master's list.
	maxConflicts = 1024
	// legacyMaxConflicts is the bound of the levels below 9.
	legacyMaxConflicts = 64
)

func (d *draft) addReplica(m *Master, in Instance, f *raftlogv1.InstanceFacts) {
	a := in.Addr
	other, taken := d.s.Owner(a)
	moves := taken && d.s.Moved(a, other, m)
	twin := findSameProcess(m, a, f.GetRunId())
	switch {
	case taken && other.Name != m.Name && !moves:
		d.recordConflict(m, Conflict{Addr: a, Other: other.Name}, "belongs to "+other.Name)
		return
	case twin != nil:
		d.recordConflict(m, Conflict{Addr: a, Other: m.Name, Of: twin.Addr}, d.textForLevel(frozen.SecondAddress, "is a second address of an instance in this group"))
		return
	case slices.ContainsFunc(m.Conflicts, func(c Conflict) bool { return c.Addr == a && c.Other == m.Name }), len(m.Instances) >= maxInstances && !d.evictReplicaFor(m, a):
		return
	}
	if moves {
		d.dropInstance(d.edit(other.Name), a, "is a replica of "+m.Name+" now")
	}
	m.Conflicts = slices.DeleteFunc(slices.Clone(m.Conflicts), func(c Conflict) bool { return c.Addr == a })
	in.Since = d.index
	d.putInstance(m, d.mergeFacts(m, in, f))
	d.emitOn(m, EventSlave, a, Event{})
}

// evictReplicaFor drops the replica of a full group that has been down longest, and reports whether there was one. Where none is down, the new address waits for that.
func (d *draft) evictReplicaFor(m *Master, a Addr) bool {
	if d.s.level < 9 {
		return false
	}
	gone, ok := d.s.longestDownReplica(m)
	if !ok {
		format := d.textForLevel(frozen.GroupFull, "is not monitored: the group has reached its limit of %d instances, and no replica is down")
		d.recordConflict(m, Conflict{Addr: a, Other: m.Name}, fmt.Sprintf(format, len(m.Instances)))
		return false
	}
	format := d.textForLevel(frozen.MadeRoom, "was removed to make room for %s, because it has been down the longest")
	d.dropInstance(m, gone, fmt.Sprintf(format, a))
	return true
}

// longestDownReplica returns the replica that as many voters as the quorum hold down, and the first of them longest. One that a failover is about stays, and so does a quarantined one.
func (s *State) longestDownReplica(m *Master) (longest Addr, ok bool) {
	var since int64
	for _, in := range m.Replicas() {
		if f := m.Failover; f != nil && (f.From == in.Addr || f.To == in.Addr) || in.Quarantine != nil || s.DownVotes(m, in.Addr) < m.Options.Quorum {
			continue
		}
		votes := m.VotesAgainst(in.Addr)
		first := slices.MinFunc(votes, func(a, b Vote) int { return cmp.Compare(a.SinceMs, b.SinceMs) }).SinceMs
		if !ok || first < since {
			longest, since, ok = in.Addr, first, true
		}
	}
	return longest, ok
}

// Moved reports whether a replica that owner knows is m's by now: another process has its address since, and has m's data. Where that process rejects owner's
// login its data is unknown, and it counts that m's master was in dispute for it before. That m's master lists it now, and owner's does not, is for the caller
// to know.
func (s *State) Moved(a Addr, owner, m *Master) bool {
	in := owner.Record(a)
	needed := a == owner.Address || owner.Failover != nil && !owner.Failover.Switched && owner.Failover.To == a
	switch {
	case s.level < 9 || owner.Name == m.Name || in == nil || needed:
		return false
	case s.rejectsAuthOfQuorum(owner, a):
		return slices.Contains(m.Conflicts, Conflict{Addr: a, Other: owner.Name})
	}
	return (in.Replaced || !owner.Belongs(a)) && in.Role == RoleReplica && m.OwnHistory(in.ReplID) && !owner.OwnHistory(in.ReplID)
}

// rejectsAuthOfQuorum reports whether an instance rejects the login of as many voters as the quorum.
func (s *State) rejectsAuthOfQuorum(m *Master, a Addr) bool {
	votes := 0
	for _, v := range m.VotesAgainst(a) {
		if v.Cause == CauseAuth && s.IsVoter(v.Node) {
			votes++
		}
	}
	return votes >= m.Options.Quorum
}

// recordConflict notes, once, why an address cannot join the group. There is one note an address. The oldest makes room.
func (d *draft) recordConflict(m *Master, note Conflict, why string) {
	a, most := note.Addr, maxConflicts
	if d.s.level < 9 {
		note.Of, most = Addr{}, legacyMaxConflicts
	}
	i := slices.IndexFunc(m.Conflicts, func(c Conflict) bool { return c.Addr == a })
	switch full := i < 0 && len(m.Conflicts) >= most; {
	case i >= 0 && m.Conflicts[i] == note, full && d.s.level < 9:
		return
	case full:
		m.Conflicts = append(slices.Clone(m.Conflicts[1:]), note)
	case i >= 0:
		m.Conflicts = slices.Clone(m.Conflicts)
		m.Conflicts[i] = note
	default:
		m.Conflicts = append(slices.Clone(m.Conflicts), note)
	}
	d.emitOn(m, EventConflict, a, Event{Detail: why})
}

// findSameProcess is another instance of the group with the run id: one process under two addresses is one instance.
func findSameProcess(m *Master, a Addr, runID string) *Instance {
	for i := range m.Instances {
		if in := &m.Instances[i]; runID != "" && in.Addr != a && in.RunID == runID {
			return in
		}
	}
	return nil
}

func (d *draft) updateInstance(m *Master, before Instance, f *raftlogv1.InstanceFacts) {
	if other := findSameProcess(m, before.Addr, f.GetRunId()); other != nil && before.RunID != f.GetRunId() && d.dropDuplicateAddress(m, before, *other) {
		return
	}
	after := d.mergeFacts(m, before, f)
	after.Unconfirmed = false
	d.putInstance(m, after)
	if before.RunID != after.RunID {
		d.holdIfProcessShared(m, after)
	}
	if before.RunID != "" && before.RunID != after.RunID {
		d.emitOn(m, EventReboot, before.Addr, Event{})
	}
	if before.Role != RoleUnknown && before.Role != after.Role {
		e := Event{Detail: frozen.RoleChange(RoleWord(after.Role))}
		if d.s.level >= TypedReasonsLevel {
			e.ReportedRole = after.Role
		}
		d.emitOn(m, EventRoleChange, before.Addr, e)
	}
}

// holdIfProcessShared holds a group that has a process of another group among its instances, under another spelling of its address. What
// one of the two does to the process the other would undo.
func (d *draft) holdIfProcessShared(m *Master, in Instance) {
	other, ok := d.s.ProcessOwner(in.RunID, m.Name)
	if !ok || m.Hold != nil {
		return
	}
	format := d.textForLevel(frozen.SharedInstance,
		"%s also belongs to master %s under a different address; remove one of the two masters or forget the replica")
	reason := fmt.Sprintf(format, in.Addr, other.Name)
	m.Hold = &Pause{Reason: reason, SinceMs: d.header.GetProposedAtMs()}
	d.emitOn(m, EventHold, in.Addr, Event{Detail: reason})
}

// dropDuplicateAddress drops one of two addresses of one process, and reports whether that was the instance in hand. The address that was
// known first stays as long as it answers, and the other is noted, since the master goes on listing it; where it is held
// down, the process has moved and the other takes its place. The committed master's and a candidate's stay in any case.
func (d *draft) dropDuplicateAddress(m *Master, in, other Instance) (dropped bool) {
	needed := func(a Addr) bool { return a == m.Address || m.Failover != nil && m.Failover.To == a }
	if needed(in.Addr) && needed(other.Addr) {
		return false
	}
	stays, goes := in.Addr, other.Addr
	if other.Since < in.Since {
		stays, goes = goes, stays
	}
	if d.s.DownVotes(m, stays) > 0 {
		stays, goes = goes, stays
	}
	if needed(goes) {
		stays, goes = goes, stays
	}
	moved := d.s.DownVotes(m, goes) > 0
	d.dropInstance(m, goes, "")
	if !moved {
		d.recordConflict(m, Conflict{Addr: goes, Other: m.Name, Of: stays}, "is another address of "+stays.String())
	}
	return goes == in.Addr
}

// mergeFacts is an instance with what it states of itself. That it was in sync counts only under a history of this group: one that
// follows a foreign instance is in sync with the foreign instance.
func (d *draft) mergeFacts(m *Master, in Instance, f *raftlogv1.InstanceFacts) Instance {
	out := withFacts(in, f)
	if id := f.GetSyncedReplId(); m.OwnHistory(id) {
		out.SyncedReplID = id
	}
	if id := f.GetKeptReplId(); id == "" || m.OwnHistory(id) || in.Addr == m.Address && id == out.ReplID {
		out.KeptReplID = id
	}
	if d.s.level >= 5 {
		out.RoleBefore = m.roleLostInRestart(in, out)
	}
	if d.s.level >= 9 {
		out.Replaced = m.processReplaced(in, out)
	}
	return out
}

// processReplaced reports whether another process has the address of an instance since data of the group was read there, and shows none of it. The master's own
// history is the group's whatever it is, so that of a master counts whether it is one still.
func (m *Master) processReplaced(was, now Instance) bool {
	if !was.Replaced && (was.RunID == "" || was.RunID == now.RunID) {
		return false
	}
	if was.Addr == m.Address {
		return now.Role == RoleReplica
	}
	return !m.sharesHistoryWith(&now)
}

// clearReplacedFlags takes the note from those that turn out to have the group's data: its master's history may be committed after theirs.
func (m *Master) clearReplacedFlags() {
	own := func(in Instance) bool { return in.Replaced && in.Addr != m.Address && m.sharesHistoryWith(&in) }
	if !slices.ContainsFunc(m.Instances, own) {
		return
	}
	m.Instances = slices.Clone(m.Instances)
	for i, in := range m.Instances {
		m.Instances[i].Replaced = in.Replaced && !own(in)
	}
}

// sharesHistoryWith reports whether a history of an instance is the committed master's, present or former.
func (m *Master) sharesHistoryWith(in *Instance) bool {
	return m.OwnHistory(in.ReplID) || in.ReplID2 != zeroReplID && m.OwnHistory(in.ReplID2)
}

// roleLostInRestart returns the role that an instance has lost in a restart.
func (m *Master) roleLostInRestart(was, now Instance) Role {
	before := was.RoleBefore
	if was.RunID != "" && was.RunID != now.RunID && before == RoleUnknown {
		before = was.Role
		if was.Addr == m.Address {
			before = RoleMaster
		}
	}
	if now.Role == before {
		return RoleUnknown
	}
	return before
}

// Belongs reports whether an instance is known to be of the group, and not merely listed by its master, which may list it under an address where
// another Redis lives. A restart does not undo it: a process without persistence shows none of its former histories.
func (m *Master) Belongs(a Addr) bool {
	in := m.Record(a)
	return in != nil && (in.Member || m.hasMembershipEvidence(in))
}

// hasMembershipEvidence reports whether an instance is of the group by what is known of it now: it is, or was, the committed master, or has data of the group.
func (m *Master) hasMembershipEvidence(in *Instance) bool {
	return in.Addr == m.Address || in.SyncedReplID != "" || m.sharesHistoryWith(in) || m.wasInSwitch(in.Addr)
}

// wasInSwitch reports whether a failover that is on the record took the mastership from an instance, or gave it to it.
func (m *Master) wasInSwitch(a Addr) bool {
	return m.Failover.switchInvolved(a) || slices.ContainsFunc(m.History, func(f *Failover) bool { return f.switchInvolved(a) })
}

// switchInvolved reports whether a failover took the mastership from an instance, or gave it to it.
func (f *Failover) switchInvolved(a Addr) bool {
	return f != nil && f.Switched && (f.From == a || f.To == a)
}

// markMembers notes who belongs to a group, by what was known before an entry and by what is known after it: the next one may take the proof away.
func (m *Master) markMembers(before *Master) {
	shared := true
	for i := range m.Instances {
		a := m.Instances[i].Addr
		if m.Instances[i].Member || !m.Belongs(a) && (before == nil || !before.Belongs(a)) {
			continue
		}
		if shared {
			m.Instances, shared = slices.Clone(m.Instances), false
		}
		m.Instances[i].Member = true
	}
}

// OwnHistory reports whether a replication id is the committed master's, present or former.
func (m *Master) OwnHistory(id string) bool {
	master, _ := m.Instance(m.Address)
	return id != "" && (id == master.ReplID || id == master.ReplID2)
}

// withFacts is an instance with all that it states of itself but under which history it was in sync.
func withFacts(in Instance, f *raftlogv1.InstanceFacts) Instance {
	in.RunID, in.Role = f.GetRunId(), f.GetRole()
	in.ReplID, in.ReplID2, in.SecondOffset = f.GetReplId(), f.GetReplId2(), f.GetSecondOffset()
	return in
}

// putInstance adds or replaces an instance, keeping address order.
func (d *draft) putInstance(m *Master, in Instance) {
	list := slices.Clone(m.Instances)
	in.internReplIDs(list)
	i, found := slices.BinarySearchFunc(list, in.Addr, func(x Instance, a Addr) int { return x.Addr.Compare(a) })
	if found {
		list[i] = in
	} else {
		list = slices.Insert(list, i, in)
	}
	m.Instances = list
}

// internReplIDs keeps one copy of the replication ids that the instances of a group have in common: they are most of what it takes in memory.
func (in *Instance) internReplIDs(others []Instance) {
	for _, id := range []*string{&in.ReplID, &in.ReplID2, &in.SyncedReplID} {
		for _, o := range others {
			switch *id {
			case o.ReplID:
				*id = o.ReplID
			case o.ReplID2:
				*id = o.ReplID2
			}
		}
	}
	if in.SyncedReplID == in.ReplID {
		in.SyncedReplID = in.ReplID
	}
}

// recordCorrection says what was put right on an instance of the group, in no failover. Where that was the old master of a past one, and
// it could tell what was lost, the record of that failover is corrected; nothing else changes.
func (d *draft) recordCorrection(c *raftlogv1.Correct) applyStatus {
	m, v := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return v
	}
	a, loss := AddrOf(c.GetInstance()), Loss{Kind: c.GetLoss().GetKind(), Bytes: c.GetLoss().GetBytes()}
	kind, known := correctionEvents[c.GetKind()]
	switch _, member := m.Instance(a); {
	case !known:
		return refuse(InvalidArgument, "master %s: unknown kind of correction %d", m.Name, c.GetKind())
	case c.GetEpoch() != 0 && !loss.isValid() && c.GetKept() == "":
		return refuse(InvalidArgument, "master %s: a loss of kind %d with %d bytes is not a valid correction", m.Name, loss.Kind, loss.Bytes)
	case (a == m.Address) != (c.GetKind() == CorrectionSentinels) || !member && c.GetEpoch() == 0: // an old master may be known by another address by now
		return refuse(NotFound, "%s is not a replica of master %s", a, m.Name)
	}
	d.changed = true
	if in, member := m.Instance(a); member && c.GetTaken() {
		in.TakenAtMs = [2]int64{d.header.GetProposedAtMs(), in.TakenAtMs[0]}
		d.putInstance(d.edit(m.Name), in)
	}
	if c.GetEpoch() != 0 {
		d.amendFailoverLoss(d.edit(m.Name), c.GetEpoch(), a, loss, truncateText(c.GetKept()), keptFilesOf(c.GetKeptFiles()))
	}
	if f := m.Failover; f == nil || f.Epoch != c.GetEpoch() || c.GetKept() == "" { // else it is a step of that failover, which is told already
		d.emitOn(m, kind, a, Event{Detail: truncateText(c.GetDetail()), Epoch: c.GetEpoch()})
	}
	return accept()
}

// amendFailoverLoss replaces what a past failover is said to have lost by what its old master has said, where that says more, and adds where the lost writes are
// kept. A record that is no longer kept cannot be corrected.
func (d *draft) amendFailoverLoss(m *Master, epoch uint64, from Addr, loss Loss, kept string, files KeptFiles) {
	amended := func(f *Failover) *Failover {
		if f == nil || f.Epoch != epoch || f.From != from || !f.Switched {
			return f
		}
		if d.s.level < 7 && (f.EndedIndex == 0 || !f.isLossImprovedBy(loss)) {
			return f // the copy that the levels since make counts as a change, and raises the master's revision
		}
		g := *f
		if f.EndedIndex != 0 && f.isLossImprovedBy(loss) {
			g.Loss = loss
		}
		if kept != "" {
			g.Kept, g.KeptFiles = kept, files
		}
		return &g
	}
	m.History = slices.Clone(m.History)
	for i, f := range m.History {
		m.History[i] = amended(f)
	}
	m.Failover = amended(m.Failover)
}

// correctionEvents are their events.
var correctionEvents = map[raftlogv1.CorrectionKind]string{
	CorrectionDemoted:   EventConvert,
	CorrectionRepointed: EventFix,
	CorrectionSentinels: EventSentinels,
}

// RoleWord is Redis's word for a role, as INFO and the Sentinel protocol have it.
func RoleWord(r Role) string {
	switch r {
	case RoleMaster:
		return "master"
	case RoleReplica:
		return "slave"
	case RoleUnknown:
	}
	return "unknown"
}
