package raftfsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// applyFacts records one reading of what the instances of a group report about themselves. An
// unknown instance in the command was listed by the committed master, so it joins the group unless
// its address is in conflict. A known instance is updated and confirmed. An unconfirmed replica
// that the master no longer lists is dropped, unless the group still needs it.
func (d *draft) applyFacts(c *raftlogv1.StateFacts) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	e := d.edit(m.Name)
	d.recordLinks(e, c.GetLinks()) // They describe the histories from before the following facts.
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
		needed := a == e.Address || candidate || e.Restored || in.Isolated() ||
			d.s.level >= dataEvidenceLevel && e.PredatesGuess(in)
		if known && in.Unconfirmed && !needed {
			d.dropInstance(e, a, "")
		}
		if d.s.level >= perAddressConflictsLevel &&
			slices.ContainsFunc(e.Conflicts, func(c Conflict) bool { return c.Addr == a }) {
			e.Conflicts = slices.DeleteFunc(slices.Clone(e.Conflicts), func(c Conflict) bool { return c.Addr == a })
		}
	}
	e.extendLineage(c.GetBranch(), d.s.level)
	d.updateODown(e)
	return accept()
}

// These limits keep a master that lists too many replicas, or always new ones, from filling the
// state.
const (
	maxInstances = 256
	// maxConflicts equals the number of replicas that a node reads from a master's list.
	maxConflicts = 1024
	// legacyMaxConflicts replaces maxConflicts below [perAddressConflictsLevel].
	legacyMaxConflicts = 64
)

