package raftfsm

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// snapshotFormat is raised when the layout of the records changes, not when a record gains a field.
const snapshotFormat = 1

const (
	// maxRecordBytes limits one record of a snapshot.
	maxRecordBytes = 64 << 20
	// snapshotBuffer is the size of the read buffer, in bytes.
	snapshotBuffer = 64 << 10
)

// ErrDamaged means that a snapshot is truncated or does not match its checksum.
var ErrDamaged = errors.New("snapshot is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteSnapshot writes a complete state: a header, the records in key order, and a trailer with the
// record count and a checksum.
func WriteSnapshot(w io.Writer, s *State) error { return writeSnapshot(w, s, nil) }

// writeSnapshot implements [WriteSnapshot]. If backup is not nil, it is stored in the header.
func writeSnapshot(w io.Writer, s *State, backup *raftlogv1.Backup) error {
	out := &recordWriter{w: bufio.NewWriterSize(w, 64<<10)}
	head := &raftlogv1.SnapshotHeader{
		Format: snapshotFormat, Index: s.index, Level: s.level, ClusterId: s.cluster.ID, ClusterName: s.cluster.Name,
		Epoch: s.epoch, Term: s.term, AtMs: s.atMs, Settings: s.settings.values(),
		Users:   mapSlice(s.users, User.record),
		Proxies: mapSlice(s.proxies, Proxy.Command), Delivered: deliveredRecord(s.delivered),
		EventsDropped:    &raftlogv1.EventRecord{Index: s.events.dropped.Index, Ordinal: s.events.dropped.Ordinal},
		FormerClusterIds: s.formerClusterIDs, Backup: backup,
		Zones: mapSlice(s.zoneMap, MappedZone.record), ZoneDrains: mapSlice(s.zoneDrains, pauseRecord),
		LegacyProxies: mapSlice(s.legacyProxies, Proxy.Command),
	}
	if s.cluster.PublicID != s.cluster.ID {
		head.Era = s.cluster.PublicID
	}
	for _, v := range s.servers {
		head.Servers = append(head.Servers, &raftlogv1.RaftServer{Id: v.ID, Address: v.Address, Voter: v.Voter})
	}
	out.writeMessage(head)
	for n := range s.Nodes() {
		out.writeRecord(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Node{Node: nodeRecord(n)}})
	}
	for m := range s.Masters() {
		out.writeRecord(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Master{Master: masterRecord(m)}})
	}
	it := s.tombstones.Root().Iterator()
	for name, index, ok := it.Next(); ok; name, index, ok = it.Next() {
		t := &raftlogv1.TombstoneRecord{Name: string(name), Index: index}
		out.writeRecord(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Tombstone{Tombstone: t}})
	}
	for h := range s.BackupHistories() {
		out.writeRecord(
			&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_BackupHistory{BackupHistory: h.record()}})
	}
	for rotations := range treeValues(s.rotations) {
		for _, r := range rotations {
			out.writeRecord(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Rotation{Rotation: r.record()}})
		}
	}
	for e := range s.events.since(Cursor{}) {
		if backup != nil { // A restore omits the events, and the name may belong to a removed master.
			e = e.withoutSecret()
		}
		out.writeRecord(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Event{Event: eventRecord(e)}})
	}
	trailer := &raftlogv1.SnapshotTrailer{Records: out.records, Crc32C: out.crc}
	out.writeMessage(&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Trailer{Trailer: trailer}})
	if out.err != nil {
		return fmt.Errorf("write snapshot: %w", out.err)
	}
	return out.w.Flush()
}

// recordWriter writes length-delimited messages and computes their checksum. After the first error
// it writes nothing more.
type recordWriter struct {
	w       *bufio.Writer
	records uint64
	crc     uint32
	err     error
	// scratch is reused for the encoding of each message.
	scratch []byte
}

