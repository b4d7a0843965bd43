package raftfsm

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// CheckName returns an error if name is not a valid master name. It lists the forbidden characters
// itself, because the Unicode tables change between Go releases and the result must be the same on
// every node.
func CheckName(name string) error {
	if name == "" || len(name) > 128 || !utf8.ValidString(name) {
		return fmt.Errorf("master name %q: must be 1 to 128 bytes of UTF-8 text", name)
	}
	for _, r := range name {
		controlOrSpace := r <= ' ' || r >= 0x7f && r <= 0xa0
		unicodeSpace := r >= 0x2000 && r <= 0x200f && r != zeroWidthJoiner || r == 0x3000 || r == 0xfeff
		lineBreak := r == 0x2028 || r == 0x2029
		if controlOrSpace || unicodeSpace || lineBreak {
			return fmt.Errorf("master name %q: spaces and control characters are not allowed", name)
		}
	}
	return nil
}

// monitor adds a master, with any epoch, replicas and pause that the command carries. If the name
// exists, checkRepeatedMonitor decides the result. A seed, which is a command from a configuration
// file, cannot add a name that an operator has removed.
func (d *draft) monitor(c *raftlogv1.Monitor) applyStatus {
	name := c.GetName()
	if err := CheckName(name); err != nil {
		return refuse(InvalidArgument, "%v", err)
	}
	addr, err := checkedAddrOf(c.GetAddress())
	if err != nil {
		return refuse(InvalidArgument, "master %s: %v", name, err)
	}
	if m, ok := d.s.Master(name); ok {
		status := d.checkRepeatedMonitor(m, addr, c)
		if status.code == OK && c.GetAddReplicas() {
			if status = checkImportedState(c); status.code == OK {
				d.addUnconfirmedReplicas(d.edit(name), c.GetReplicas())
			}
		}
		return status
	}
	if _, removed := d.s.Tombstone(name); removed && c.GetSeed() {
		return refuse(Removed,
			"master %s was removed; a configuration file cannot add it again, so use the monitor command", name)
	}
	if owner, taken := d.s.Owner(addr); taken {
		return refuseAddressTaken(addr, owner, name)
	}
	opts, err := DefaultOptions().With(c.GetOptions())
	if err != nil {
		return refuse(InvalidArgument, "master %s: %v", name, err)
	}
	if opts.Quorum < 1 {
		return refuse(InvalidArgument, "master %s: the quorum must be 1 or greater", name)
	}
	if status := checkImportedState(c); status.code != OK {
		return status
	}
	m := &Master{
		Name: name, Options: opts.storedAt(d.s.level), Generation: d.index, Address: addr, Epoch: c.GetEpoch(),
		Unverified: c.GetUnverified(),
		Instances:  []Instance{{Addr: addr, SecondOffset: -1, Since: d.index}},
	}
	d.assignZones(m)
	// A configuration file may name a master before the zones are known.
	if status := checkZoneOptions(m, opts, !c.GetSeed()); status.code != OK {
		return status
	}
	if reason := truncateText(c.GetPausedReason()); reason != "" {
		m.Pause = &Pause{
			Actor: d.header.GetActor(), Reason: reason, SinceMs: d.header.GetProposedAtMs(),
			UntilMs: c.GetPausedUntilMs(),
		}
	}
	d.markEdited(m)
	d.s.tombstones, _, _ = d.s.tombstones.Delete([]byte(name))
	d.emitOn(m, EventMonitor, addr, Event{Detail: "quorum " + strconv.Itoa(opts.Quorum)})
	if m.Epoch > d.s.epoch {
		d.s.epoch = m.Epoch
		d.emitOn(m, EventNewEpoch, addr, Event{Epoch: m.Epoch})
	}
	d.addUnconfirmedReplicas(m, c.GetReplicas())
	d.warnIfQuorumImpossible(m, c.GetSeed())
	return accept()
}

// addUnconfirmedReplicas adds the replicas that m does not have. They stay unconfirmed until the master lists
// them, because they may have left the group long ago.
func (d *draft) addUnconfirmedReplicas(m *Master, replicas []*raftlogv1.Address) {
	for _, p := range replicas {
		a := AddrOf(p)
		if _, known := m.Instance(a); !known {
			d.addReplica(m, Instance{Addr: a, Unconfirmed: true}, &raftlogv1.InstanceFacts{SecondOffset: -1})
		}
	}
}

