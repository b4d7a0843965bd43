package probe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// factReporter commits what instances state of themselves, when it changes. One reading by any node is enough; so that three
// nodes do not say the same thing thrice, the leader says it, and another node only what still stands after a while:
// then the leader cannot reach the instance.
type factReporter struct {
	marks
	f     *Fleet
	loop  watchdog.Loop
	mu    sync.Mutex           // guards what follows
	since map[string]time.Time // groups that differ, and since when
	later map[string]time.Time // groups whose last entry failed or changed nothing: not before
	// corrected counts, while this node does not lead, what it has said of a group lately.
	corrected map[string]correction
}

// correction is how often this node has corrected the leader on a group, and when last. Where two nodes reach two processes at
// one address, each would undo the other's facts for ever: every further correction waits twice as long.
type correction struct {
	times int
	last  time.Time
}

// Waits of the factReporter.
const (
	// notLeading is how long a difference stands before a node that does not lead proposes it; each further voter waits
	// another nextVoter.
	notLeading = 1200 * time.Millisecond
	nextVoter  = 400 * time.Millisecond
	factsRetry = 500 * time.Millisecond
	// gather is for how long what is new is gathered, so that what many groups have to say shares one write to the disks.
	gather = 50 * time.Millisecond
	// factsAtOnce are proposals in flight, for the moment in which everything is new.
	factsAtOnce = 64
	// forgetAfter is after how long a correction is forgotten; the longest wait is backoffLimit doublings.
	forgetAfter  = time.Hour
	backoffLimit = 9
)

func newFactReporter(f *Fleet) *factReporter {
	return &factReporter{
		marks: newMarks(), f: f,
		since: map[string]time.Time{}, later: map[string]time.Time{}, corrected: map[string]correction{},
	}
}

func (t *factReporter) run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.woken:
		case <-timer.C:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(gather):
		}
		t.loop.Step()
		next := t.round(ctx)
		t.loop.Rest()
		if next > 0 {
			timer.Reset(next)
		}
	}
}

// round proposes what is due, and gives the time to the next round; 0 = when something changes.
func (t *factReporter) round(ctx context.Context) time.Duration {
	c := t.f.o.Cluster
	s, now, leading := c.State(), time.Now(), c.Leading()
	var turn time.Duration
	if !leading {
		turn = t.turn(s)
	}
	var next time.Duration
	sooner := func(d time.Duration) {
		if next == 0 || d < next {
			next = max(d, time.Millisecond)
		}
	}
	var todo []*raftlogv1.StateFacts
	for _, name := range t.take() {
		facts := t.difference(s, name)
		since, held := t.standing(name, facts, now)
		due := since.Add(turn << t.backoff(name, now))
		switch {
		case facts == nil:
		case due.After(now):
			sooner(due.Sub(now))
		case held.After(now):
			sooner(held.Sub(now))
		case len(todo) < factsAtOnce:
			todo = append(todo, facts)
			if !leading {
				t.correct(name, now)
			}
		default:
			sooner(time.Millisecond)
		}
	}
	var wg sync.WaitGroup
	for _, facts := range todo {
		wg.Go(func() { t.propose(ctx, facts) })
	}
	t.loop.Rest()
	wg.Wait()
	t.loop.Step()
	if len(todo) > 0 {
		sooner(time.Millisecond)
	}
	return next
}

// standing says since when a group differs, and until when it is left alone. One that does is looked at again, one that does
// not is forgotten.
func (t *factReporter) standing(name string, facts *raftlogv1.StateFacts, now time.Time) (since, held time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if facts == nil {
		delete(t.since, name)
		delete(t.later, name)
		return now, now
	}
	if _, ok := t.since[name]; !ok {
		t.since[name] = now
	}
	t.mark(name)
	return t.since[name], t.later[name]
}

// backoff is how many times the wait before a correction doubles.
func (t *factReporter) backoff(name string, now time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.corrected[name]
	if now.Sub(c.last) > forgetAfter {
		delete(t.corrected, name)
		return 0
	}
	return min(c.times, backoffLimit)
}

func (t *factReporter) correct(name string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.corrected[name] = correction{times: t.corrected[name].times + 1, last: now}
}

// turn is how long this node leaves a difference to others.
func (t *factReporter) turn(s *raftfsm.State) time.Duration {
	self, rank := t.f.o.Cluster.RaftID(), 0
	for _, v := range s.Servers() {
		if v.Voter && v.ID < self {
			rank++
		}
	}
	return notLeading + time.Duration(rank)*nextVoter
}

