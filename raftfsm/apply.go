package raftfsm

import (
	"fmt"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Apply returns the state that results from applying the command at the given log index, and does
// not modify old. It never fails: a refused command changes only the index and the time, and
// Result.Code gives the reason. Apply panics on a command that this build does not support, but
// [Decode] rejects such commands first.
func Apply(old *State, index uint64, c *raftlogv1.Command) (*State, Result) {
	b := NewBatch(old)
	res := b.Apply(index, c)
	return b.State(), res
}

// ApplyServers returns the state after a change of the Raft configuration at the given log index.
// See [Batch.ApplyServersAt].
func ApplyServers(old *State, index uint64, servers []Server) *State {
	b := NewBatch(old)
	b.ApplyServersAt(index, 0, servers)
	return b.State()
}

// dropNonMembers removes the registered nodes that are not among members, and emits an event for
// each.
func (d *draft) dropNonMembers(members []Server) {
	for n := range d.s.Nodes() {
		if !slices.ContainsFunc(members, func(v Server) bool { return v.ID == n.RaftID }) {
			d.s.nodes, _, _ = d.s.nodes.Delete([]byte(n.RaftID))
			d.emit(Event{Kind: EventNodeGone, Node: n.RaftID, Detail: n.NodeID})
		}
	}
	d.reassignZones()
}

// applyStatus is what a command handler returns: OK or the reason for a refusal. It becomes part of
// the [Result].
type applyStatus struct {
	code   Code
	detail string
	epoch  uint64
}

// accept returns the status of a command that succeeded, whether or not it changed anything.
func accept() applyStatus { return applyStatus{} }

// refuse returns the status of a refused command. The caller of the handler discards the draft.
func refuse(code Code, format string, args ...any) applyStatus {
	return applyStatus{code: code, detail: fmt.Sprintf(format, args...)}
}

// draft is the next state while a single log entry is being applied.
type draft struct {
	s      *State
	index  uint64
	header *raftlogv1.Header
	// edited holds the modifiable copies of masters, by name. editOrder lists the names in the
	// order of their first edit, so that map iteration order cannot affect the state.
	edited    map[string]*Master
	editOrder []string
	// reannounced holds the names of masters that clients must receive again, usually because their
	// announced addresses have changed. They get a new revision even if their records are unchanged.
	reannounced map[string]bool
	pending     pendingOutput
	changed     bool
}

// newDraft returns a draft for the entry at index. It starts from a shallow copy of old, with the
// index and the proposal time already updated.
func newDraft(old *State, index uint64, head *raftlogv1.Header) *draft {
	next := *old
	next.index, next.atMs = index, head.GetProposedAtMs()
	return &draft{s: &next, index: index, header: head, edited: map[string]*Master{}, reannounced: map[string]bool{}}
}

// apply checks the command's term, feature level and precondition, and then calls its handler. The
// caller must commit the draft, or discard it after a refusal. apply panics on an unknown command.
func (d *draft) apply(c *raftlogv1.Command) applyStatus {
	if term := d.header.GetTerm(); term != 0 && term < d.s.term {
		return refuse(StaleTerm, "the command is from term %d, but term %d has started since", term, d.s.term)
	}
	// LevelOf is not checked here, because it describes today's proposals, and stored entries may be older.
	if err := d.s.RequireLevel(d.header.GetLevel()); err != nil {
		return refuse(LevelTooHigh, "%v", err)
	}
	if status := d.checkPrecondition(c); status.code != OK {
		return status
	}
	switch op := c.GetOp().(type) {
	case *raftlogv1.Command_Mark:
		d.s.term = max(d.s.term, op.Mark.GetTerm())
		return accept()
	case *raftlogv1.Command_FoundCluster:
		return d.foundCluster(op.FoundCluster)
	case *raftlogv1.Command_RegisterNode:
		return d.registerNode(op.RegisterNode)
	case *raftlogv1.Command_SetFeatureLevel:
		return d.setFeatureLevel(op.SetFeatureLevel)
	case *raftlogv1.Command_DrainNode:
		return d.drainNode(op.DrainNode)
	case *raftlogv1.Command_Restore:
		return d.restore(op.Restore)
	case *raftlogv1.Command_Monitor:
		return d.monitor(op.Monitor)
	case *raftlogv1.Command_Remove:
		return d.remove(op.Remove)
	case *raftlogv1.Command_Set:
		return d.setOptions(op.Set)
	case *raftlogv1.Command_Reset_:
		return d.reset(op.Reset_)
	case *raftlogv1.Command_Forget:
		return d.forget(op.Forget)
	case *raftlogv1.Command_Pause:
		return d.pause(op.Pause)
	case *raftlogv1.Command_Resume:
		return d.resume(op.Resume)
	case *raftlogv1.Command_Hold:
		return d.hold(op.Hold)
	case *raftlogv1.Command_Settle:
		return d.confirmTopology(op.Settle)
	case *raftlogv1.Command_Maintain:
		return d.setMaintenance(op.Maintain)
	case *raftlogv1.Command_Configure:
		return d.configure(op.Configure)
	case *raftlogv1.Command_SetUser:
		return d.setUser(op.SetUser)
	case *raftlogv1.Command_SetProxy:
		return d.setProxy(op.SetProxy)
	case *raftlogv1.Command_SetZone:
		return d.setZone(op.SetZone)
	case *raftlogv1.Command_DrainZone:
		return d.drainZone(op.DrainZone)
	case *raftlogv1.Command_SuspendFailback:
		return d.suspendFailback(op.SuspendFailback)
	case *raftlogv1.Command_Report:
		return d.applyReport(op.Report)
	case *raftlogv1.Command_ExpireReports:
		return d.expireReports(op.ExpireReports)
	case *raftlogv1.Command_StateFacts:
		return d.applyFacts(op.StateFacts)
	case *raftlogv1.Command_ResolveHosts:
		return d.resolveHosts(op.ResolveHosts)
	case *raftlogv1.Command_BeginFailover:
		return d.beginFailover(op.BeginFailover)
	case *raftlogv1.Command_SwitchMaster:
		return d.switchMaster(op.SwitchMaster)
	case *raftlogv1.Command_RecordStep:
		return d.recordStep(op.RecordStep)
	case *raftlogv1.Command_EndFailover:
		return d.endFailover(op.EndFailover)
	case *raftlogv1.Command_Adopt:
		return d.adopt(op.Adopt)
	case *raftlogv1.Command_Correct:
		return d.recordCorrection(op.Correct)
	case *raftlogv1.Command_Fence:
		return d.setFence(op.Fence)
	case *raftlogv1.Command_SyncSet:
		return d.setSyncSet(op.SyncSet)
	case *raftlogv1.Command_Await:
		return d.setAwait(op.Await)
	case *raftlogv1.Command_RecordSafeRestart:
		return d.recordSafeRestart(op.RecordSafeRestart)
	case *raftlogv1.Command_RecordBackup:
		return d.recordBackup(op.RecordBackup)
	case *raftlogv1.Command_DismissBackup:
		return d.dismissBackup(op.DismissBackup)
	case *raftlogv1.Command_RecordRotation:
		return d.recordRotation(op.RecordRotation)
	case *raftlogv1.Command_MarkDrill:
		return d.markDrill(op.MarkDrill)
	case *raftlogv1.Command_Quarantine:
		return d.beginQuarantine(op.Quarantine)
	case *raftlogv1.Command_EndQuarantine:
		return d.endQuarantine(op.EndQuarantine)
	case *raftlogv1.Command_SetCompatibility:
		return d.setCompatibility(op.SetCompatibility)
	case *raftlogv1.Command_Detach:
		return d.setDetached(op.Detach)
	case *raftlogv1.Command_SetRedisUsers:
		return d.setRedisUsers(op.SetRedisUsers)
	case *raftlogv1.Command_RevertedRedisUsers:
		return d.recordRevertedUsers(op.RevertedRedisUsers)
	case *raftlogv1.Command_Guess:
		return d.recordGuess(op.Guess)
	case *raftlogv1.Command_Delivered:
		return d.advanceWebhookCursor(op.Delivered)
	}
	panic(fmt.Sprintf("raftfsm: entry %d contains a command that this build (level %d) does not support",
		d.index, Level))
}

// edit returns the draft's modifiable copy of the named master, or nil if there is no such master.
// The copy is shallow, so clone a slice before changing it. A handler must not refuse its command
// after it has changed the copy.
func (d *draft) edit(name string) *Master {
	if m, ok := d.edited[name]; ok {
		return m
	}
	m, ok := d.s.Master(name)
	if !ok {
		return nil
	}
	c := *m
	d.markEdited(&c)
	return &c
}

// markEdited registers m as the draft's modifiable copy, which commit will store.
func (d *draft) markEdited(m *Master) {
	d.edited[m.Name] = m
	d.editOrder = append(d.editOrder, m.Name)
}

// requireMaster returns the named master, or nil and a NotFound refusal.
func (d *draft) requireMaster(name string) (*Master, applyStatus) {
	if m, ok := d.s.Master(name); ok {
		return m, accept()
	}
	return nil, refuse(NotFound, "no master named %q", name)
}

// requireMasterAt is like requireMaster, but also refuses the command if the master is no longer at
// the generation that the proposer saw.
func (d *draft) requireMasterAt(name string, generation uint64) (*Master, applyStatus) {
	m, status := d.requireMaster(name)
	if m != nil && m.Generation != generation {
		return nil, refuse(StaleGeneration, "master %s is at generation %d", m.Name, m.Generation)
	}
	return m, status
}

// emit queues an event in the draft, and fills in its cursor, time, proposing node and user from
// the log entry. The event is discarded if the command is refused.
func (d *draft) emit(e Event) {
	e.Cursor = Cursor{Index: d.index, Ordinal: uint32(len(d.pending.events))}
	e.AtMs = d.header.GetProposedAtMs()
	e.Actor = d.header.GetProposer()
	if d.s.level >= eventUserLevel {
		e.By = truncateText(d.header.GetActor())
	}
	d.pending.events = append(d.pending.events, e)
}

// emitOn emits an event about an instance of m. It fills in the kind and the fields that identify
// the instance and its group.
func (d *draft) emitOn(m *Master, kind string, instance Addr, e Event) {
	e.Kind, e.Master, e.Instance, e.MasterAddr = kind, m.Name, instance, m.Address
	e.Role = RoleReplica
	if instance == m.Address {
		e.Role = RoleMaster
	}
	d.fillAnnouncedIPs(m, &e)
	d.emit(e)
}

// commit stores the edited masters in the draft's state and updates the indexes. Each master that
// really changed gets the entry's index as its revision, and its instances' Member, Replaced and
// Waiver fields are brought up to date.
func (d *draft) commit() {
	entered := make([]*Master, 0, len(d.editOrder))
	for _, name := range d.editOrder {
		m := d.edited[name]
		before, existed := d.s.Master(name)
		d.assignZones(m)
		m.endObsoleteSuspension(before)
		d.reconcileSyncSet(m)
		if existed && sameMaster(before, m) && !d.reannounced[name] {
			continue
		}
		m.Revision = d.index
		d.changed = true
		if d.s.level >= membershipLevel {
			m.markMembers(before)
		}
		if d.s.level >= addressReuseLevel {
			m.clearReplacedFlags()
		}
		m.expireWaivers(before)
		m.expirePredatesRestore()
		if d.s.level >= dataEvidenceLevel {
			m.expireGuess()
		}
		d.reindexInstances(before, m)
		d.recordChange(name)
		entered = append(entered, m)
	}
	d.s.storeMasters(entered)
}

// recordChange appends a master's name to the list of changes, at the index of this entry. The
// caller must give the master's revision, or its tombstone, the same index.
func (d *draft) recordChange(name string) {
	d.pending.changes = append(d.pending.changes, change{name, d.index})
}

// sameMaster reports whether b, an edited copy of a, is unchanged. Pointer fields are compared by
// identity, so an equal copy of a failover or a pause counts as a change. The expensive comparisons
// come last, because most edits do change something.
func sameMaster(a, b *Master) bool {
	return a.Generation == b.Generation && a.Address == b.Address && a.Epoch == b.Epoch &&
		a.ODown == b.ODown && a.Failover == b.Failover && a.Pause == b.Pause && a.Hold == b.Hold &&
		a.Enforce == b.Enforce && a.Restored == b.Restored && a.Fence == b.Fence && a.Await == b.Await &&
		a.Unverified == b.Unverified && a.Sync == b.Sync && a.RedisUsers == b.RedisUsers &&
		a.LastRestore == b.LastRestore && a.RevertedPromotion == b.RevertedPromotion &&
		a.AutomaticAtMs == b.AutomaticAtMs && a.AutomaticBeforeMs == b.AutomaticBeforeMs && a.Guessed == b.Guessed &&
		a.SavedWrites == b.SavedWrites &&
		slices.Equal(a.Lineage, b.Lineage) && slices.Equal(a.FailbackSuspensions, b.FailbackSuspensions) &&
		slices.Equal(a.Instances, b.Instances) && slices.Equal(a.Votes, b.Votes) &&
		slices.Equal(a.Conflicts, b.Conflicts) && slices.Equal(a.OwnLimits, b.OwnLimits) &&
		a.legacy == b.legacy && slices.Equal(a.legacyRenames, b.legacyRenames) &&
		slices.Equal(a.History, b.History) && a.Options.Equal(b.Options)
}

// storeMasters adds or replaces masters, and keeps the index of masters with votes up to date. The
// caller must update the instance indexes.
func (s *State) storeMasters(edits []*Master) {
	if len(edits) == 0 {
		return
	}
	masters, voted := s.masters.Txn(), s.withVotes.Txn()
	for _, m := range edits {
		masters.Insert([]byte(m.Name), m)
		s.indexFailback(m.Name, m.Failover)
		if len(m.Votes) > 0 {
			voted.Insert([]byte(m.Name), m)
		} else {
			voted.Delete([]byte(m.Name))
		}
	}
	s.masters, s.withVotes = masters.Commit(), voted.Commit()
}

// deleteMaster removes a master from the state. It leaves the instance indexes and the archive to
// the caller.
func (s *State) deleteMaster(m *Master) {
	s.masters, _, _ = s.masters.Delete([]byte(m.Name))
	s.withVotes, _, _ = s.withVotes.Delete([]byte(m.Name))
	s.indexFailback(m.Name, nil)
}

// deleteRoutineRecords deletes the backup history and the rotations of a master that is no longer monitored.
func (s *State) deleteRoutineRecords(name string) {
	s.backups, _, _ = s.backups.Delete([]byte(name))
	s.rotations, _, _ = s.rotations.Delete([]byte(name))
}

// reindexInstances updates the address and process indexes after a group has changed from before to
// m. before is nil for a new group.
func (d *draft) reindexInstances(before, m *Master) {
	if before != nil && slices.EqualFunc(before.Instances, m.Instances, func(a, b Instance) bool {
		return a.Addr == b.Addr && a.RunID == b.RunID
	}) {
		return
	}
	if before != nil {
		d.s.unindexInstances(before)
	}
	d.s.indexInstances(m)
}

// unindexInstances removes the instances of m from the address and process indexes.
func (s *State) unindexInstances(m *Master) {
	owners, processes := s.owners.Txn(), s.processes.Txn()
	for _, in := range m.Instances {
		// The same log entry may already have given the address to another group.
		if name, _ := owners.Get([]byte(in.Addr.String())); name == m.Name {
			owners.Delete([]byte(in.Addr.String()))
		}
		processes.Delete([]byte(in.RunID + "\x00" + m.Name))
	}
	s.owners, s.processes = owners.Commit(), processes.Commit()
}

// indexInstances adds the instances of m to the address and process indexes.
func (s *State) indexInstances(m *Master) {
	owners, processes := s.owners.Txn(), s.processes.Txn()
	addToIndexes(owners, processes, m)
	s.owners, s.processes = owners.Commit(), processes.Commit()
}

// addToIndexes adds the instances of m to open transactions on the address and process indexes.
func addToIndexes(owners, processes *iradix.Txn[string], m *Master) {
	for _, in := range m.Instances {
		owners.Insert([]byte(in.Addr.String()), m.Name)
		if in.RunID != "" {
			processes.Insert([]byte(in.RunID+"\x00"+m.Name), m.Name)
		}
	}
}

// maxTextBytes limits free text, such as a reason, that is stored in the state.
const maxTextBytes = 512

// truncateText shortens s to at most maxTextBytes without splitting a character.
func truncateText(s string) string { return text.Cut(s, maxTextBytes) }

func insert[T any](t *iradix.Tree[T], key string, v T) *iradix.Tree[T] {
	t, _, _ = t.Insert([]byte(key), v)
	return t
}
