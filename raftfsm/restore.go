package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// epochLeap is how far the epoch jumps after a restore or a recovery. It skips the unknown epochs
// that may have been assigned since the backup was taken, or by the lost majority.
const epochLeap = 1_000_000

// restore replaces the masters with those of a backup, and adds the backup's settings and
// tombstones to the existing ones. It is refused while an existing master has the fence option on.
// It is an ordinary log entry, so every node reaches the same state, but clients see a new public
// cluster ID. Each group starts paused, and is compared with its instances before they are
// reconfigured. Repeating the command has no effect.
func (d *draft) restore(c *raftlogv1.Restore) applyStatus {
	if c.GetEra() != "" && c.GetEra() == d.s.cluster.PublicID {
		return accept()
	}
	if status := d.checkRestore(c); status.code != OK {
		return status
	}
	settings, err := d.s.settings.with(c.GetSettings(), false)
	if err != nil {
		return refuse(InvalidArgument, "the backup's settings: %v", err)
	}
	for m := range d.s.Masters() {
		if m.Options.Fence {
			return m.refuseFenced()
		}
	}
	if status := d.restoreZoneMap(c.GetZones()); status.code != OK {
		return status
	}
	masters, status := d.mastersFromBackup(c)
	if status.code != OK {
		return status
	}
	was := d.s.Settings()
	before := slices.Collect(d.s.Masters())
	d.s.settings = settings
	d.s.cluster.PublicID = c.GetEra()
	d.s.epoch = leapEpoch(d.s.epoch, c.GetEpoch())
	for _, m := range before {
		d.s.unindexInstances(m)
		d.s.archive = d.s.archive.withoutMaster(m, d.s.level)
		d.s.deleteMaster(m)
	}
	d.addTombstones(c.GetTombstones())
	for _, m := range masters {
		d.s.tombstones, _, _ = d.s.tombstones.Delete([]byte(m.Name))
		d.markEdited(m)
	}
	for _, m := range masters {
		d.s.archive = d.s.archive.withMaster(m, d.s.level)
	}
	d.dropOldHistory()
	d.changed = true
	d.emit(Event{Kind: EventNewEpoch, Epoch: d.s.epoch})
	for _, m := range before {
		d.announceRestored(m, was)
		if _, stays := d.edited[m.Name]; !stays {
			d.s.deleteRoutineRecords(m.Name)
		}
	}
	count := text.Count(len(masters), "master")
	if d.s.level < restoreSingularLevel { // Events are part of the state, so earlier levels keep their wording.
		count = fmt.Sprint(len(masters), " masters")
	}
	d.emit(
		Event{
			Kind:  EventRestored,
			Epoch: d.s.epoch,
			Detail: fmt.Sprintf("%s from a backup of cluster %s taken at revision %d on %s",
				count, c.GetClusterId(), c.GetRevision(), formatTime(c.GetTakenAtMs())),
		},
	)
	if c.GetLevel() < lostWritesLevel {
		for _, m := range masters {
			d.announceNewDefaults(m)
		}
	}
	return accept()
}

// formatTime formats Unix milliseconds as an RFC 3339 time in UTC.
func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// leapEpoch returns an epoch far enough above the known epochs to also exceed those that were lost.
func leapEpoch(known ...uint64) uint64 { return slices.Max(known) + epochLeap }