func (t *factReporter) propose(ctx context.Context, facts *raftlogv1.StateFacts) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	c := &raftlogv1.Command{Header: header(t.f.o.Cluster), Op: &raftlogv1.Command_StateFacts{StateFacts: facts}}
	res, err := t.f.o.Cluster.Propose(ctx, c)
	if err == nil {
		err = res.Err()
	}
	if err != nil {
		t.f.o.Log.Debug("instance state not committed; retrying", "master", facts.GetMaster(), "error", err)
	}
	if err != nil || !res.Changed {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.later[facts.GetMaster()] = time.Now().Add(factsRetry)
	}
}

// difference is what the instances of a group say otherwise than the state; nil for nothing. While a failover is about to
// switch the group, nothing is said of it: what happens to its instances then is reported by the failover itself, and another
// entry would only stand in its way.
func (t *factReporter) difference(s *raftfsm.State, name string) *raftlogv1.StateFacts {
	m, ok := s.Master(name)
	if !ok || m.Failover != nil && !m.Failover.Switched {
		return nil
	}
	listed := t.listed(m)
	out := &raftlogv1.StateFacts{Master: name, Generation: m.Generation}
	for _, in := range m.Instances {
		reported, ok := t.f.reported(m, in)
		seen := listed[in.Addr] || !in.Unconfirmed || in.Quarantine != nil || in.Addr == m.Address || m.Unverified && listed == nil && t.f.follows(m, in.Addr)
		switch {
		case !seen && listed != nil && !m.Restored && !m.Unverified && !t.untold(m, in):
			out.Gone = append(out.Gone, in.Addr.Proto())
		case !seen:
		case ok && reported != in:
			out.Instances = append(out.Instances, factsProto(reported))
		case in.Unconfirmed:
			out.Instances = append(out.Instances, factsProto(in))
		}
		delete(listed, in.Addr)
	}
	for _, a := range slices.SortedFunc(maps.Keys(listed), raftfsm.Addr.Compare) {
		if !t.conflicting(s, m, a) {
			out.Instances = append(out.Instances, factsProto(raftfsm.Instance{Addr: a, SecondOffset: -1}))
		}
	}
	for _, c := range m.Conflicts {
		if listed != nil && !listed[c.Addr] && s.FeatureLevel() >= goneConflictsLevel {
			out.Gone = append(out.Gone, c.Addr.Proto())
		}
	}
	if master, ok := t.f.current(m, m.Address); ok {
		out.Branch = master.branch()
	}
	if len(out.GetInstances())+len(out.GetGone()) == 0 && out.GetBranch() == nil {
		return nil
	}
	return out
}

// listed are the replicas in the committed master's own INFO; nil where there is none that may be compared with m, or
// if it reports that it is not a master. An RDB channel never introduces a new replica, because its address may not be the announced one.
func (t *factReporter) listed(m *raftfsm.Master) map[raftfsm.Addr]bool {
	seen, ok := t.f.current(m, m.Address)
	if !ok || seen.obs.Info.Role != raftfsm.RoleMaster || seen.obs.Info.Loading {
		return nil
	}
	out := map[raftfsm.Addr]bool{}
	for _, line := range seen.obs.Info.Replicas {
		if _, known := m.Instance(line.Addr); known || !line.RDBChannel {
			out[line.Addr] = true
		}
	}
	return out
}

// untold reports whether a replica may not have been told yet who the master is: it was last read with another history, or has had no master since it started, and
// the master has been one for less than failover-timeout. It is not forgotten until then: it follows another one, and would go on to. Neither is one that says that it
// follows the master, which may have died before its list was read again.
func (t *factReporter) untold(m *raftfsm.Master, in raftfsm.Instance) bool {
	master, _ := t.f.Observe(m.Address)
	o, _ := t.f.Observe(in.Addr)
	alone := o.Info != nil && o.Info.Role == raftfsm.RoleReplica && !o.Info.MasterLinkUp && o.Info.MasterLinkDown < 0
	return (alone || t.f.follows(m, in.Addr) || in.ReplID != "" && in.ReplID != m.Record(m.Address).ReplID) && time.Since(master.RoleSince) < m.Options.FailoverTimeout
}

// follows reports whether an instance that answers says that it is a replica of the committed master.
func (f *Fleet) follows(m *raftfsm.Master, a raftfsm.Addr) bool {
	o, _ := f.Observe(a)
	if o.Down || o.Info == nil || o.Info.Role != raftfsm.RoleReplica {
		return false
	}
	at, err := raftfsm.NewAddr(o.Info.MasterHost, o.Info.MasterPort)
	return err == nil && at == m.Address
}

