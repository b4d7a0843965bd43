package raftfsm

import (
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// setSyncSet replaces the in-sync set. A new replica always enters as joining, and gives the set a
// new version. It becomes a member in a later command, which the leader proposes once no proxy uses
// an earlier version.
func (d *draft) setSyncSet(c *raftlogv1.SyncSet) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	if status := d.checkSyncSet(m, c); status.code != OK {
		return status
	}
	was, next := m.Sync, *m.Sync
	next.MasterRunID = truncateText(c.GetMasterRunId())
	next.Replicas = mapSlice(c.GetReplicas(), syncReplicaOf)
	slices.SortFunc(next.Replicas, func(a, b SyncReplica) int { return a.Addr.Compare(b.Addr) })
	if next.MasterRunID == was.MasterRunID && slices.Equal(next.Replicas, was.Replicas) {
		return accept()
	}
	if next.MasterRunID != was.MasterRunID || slices.ContainsFunc(next.Replicas, was.isNew) {
		next.Version = d.index
	}
	restarted := was.MasterRunID != "" && next.MasterRunID != was.MasterRunID
	if restarted && len(next.Members()) == 0 {
		next.ResetAtMs = d.header.GetProposedAtMs()
	}
	d.replaceSyncSet(d.edit(m.Name), &next)
	return accept()
}

// checkSyncSet refuses a command that was based on another version of the set, that makes a replica
// a member without joining, or that removes a member against [State.MayDropReplicas].
func (d *draft) checkSyncSet(m *Master, c *raftlogv1.SyncSet) applyStatus {
	if m.Sync == nil || m.Sync.Version != c.GetVersion() {
		return refuse(StaleRevision, "master %s has no in-sync set with version %d", m.Name, c.GetVersion())
	}
	addrs, status := m.checkRequiredReplicas(mapSlice(c.GetReplicas(), (*raftlogv1.SyncReplica).GetAddress))
	if status.code != OK {
		return status
	}
	if len(addrs) != len(c.GetReplicas()) {
		return refuse(InvalidArgument, "the in-sync set of master %s would list a replica twice", m.Name)
	}
	next := &SyncSet{Replicas: mapSlice(c.GetReplicas(), syncReplicaOf)}
	for _, r := range next.Members() {
		if m.Sync.isNew(r) {
			return refuse(BadCandidate, "%s has not joined the in-sync set of master %s", r.Addr, m.Name)
		}
	}
	if m.Sync.HasMemberOutside(next) && !d.s.MayDropReplicas(m) {
		return d.refuseDrop(m, "in-sync set")
	}
	return accept()
}

// isNew reports whether the set does not yet make proxies wait for the process that r describes.
func (s *SyncSet) isNew(r SyncReplica) bool {
	was, known := s.Replica(r.Addr)
	return !known || was.RunID != r.RunID || was.Listed != r.Listed
}

// reconcileSyncSet makes the in-sync set of an edited group consistent with the rest of its record,
// whichever command edited it. The set exists exactly in synchronous mode, and has no replica that
// has left the group or is in maintenance mode.
func (d *draft) reconcileSyncSet(m *Master) {
	gone := func(r SyncReplica) bool { return m.InstanceRef(r.Addr) == nil || m.InMaintenance(r.Addr) }
	switch {
	case !m.Options.Synchronous():
		m.Sync = nil
	case m.Sync == nil:
		m.Sync = &SyncSet{Version: d.index}
	case slices.ContainsFunc(m.Sync.Replicas, gone):
		next := *m.Sync
		next.Replicas = slices.DeleteFunc(slices.Clone(next.Replicas), gone)
		d.replaceSyncSet(m, &next)
	}
	if m.Sync != nil {
		m.Sync = m.Sync.withNoMemberSince(d.header.GetProposedAtMs())
	}
}

// withNoMemberSince returns the set with NoMemberSinceMs up to date, or s itself if it already is.
func (s *SyncSet) withNoMemberSince(nowMs int64) *SyncSet {
	next := *s
	switch {
	case len(s.Members()) > 0:
		next.NoMemberSinceMs = 0
	case s.NoMemberSinceMs == 0:
		next.NoMemberSinceMs = nowMs
	}
	if next.NoMemberSinceMs == s.NoMemberSinceMs {
		return s
	}
	return &next
}

// passSyncSetOn gives the in-sync set to the master that has just been installed. If that master
// was a member, or the old master handed over all its data, the other members stay: they have every
// acknowledged write, and the new master's first reply already waits for them. Otherwise their data
// may differ from the new master's, and they must join again. A failover records its own durability,
// so only an adoption sets ResetAtMs.
func (d *draft) passSyncSetOn(m *Master) {
	if m.Sync == nil {
		return
	}
	next := SyncSet{Version: d.index, MasterRunID: m.InstanceRef(m.Address).RunID, ResetAtMs: m.Sync.ResetAtMs}
	former, _ := m.Sync.Replica(m.Address)
	wasMember := m.Sync.HasMember(m.Address) && former.RunID == next.MasterRunID
	lossless := m.Failover != nil && m.Failover.To == m.Address && m.Failover.Durability == DurabilityGuaranteed
	if wasMember || lossless {
		next.Replicas = slices.DeleteFunc(m.Sync.Members(), func(r SyncReplica) bool { return r.Addr == m.Address })
	} else if m.Failover == nil && m.Sync.MasterRunID != "" {
		next.ResetAtMs = d.header.GetProposedAtMs()
	}
	d.replaceSyncSet(m, &next)
}

// replaceSyncSet stores a changed set, and emits an event if the change is visible to operators.
func (d *draft) replaceSyncSet(m *Master, next *SyncSet) {
	was := m.Sync
	m.Sync = next
	detail := next.describe()
	if next.ResetAtMs != was.ResetAtMs {
		detail += "; the master has restarted or was not a member, so acknowledged writes may be lost"
	}
	if detail != was.describe() {
		d.emitOn(m, EventSyncSet, m.Address, Event{Detail: detail})
	}
}

// describe returns the detail text of an event about the set.
func (s *SyncSet) describe() string {
	if len(s.Replicas) == 0 {
		return "no in-sync replica"
	}
	return "in-sync replicas: " + strings.Join(mapSlice(s.Replicas, func(r SyncReplica) string {
		if r.Joining {
			return r.Addr.String() + " (joining)"
		}
		return r.Addr.String()
	}), ", ")
}

// durabilityOf returns the durability of a failover that is switching now. The record of the
// promoted instance must be up to date. The acknowledged writes are safe if that instance is a
// member and has not restarted, or if the process that acknowledged them handed over all its data.
// Neither proves anything about an unsuitable replica.
func (m *Master) durabilityOf(f *Failover) Durability {
	if m.Sync == nil {
		return DurabilityUnspecified
	}
	if !m.RecordedUnsuitability(f.To).IsZero() {
		return DurabilityNotGuaranteed
	}
	member, _ := m.Sync.Replica(f.To)
	old, _ := m.Instance(f.From)
	promoted, _ := m.Instance(f.To)
	if f.InSync && member.RunID == promoted.RunID || f.HandedOver() && old.RunID == m.Sync.MasterRunID {
		return DurabilityGuaranteed
	}
	return DurabilityNotGuaranteed
}