// refuseAddressTaken returns the refusal for the named master to use an address that belongs to
// owner.
func refuseAddressTaken(a Addr, owner *Master, name string) applyStatus {
	remedy := ""
	if a != owner.Address {
		remedy = fmt.Sprintf("; if a different Redis server runs there now, forget the replica %s first", a)
	}
	return refuse(AddressTaken, "address %s belongs to master %s; master %s cannot also use it%s", a,
		owner.Name, name, remedy)
}

// checkImportedState validates the epoch and the replicas that a Monitor command imports from
// another control plane, such as Redis Sentinel. The epoch must leave room for later epochs.
func checkImportedState(c *raftlogv1.Monitor) applyStatus {
	if c.GetEpoch() > math.MaxInt64 {
		return refuse(InvalidArgument, "master %s: epoch %d exceeds the maximum of %d", c.GetName(), c.GetEpoch(),
			math.MaxInt64)
	}
	if n := len(c.GetReplicas()); n >= maxInstances {
		return refuse(TooMany, "master %s: %d replicas exceed the limit of %d", c.GetName(), n, maxInstances-1)
	}
	for _, p := range c.GetReplicas() {
		if _, err := checkedAddrOf(p); err != nil {
			return refuse(InvalidArgument, "master %s: replica: %v", c.GetName(), err)
		}
	}
	return accept()
}

// checkRepeatedMonitor handles a Monitor command for a name that already exists, and never changes
// the master. It accepts a seed, and a command whose address is in the group and whose options are
// already in effect.
func (d *draft) checkRepeatedMonitor(m *Master, addr Addr, c *raftlogv1.Monitor) applyStatus {
	if c.GetSeed() {
		return accept()
	}
	if _, member := m.Instance(addr); !member {
		return refuse(DuplicateName,
			"master %s is already monitored at %s; %s is neither that master nor one of its replicas", m.Name,
			m.Address, addr)
	}
	opts, err := m.Options.With(c.GetOptions())
	if err != nil {
		return refuse(InvalidArgument, "master %s: %v", m.Name, err)
	}
	if !opts.storedAt(d.s.level).Equal(m.Options) {
		return refuse(DuplicateName,
			"master %s is already monitored with different options; use the set command to change them", m.Name)
	}
	return accept()
}

// remove stops monitoring a master and leaves a tombstone. It is refused while the fence option is
// on, but not during a failover. The master's history is discarded, and its proxies remain.
func (d *draft) remove(c *raftlogv1.Remove) applyStatus {
	m, status := d.requireMaster(c.GetName())
	if m == nil {
		return status
	}
	if m.Options.Fence {
		return m.refuseFenced()
	}
	d.s.unindexInstances(m)
	d.s.deleteMaster(m)
	d.s.deleteRoutineRecords(m.Name)
	d.addTombstone(m.Name)
	d.s.archive = d.s.archive.withoutMaster(m, d.s.level)
	d.changed = true
	if m.Failover != nil {
		kind := EventFailoverAbort
		if m.Failover.Switched && d.s.level >= removeEndsFailoverLevel {
			kind = EventFailoverEnd
		}
		d.emitOn(m, kind, m.Address, Event{Epoch: m.Failover.Epoch, Detail: "removed"})
	}
	d.emitOn(m, EventUnmonitor, m.Address, Event{})
	return accept()
}

// maxTombstones limits how many names of manually removed masters are remembered. It matches the
// number of masters that a cluster is designed for.
const maxTombstones = 10_000

// addTombstone records that a name was removed manually, so that a configuration file cannot add it
// again. Beyond maxTombstones, the oldest tombstone is dropped.
func (d *draft) addTombstone(name string) {
	d.s.tombstones = insert(d.s.tombstones, name, d.index)
	d.recordChange(name)
	if d.s.level < evictionLevel || d.s.tombstones.Len() <= maxTombstones {
		return
	}
	var first []byte
	var since uint64
	it := d.s.tombstones.Root().Iterator()
	for other, at, ok := it.Next(); ok; other, at, ok = it.Next() {
		if string(other) != name && (first == nil || at < since) {
			first, since = other, at
		}
	}
	d.s.tombstones, _, _ = d.s.tombstones.Delete(first)
}