// writeRecord writes a message that counts towards the record count in the trailer.
func (o *recordWriter) writeRecord(m proto.Message) {
	o.records++
	o.writeMessage(m)
}

// writeMessage writes a message and adds it to the checksum, without counting it as a record. An
// error is stored in o.err.
func (o *recordWriter) writeMessage(m proto.Message) {
	if o.err != nil {
		return
	}
	options := proto.MarshalOptions{Deterministic: true, UseCachedSize: true}
	size := proto.Size(m)
	if o.scratch, o.err = options.MarshalAppend(binary.AppendUvarint(o.scratch[:0], uint64(size)), m); o.err == nil {
		o.crc = crc32.Update(o.crc, castagnoli, o.scratch)
		_, o.err = o.w.Write(o.scratch)
	}
}

// crcReader computes the checksum of the bytes that are read through it.
type crcReader struct {
	r   *bufio.Reader
	crc uint32
}

func (c *crcReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.crc = crc32.Update(c.crc, castagnoli, p[:n])
	return n, err
}

func (c *crcReader) ReadByte() (byte, error) {
	b, err := c.r.ReadByte()
	if err == nil {
		c.crc = crc32.Update(c.crc, castagnoli, []byte{b})
	}
	return b, err
}

// ReadSnapshot reads a snapshot that [WriteSnapshot] wrote. It returns [ErrTooNew], or [ErrDamaged]
// if the snapshot is truncated, corrupt or cannot be read. It may read beyond the end of the
// snapshot.
func ReadSnapshot(r io.Reader) (*State, error) {
	s, _, err := readSnapshot(r)
	return s, err
}

// readSnapshot implements [ReadSnapshot]. It also returns the backup metadata from the header, or
// nil if the snapshot is not a backup.
func readSnapshot(r io.Reader) (*State, *raftlogv1.Backup, error) {
	in := &crcReader{r: bufio.NewReaderSize(r, snapshotBuffer)}
	opts := protodelim.UnmarshalOptions{MaxSize: maxRecordBytes}
	var head raftlogv1.SnapshotHeader
	if err := opts.UnmarshalFrom(in, &head); err != nil {
		//nolint:errorlint // the cause is text; the kind is ErrDamaged
		return nil, nil, fmt.Errorf("%w: header: %v", ErrDamaged, err)
	}
	if head.GetFormat() != snapshotFormat || head.GetLevel() > Level {
		return nil, nil,
			fmt.Errorf("%w: snapshot format %d level %d; this build supports format %d level %d: upgrade this node",
				ErrTooNew, head.GetFormat(), head.GetLevel(), snapshotFormat, Level)
	}
	var err error
	s := New()
	s.index, s.level, s.epoch = head.GetIndex(), head.GetLevel(), head.GetEpoch()
	s.term, s.atMs = head.GetTerm(), head.GetAtMs()
	s.cluster = Cluster{
		ID: head.GetClusterId(), Name: head.GetClusterName(), PublicID: cmp.Or(head.GetEra(), head.GetClusterId()),
	}
	s.formerClusterIDs, s.users, s.proxies = head.GetFormerClusterIds(), mapSlice(head.GetUsers(), userOf),
		mapSlice(head.GetProxies(), proxyOf)
	s.legacyProxies = mapSlice(head.GetLegacyProxies(), proxyOf)
	s.zoneMap, s.zoneDrains = mapSlice(head.GetZones(), mappedZoneOf), mapSlice(head.GetZoneDrains(), pauseOf)
	s.delivered = Cursor{Index: head.GetDelivered().GetIndex(), Ordinal: head.GetDelivered().GetOrdinal()}
	if s.settings, err = s.settings.with(head.GetSettings(), false); err != nil {
		return nil, nil, fmt.Errorf("%w: header: %v", ErrDamaged, err) //nolint:errorlint // as above
	}
	s.events.dropped = Cursor{Index: head.GetEventsDropped().GetIndex(), Ordinal: head.GetEventsDropped().GetOrdinal()}
	for _, v := range head.GetServers() {
		s.servers = append(s.servers, Server{ID: v.GetId(), Address: v.GetAddress(), Voter: v.GetVoter()})
	}
	l := s.newLoader()
	for records := uint64(0); ; records++ {
		sum := in.crc
		var rec raftlogv1.SnapshotRecord
		if err := opts.UnmarshalFrom(in, &rec); err != nil {
			return nil, nil, fmt.Errorf("%w: record %d: %v", ErrDamaged, records, err) //nolint:errorlint // as above
		}
		if t := rec.GetTrailer(); t != nil {
			if t.GetRecords() != records || t.GetCrc32C() != sum {
				return nil, nil, fmt.Errorf("%w: %d records, checksum %08x; its trailer has %d, %08x",
					ErrDamaged, records, sum, t.GetRecords(), t.GetCrc32C())
			}
			l.finish()
			return s, head.GetBackup(), nil
		}
		if err := l.load(&rec); err != nil {
			return nil, nil, err
		}
	}
}

