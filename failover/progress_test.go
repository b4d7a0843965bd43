package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The checks in this file use what the simulated servers and network really do, and the committed state.
// They never ask the rules of package failover, whose mistakes they are meant to find.

const (
	// maxMemberStall is how long a failed member may stop the replies of a master that can do without it.
	maxMemberStall = 5 * time.Second
	// stablePeriod is how long, in addition to down-after, a group must work without interruption.
	stablePeriod = 3 * time.Second
	// operatorDelay is how long, in addition to down-after, an operator takes to react to a wait.
	operatorDelay = 12 * time.Second
	// maxOperatorActions limits how many waits an operator has to end, one after the other.
	maxOperatorActions = 6
)

// checkProgress stops adding faults, but keeps the options and all faults except a full disk. The group must then
// work within a time limit, or be in one of the [operatorWaits]. In that case the wait must be reported,
// and the operator's action must end it.
func (c *cluster) checkProgress() {
	if c.churning {
		c.perturb("the leader stops changing")
	}
	// The crash of a leader at a failpoint stays scheduled, because another node takes over without delay.
	if slices.ContainsFunc(c.interruptions, func(x interruption) bool { return x.at == "" }) {
		c.perturb("no more steps are interrupted")
	}
	for _, r := range c.servers {
		if r.cannotSave && !r.absent {
			c.perturb(r.name + " can save again")
		}
	}
	c.killProcesses()
	for range maxOperatorActions {
		wait, action := c.awaitProgress()
		if wait == nil {
			return
		}
		c.checkFinding(wait)
		c.perturb(action)
	}
	c.t.Fatalf("the operator's actions do not help: %s", c.progressProblem())
}

// awaitProgress lets time pass until the group works, or has waited for an operator for some time. It
// returns that wait and the action that ends it, or nil if the group works.
func (c *cluster) awaitProgress() (*operatorWait, string) {
	began, options := c.now, c.master().Options
	workingSince, waitingSince, stalledSince := c.now, c.now, c.now
	for ; ; c.pass(time.Second) {
		problem := c.progressProblem()
		if problem == "" {
			waitingSince, stalledSince = c.now, c.now
			if c.now.Sub(workingSince) >= options.DownAfter+stablePeriod {
				return nil, ""
			}
			continue
		}
		workingSince = c.now
		wait, action := c.currentWait()
		switch {
		case wait == nil:
			waitingSince = c.now
		case c.syncSetJustEmptied():
		case c.now.Sub(waitingSince) >= options.DownAfter+operatorDelay:
			return wait, action
		}
		if !c.stalledByFailedMember() {
			stalledSince = c.now
		}
		if c.now.Sub(stalledSince) > maxMemberStall {
			c.t.Fatalf("a failed member stops the replies for too long")
		}
		if wait == nil && c.now.Sub(began) > c.progressLimit() || c.now.Sub(began) > 2*c.progressLimit() {
			c.t.Fatalf("long after the last event, %s", problem)
		}
	}
}

// syncSetJustEmptied reports whether the in-sync set lost its last member so recently that the finding is not a
// problem yet, because a replica usually joins within that time.
func (c *cluster) syncSetJustEmptied() bool {
	set := c.master().Sync
	return set != nil && len(set.Members()) == 0 &&
		c.now.Sub(time.UnixMilli(set.NoMemberSinceMs)) < doctor.UsualJoinTime
}

// progressLimit returns how long a group may take to work. It allows for timed pauses, slow loading,
// failed attempts, a link that Redis has not given up yet, and one full resync after another.
func (c *cluster) progressLimit() time.Duration {
	options := c.master().Options
	bound := 2*replTimeout + 2*options.FailoverTimeout + 4*options.DownAfter
	for _, r := range c.servers {
		bound += r.resyncTime
	}
	return bound
}

// progressProblem describes how the group fails its clients. It returns "" if the group works, or if
// no majority of the nodes reaches a master or a promotable replica.
func (c *cluster) progressProblem() string {
	m := c.master()
	head := c.server(m.Address)
	serves := c.majorityReaches(head) && head.role == raftfsm.RoleMaster
	if !c.hasLeader() || !serves && len(c.promotable()) == 0 && len(c.otherMasters()) < 2 {
		return ""
	}
	switch {
	case !head.responds() || head.role != raftfsm.RoleMaster || head.loads(c.now):
		return "the group has no master"
	case len(c.nodesReaching(head)) == 0:
		return "the master is unreachable"
	case head.refuses(c.servers, c.now):
		return "the master rejects writes"
	}
	for _, in := range m.Replicas() {
		if problem := c.replicaProblem(in, head); problem != "" {
			return problem
		}
	}
	if m.Sync != nil && !c.releasesReplies() {
		return "the proxies release no replies"
	}
	return ""
}