// setOptions changes the options of a master, and remembers replaced credentials as the former
// ones. A change of a detection option begins a new generation, and turning off the quarantine
// option ends all quarantines of the group.
func (d *draft) setOptions(c *raftlogv1.Set) applyStatus {
	m, status := d.requireMaster(c.GetName())
	if m == nil {
		return status
	}
	if want := c.GetExpectedRevision(); want != 0 && want != m.Revision {
		return refuse(StaleRevision, "master %s is at revision %d, not %d: read it again", m.Name, m.Revision, want)
	}
	opts, err := m.Options.With(c.GetOptions())
	if err != nil {
		return refuse(InvalidArgument, "master %s: %v", m.Name, err)
	}
	opts = opts.storedAt(d.s.level)
	if d.s.level >= formerCredentialsLevel {
		opts = opts.withFormerCredentials(m.Options, c.GetKeepFormerLogin())
	} else if opts.AuthPass != m.Options.AuthPass && opts.FormerAuthPass == m.Options.FormerAuthPass {
		opts.FormerAuthPass = m.Options.AuthPass
	}
	if opts.Equal(m.Options) {
		return accept()
	}
	if status := checkZoneOptions(m, opts, opts.CrossZoneFailover != m.Options.CrossZoneFailover); status.code != OK {
		return status
	}
	e := d.edit(m.Name)
	e.setOptions(opts)
	for _, v := range c.GetOptions() {
		d.emitOn(e, EventSet, e.Address, Event{Detail: optionEventDetail(v)})
	}
	if !opts.ReplicateUsers {
		e.RedisUsers = nil
	}
	if m.Options.ConfigRewrite && !opts.ConfigRewrite {
		d.recordRewrittenProcesses(e)
	}
	if !opts.Quarantine {
		d.endQuarantines(e)
	}
	if !opts.sameDetection(m.Options) {
		d.newGeneration(e)
	}
	d.updateODown(e)
	d.warnIfQuorumImpossible(e, false)
	return accept()
}

// optionEventDetail returns "name value" for a +set event, with a secret value masked.
func optionEventDetail(v *raftlogv1.OptionValue) string {
	if opt, ok := LookupOption(v.GetName()); ok && opt.Secret {
		return opt.Name + " " + secretMask
	}
	return strings.ToLower(v.GetName()) + " " + v.GetValue()
}

// warnIfQuorumImpossible emits an event if the quorum exceeds the number of voters. Seeds are
// exempt, because they are applied while the cluster is still growing.
func (d *draft) warnIfQuorumImpossible(m *Master, seed bool) {
	if voters := d.s.Voters(); !seed && m.Options.Quorum > voters {
		d.emitOn(m, EventQuorumImpossible, m.Address, Event{Detail: quorumText(voters, m.Options.Quorum)})
	}
}

func quorumText(votes, quorum int) string { return fmt.Sprintf("#quorum %d/%d", votes, quorum) }

// newGeneration discards the group's votes, and invalidates the reports and commands that refer to
// the previous generation.
func (d *draft) newGeneration(m *Master) {
	m.Generation = d.index
	m.Votes = nil
}

// reset handles SENTINEL RESET for each master that matches the glob pattern. It begins a new
// generation, which discards the votes and ODOWN, and clears the conflicts. Unlike Redis Sentinel,
// it keeps the replicas, and only marks those that are not isolated as unconfirmed. The detail
// of the result is the number of matches.
func (d *draft) reset(c *raftlogv1.Reset) applyStatus {
	n := 0
	for m := range d.s.Masters() {
		if !Glob(c.GetPattern(), m.Name) {
			continue
		}
		n++
		e := d.edit(m.Name)
		d.newGeneration(e)
		e.Instances = slices.Clone(e.Instances)
		for i := range e.Instances {
			e.Instances[i].Unconfirmed = e.Instances[i].Addr != e.Address && !e.Instances[i].Isolated()
		}
		e.Conflicts = nil
		d.emitOn(e, EventReset, e.Address, Event{})
		d.updateODown(e)
	}
	return applyStatus{detail: strconv.Itoa(n)}
}

