package probe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// factReporter proposes changes in the facts that instances report about themselves, such as their
// role and replication ID. One reading by any node is enough. To avoid duplicate entries, the
// leader proposes a change first. Another node proposes it only if the difference persists, which
// means that the leader cannot reach the instance.
type factReporter struct {
	dirtyGroups
	f            *Fleet
	loop         watchdog.Loop
	mu           sync.Mutex           // mu guards the maps below, which are keyed by master name.
	differsSince map[string]time.Time // differsSince is when a group began to differ from the state.
	// retryAt is the earliest retry after a proposal that failed or changed nothing.
	retryAt map[string]time.Time
	// corrections counts the recent proposals that this node made as a follower.
	corrections map[string]correction
}

// correction records the facts about a group that this node last proposed as a follower, and how often
// in a row. Each repetition waits twice as long. Otherwise, two nodes that reach different processes at
// one address would overwrite each other's facts forever. New facts do not wait longer, because a
// failover may depend on them.
type correction struct {
	facts *raftlogv1.StateFacts
	times int
	last  time.Time
}

// Timing and limits of the [factReporter].
const (
	// followerDelay is how long a difference must persist before a follower proposes it. Each
	// further voter, in ID order, waits an additional [voterStagger].
	followerDelay   = 1200 * time.Millisecond
	voterStagger    = 400 * time.Millisecond
	factsRetryDelay = 500 * time.Millisecond
	// factsBatchDelay is how long changes are collected, so that the facts of many groups share one
	// disk write.
	factsBatchDelay = 50 * time.Millisecond
	// maxConcurrentProposals limits concurrent proposals, for times when all groups have changed at
	// once.
	maxConcurrentProposals = 64
	// correctionExpiry is how long a [correction] is remembered, and [maxDelayFactor] limits how
	// much its repetitions lengthen a follower's delay.
	correctionExpiry = time.Hour
	maxDelayFactor   = 512
)

// newFactReporter returns a reporter with no marked groups. It proposes nothing until
// [factReporter.run] is started.
func newFactReporter(f *Fleet) *factReporter {
	return &factReporter{
		dirtyGroups: newDirtyGroups(), f: f,
		differsSince: map[string]time.Time{}, retryAt: map[string]time.Time{}, corrections: map[string]correction{},
	}
}

// run proposes the facts of marked groups until ctx is canceled.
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
		case <-time.After(factsBatchDelay):
		}
		t.loop.Step()
		next := t.proposeDue(ctx)
		t.loop.Rest()
		if next > 0 {
			timer.Reset(next)
		}
	}
}