// snapshotLoader builds a state from the records of a snapshot. It fills the large indexes in one
// transaction each, because copying a tree path for every record would take longer than all other
// work.
type snapshotLoader struct {
	*State
	masters           *iradix.Txn[*Master]
	owners, processes *iradix.Txn[string]
	changes           []change
	events            []Event
}

// newLoader returns a loader that modifies s in place, so s must not be published yet.
func (s *State) newLoader() *snapshotLoader {
	return &snapshotLoader{
		State: s, masters: s.masters.Txn(), owners: s.owners.Txn(), processes: s.processes.Txn(),
	}
}

// finish completes the state by storing the masters, indexes, changes and events that load has
// collected.
func (l *snapshotLoader) finish() {
	s := l.State
	s.masters, s.owners, s.processes = l.masters.Commit(), l.owners.Commit(), l.processes.Commit()
	s.changes, s.events = sortedChanges(l.changes), s.events.with(l.events)
}

// load adds one snapshot record to the state, which is incomplete until finish is called. It does
// not check for duplicates or the order of records. It fails only for an unknown kind of record, or
// a master with invalid options.
func (l *snapshotLoader) load(rec *raftlogv1.SnapshotRecord) error {
	s := l.State
	switch rec := rec.GetRecord().(type) {
	case *raftlogv1.SnapshotRecord_Node:
		n := nodeOf(rec.Node)
		s.nodes = insert(s.nodes, n.RaftID, n)
	case *raftlogv1.SnapshotRecord_Master:
		m, err := masterOf(rec.Master)
		if err != nil {
			return err
		}
		l.masters.Insert([]byte(m.Name), m)
		if len(m.Votes) > 0 {
			s.withVotes = insert(s.withVotes, m.Name, m)
		}
		s.indexFailback(m.Name, m.Failover)
		addToIndexes(l.owners, l.processes, m)
		s.archive = s.archive.withMaster(m, s.level)
		l.changes = append(l.changes, change{m.Name, m.Revision})
	case *raftlogv1.SnapshotRecord_Tombstone:
		name, index := rec.Tombstone.GetName(), rec.Tombstone.GetIndex()
		s.tombstones = insert(s.tombstones, name, index)
		l.changes = append(l.changes, change{name, index})
	case *raftlogv1.SnapshotRecord_BackupHistory:
		h := backupHistoryOf(rec.BackupHistory)
		s.backups = insert(s.backups, h.Master, h)
	case *raftlogv1.SnapshotRecord_Rotation:
		r := rotationOf(rec.Rotation)
		s.rotations = insert(s.rotations, r.Master, append(s.Rotations(r.Master), r))
	case *raftlogv1.SnapshotRecord_Event:
		l.events = append(l.events, eventOf(rec.Event))
	default:
		return fmt.Errorf("%w: it contains a record that this build (level %d) does not support", ErrTooNew, Level)
	}
	return nil
}