// forget removes a replica from its group. Forgetting an unknown address has no effect. It refuses
// the master, and a replica that is being promoted.
func (d *draft) forget(c *raftlogv1.Forget) applyStatus {
	m, status := d.requireMaster(c.GetName())
	if m == nil {
		return status
	}
	a := AddrOf(c.GetAddress())
	if a == m.Address {
		return refuse(BadCandidate, "%s is the master of %s; only a replica can be forgotten", a, m.Name)
	}
	if m.Failover != nil && !m.Failover.Switched && m.Failover.To == a {
		return refuse(InProgress, "%s is being promoted in a failover of %s (epoch %d)", a, m.Name, m.Failover.Epoch)
	}
	if _, ok := m.Instance(a); !ok {
		return accept()
	}
	e := d.edit(m.Name)
	d.dropInstance(e, a, "")
	if d.s.level >= perAddressConflictsLevel {
		d.clearResolvedConflicts(e)
	}
	return accept()
}

// dropInstance removes the instance at a, which must exist, along with the votes against it and its
// place in the fence. It emits -slave with why as the detail. The instance's original write limits
// are kept only if it is or was a master, because the fence changes the limits of no other
// instance.
func (d *draft) dropInstance(m *Master, a Addr, why string) {
	// Emit the event first, while the instance's announced address is still known.
	d.emitOn(m, EventForget, a, Event{Detail: why})
	if d.s.level >= dropReplicaLimitsLevel && m.InstanceRef(a).Role != RoleMaster && !m.wasInSwitch(a) {
		m.dropFirstLimits(func(b Addr) bool { return a == b })
	}
	m.Instances = slices.DeleteFunc(slices.Clone(m.Instances), func(in Instance) bool { return in.Addr == a })
	m.Votes = slices.DeleteFunc(slices.Clone(m.Votes), func(v Vote) bool { return v.Instance == a })
	m.Fence = m.Fence.without(a)
}

// pause suspends automatic actions for a master. If the master is already paused, the pause is
// replaced but keeps its start time.
func (d *draft) pause(c *raftlogv1.Pause) applyStatus {
	m, status := d.requireMaster(c.GetName())
	if m == nil {
		return status
	}
	p := Pause{
		Actor: d.header.GetActor(), Reason: truncateText(c.GetReason()), SinceMs: d.header.GetProposedAtMs(),
		UntilMs: c.GetUntilMs(), RestoreInstance: AddrOf(c.GetRestoreInstance()),
	}
	// A restore is canceled by replacing its pause, which must work even if its instance has been forgotten.
	sameInstance := m.Pause != nil && m.Pause.RestoreInstance == p.RestoreInstance
	if _, member := m.Instance(p.RestoreInstance); !member && !p.RestoreInstance.IsZero() && !sameInstance {
		return refuse(NotFound, "%s is not an instance of master %s", p.RestoreInstance, m.Name)
	}
	if !p.RestoreInstance.IsZero() {
		p.RestoreMasterRunID = m.InstanceRef(m.Address).RunID
	}
	if was := m.Pause; was != nil {
		p.SinceMs = was.SinceMs
		if sameInstance {
			p.RestoreMasterRunID = was.RestoreMasterRunID
		}
		if p == *was {
			return accept()
		}
	}
	e := d.edit(m.Name)
	e.Pause = &p
	d.emitOn(e, EventPause, e.Address, Event{Detail: p.Reason})
	return accept()
}