// proposeDue proposes the differences that are due and waits for the results. It returns the delay
// until the next round, or 0 if no round is needed before something changes.
func (t *factReporter) proposeDue(ctx context.Context) time.Duration {
	c := t.f.opts.Cluster
	s, now, leading := c.State(), time.Now(), c.Leading()
	var turn time.Duration
	if !leading {
		turn = t.delayAsFollower(s)
	}
	// The delays have no jitter, which would change the order in which the followers take turns.
	delays := backoff.Policy{First: turn, Max: turn * maxDelayFactor}
	var next time.Duration
	sooner := func(d time.Duration) {
		if next == 0 || d < next {
			next = max(d, time.Millisecond)
		}
	}
	var todo []*raftlogv1.StateFacts
	for _, name := range t.take() {
		if len(todo) == maxConcurrentProposals {
			t.mark(name) // The group is compared in the next round.
			continue
		}
		facts := t.changedFacts(s, name)
		since, held := t.trackDifference(name, facts, now)
		due := since.Add(delays.Delay(t.repetitions(name, facts, now) + 1))
		switch {
		case facts == nil:
		case due.After(now):
			sooner(due.Sub(now))
		case held.After(now):
			sooner(held.Sub(now))
		default:
			todo = append(todo, facts)
			if !leading {
				t.recordCorrection(name, facts, now)
			}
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

// trackDifference records whether a group differs from the state, which it does if facts is not
// nil. It returns when the difference began and the earliest time for a retry. A group that differs
// is marked for the next round, and the times of any other group are deleted.
func (t *factReporter) trackDifference(
	name string,
	facts *raftlogv1.StateFacts,
	now time.Time,
) (since, held time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if facts == nil {
		delete(t.differsSince, name)
		delete(t.retryAt, name)
		return now, now
	}
	if _, ok := t.differsSince[name]; !ok {
		t.differsSince[name] = now
	}
	t.mark(name)
	return t.differsSince[name], t.retryAt[name]
}

// repetitions returns how many times in a row this node has recently proposed the same facts as a
// follower. It also deletes an expired [correction].
func (t *factReporter) repetitions(name string, facts *raftlogv1.StateFacts, now time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.corrections[name]
	if now.Sub(c.last) > correctionExpiry {
		delete(t.corrections, name)
		return 0
	}
	if !proto.Equal(c.facts, facts) {
		return 0
	}
	return c.times
}

// recordCorrection counts a proposal that this node makes about the group as a follower.
func (t *factReporter) recordCorrection(name string, facts *raftlogv1.StateFacts, now time.Time) {
	times := t.repetitions(name, facts, now) + 1
	t.mu.Lock()
	defer t.mu.Unlock()
	t.corrections[name] = correction{facts: facts, times: times, last: now}
}

// delayAsFollower returns how long this node, as a follower, waits for other nodes to propose a
// difference. The delay grows with the node's rank among the voters, so that followers take turns.
func (t *factReporter) delayAsFollower(s *raftfsm.State) time.Duration {
	self, rank := t.f.opts.Cluster.RaftID(), 0
	for _, v := range s.Servers() {
		if v.Voter && v.ID < self {
			rank++
		}
	}
	return followerDelay + time.Duration(rank)*voterStagger
}

// propose submits a group's changed facts to the Raft log, and waits for the result. If that fails or
// changes nothing, it delays the group's next attempt by factsRetryDelay.
func (t *factReporter) propose(ctx context.Context, facts *raftlogv1.StateFacts) {
	c := &raftlogv1.Command{Header: newHeader(t.f.opts.Cluster), Op: &raftlogv1.Command_StateFacts{StateFacts: facts}}
	res, err := t.f.opts.Cluster.Propose(ctx, c)
	if err == nil {
		err = res.Err()
	}
	if err != nil {
		t.f.opts.Log.Debug("instance state not committed; retrying", "master", facts.GetMaster(), "error", err)
	}
	if err != nil || !res.Changed {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.retryAt[facts.GetMaster()] = time.Now().Add(factsRetryDelay)
	}
}

// changedFacts compares the latest INFO readings of a group with the state. It returns the update
// to propose (changed instances and links, replicas to add or remove, and a missing lineage branch),
// or nil if nothing differs.
//
// It also returns nil during a failover until the master has been switched. The failover records
// its own changes, and another log entry would only interfere with the switch.
func (t *factReporter) changedFacts(s *raftfsm.State, name string) *raftlogv1.StateFacts {
	m, ok := s.Master(name)
	if !ok || m.Failover != nil && !m.Failover.Switched {
		return nil
	}
	listed := t.listedReplicas(m)
	listIsTrusted := listed != nil && !m.Restored && !m.Unverified
	out := &raftlogv1.StateFacts{Master: name, Generation: m.Generation}
	duplicates := detector.Duplicates(m, func(a raftfsm.Addr) detector.Process {
		o, _ := t.f.Observe(a)
		return o.Process()
	})
	for _, in := range m.Instances {
		reported, ok := t.f.reportedFacts(m, in)
		isMember := listed[in.Addr] || !in.Unconfirmed || in.Isolated() || in.Addr == m.Address
		seen := isMember || m.Unverified && listed == nil && t.f.replicatesFromMaster(m, in.Addr)
		original, isDuplicate := duplicates[in.Addr]
		switch {
		case isDuplicate && !isMember && !m.Restored && !m.PredatesGuess(in):
			out.Gone = append(out.Gone, in.Addr.Proto())
		case isDuplicate && reported.RunID == m.InstanceRef(original).RunID && s.MergesDuplicate(in, reported.RunID):
			out.Instances = append(out.Instances, factsProto(reported)) // The state machine drops one address.
		case !seen && listIsTrusted && !t.mayStillConnect(m, in) && !m.PredatesGuess(in):
			out.Gone = append(out.Gone, in.Addr.Proto())
		case !seen:
		case ok && reported != in:
			facts := factsProto(reported)
			if reported.ReportedZone != in.ReportedZone {
				facts.ReportedZone = new(reported.ReportedZone)
			}
			if reported.ZeroPriority != in.ZeroPriority {
				facts.ZeroPriority = new(reported.ZeroPriority)
			}
			facts.SafeStart = reported.SafeStartRunID != in.SafeStartRunID
			out.Instances = append(out.Instances, facts)
		case in.Unconfirmed:
			out.Instances = append(out.Instances, factsProto(in))
		}
		delete(listed, in.Addr)
	}
	for _, a := range slices.SortedFunc(maps.Keys(listed), raftfsm.Addr.Compare) {
		if !t.hasKnownConflict(s, m, a) {
			out.Instances = append(out.Instances, factsProto(raftfsm.Instance{Addr: a, SecondOffset: -1}))
		}
	}
	for _, c := range m.Conflicts {
		if listed != nil && !listed[c.Addr] {
			out.Gone = append(out.Gone, c.Addr.Proto())
		}
	}
	if master, ok := t.f.currentSnapshot(m, m.Address); ok {
		out.Branch = master.missingBranch()
	}
	// Followers read the instances less often, so they would overwrite the leader's newer readings.
	if s.RecordsLinks() && t.f.opts.Cluster.Leading() {
		out.Links = detector.ChangedLinks(m, t.f.Observe)
	}
	if len(out.GetInstances())+len(out.GetGone())+len(out.GetLinks()) == 0 && out.GetBranch() == nil {
		return nil
	}
	return out
}

// listedReplicas returns the replicas in the recorded master's INFO. It returns nil if there is no
// reading that is current for m, or if the instance is loading or is not a master. The line of an
// RDB channel counts only for a known replica, because its address may not be the announced one.
func (t *factReporter) listedReplicas(m *raftfsm.Master) map[raftfsm.Addr]bool {
	seen, ok := t.f.currentSnapshot(m, m.Address)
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

// mayStillConnect reports whether a replica that the master does not list may still be about to
// connect, and so must not be removed from the group yet. That is the case if the master has had
// its role for less than failover-timeout, and one of the following applies:
//   - The replica has never been connected since it started, or was last seen with another
//     replication ID. If it were removed, it would never be repointed.
//   - The replica reports that it replicates from the master, which may have died before its list
//     was read again.
func (t *factReporter) mayStillConnect(m *raftfsm.Master, in raftfsm.Instance) bool {
	master, _ := t.f.Observe(m.Address)
	o, _ := t.f.Observe(in.Addr)
	neverConnected := o.Info != nil && o.Info.Role == raftfsm.RoleReplica && !o.Info.MasterLinkUp &&
		o.Info.MasterLinkDown < 0
	otherHistory := in.ReplID != "" && in.ReplID != m.InstanceRef(m.Address).ReplID
	return (neverConnected || t.f.replicatesFromMaster(m, in.Addr) || otherHistory) &&
		time.Since(master.RoleSince) < m.Options.FailoverTimeout
}

// replicatesFromMaster reports whether the instance at a is up and is configured as a replica of
// the recorded master.
func (f *Fleet) replicatesFromMaster(m *raftfsm.Master, a raftfsm.Addr) bool {
	o, _ := f.Observe(a)
	if o.Down || o.Info == nil || o.Info.Role != raftfsm.RoleReplica {
		return false
	}
	at, err := o.Info.MasterAddr()
	return err == nil && at == m.Address
}

// hasKnownConflict reports whether the state already records a conflict that keeps a from joining
// m, and the conflict still applies.
func (t *factReporter) hasKnownConflict(s *raftfsm.State, m *raftfsm.Master, a raftfsm.Addr) bool {
	owner, owned := s.Owner(a)
	return slices.ContainsFunc(m.Conflicts, func(c raftfsm.Conflict) bool {
		if c.Addr != a {
			return false
		}
		sameOwner := owned && owner.Name == c.Other
		return c.Other == m.Name || sameOwner && (!s.ReplicaMoved(a, owner, m) || t.listedReplicas(owner)[a])
	})
}

// reportedFacts returns the instance record updated with its last INFO. It returns false if there
// is no reading that is current for m.
func (f *Fleet) reportedFacts(m *raftfsm.Master, in raftfsm.Instance) (raftfsm.Instance, bool) {
	seen, ok := f.currentSnapshot(m, in.Addr)
	if !ok {
		return in, false
	}
	return seen.facts(), true
}

// currentSnapshot returns the snapshot of the instance at a, provided that its INFO was requested
// after the last relevant change to m. It also returns false if the snapshot's plan is from another
// revision of m, because that plan may miss removals; the group is compared again when the plan is
// replaced.
func (f *Fleet) currentSnapshot(m *raftfsm.Master, a raftfsm.Addr) (snapshot, bool) {
	pr, ok := f.probers.lookup(a)
	if !ok {
		return snapshot{}, false
	}
	seen := pr.published.load()
	if seen.infoPlan == nil || !seen.infoPlan.sameRecordedFacts(seen.plan) || seen.plan.group.Name != m.Name ||
		seen.plan.group.Revision != m.Revision {
		return snapshot{}, false
	}
	return seen, true
}

// facts returns a copy of the instance's record from the state, updated with its last INFO. The
// record is unchanged if there is no INFO or the instance is loading.
func (s *snapshot) facts() raftfsm.Instance {
	in, info := *s.plan.record, s.obs.Info
	if info == nil || info.Loading {
		return in // The values may still change while the process is loading.
	}
	in.RunID, in.Role = info.RunID, info.Role
	in.ReplID, in.ReplID2, in.SecondOffset = info.ReplID, info.ReplID2, info.SecondOffset
	// This also applies if the master died before the state recorded its history.
	if s.syncedReplID != "" && s.plan.isGroupReplID(s.syncedReplID) {
		in.SyncedReplID = s.syncedReplID
	}
	in.ReportedZone = info.Zone
	if info.Role == raftfsm.RoleReplica {
		in.ZeroPriority = info.Priority == 0
	}
	if s.startedSafely {
		in.SafeStartRunID = info.RunID
	}
	in.KeptReplID = s.keptReplID(info)
	return in
}

// mayDifferFromState reports whether the instance's INFO may contain facts that the state does not
// have yet.
func (s *snapshot) mayDifferFromState() bool {
	return s.facts() != *s.plan.record || s.plan.record.Disconnected && !s.plan.isMaster ||
		s.plan.isMaster && (s.membershipMayDiffer() || s.linksMayDiffer() || s.missingBranch() != nil)
}

// linksMayDiffer reports whether the master lists a replica that does not receive its writes, or the state records one.
func (s *snapshot) linksMayDiffer() bool {
	return slices.ContainsFunc(s.obs.Info.Replicas, func(l detector.ReplicaLine) bool { return !l.KeepsUp() }) ||
		slices.ContainsFunc(s.plan.group.Instances, func(in raftfsm.Instance) bool {
			return in.Disconnected && in.Addr != s.plan.group.Address
		})
}

// missingBranch returns the branch that the recorded lineage needs for the master's current
// history, or nil if it needs none.
func (s *snapshot) missingBranch() *raftlogv1.Branch {
	b, missing := s.obs.Branch(s.plan.group.Lineage)
	if !missing {
		return nil
	}
	return b.Proto()
}

// keptReplID returns the replication ID of the group's data in the instance's AOF: the ID under
// which the instance was last in sync, if its AOF has been complete since. After a restart, nothing
// else shows which history the data belongs to. The result is "" if a full resync is replacing the
// data, or if the AOF is disabled. While the instance is in sync or is the master, an incomplete
// AOF also gives "".
func (s *snapshot) keptReplID(info *detector.Info) string {
	switch {
	case info.SyncInProgress || !info.AOF:
		return ""
	case !(info.InSync() && s.plan.isGroupReplID(info.ReplID)) && !(s.plan.isMaster && info.Role == raftfsm.RoleMaster):
		return s.plan.record.KeptReplID
	case !info.AOFComplete:
		return ""
	}
	return info.ReplID
}

// membershipMayDiffer reports whether the group's membership may need an update: the master lists
// different replicas than the state has, a replica is unconfirmed, or an address conflict may have
// ended.
func (s *snapshot) membershipMayDiffer() bool {
	known, listed := s.plan.group.Instances, s.obs.Info.Replicas
	return len(listed) != len(known)-1 || len(s.plan.group.Conflicts) > 0 ||
		slices.ContainsFunc(known, func(in raftfsm.Instance) bool {
			return in.Unconfirmed || in.Addr != s.plan.group.Address &&
				!slices.ContainsFunc(listed, func(line detector.ReplicaLine) bool { return line.Addr == in.Addr })
		})
}

// isGroupReplID reports whether id is the current or previous replication ID of the recorded
// master. As in the state machine, a replica counts as in sync only under these IDs.
func (p *plan) isGroupReplID(id string) bool {
	return id == p.masterRecord.ReplID || id == p.masterRecord.ReplID2
}

// factsProto converts an instance's address, run ID, role and replication history to the message
// for a Raft log entry. It omits the rest of the record, such as maintenance and quarantine.
func factsProto(in raftfsm.Instance) *raftlogv1.InstanceFacts {
	return &raftlogv1.InstanceFacts{
		Address: in.Addr.Proto(), RunId: in.RunID, Role: in.Role,
		ReplId: in.ReplID, ReplId2: in.ReplID2, SecondOffset: in.SecondOffset, SyncedReplId: in.SyncedReplID,
		KeptReplId: in.KeptReplID,
	}
}