// mapSlice returns the results of calling f on each element, or nil for an empty list.
func mapSlice[T, R any](list []T, f func(T) R) []R {
	if len(list) == 0 {
		return nil
	}
	out := make([]R, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// nodeRecord returns a sentineld node's registration and drain as a snapshot stores them. Its Raft
// membership and its votes are stored separately.
func nodeRecord(n *Node) *raftlogv1.NodeRecord {
	return &raftlogv1.NodeRecord{
		Registration: &raftlogv1.RegisterNode{
			RaftId: n.RaftID, NodeId: n.NodeID, Raft: n.Raft.Proto(), Grpc: n.GRPC.Proto(), Resp: n.RESP.Proto(),
			Http: n.HTTP.Proto(), Version: n.Version, MaxLevel: n.MaxLevel, Zone: n.Zone,
		},
		ReportBase: n.ReportBase, Revision: n.Revision, Drain: pauseRecord(n.Drain),
	}
}

// nodeOf decodes a sentineld node's registration and drain from a snapshot, without validating
// them. It is the inverse of nodeRecord.
func nodeOf(r *raftlogv1.NodeRecord) *Node {
	g := r.GetRegistration()
	return &Node{
		RaftID: g.GetRaftId(), NodeID: g.GetNodeId(), Raft: AddrOf(g.GetRaft()), GRPC: AddrOf(g.GetGrpc()),
		RESP: AddrOf(g.GetResp()),
		HTTP: AddrOf(g.GetHttp()), Version: g.GetVersion(), MaxLevel: g.GetMaxLevel(), Zone: g.GetZone(),
		ReportBase: r.GetReportBase(), Revision: r.GetRevision(), Drain: pauseOf(r.GetDrain()),
	}
}

// masterRecord returns m as a snapshot stores it, with passwords in plain text.
func masterRecord(m *Master) *raftlogv1.MasterRecord {
	r := &raftlogv1.MasterRecord{
		Name: m.Name, Options: m.Options.Values(), Generation: m.Generation, Revision: m.Revision,
		Address: m.Address.Proto(),
		Epoch:   m.Epoch, Votes: mapSlice(m.Votes, Vote.record), OdownIndex: m.ODown, OdownAtMs: m.ODownAtMs,
		Pause: pauseRecord(m.Pause), Hold: pauseRecord(m.Hold), Enforce: m.Enforce,
		AutomaticAtMs: m.AutomaticAtMs, AutomaticBeforeMs: m.AutomaticBeforeMs, Restored: m.Restored,
		Fence:     fenceRecord(m.Fence),
		OwnLimits: mapSlice(m.OwnLimits, InstanceLimits.record), Await: awaitRecord(m.Await), Unverified: m.Unverified,
		History: mapSlice(m.History, failoverRecord), Conflicts: mapSlice(m.Conflicts, Conflict.record),
		Lineage: mapSlice(m.Lineage, Branch.Proto), Guessed: m.Guessed, SyncSet: m.Sync.record(),
		SavedReplId: m.SavedWrites.ReplID, SavedOffset: m.SavedWrites.Offset,
		FailbackSuspensions: mapSlice(m.FailbackSuspensions, pauseRecord), RedisUsers: m.RedisUsers.record(),
		RestoreLoadedReplId: m.LastRestore.LoadedReplID, RestorePromotedReplId: m.LastRestore.PromotedReplID,
		RestoreReplacedReplId: m.LastRestore.ReplacedReplID, RevertedPromotion: m.RevertedPromotion.record(),
		Legacy: m.legacy, LegacyRenames: m.legacyRenames,
	}
	for _, in := range m.Instances {
		r.Instances = append(r.Instances, &raftlogv1.InstanceRecord{
			Facts: in.facts(), Unconfirmed: in.Unconfirmed, Since: in.Since, Ip: in.IP,
			Maintenance: pauseRecord(in.Maintenance), Member: in.Member, TakenAtMs: in.takenAtProto(),
			RoleBefore: in.RoleBefore, Zone: in.Zone, ZoneSource: in.ZoneSource,
			Replaced: in.Replaced, Quarantine: in.Quarantine.Proto(), Waiver: in.Waiver, Detached: in.Detached,
			SafeStartRunId:   in.SafeStartRunID,
			SafeRestartSetup: in.SafeRestartSetup, Disconnected: in.Disconnected,
			RewrittenRunId:  in.RewrittenRunID,
			PredatesRestore: in.PredatesRestore,
			Compatibility:   in.Compatibility.Proto(),
		})
	}
	if m.Failover != nil {
		r.Failover = failoverRecord(m.Failover)
	}
	return r
}

// masterOf is the inverse of masterRecord. It validates only the options, and returns [ErrDamaged]
// if they are invalid. See checkMasterRecord for a full validation.
func masterOf(r *raftlogv1.MasterRecord) (*Master, error) {
	opts, err := DefaultOptions().With(r.GetOptions())
	if err != nil {
		//nolint:errorlint // the cause is text
		return nil, fmt.Errorf("%w: master %s: %v", ErrDamaged, r.GetName(), err)
	}
	m := &Master{
		Name: r.GetName(), Options: opts, Generation: r.GetGeneration(), Revision: r.GetRevision(),
		Address: AddrOf(r.GetAddress()),
		Epoch:   r.GetEpoch(), Votes: mapSlice(r.GetVotes(), voteOf), ODown: r.GetOdownIndex(),
		ODownAtMs: r.GetOdownAtMs(),
		Pause:     pauseOf(r.GetPause()), Hold: pauseOf(r.GetHold()), Enforce: r.GetEnforce(),
		AutomaticAtMs: r.GetAutomaticAtMs(), AutomaticBeforeMs: r.GetAutomaticBeforeMs(), Restored: r.GetRestored(),
		Fence:     fenceOf(r.GetFence()),
		OwnLimits: mapSlice(r.GetOwnLimits(), limitsOf), Await: awaitOf(r.GetAwait()), Unverified: r.GetUnverified(),
		History: mapSlice(r.GetHistory(), failoverOf), Conflicts: mapSlice(r.GetConflicts(), conflictOf),
		Lineage: mapSlice(r.GetLineage(), branchOf), Guessed: r.GetGuessed(), Sync: syncSetOf(r.GetSyncSet()),
		SavedWrites:         Position{ReplID: r.GetSavedReplId(), Offset: r.GetSavedOffset()},
		FailbackSuspensions: mapSlice(r.GetFailbackSuspensions(), pauseOf),
		RedisUsers:          redisUsersFromRecord(r.GetRedisUsers()),
		RevertedPromotion:   revertedPromotionOf(r.GetRevertedPromotion()),
		legacy:              r.GetLegacy(), legacyRenames: r.GetLegacyRenames(),
		LastRestore: DataRestore{
			LoadedReplID: r.GetRestoreLoadedReplId(), PromotedReplID: r.GetRestorePromotedReplId(),
			ReplacedReplID: r.GetRestoreReplacedReplId(),
		},
	}
	m.Instances = make([]Instance, 0, len(r.GetInstances()))
	for _, in := range r.GetInstances() {
		i := withFacts(Instance{Addr: AddrOf(in.GetFacts().GetAddress())}, in.GetFacts())
		i.SyncedReplID, i.KeptReplID = in.GetFacts().GetSyncedReplId(), in.GetFacts().GetKeptReplId()
		i.Member, i.RoleBefore, i.Replaced = in.GetMember(), in.GetRoleBefore(), in.GetReplaced()
		copy(i.TakenAtMs[:], in.GetTakenAtMs())
		i.Unconfirmed, i.Since, i.IP = in.GetUnconfirmed(), in.GetSince(), in.GetIp()
		i.Maintenance = pauseOf(in.GetMaintenance())
		i.Quarantine, i.Waiver, i.Detached = quarantineOf(in.GetQuarantine()), in.GetWaiver(), in.GetDetached()
		i.Zone, i.ZoneSource = in.GetZone(), in.GetZoneSource()
		i.SafeStartRunID = in.GetSafeStartRunId()
		i.SafeRestartSetup, i.Disconnected = in.GetSafeRestartSetup(), in.GetDisconnected()
		i.RewrittenRunID = in.GetRewrittenRunId()
		i.PredatesRestore = in.GetPredatesRestore()
		i.Compatibility = compatibilityOf(in.GetCompatibility())
		i.internReplIDs(m.Instances)
		m.Instances = append(m.Instances, i)
	}
	if r.GetFailover() != nil {
		m.Failover = failoverOf(r.GetFailover())
	}
	return m, nil
}

func (c Conflict) record() *raftlogv1.ConflictRecord {
	return &raftlogv1.ConflictRecord{Address: c.Addr.Proto(), Other: c.Other, Of: c.Of.Proto()}
}

func conflictOf(r *raftlogv1.ConflictRecord) Conflict {
	return Conflict{Addr: AddrOf(r.GetAddress()), Other: r.GetOther(), Of: AddrOf(r.GetOf())}
}

// deliveredRecord returns the webhook cursor as a snapshot stores it, or nil if it is zero.
func deliveredRecord(c Cursor) *raftlogv1.Delivered {
	if c == (Cursor{}) {
		return nil
	}
	return &raftlogv1.Delivered{Index: c.Index, Ordinal: c.Ordinal}
}

// facts returns the instance's address, run ID, role and replication history as a snapshot stores
// them. masterRecord adds the other fields, such as maintenance and quarantine.
func (in Instance) facts() *raftlogv1.InstanceFacts {
	facts := &raftlogv1.InstanceFacts{
		Address: in.Addr.Proto(), RunId: in.RunID, Role: in.Role, ReplId: in.ReplID, ReplId2: in.ReplID2,
		SecondOffset: in.SecondOffset, SyncedReplId: in.SyncedReplID, KeptReplId: in.KeptReplID,
	}
	if in.ZeroPriority {
		facts.ZeroPriority = new(true)
	}
	if in.ReportedZone != "" {
		facts.ReportedZone = new(in.ReportedZone)
	}
	return facts
}

// takenAtProto returns [Instance.TakenAtMs], the last two times at which the instance was repointed
// from a master outside its group, as a snapshot stores it. The result is nil if both times are
// zero.
func (in Instance) takenAtProto() []int64 {
	if in.TakenAtMs == [2]int64{} {
		return nil
	}
	return in.TakenAtMs[:]
}

// record returns v as a snapshot stores it, both for current votes and for those of a failover.
func (v Vote) record() *raftlogv1.VoteRecord {
	return &raftlogv1.VoteRecord{
		Node: v.Node, Instance: v.Instance.Proto(), Cause: v.Cause, SinceMs: v.SinceMs, Index: v.Index,
		ReportedAtMs: v.ReportedAtMs,
	}
}

// voteOf decodes a node's vote about a Redis instance from a snapshot or backup. It is the inverse
// of [Vote.record].
func voteOf(r *raftlogv1.VoteRecord) Vote {
	return Vote{
		Node: r.GetNode(), Instance: AddrOf(r.GetInstance()), Cause: r.GetCause(), SinceMs: r.GetSinceMs(),
		Index: r.GetIndex(), ReportedAtMs: r.GetReportedAtMs(),
	}
}

// pauseRecord returns a pause, hold, maintenance or drain as a snapshot stores it, or nil if p is
// nil.
func pauseRecord(p *Pause) *raftlogv1.PauseRecord {
	if p == nil {
		return nil
	}
	return &raftlogv1.PauseRecord{
		Actor: p.Actor, Reason: p.Reason, SinceMs: p.SinceMs, UntilMs: p.UntilMs, EmptyMaster: p.EmptyMaster,
		Zone: p.Zone, RestoreInstance: p.RestoreInstance.Proto(), RestoreMasterRunId: p.RestoreMasterRunID,
	}
}

// pauseOf decodes a pause, hold, maintenance or drain from a snapshot or backup. It returns nil if
// r is nil.
func pauseOf(r *raftlogv1.PauseRecord) *Pause {
	if r == nil {
		return nil
	}
	return &Pause{
		Actor: r.GetActor(), Reason: r.GetReason(), SinceMs: r.GetSinceMs(), UntilMs: r.GetUntilMs(),
		EmptyMaster: r.GetEmptyMaster(), Zone: r.GetZone(), RestoreInstance: AddrOf(r.GetRestoreInstance()),
		RestoreMasterRunID: r.GetRestoreMasterRunId(),
	}
}

// failoverRecord returns an open or finished failover as a snapshot stores it. Unlike pauseRecord,
// it does not accept nil.
func failoverRecord(f *Failover) *raftlogv1.FailoverRecord {
	return &raftlogv1.FailoverRecord{
		OperationId: f.OperationID, Epoch: f.Epoch, Kind: f.Kind, From: f.From.Proto(), To: f.To.Proto(),
		Switched: f.Switched,
		Reason:   f.Reason, Votes: mapSlice(f.Votes, Vote.record), Outcome: f.Outcome, EndReason: f.EndReason,
		Loss:       &raftlogv1.Loss{Kind: f.Loss.Kind, Bytes: f.Loss.Bytes},
		BegunIndex: f.BegunIndex, BegunAtMs: f.BegunAtMs, SwitchedIndex: f.SwitchedIndex, SwitchedAtMs: f.SwitchedAtMs,
		EndedIndex: f.EndedIndex, EndedAtMs: f.EndedAtMs, Replaces: f.Replaces, OldOffset: f.OldOffset,
		OldOffsetAgeMs: f.OldOffsetAgeMs, OldReplId: f.OldReplID, OdownAtMs: f.ODownAtMs, Leader: f.Leader,
		PromotedOffset: f.PromotedOffset, MaxWaitMs: f.MaxWaitMs, Actor: f.Actor, LostRunId: f.LostRunID, Kept: f.Kept,
		Drill: f.Drill, InSync: f.InSync, Durability: f.Durability, Failback: f.Failback,
		LastInSyncAtMs: f.LastInSyncAtMs,
		DroppedMs:      f.Dropped.Proto(), NoData: f.NoData, FirstReason: f.FirstReason, KeptFiles: f.KeptFiles.Proto(),
		Candidates: mapSlice(f.Candidates, Candidate.Proto), Steps: mapSlice(f.Steps, Step.Proto),
	}
}

// failoverOf decodes an open or finished failover from a snapshot or backup, without validating it.
// A nil record yields an empty Failover, not nil.
func failoverOf(r *raftlogv1.FailoverRecord) *Failover {
	return &Failover{
		OperationID: r.GetOperationId(), Epoch: r.GetEpoch(), Kind: r.GetKind(), From: AddrOf(r.GetFrom()),
		To:       AddrOf(r.GetTo()),
		Switched: r.GetSwitched(), Reason: r.GetReason(), Votes: mapSlice(r.GetVotes(), voteOf),
		Candidates: mapSlice(r.GetCandidates(), candidateOf),
		Steps:      mapSlice(r.GetSteps(), stepOf), Outcome: r.GetOutcome(), EndReason: r.GetEndReason(),
		Loss:   Loss{Kind: r.GetLoss().GetKind(), Bytes: r.GetLoss().GetBytes()},
		Leader: r.GetLeader(), Replaces: r.GetReplaces(), OldOffset: r.GetOldOffset(),
		OldOffsetAgeMs: r.GetOldOffsetAgeMs(),
		OldReplID:      r.GetOldReplId(), PromotedOffset: r.GetPromotedOffset(), ODownAtMs: r.GetOdownAtMs(),
		BegunIndex: r.GetBegunIndex(),
		BegunAtMs:  r.GetBegunAtMs(), SwitchedIndex: r.GetSwitchedIndex(), SwitchedAtMs: r.GetSwitchedAtMs(),
		EndedIndex: r.GetEndedIndex(), EndedAtMs: r.GetEndedAtMs(), MaxWaitMs: r.GetMaxWaitMs(), Actor: r.GetActor(),
		LostRunID: r.GetLostRunId(),
		Kept:      r.GetKept(), Drill: r.GetDrill(), Dropped: droppedOf(r.DroppedMs),
		NoData: r.GetNoData(), FirstReason: r.GetFirstReason(), KeptFiles: keptFilesOf(r.GetKeptFiles()),
		InSync: r.GetInSync(), Durability: r.GetDurability(), Failback: r.GetFailback(),
		LastInSyncAtMs: r.GetLastInSyncAtMs(),
	}
}

// Proto returns c as the log stores it.
func (c Candidate) Proto() *raftlogv1.Candidate {
	return &raftlogv1.Candidate{
		Address: c.Addr.Proto(), Chosen: c.Chosen, Rejection: c.Rejection, Detail: c.Detail, Offset: c.Offset,
		Priority: int32(c.Priority), RunId: c.RunID, AgeMs: c.AgeMs,
		BehindBytes: measurementProto(c.BehindBytes), BehindMs: measurementProto(c.BehindMs),
	}
}

// Proto returns s as the log stores it.
func (s Step) Proto() *raftlogv1.Step {
	return &raftlogv1.Step{Name: s.Name, Instance: s.Instance.Proto(), AtMs: s.AtMs, TookMs: s.TookMs, Detail: s.Detail}
}

// eventRecord returns e as a snapshot stores it, including its cursor. eventOf is the inverse.
func eventRecord(e Event) *raftlogv1.EventRecord {
	return &raftlogv1.EventRecord{
		Index: e.Index, Ordinal: e.Ordinal, Kind: e.Kind, AtMs: e.AtMs, Master: e.Master, Role: e.Role,
		Instance:      e.Instance.Proto(),
		MasterAddress: e.MasterAddr.Proto(), Node: e.Node, Detail: e.Detail, Epoch: e.Epoch, From: e.From.Proto(),
		To:    e.To.Proto(),
		Cause: e.Cause, Actor: e.Actor, By: e.By, AtOffsetMs: e.OffsetMs, ReportedRole: e.ReportedRole,
		InstanceIp: e.InstanceIP, MasterIp: e.MasterIP, FromIp: e.FromIP, ToIp: e.ToIP,
	}
}

// eventOf decodes an event from a snapshot. It is the inverse of eventRecord.
func eventOf(r *raftlogv1.EventRecord) Event {
	return Event{
		Index: r.GetIndex(), Ordinal: r.GetOrdinal(), Kind: r.GetKind(), AtMs: r.GetAtMs(),
		Master: r.GetMaster(),
		Role:   r.GetRole(), Instance: AddrOf(r.GetInstance()), MasterAddr: AddrOf(r.GetMasterAddress()),
		Node:   r.GetNode(),
		Detail: r.GetDetail(), Epoch: r.GetEpoch(), From: AddrOf(r.GetFrom()), To: AddrOf(r.GetTo()),
		Cause: r.GetCause(),
		Actor: r.GetActor(), By: r.GetBy(), OffsetMs: r.GetAtOffsetMs(), ReportedRole: r.GetReportedRole(),
		InstanceIP: r.GetInstanceIp(), MasterIP: r.GetMasterIp(), FromIP: r.GetFromIp(), ToIP: r.GetToIp(),
	}
}