// checkRestore refuses a backup from a cluster with another name or a higher feature level, and an
// invalid epoch or new cluster ID. It also refuses the restore if masters exist and Replace is not
// set, or while a switchover is waiting for its switch.
func (d *draft) checkRestore(c *raftlogv1.Restore) applyStatus {
	switch n := d.s.MasterCount(); {
	case c.GetEra() == "" || len(c.GetEra()) > 64 || c.GetEra() == d.s.cluster.ID:
		return refuse(InvalidArgument,
			"cluster id %q: must be 1 to 64 bytes and differ from the current cluster id", c.GetEra())
	case c.GetClusterName() != d.s.cluster.Name:
		return refuse(ForeignCluster, "the backup is from a cluster named %q, but this cluster is named %q",
			c.GetClusterName(), d.s.cluster.Name)
	case c.GetLevel() > d.s.level:
		return refuse(LevelTooHigh, "the backup needs feature level %d, but the cluster is at level %d: %s",
			c.GetLevel(), d.s.level, d.s.upgradeAdvice(c.GetLevel()))
	case c.GetEpoch() > maxEpoch:
		return refuse(InvalidArgument, "the backup's epoch is %d; at most %d is allowed", c.GetEpoch(),
			uint64(maxEpoch))
	case n > 0 && !c.GetReplace():
		return refuse(
			NotEmpty,
			"the cluster already has %s: restore into an empty cluster, or use restore --replace to replace the existing masters",
			text.Count(n, "master"),
		)
	}
	for m := range d.s.Masters() {
		// Between the demotion and the switch of a switchover, the group has no master, and only
		// the failover record says which instance to promote.
		if f := m.Failover; f != nil && f.Kind == KindPlanned && !f.Switched {
			return refuse(InProgress, "a switchover of master %s is in progress: wait for it to finish", m.Name)
		}
	}
	return accept()
}

// mastersFromBackup decodes and validates the masters of a backup, and refuses the command if any
// is invalid.
func (d *draft) mastersFromBackup(c *raftlogv1.Restore) ([]*Master, applyStatus) {
	records, err := unpackMasters(c.GetMasters())
	if err != nil {
		return nil, refuse(InvalidArgument, "the backup cannot be restored: %v", err)
	}
	masters := make([]*Master, 0, len(records))
	owners := map[Addr]string{}
	for i, r := range records {
		m, err := d.masterFromBackup(r, c)
		switch {
		case err == nil && i > 0 && m.Name <= masters[i-1].Name:
			err = fmt.Errorf("master %s is duplicated or out of order", m.Name)
		case err == nil:
			err = claimAddresses(owners, m)
		}
		if err != nil {
			return nil, refuse(InvalidArgument, "the backup cannot be restored: %v", err)
		}
		masters = append(masters, m)
	}
	return masters, accept()
}

// claimAddresses records m as the owner of its instances' addresses. It returns an error if another
// master already owns one of them.
func claimAddresses(owners map[Addr]string, m *Master) error {
	for _, in := range m.Instances {
		if other, taken := owners[in.Addr]; taken {
			return fmt.Errorf("address %s belongs to both master %s and master %s", in.Addr, other, m.Name)
		}
		owners[in.Addr] = m.Name
	}
	return nil
}

// masterFromBackup converts a record of a backup to a master that is paused and has no votes,
// conflicts or open failover. Log indexes in the record are replaced by the index of the current
// entry.
func (d *draft) masterFromBackup(r *raftlogv1.MasterRecord, c *raftlogv1.Restore) (*Master, error) {
	if err := checkMasterRecord(r); err != nil {
		return nil, err
	}
	m, err := masterOf(r)
	if err != nil {
		return nil, err
	}
	reason := "restored from a backup of " + formatTime(c.GetTakenAtMs())
	if m.Pause != nil {
		reason += "; it was paused then: " + m.Pause.Reason
	}
	if m.Hold != nil {
		reason += "; it was held then: " + m.Hold.Reason
	}
	m.Pause = &Pause{Actor: d.header.GetActor(), Reason: truncateText(reason), SinceMs: d.header.GetProposedAtMs()}
	m.Hold, m.Enforce, m.Restored, m.Fence, m.Await = nil, false, true, nil, nil
	m.Sync = nil       // The members of that time are missing every later write.
	m.RedisUsers = nil // The users of that time may have been revoked since.
	if m.Failover != nil {
		m.History = append(m.History, d.closeUnfinished(m.Failover))
		m.Failover = nil
	}
	for _, f := range m.History {
		if f.Epoch > c.GetEpoch() {
			return nil,
				fmt.Errorf("master %s has a failover with an epoch above the cluster's, %d", m.Name, c.GetEpoch())
		}
		f.Loss = d.lossAtEnd(f, f.Loss)
		f.BegunIndex, f.EndedIndex = d.index, d.index
		if f.Switched {
			f.SwitchedIndex = d.index
		}
	}
	if d.s.level >= inheritLimitsLevel {
		d.inheritLimits(m)
	}
	if c.GetLevel() < closedDefaultsLevel && d.s.level >= closedDefaultsLevel {
		m.markLegacy()
	}
	m.Generation, m.Epoch = d.index, leapEpoch(d.s.epoch, c.GetEpoch())
	m.Votes, m.Conflicts, m.ODown, m.ODownAtMs = nil, nil, 0, 0
	for i := range m.Instances {
		in := &m.Instances[i]
		in.Since, in.Unconfirmed, in.Waiver = d.index, in.Addr != m.Address, WaiverNone
	}
	return m, nil
}