// addReplica adds a newly listed replica to m, and takes it from another group if it has moved. If
// m is full, it evicts a replica that is down. The new replica is not added if its address belongs
// to another group, if m already has the same process under another address, or if there is no
// room. The reason is then recorded as a conflict.
func (d *draft) addReplica(m *Master, in Instance, f *raftlogv1.InstanceFacts) {
	a := in.Addr
	other, taken := d.s.Owner(a)
	moves := taken && d.s.ReplicaMoved(a, other, m)
	twin := findSameProcess(m, a, f.GetRunId())
	switch {
	case taken && other.Name != m.Name && !moves:
		d.recordConflict(m, Conflict{Addr: a, Other: other.Name}, "belongs to "+other.Name)
		return
	case twin != nil:
		d.recordConflict(m, Conflict{Addr: a, Other: m.Name, Of: twin.Addr},
			d.textForLevel(frozen.SecondAddress, "is a second address of an instance in this group"))
		return
	case slices.ContainsFunc(m.Conflicts, func(c Conflict) bool {
		return c.Addr == a && c.Other == m.Name
	}), len(m.Instances) >= maxInstances && !d.evictReplicaFor(m, a):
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

// evictReplicaFor makes room for the address a in a full group by dropping the replica that has
// been down the longest. It reports whether it dropped one. If no replica is down, it records a as
// a conflict, which lasts until there is room.
func (d *draft) evictReplicaFor(m *Master, a Addr) bool {
	if d.s.level < evictionLevel {
		return false
	}
	gone, ok := d.s.longestDownReplica(m)
	if !ok {
		format := d.textForLevel(frozen.GroupFull,
			"is not monitored: the group has reached its limit of %d instances, and no replica is down")
		d.recordConflict(m, Conflict{Addr: a, Other: m.Name}, fmt.Sprintf(format, len(m.Instances)))
		return false
	}
	format := d.textForLevel(frozen.MadeRoom, "was removed to make room for %s, because it has been down the longest")
	d.dropInstance(m, gone, fmt.Sprintf(format, a))
	return true
}

// longestDownReplica returns the replica with the oldest down vote, among those that a quorum
// considers down. It skips isolated replicas and both ends of an open failover.
func (s *State) longestDownReplica(m *Master) (longest Addr, ok bool) {
	var since int64
	for _, in := range m.Replicas() {
		inFailover := m.Failover != nil && (m.Failover.From == in.Addr || m.Failover.To == in.Addr)
		if inFailover || in.Isolated() || s.DownVotes(m, in.Addr) < m.Options.Quorum {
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

// ReplicaMoved reports whether the address a, a replica in the group owner, now belongs to the
// group m. That is the case if a different process has taken over the address and has m's data. If
// the process rejects owner's credentials, its data is unknown, and it is enough that m has already
// recorded a conflict with owner over the address. Nothing moves below [addressReuseLevel].
//
// The caller must check that m's master currently lists the address and that owner's master does
// not.
func (s *State) ReplicaMoved(a Addr, owner, m *Master) bool {
	in := owner.InstanceRef(a)
	needed := a == owner.Address || owner.Failover != nil && !owner.Failover.Switched && owner.Failover.To == a
	switch {
	case s.level < addressReuseLevel || owner.Name == m.Name || in == nil || needed:
		return false
	case s.rejectsAuthOfQuorum(owner, a):
		return slices.Contains(m.Conflicts, Conflict{Addr: a, Other: owner.Name})
	}
	foreignToOwner := in.Replaced || !owner.IsMember(a)
	hasNewGroupData := m.IsMasterReplID(in.ReplID) && !owner.IsMasterReplID(in.ReplID)
	return foreignToOwner && in.Role == RoleReplica && hasNewGroupData
}

// rejectsAuthOfQuorum reports whether the instance at a rejects the credentials of at least a
// quorum of voters.
func (s *State) rejectsAuthOfQuorum(m *Master, a Addr) bool {
	votes := 0
	for _, v := range m.VotesAgainst(a) {
		if v.Cause == CauseAuth && s.IsVoter(v.Node) {
			votes++
		}
	}
	return votes >= m.Options.Quorum
}

// recordConflict records why an address cannot join the group, and emits an event unless the same
// conflict is already recorded. Each address has at most one conflict. If the list is full, the
// oldest conflict is dropped; below [evictionLevel], the new one is.
func (d *draft) recordConflict(m *Master, note Conflict, why string) {
	a, most := note.Addr, maxConflicts
	if d.s.level < perAddressConflictsLevel {
		note.Of, most = Addr{}, legacyMaxConflicts
	}
	i := slices.IndexFunc(m.Conflicts, func(c Conflict) bool { return c.Addr == a })
	switch full := i < 0 && len(m.Conflicts) >= most; {
	case i >= 0 && m.Conflicts[i] == note, full && d.s.level < evictionLevel:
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

// findSameProcess returns the instance of m that has the given run ID at an address other than a,
// or nil. A process with two addresses must count as one instance.
func findSameProcess(m *Master, a Addr, runID string) *Instance {
	for i := range m.Instances {
		if in := &m.Instances[i]; runID != "" && in.Addr != a && in.RunID == runID {
			return in
		}
	}
	return nil
}

// MergesDuplicate reports whether facts with the given run ID about the instance in are checked for a second
// address of the same process.
func (s *State) MergesDuplicate(in Instance, runID string) bool {
	return runID != "" && (in.RunID != runID || s.level >= duplicateAddressLevel)
}

// updateInstance stores new facts about a known instance, marks it as confirmed, and emits events
// if it has restarted or changed its role. If the instance turns out to be the same process as
// another instance of the group, one of the two is dropped.
func (d *draft) updateInstance(m *Master, before Instance, f *raftlogv1.InstanceFacts) {
	if other := findSameProcess(m, before.Addr, f.GetRunId()); other != nil &&
		d.s.MergesDuplicate(before, f.GetRunId()) && d.dropDuplicateAddress(m, before, *other) {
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
		if after.Role == RoleMaster {
			d.reopenLoss(m, after.Addr)
		}
	}
	if before.Role != RoleUnknown && before.Role != after.Role {
		e := Event{Detail: frozen.RoleChange(RoleName(after.Role))}
		if d.s.level >= typedReasonsLevel {
			e.ReportedRole = after.Role
		}
		d.emitOn(m, EventRoleChange, before.Addr, e)
	}
}

// holdIfProcessShared puts m on hold if the process of the instance also belongs to another group
// under a different address. Otherwise each group would undo the other's reconfiguration of that
// process.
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

// dropDuplicateAddress drops one of two instances that are the same process. It returns true if it
// dropped the argument in, and false if it dropped other or neither.
//
// An isolated address is kept, or else the one that was known first. The other is recorded as a conflict
// because the master keeps listing it. If a voter considers the preferred address down, the process has moved,
// and the other address is kept instead. The committed master and the candidate of an open failover are
// never dropped.
func (d *draft) dropDuplicateAddress(m *Master, in, other Instance) (dropped bool) {
	needed := func(a Addr) bool { return a == m.Address || m.Failover != nil && m.Failover.To == a }
	if needed(in.Addr) && needed(other.Addr) {
		return false
	}
	stays, goes := in.Addr, other.Addr
	if other.Since < in.Since {
		stays, goes = goes, stays
	}
	if d.s.level >= duplicateAddressLevel && m.InstanceRef(goes).Isolated() && !m.InstanceRef(stays).Isolated() {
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

// mergeFacts returns a copy of in with the facts f, and does not store it in m. It also recomputes
// RoleBefore, Replaced and the evidence of safe restarts. Being in sync is recorded only under a
// replication ID of this group, because a replica of a foreign master is in sync with foreign data.
func (d *draft) mergeFacts(m *Master, in Instance, f *raftlogv1.InstanceFacts) Instance {
	out := withFacts(in, f)
	if id := f.GetSyncedReplId(); m.IsMasterReplID(id) {
		out.SyncedReplID, out.Disconnected = id, in.Disconnected && id == in.SyncedReplID
	}
	if id := f.GetKeptReplId(); id == "" || m.IsMasterReplID(id) || in.Addr == m.Address && id == out.ReplID {
		out.KeptReplID = id
	}
	if d.s.level >= roleBeforeRestartLevel {
		out.RoleBefore = m.roleLostInRestart(in, out)
	}
	if d.s.level >= addressReuseLevel {
		out.Replaced = m.processReplaced(in, out)
	}
	out.SafeStartRunID = m.lastSafeStart(in, out, f.GetSafeStart())
	out.SafeRestartSetup = m.safeRestartSetupAfter(in, out, f.GetSafeStart())
	return out
}

// processReplaced computes [Instance.Replaced]: it reports whether a different process has taken
// over the instance's address and has none of the group's data. The committed master's replication
// history is the group's by definition, so a new process at that address counts as a replacement
// only if it is a replica.
func (m *Master) processReplaced(was, now Instance) bool {
	if !was.Replaced && (was.RunID == "" || was.RunID == now.RunID) {
		return false
	}
	if was.Addr == m.Address {
		return now.Role == RoleReplica
	}
	return !m.sharesHistoryWith(&now)
}

// clearReplacedFlags clears Replaced on the replicas that turn out to have the group's data. This
// can happen late, because the master's replication ID may be committed after theirs.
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

// sharesHistoryWith reports whether the instance's current or previous replication ID is the
// committed master's current or previous one.
func (m *Master) sharesHistoryWith(in *Instance) bool {
	return m.IsMasterReplID(in.ReplID) || in.ReplID2 != zeroReplID && m.IsMasterReplID(in.ReplID2)
}

// roleLostInRestart computes [Instance.RoleBefore]: the role that the instance had before a
// restart, or RoleUnknown if the instance has not restarted or has that role again.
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

// IsMember reports whether the instance at a is known to be part of the group. Being listed by the
// master is not enough, because a different Redis server may run at the listed address. Membership
// survives a restart, although a process without persistence comes back without its replication
// IDs.
func (m *Master) IsMember(a Addr) bool {
	in := m.InstanceRef(a)
	return in != nil && (in.Member || m.hasMembershipEvidence(in))
}

// hasMembershipEvidence reports whether the current state shows that an instance is part of the
// group: it is or was the committed master, or it has the group's data.
func (m *Master) hasMembershipEvidence(in *Instance) bool {
	return in.Addr == m.Address || in.SyncedReplID != "" || m.sharesHistoryWith(in) || m.wasInSwitch(in.Addr)
}

// wasInSwitch reports whether a was the old or the new master in any recorded failover that reached
// its switch.
func (m *Master) wasInSwitch(a Addr) bool {
	return m.Failover.switchInvolved(a) ||
		slices.ContainsFunc(m.History, func(f *Failover) bool { return f.switchInvolved(a) })
}

// switchInvolved reports whether f has switched the master from or to a. f may be nil.
func (f *Failover) switchInvolved(a Addr) bool {
	return f != nil && f.Switched && (f.From == a || f.To == a)
}

// markMembers sets Member on each instance for which [Master.IsMember] is true either before or
// after the current log entry. It never clears the flag, which is needed because a later entry may
// remove the evidence. before is nil for a new group.
func (m *Master) markMembers(before *Master) {
	shared := true
	for i := range m.Instances {
		a := m.Instances[i].Addr
		if m.Instances[i].Member || !m.IsMember(a) && (before == nil || !before.IsMember(a)) {
			continue
		}
		if shared {
			m.Instances, shared = slices.Clone(m.Instances), false
		}
		m.Instances[i].Member = true
	}
}

// IsMasterReplID reports whether id is the committed master's current or previous replication ID.
func (m *Master) IsMasterReplID(id string) bool {
	master, _ := m.Instance(m.Address)
	return id != "" && (id == master.ReplID || id == master.ReplID2)
}

// withFacts returns in with the run ID, role, zone and replication history from f. It does not copy
// SyncedReplID and KeptReplID, which mergeFacts validates first.
func withFacts(in Instance, f *raftlogv1.InstanceFacts) Instance {
	in.RunID, in.Role = f.GetRunId(), f.GetRole()
	in.ReplID, in.ReplID2, in.SecondOffset = f.GetReplId(), f.GetReplId2(), f.GetSecondOffset()
	if f != nil && f.ZeroPriority != nil {
		in.ZeroPriority = f.GetZeroPriority()
	}
	if f != nil && f.ReportedZone != nil {
		in.ReportedZone = f.GetReportedZone()
	}
	return in
}

// putInstance adds or replaces an instance in an edited master, and keeps the instances sorted by
// address.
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

// internReplIDs makes the instance's replication IDs share memory with equal IDs of the other
// instances. These strings account for most of a group's memory.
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

// recordCorrection emits an event for an instance that was reconfigured outside a failover, or for
// Redis Sentinels that are active on the group. If the command names a failover of which the
// instance was the old master, the loss in that failover's record is amended. If the command has
// Taken set, the time is added to [Instance.TakenAtMs]. The group's topology does not change.
func (d *draft) recordCorrection(c *raftlogv1.Correct) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	a, loss := AddrOf(c.GetInstance()), Loss{Kind: c.GetLoss().GetKind(), Bytes: c.GetLoss().GetBytes()}
	kind, known := correctionEvents[c.GetKind()]
	switch _, member := m.Instance(a); {
	case !known:
		return refuse(InvalidArgument, "master %s: unknown kind of correction %d", m.Name, c.GetKind())
	case c.GetEpoch() != 0 && !loss.isValid() && c.GetKept() == "":
		return refuse(InvalidArgument, "master %s: a loss of kind %d with %d bytes is not a valid correction", m.Name,
			loss.Kind, loss.Bytes)
	case (a == m.Address) != (c.GetKind() == CorrectionSentinels) || !member && c.GetEpoch() == 0:
		// The old master of a past failover need not be a member, because it may have another
		// address by now.
		return refuse(NotFound, "%s is not a replica of master %s", a, m.Name)
	}
	d.changed = true
	if in, member := m.Instance(a); member && c.GetTaken() {
		in.TakenAtMs = [2]int64{d.header.GetProposedAtMs(), in.TakenAtMs[0]}
		d.putInstance(d.edit(m.Name), in)
	}
	if c.RevertedBytes != nil {
		d.edit(m.Name).RevertedPromotion = &RevertedPromotion{
			Instance: a, AtMs: d.header.GetProposedAtMs(), DroppedBytes: c.GetRevertedBytes(),
		}
	}
	if c.GetEpoch() != 0 {
		d.amendFailoverLoss(d.edit(m.Name), c.GetEpoch(), a, loss, truncateText(c.GetKept()),
			keptFilesOf(c.GetKeptFiles()))
		if loss.isValid() && loss.Kind != LossExact {
			d.reopenLoss(d.edit(m.Name), a)
		}
	}
	// Saving the lost writes of the open failover is a step, which already has its own event.
	if f := m.Failover; f == nil || f.Epoch != c.GetEpoch() || c.GetKept() == "" {
		d.emitOn(m, kind, a, Event{Detail: truncateText(c.GetDetail()), Epoch: c.GetEpoch()})
	}
	return accept()
}

// amendFailoverLoss updates the record of the switched failover with the given epoch and old
// master, if there is one. It stores where the lost writes were saved. It replaces the loss only if
// the failover has ended and the new report is more informative.
func (d *draft) amendFailoverLoss(m *Master, epoch uint64, from Addr, loss Loss, kept string, files KeptFiles) {
	amended := func(f *Failover) *Failover {
		if f == nil || f.Epoch != epoch || f.From != from || !f.Switched {
			return f
		}
		if d.s.level < keepLostWritesLevel && (f.EndedIndex == 0 || !f.isLossImprovedBy(loss)) {
			// A copy would count as a change and raise the master's revision, which only later
			// levels do.
			return f
		}
		g := *f
		if f.EndedIndex != 0 && f.isLossImprovedBy(loss) {
			g.setLoss(loss)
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

// correctionEvents maps each kind of correction to its kind of event.
var correctionEvents = map[raftlogv1.CorrectionKind]string{
	CorrectionDemoted:   EventConvert,
	CorrectionRepointed: EventFix,
	CorrectionSentinels: EventSentinels,
}

// RoleName returns "master", "slave" or "unknown". INFO and the Sentinel protocol use the first
// two.
func RoleName(r Role) string {
	switch r {
	case RoleMaster:
		return "master"
	case RoleReplica:
		return "slave"
	case RoleUnknown:
	}
	return "unknown"
}