// resume ends both a pause and a hold. To end a hold, the command must either enforce the committed
// master or adopt an instance as the master. An instance can also be adopted without a hold, and only
// a held group can adopt a master that is not one of its instances yet. If the
// command changes the master or ends a hold, the replicas may be resynced without a quarantine; see
// [draft.waiveOthers]. If the command has an end time, it is refused unless the current pause ends
// at that time.
func (d *draft) resume(c *raftlogv1.Resume) applyStatus {
	m, status := d.requireMaster(c.GetName())
	if m == nil {
		return status
	}
	to := AddrOf(c.GetAdopt())
	_, member := m.Instance(to)
	moves := !to.IsZero() && to != m.Address
	joins := moves && !member && m.Hold != nil && d.s.level >= adoptUnknownLevel && len(m.Instances) < maxInstances
	owner, taken := d.s.Owner(to)
	switch until := c.GetUntilMs(); {
	case until != 0 && (m.Pause == nil || m.Pause.UntilMs != until):
		return refuse(StaleRevision, "the pause of master %s no longer ends at %d", m.Name, until)
	case c.GetFinishRestore() != "" && !m.isRestoring(to, c.GetFinishRestore()):
		return refuse(Unsettled, "the data restore of master %s was canceled, or its pause was replaced", m.Name)
	case m.Hold != nil && to.IsZero() && !c.GetEnforce():
		return refuse(Unsettled, "master %s is held: %s; resume it with --adopt HOST:PORT or --enforce", m.Name,
			m.Hold.Reason)
	case joins && taken:
		return refuseAddressTaken(to, owner, m.Name)
	case moves && !member && !joins:
		return refuse(NotFound, "%s is not an instance of master %s", to, m.Name)
	case moves && member && d.s.level >= membershipLevel && !m.IsMember(to):
		return refuse(
			BadCandidate,
			"%s is listed as a replica of %s but has never been seen with the master's data; only an instance with that data can become the master",
			to,
			m.Name,
		)
	case moves && m.Quarantined(to) && m.InstanceRef(to).Role != RoleMaster:
		return refuse(BadCandidate,
			"%s is quarantined, so it is read-only and cannot be adopted; promote it with a forced failover of %s", to,
			m.Name)
	case moves && m.Failover != nil && !m.Failover.Switched:
		return refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	case m.Pause == nil && m.Hold == nil && !moves:
		return accept()
	}
	e := d.edit(m.Name)
	e.Enforce = (c.GetEnforce() || !to.IsZero() && d.s.level >= enforceAfterAdoptLevel) && m.Hold != nil
	e.Pause, e.Hold = nil, nil
	if m.PausedOrHeld() {
		d.emitOn(e, EventResume, e.Address, Event{Detail: truncateText(c.GetOverridden())})
	}
	if c.GetFinishRestore() != "" {
		d.emitOn(e, EventDataRestored, to, Event{Detail: m.Pause.Reason})
	}
	if joins {
		d.putInstance(e, Instance{Addr: to, SecondOffset: -1, Since: d.index})
	}
	if moves {
		d.adoptMaster(e, to, "adopted by hand")
	}
	if c.GetFinishRestore() != "" && m.Sync != nil {
		// The operator has replaced the data on purpose, so there is no loss to report.
		set := *e.Sync
		set.ResetAtMs = m.Sync.ResetAtMs
		e.Sync = &set
	}
	switch {
	case c.GetFinishRestore() != "" && d.s.level >= replacedDataLevel:
		d.recordDataRestore(e)
	case (moves || e.Enforce) && d.s.level >= quarantineLevel:
		d.waiveOthers(e, m)
	}
	return accept()
}

// confirmTopology handles the Settle command, which reports that the instances were seen in their
// committed roles. It clears Enforce and Restored. For an unverified group, it records where the
// master was found instead.
func (d *draft) confirmTopology(c *raftlogv1.Settle) applyStatus {
	m, status := d.requireMasterAt(c.GetName(), c.GetGeneration())
	if m == nil {
		return status
	}
	if m.Unverified {
		return d.verifyMaster(m, c)
	}
	if m.Enforce || m.Restored {
		e := d.edit(m.Name)
		e.Enforce, e.Restored = false, false
	}
	return accept()
}

// hold suspends automatic actions for a master until an operator resolves a conflict. An existing
// hold is kept unchanged.
func (d *draft) hold(c *raftlogv1.Hold) applyStatus {
	m, status := d.requireMasterAt(c.GetName(), c.GetGeneration())
	if m == nil {
		return status
	}
	if m.Hold != nil {
		return accept()
	}
	e := d.edit(m.Name)
	e.Hold = &Pause{
		Actor: d.header.GetActor(), Reason: truncateText(c.GetReason()), SinceMs: d.header.GetProposedAtMs(),
		EmptyMaster: c.GetEmptyMaster(),
	}
	e.Enforce = false
	d.emitOn(e, EventHold, e.Address, Event{Detail: e.Hold.Reason})
	return accept()
}