// closeUnfinished returns a closed copy of a failover that was open when the backup was taken. No
// leader continues such a failover.
func (d *draft) closeUnfinished(open *Failover) *Failover {
	f := *open
	f.Outcome, f.EndReason = OutcomeAborted,
		d.textForLevel(frozen.RestoredMidway, "a backup taken during the failover was restored")
	if f.Switched {
		f.Outcome = OutcomeTimedOut
	}
	f.EndedIndex, f.EndedAtMs = d.index, d.header.GetProposedAtMs()
	return &f
}

// checkMasterRecord returns an error if a record from a backup does not describe a valid master.
func checkMasterRecord(r *raftlogv1.MasterRecord) error {
	if err := CheckName(r.GetName()); err != nil {
		return err
	}
	opts, err := DefaultOptions().With(r.GetOptions())
	switch {
	case err != nil:
		return fmt.Errorf("master %s: %w", r.GetName(), err)
	case opts.Quorum < 1:
		return fmt.Errorf("master %s: the quorum must be 1 or greater", r.GetName())
	case len(r.GetInstances()) > maxInstances:
		return fmt.Errorf("master %s: %d instances exceed the limit of %d per group", r.GetName(),
			len(r.GetInstances()), maxInstances)
	}
	member := false
	var last Addr
	for i, in := range r.GetInstances() {
		a, err := checkedAddrOf(in.GetFacts().GetAddress())
		switch {
		case err != nil:
			return fmt.Errorf("master %s: %w", r.GetName(), err)
		case i > 0 && last.Compare(a) >= 0:
			return fmt.Errorf("master %s: instance %s is duplicated or out of order", r.GetName(), a)
		case in.GetIp() != "" && (!a.IsHostname() || !IsIP(in.GetIp())):
			return fmt.Errorf("master %s: instance %s has an invalid resolved IP address %q", r.GetName(),
				a, in.GetIp())
		}
		if a == AddrOf(r.GetAddress()) {
			member = in.GetMaintenance() == nil && in.GetQuarantine() == nil
		}
		last = a
	}
	if !member {
		return fmt.Errorf("master %s: its address %s is not one of its active instances", r.GetName(),
			AddrOf(r.GetAddress()))
	}
	return nil
}

// addTombstones marks master names as removed. It skips invalid names and names that already have a
// tombstone.
func (d *draft) addTombstones(names []string) {
	for _, name := range names {
		if _, known := d.s.Tombstone(name); !known && CheckName(name) == nil {
			d.addTombstone(name)
		}
	}
}

// announceRestored handles a master that existed before a restore. If the backup has the master at
// another address, it emits a switch. If the backup does not have the master, it adds a tombstone
// and emits -monitor.
func (d *draft) announceRestored(old *Master, was Settings) {
	if m, still := d.edited[old.Name]; still {
		from, _ := old.Instance(old.Address)
		to, _ := m.Instance(m.Address)
		switch {
		case m.Address != old.Address:
			d.emitOn(m, EventSwitch, m.Address, Event{Epoch: m.Epoch, From: old.Address, To: m.Address})
		case was.announcedAddr(from) != d.s.Settings().announcedAddr(to):
			d.emitOn(m, EventSwitch, m.Address,
				Event{Epoch: m.Epoch, From: was.announcedAddr(from), To: d.s.Settings().announcedAddr(to)})
		}
		return
	}
	d.addTombstones([]string{old.Name})
	d.emitOn(old, EventUnmonitor, old.Address, Event{})
}