// replicaProblem describes what is wrong with an instance other than the master, or returns "".
func (c *cluster) replicaProblem(in raftfsm.Instance, head *redis) string {
	r := c.server(in.Addr)
	canReplicate := !r.linkRefused && !r.stalled && c.instancesConnected(r, head)
	switch {
	case !c.isKnownMember(in), in.Maintenance != nil && c.looksUnrelated(r):
	case r.role == raftfsm.RoleMaster && c.leaderCanReach(r):
		return "a second master accepts writes"
	case !c.reaches(c.leader, r) || !canReplicate || in.Maintenance != nil || in.Quarantine != nil:
	case !c.replicates(r, head):
		return "a replica does not replicate from the master"
	}
	return ""
}

// isKnownMember reports whether the cluster has evidence that an instance belongs to the group. Without
// it, the instance may be someone else's server, and must not be reconfigured.
func (c *cluster) isKnownMember(in raftfsm.Instance) bool {
	return in.Detached || c.master().IsMember(in.Addr) && !in.Unconfirmed
}

// replicates reports whether a replica receives and acknowledges the writes of a master.
func (c *cluster) replicates(r, master *redis) bool {
	return r.responds() && r.role == raftfsm.RoleReplica && r.of == master.addr && r.link && r.id == master.id &&
		!r.stalled && !r.severed
}

// promotable returns the instances that a majority reaches and that have a complete copy of the group's
// data, unless their priority, maintenance or a quarantine rules them out. A member of the in-sync set
// counts despite a quarantine, and so does a committed master that has become a replica.
func (c *cluster) promotable() (out []*redis) {
	m := c.master()
	for _, in := range m.Instances {
		r := c.server(in.Addr)
		excluded := r.priority == 0 || r.unfit || in.Maintenance != nil || in.Quarantine != nil && !c.isMember(r)
		hasOutsideData := r.link && m.InstanceRef(r.of) == nil
		hasCopy := r.keys > 0 && (in.SyncedReplID != "" || in.Addr == m.Address) && !hasOutsideData
		if r.role == raftfsm.RoleReplica && !excluded && c.isKnownMember(in) && hasCopy && c.majorityReaches(r) {
			out = append(out, r)
		}
	}
	return out
}

// releasesReplies reports whether a proxy that knows the committed in-sync set would release a reply.
func (c *cluster) releasesReplies() bool {
	m := c.master()
	head := c.server(m.Address)
	switching := m.Failover != nil && !m.Failover.Switched
	needsMember := m.Options.SyncReplication == raftfsm.SyncStrict && len(m.Sync.Members()) == 0
	return !switching && !needsMember && head.runID == m.Sync.MasterRunID &&
		!slices.ContainsFunc(m.Sync.Replicas, func(r raftfsm.SyncReplica) bool {
			return !c.replicates(c.server(r.Listed), head)
		})
}

// stalledByFailedMember reports whether only a failed replica in the in-sync set keeps the proxies
// from releasing replies, although a majority and a node that may lead reach the master. A client keeps
// writing meanwhile, because an idle master does not show which replica has failed.
func (c *cluster) stalledByFailedMember() bool {
	m := c.master()
	head := c.server(m.Address)
	if m.Sync == nil || head.runID != m.Sync.MasterRunID || head.role != raftfsm.RoleMaster || m.IsODown() ||
		m.Failover != nil && !m.Failover.Switched || !head.responds() || c.releasesReplies() {
		return false
	}
	head.offset += barrierBytes
	hasWorkingMember := slices.ContainsFunc(m.Sync.Members(), func(r raftfsm.SyncReplica) bool {
		return c.replicates(c.server(r.Addr), head)
	})
	couldLead := func(n *node) bool {
		reaching := slices.DeleteFunc(c.peersOf(n), func(peer *node) bool { return !c.reaches(peer, head) })
		return !c.st.Drained(n.id) && c.reaches(n, head) && len(reaching) >= c.majority()
	}
	return (m.Options.SyncReplication == raftfsm.SyncOn || hasWorkingMember) &&
		slices.ContainsFunc(c.peersOf(c.leader), couldLead)
}

// rememberMembers keeps [cluster.lastMembers] up to date. was is the group before the leader's last step.
func (c *cluster) rememberMembers(was *raftfsm.Master) {
	m := c.master()
	switch {
	case m.Options.SyncReplication != raftfsm.SyncStrict || m.Address != was.Address,
		was.Sync != nil && m.Sync.MasterRunID != was.Sync.MasterRunID:
		c.lastMembers = nil
	case len(was.Sync.Members()) > 0:
		c.lastMembers = was.Sync.Members()
	}
	if c.hasUnfinishedRestore() {
		c.lastMembers = nil // A restore takes its replica out of the set, and replaces its data.
	}
}

// looksUnrelated reports whether r is a master with keys and without a position in any history of the group, as after
// writes to a replica that has restarted as an empty master. Only an operator may reconfigure it.
func (c *cluster) looksUnrelated(r *redis) bool {
	return r.role == raftfsm.RoleMaster && r.keys > 0 && !c.hasKnownHistory(&r.data)
}
