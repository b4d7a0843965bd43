package raftfsm

import (
	"fmt"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Apply gives the state after the command at index. It never fails: a command refused on its merits changes nothing but
// the index, and Result.Code says why. It panics on a command that this build cannot understand, which [Decode] has
// refused before.
func Apply(old *State, index uint64, c *raftlogv1.Command) (*State, Result) {
	b := NewBatch(old)
	res := b.Apply(index, c)
	return b.State(), res
}

// ApplyServers gives the state after Raft's configuration changed at index; see [Batch.ApplyServersAt].
func ApplyServers(old *State, index uint64, servers []Server) *State {
	b := NewBatch(old)
	b.ApplyServersAt(index, 0, servers)
	return b.State()
}

// dropNonMembers forgets the nodes that are no members.
func (d *draft) dropNonMembers(members []Server) {
	for n := range d.s.Nodes() {
		if !slices.ContainsFunc(members, func(v Server) bool { return v.ID == n.RaftID }) {
			d.s.nodes, _, _ = d.s.nodes.Delete([]byte(n.RaftID))
			d.emit(Event{Kind: EventNodeGone, Node: n.RaftID, Detail: n.NodeID})
		}
	}
}

// applyStatus is how a command ended.
type applyStatus struct {
	code   Code
	detail string
	epoch  uint64
}

func accept() applyStatus { return applyStatus{} }

func refuse(code Code, format string, args ...any) applyStatus {
	return applyStatus{code: code, detail: fmt.Sprintf(format, args...)}
}

// draft is the next state while one command builds it.
type draft struct {
	s      *State
	index  uint64
	header *raftlogv1.Header
	// edited masters, and their names in the order of their first edit: map order must not reach the state.
	edited    map[string]*Master
	editOrder []string
	// reannounced masters have changed for clients, whether or not anything of their own has.
	reannounced map[string]bool
	pending     pendingOutput
	changed     bool
}

func newDraft(old *State, index uint64, head *raftlogv1.Header) *draft {
	next := *old
	next.index, next.atMs = index, head.GetProposedAtMs()
	return &draft{s: &next, index: index, header: head, edited: map[string]*Master{}, reannounced: map[string]bool{}}
}

func (d *draft) apply(c *raftlogv1.Command) applyStatus {
	if term := d.header.GetTerm(); term != 0 && term < d.s.term {
		return refuse(StaleTerm, "the command is from term %d, but term %d has started since", term, d.s.term)
	}
	if err := d.s.CheckLevel(c); err != nil {
		return refuse(LevelTooHigh, "%v", err)
	}
	if v := d.checkPrecondition(c); v.code != OK {
		return v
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
	case *raftlogv1.Command_Await:
		return d.setAwait(op.Await)
	case *raftlogv1.Command_MarkDrill:
		return d.markDrill(op.MarkDrill)
	case *raftlogv1.Command_Quarantine:
		return d.beginQuarantine(op.Quarantine)
	case *raftlogv1.Command_EndQuarantine:
		return d.endQuarantine(op.EndQuarantine)
	case *raftlogv1.Command_Guess:
		return d.recordGuess(op.Guess)
	case *raftlogv1.Command_Delivered:
		return d.advanceWebhookCursor(op.Delivered)
	}
	panic(fmt.Sprintf("raftfsm: entry %d contains a command that this build (level %d) does not support", d.index, Level))
}

// edit gives a copy of a master to change. The command must not be refused any more once it has changed one.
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

func (d *draft) markEdited(m *Master) {
	d.edited[m.Name] = m
	d.editOrder = append(d.editOrder, m.Name)
}

// requireMaster finds a master by its name, or refuses the command.
func (d *draft) requireMaster(name string) (*Master, applyStatus) {
	if m, ok := d.s.Master(name); ok {
		return m, accept()
	}
	return nil, refuse(NotFound, "no master named %q", name)
}

// requireMasterAt refuses a command that was decided on another generation of the master, too.
func (d *draft) requireMasterAt(name string, generation uint64) (*Master, applyStatus) {
	m, v := d.requireMaster(name)
	if m != nil && m.Generation != generation {
		return nil, refuse(StaleGeneration, "master %s is at generation %d", m.Name, m.Generation)
	}
	return m, v
}

// emit adds an event of this entry.
func (d *draft) emit(e Event) {
	e.Cursor = Cursor{Index: d.index, Ordinal: uint32(len(d.pending.events))}
	e.AtMs = d.header.GetProposedAtMs()
	e.Actor = d.header.GetProposer()
	if d.s.level >= 5 {
		e.By = truncateText(d.header.GetActor())
	}
	d.pending.events = append(d.pending.events, e)
}

// emitOn adds an event about an instance of m.
func (d *draft) emitOn(m *Master, kind string, instance Addr, e Event) {
	e.Kind, e.Master, e.Instance, e.MasterAddr = kind, m.Name, instance, m.Address
	e.Role = RoleReplica
	if instance == m.Address {
		e.Role = RoleMaster
	}
	d.fillAnnouncedIPs(m, &e)
	d.emit(e)
}

// commit enters the edits.
func (d *draft) commit() {
	entered := make([]*Master, 0, len(d.editOrder))
	for _, name := range d.editOrder {
		m := d.edited[name]
		before, existed := d.s.Master(name)
		if existed && sameMaster(before, m) && !d.reannounced[name] {
			continue
		}
		m.Revision = d.index
		d.changed = true
		if d.s.level >= 5 {
			m.markMembers(before)
		}
		if d.s.level >= 9 {
			m.clearReplacedFlags()
		}
		m.expireWaivers(before)
		d.reindexInstances(before, m)
		d.recordChange(name)
		entered = append(entered, m)
	}
	d.s.storeMasters(entered)
}

// recordChange has a name stand at the newest end of the list of changes. What it is then bears the entry's index: the master's revision, or the
// tombstone.
func (d *draft) recordChange(name string) {
	d.pending.changes = append(d.pending.changes, change{name, d.index})
}

// sameMaster reports whether an edit came to nothing. What is dear to compare comes last: most edits change something.
func sameMaster(a, b *Master) bool {
	return a.Generation == b.Generation && a.Address == b.Address && a.Epoch == b.Epoch &&
		a.ODown == b.ODown && a.Failover == b.Failover && a.Pause == b.Pause && a.Hold == b.Hold && a.Enforce == b.Enforce && a.Restored == b.Restored && a.Fence == b.Fence && a.Await == b.Await && a.Unverified == b.Unverified &&
		a.AutomaticAtMs == b.AutomaticAtMs && a.AutomaticBeforeMs == b.AutomaticBeforeMs && a.Guessed == b.Guessed && slices.Equal(a.Lineage, b.Lineage) &&
		slices.Equal(a.Instances, b.Instances) && slices.Equal(a.Votes, b.Votes) && slices.Equal(a.Conflicts, b.Conflicts) && slices.Equal(a.OwnLimits, b.OwnLimits) &&
		slices.Equal(a.History, b.History) && a.Options.Equal(b.Options)
}

// storeMasters puts each in the place of what was known under its name; dismiss takes one away.
func (s *State) storeMasters(edits []*Master) {
	if len(edits) == 0 {
		return
	}
	masters, voted := s.masters.Txn(), s.withVotes.Txn()
	for _, m := range edits {
		masters.Insert([]byte(m.Name), m)
		if len(m.Votes) > 0 {
			voted.Insert([]byte(m.Name), m)
		} else {
			voted.Delete([]byte(m.Name))
		}
	}
	s.masters, s.withVotes = masters.Commit(), voted.Commit()
}

func (s *State) deleteMaster(m *Master) {
	s.masters, _, _ = s.masters.Delete([]byte(m.Name))
	s.withVotes, _, _ = s.withVotes.Delete([]byte(m.Name))
}

// reindexInstances keeps the indexes of addresses and processes in step with the instances of m.
func (d *draft) reindexInstances(before, m *Master) {
	if before != nil && slices.EqualFunc(before.Instances, m.Instances, func(a, b Instance) bool { return a.Addr == b.Addr && a.RunID == b.RunID }) {
		return
	}
	if before != nil {
		d.s.unindexInstances(before)
	}
	d.s.indexInstances(m)
}

func (s *State) unindexInstances(m *Master) {
	owners, processes := s.owners.Txn(), s.processes.Txn()
	for _, in := range m.Instances {
		if name, _ := owners.Get([]byte(in.Addr.String())); name == m.Name { // else the same entry has given it to another group
			owners.Delete([]byte(in.Addr.String()))
		}
		processes.Delete([]byte(in.RunID + "\x00" + m.Name))
	}
	s.owners, s.processes = owners.Commit(), processes.Commit()
}

func (s *State) indexInstances(m *Master) {
	owners, processes := s.owners.Txn(), s.processes.Txn()
	addToIndexes(owners, processes, m)
	s.owners, s.processes = owners.Commit(), processes.Commit()
}

// addToIndexes enters the instances of m in the indexes of addresses and processes.
func addToIndexes(owners, processes *iradix.Txn[string], m *Master) {
	for _, in := range m.Instances {
		owners.Insert([]byte(in.Addr.String()), m.Name)
		if in.RunID != "" {
			processes.Insert([]byte(in.RunID+"\x00"+m.Name), m.Name)
		}
	}
}

// maxTextBytes bounds a text that the state keeps, in bytes.
const maxTextBytes = 512

// truncateText cuts a text at the bound, between two characters.
func truncateText(s string) string { return text.Cut(s, maxTextBytes) }

func insert[T any](t *iradix.Tree[T], key string, v T) *iradix.Tree[T] {
	t, _, _ = t.Insert([]byte(key), v)
	return t
}