// adopt accepts another instance of the group as the master, without a failover. It is refused
// while the group is paused or held, while a failover is waiting for its switch, and if the
// instance is quarantined or a quorum considers it down.
func (d *draft) adopt(c *raftlogv1.Adopt) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	to := AddrOf(c.GetAddress())
	switch _, member := m.Instance(to); {
	case m.PausedOrHeld():
		return refuse(Paused, "master %s is paused", m.Name)
	case m.Failover != nil && !m.Failover.Switched:
		return refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	case !member:
		return refuse(NotFound, "%s is not an instance of master %s", to, m.Name)
	case to == m.Address:
		return accept()
	case m.Quarantined(to):
		return refuse(BadCandidate, "%s is quarantined", to)
	case d.s.level >= adoptRefusesDownLevel && d.s.DownVotes(m, to) >= m.Options.Quorum:
		return refuse(BadCandidate, "%s is considered down by %d nodes", to, d.s.DownVotes(m, to))
	}
	e := d.edit(m.Name)
	d.adoptMaster(e, to, truncateText(c.GetReason()))
	// The replication ID of the branch may not be recorded for the instance yet.
	if b := branchOf(c.GetBranch()); d.s.level >= dataEvidenceLevel && b.Master == to {
		e.appendBranch(b, d.s.level)
	}
	return accept()
}

// adoptMaster makes another instance the committed master under a new epoch, without a failover. It
// closes an open failover as overtaken, and sets [Master.Enforce]. The caller must check that the
// instance is eligible.
func (d *draft) adoptMaster(m *Master, to Addr, reason string) {
	from := m.Address
	if m.Failover != nil {
		d.closeFailover(m, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_OVERTAKEN, reason, Loss{})
	}
	d.s.epoch++
	m.Epoch = d.s.epoch
	if d.s.level >= adoptEpochEventLevel {
		d.emitOn(m, EventNewEpoch, m.Address, Event{Epoch: m.Epoch})
	}
	d.emitOn(m, EventAdopt, to, Event{Epoch: m.Epoch, Detail: reason})
	// A master that became a replica without a restart was demoted by an operator.
	if old, _ := m.Instance(from); old.Role == RoleReplica && old.RoleBefore != RoleMaster && !m.IsODown() {
		d.suspendFailbackForMove(m, to, truncateText(d.header.GetActor()))
	}
	d.installMaster(m, from, to)
	m.Enforce = d.s.level >= enforceAfterAdoptLevel // The previous master may still report the master role.
}

// installMaster makes the instance at to the committed master, and ends its maintenance or
// isolation. It resets the state that applied to the previous master, and begins a new generation;
// the caller sets the epoch. It emits events in the order that clients expect: the switch, and then
// each replica.
func (d *draft) installMaster(m *Master, from, to Addr) {
	for _, a := range []Addr{from, to} {
		if in, known := m.Instance(a); known && d.s.level >= roleBeforeRestartLevel {
			in.RoleBefore = RoleUnknown
			d.putInstance(m, in)
		}
	}
	d.voidWaivers(m)
	m.Address, m.Fence, m.Await = to, nil, nil
	m.ODown, m.ODownAtMs = 0, 0
	m.Enforce, m.Restored, m.Unverified = false, false, false
	if in, _ := m.Instance(to); in.Maintenance != nil {
		d.clearMaintenance(m, in)
	}
	if in, _ := m.Instance(to); in.Quarantine != nil {
		d.clearQuarantine(m, in, WaiverNone, "it was promoted")
		if m.Failover == nil || m.Failover.Kind != KindAutomatic { // only an operator can accept a loss
			d.waiveOthers(m, m)
		}
	}
	if in, _ := m.Instance(to); in.Detached {
		d.clearDetached(m, in)
	}
	d.newGeneration(m)
	d.emitOn(m, EventSwitch, to, Event{Epoch: m.Epoch, From: from, To: to})
	for _, in := range m.Replicas() {
		d.emitOn(m, EventSlave, in.Addr, Event{})
	}
	d.passSyncSetOn(m)
}