// goneConflictsLevel is the feature level from which the state forgets addresses in conflict that the master lists no more.
const goneConflictsLevel = 9

// conflicting reports whether it is known already that the address cannot join the group.
func (t *factReporter) conflicting(s *raftfsm.State, m *raftfsm.Master, a raftfsm.Addr) bool {
	owner, owned := s.Owner(a)
	return slices.ContainsFunc(m.Conflicts, func(c raftfsm.Conflict) bool {
		return c.Addr == a && (c.Other == m.Name || owned && owner.Name == c.Other && (!s.Moved(a, owner, m) || t.listed(owner)[a]))
	})
}

// reported is an instance as its own last INFO has it; ok is false where that may not be compared with m.
func (f *Fleet) reported(m *raftfsm.Master, in raftfsm.Instance) (raftfsm.Instance, bool) {
	seen, ok := f.current(m, in.Addr)
	if !ok {
		return in, false
	}
	return seen.facts(), true
}

// current is what was seen of the instance at a, if its INFO was asked for when the state already was what it is in m. A plan
// made of an earlier revision does not know what was taken away since; when it is replaced, the group is looked at again.
func (f *Fleet) current(m *raftfsm.Master, a raftfsm.Addr) (*snapshot, bool) {
	w, ok := f.watch(a)
	if !ok {
		return nil, false
	}
	seen := w.snapshot.Load()
	if seen.infoPlan == nil || !seen.infoPlan.sameFacts(seen.plan) || seen.plan.group.Name != m.Name ||
		seen.plan.group.Revision != m.Revision {
		return nil, false
	}
	return seen, true
}

// facts are what the state knows of the instance, brought up to date with what its INFO says.
func (s *snapshot) facts() raftfsm.Instance {
	in, info := *s.plan.known, s.obs.Info
	if info == nil || info.Loading {
		return in // what a process says while it loads may change
	}
	in.RunID, in.Role = info.RunID, info.Role
	in.ReplID, in.ReplID2, in.SecondOffset = info.ReplID, info.ReplID2, info.SecondOffset
	if s.synced != "" && s.plan.ownHistory(s.synced) { // also where its master has died before the state knew the master's history
		in.SyncedReplID = s.synced
	}
	if s.plan.keeps {
		in.KeptReplID = s.kept(info)
	}
	return in
}

// branch returns what the lineage in the state is missing of the master's present history, or nil.
func (s *snapshot) branch() *raftlogv1.Branch {
	b, missing := s.obs.Branch(s.plan.group.Lineage)
	if !missing || !s.plan.lineage {
		return nil
	}
	return b.Proto()
}

// kept is the replication id under which an instance was last in sync with its append-only file complete since: a restart leaves nothing else to
// tell whose data it has. What it keeps of the data that a copy has replaced, or that the file did not take in whole, is not the group's.
func (s *snapshot) kept(info *detector.Info) string {
	switch {
	case info.SyncInProgress || !info.AOF:
		return ""
	case !(info.InSync() && s.plan.ownHistory(info.ReplID)) && !(s.plan.primary && info.Role == raftfsm.RoleMaster):
		return s.plan.known.KeptReplID
	case !info.AOFComplete:
		return ""
	}
	return info.ReplID
}

// listsOthers reports whether the master lists other replicas than the group has, or one that is to be confirmed, or an address may have ceased to be in conflict.
func (s *snapshot) listsOthers() bool {
	known, listed := s.plan.group.Instances, s.obs.Info.Replicas
	return len(listed) != len(known)-1 || len(s.plan.group.Conflicts) > 0 || slices.ContainsFunc(known, func(in raftfsm.Instance) bool {
		return in.Unconfirmed || in.Addr != s.plan.group.Address &&
			!slices.ContainsFunc(listed, func(line detector.ReplicaLine) bool { return line.Addr == in.Addr })
	})
}

// ownHistory is the state machine's: in sync counts only under a history of the group.
func (p *plan) ownHistory(id string) bool { return id == p.head.ReplID || id == p.head.ReplID2 }

func factsProto(in raftfsm.Instance) *raftlogv1.InstanceFacts {
	return &raftlogv1.InstanceFacts{
		Address: in.Addr.Proto(), RunId: in.RunID, Role: in.Role,
		ReplId: in.ReplID, ReplId2: in.ReplID2, SecondOffset: in.SecondOffset, SyncedReplId: in.SyncedReplID, KeptReplId: in.KeptReplID,
	}
}
