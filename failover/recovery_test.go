package failover_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The checks in this file run at the end of a schedule, after all faults have been repaired.

// repairAll ends all faults.
func (c *cluster) repairAll() {
	var lines []string
	addIf := func(is bool, format string, args ...any) {
		if is {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	addIf(len(c.brokenLinks) > 0, "all links are repaired")
	addIf(len(c.interruptions) > 1, "no more steps are interrupted") // Two crashes would end the majority.
	addIf(c.churning, "the leader stops changing")
	for _, n := range c.nodes {
		addIf(!n.up, "node %s starts", n.id)
		for _, r := range c.servers {
			addIf(n.up && n.unreached[r.addr], "node %s can reach %s again", n.id, r.name)
		}
	}
	for _, r := range c.servers {
		if r.absent {
			continue
		}
		addIf(!r.up, "%s starts", r.name)
		addIf(r.up && r.hangs, "%s stops hanging", r.name)
		addIf(r.cut, "%s is no longer partitioned", r.name)
		addIf(r.linkRefused, "%s can connect to its master again", r.name)
		addIf(r.stalled, "replication to %s resumes", r.name)
		addIf(r.unfit, "%s accepts REPLICAOF NO ONE again", r.name)
		addIf(r.resyncTime > 5*time.Second, "a full resync of %s takes 5s", r.name)
	}
	for _, line := range lines {
		c.perturb(line)
	}
}

// liftRestrictions ends the pause, the maintenance and the options that may keep a group from
// recovering completely.
func (c *cluster) liftRestrictions() {
	if action := cancelUnfinishedRestore(c); action != "" {
		c.perturb(action)
		c.checkProgress()
	}
	m := c.master()
	if m.Options.CrossZoneFailover == raftfsm.CrossZoneManual {
		c.perturb("an operator sets cross-zone-failover to auto")
	}
	if m.Options.Quorum != c.majority() {
		c.perturb(fmt.Sprint("an operator sets quorum to ", c.majority()))
	}
	if m.Options.FailbackAfter > 0 {
		c.perturb("an operator sets failback-after-milliseconds to 0")
	}
	if m.Options.MaxFailoverLoss > 0 {
		c.perturb("an operator sets max-failover-loss-milliseconds to 0")
	}
	for _, r := range c.servers {
		if !r.absent && m.InMaintenance(r.addr) {
			c.perturb("an operator takes " + r.name + " out of maintenance")
		}
	}
	if m.Pause != nil && m.Hold == nil {
		c.perturb("an operator resumes the group")
	}
	// A former master that has never replicated is not promotable, so no earlier check has ended this wait.
	if action := acceptReplacedData(c); action != "" {
		c.perturb(action)
	}
}

// converge checks the state that a group must reach once no fault is left: it has a master, and all
// other instances replicate from it.
func (c *cluster) converge() {
	timeout := c.master().Options.FailoverTimeout
	for began := c.now; ; c.pass(time.Second) {
		wrong := c.healthProblem()
		if wrong == "" {
			return
		}
		if c.now.Sub(began) > 2*timeout+time.Minute {
			c.t.Fatalf("long after the last fault ended, %s", wrong)
		}
	}
}

// rescue forces a failover to the replica with the most keys if the cluster promotes none
// automatically. The group must then have a master with those keys.
func (c *cluster) rescue() {
	if len(c.leftToOperator()) > 0 {
		// the cluster may still recover, and all instances finish loading
		c.pass(2*c.master().Options.FailoverTimeout + 30*time.Second)
	}
	all := c.leftToOperator()
	if len(all) == 0 {
		return
	}
	r := slices.MaxFunc(all, func(a, b *redis) int { return cmp.Compare(a.keys, b.keys) })
	c.perturb("an operator forces a failover to " + r.name)
	c.pass(5 * time.Second)
	if c.master().Address != r.addr || r.role != raftfsm.RoleMaster || r.keys == 0 && !r.flushed {
		c.t.Fatalf("the group has no master, and a forced failover does not promote %s", r.addr)
	}
}

// leftToOperator returns the replicas with keys in a group that has no master and will not get one
// automatically.
func (c *cluster) leftToOperator() []*redis {
	m := c.master()
	if head := c.server(m.Address); head.up && head.role == raftfsm.RoleMaster || m.Hold != nil || m.Unverified ||
		!c.unpromotable() {
		return nil
	}
	var out []*redis
	for _, in := range m.Replicas() {
		r := c.server(in.Addr)
		if r.up && r.role == raftfsm.RoleReplica && r.keys > 0 && !r.link && m.IsMember(r.addr) {
			out = append(out, r)
		}
	}
	return out
}

// predict checks the prediction of [failover.Explain] by killing the master. The predicted replica
// must take over, or none if there was a blocker.
func (c *cluster) predict() {
	c.pass(10 * time.Second) // until all changes have been read
	m := c.master()
	for _, in := range m.Instances {
		// it is about to be repointed
		if r := c.server(in.Addr); !r.up && in.Addr == m.Address ||
			r.up && !r.link && in.Addr != m.Address && in.Quarantine == nil {
			return
		}
	}
	c.measure()
	e := failover.Explain(c.view())
	for _, b := range e.Failover {
		// these blockers are temporary
		if slices.Contains([]string{
			failover.BlockInProgress, failover.BlockBackoff, failover.BlockCooldown, failover.BlockSyncing,
			failover.BlockMasterRole, failover.BlockUnverified,
		}, b.Code) {
			return
		}
		e.Choice.Best = m.Address
	}
	c.perturb(c.server(m.Address).name + " crashes")
	c.pass(m.Options.DownAfter + 5*time.Second)
	if got := c.master().Address; got != e.Choice.Best {
		c.t.Fatalf("the master is %s, but explain predicted %s: %v", got, e.Choice.Best, e.Failover)
	}
}

// healthProblem describes what is wrong with a group that is not held, or returns "".
func (c *cluster) healthProblem() string {
	m := c.master()
	head := c.server(m.Address)
	switch {
	case slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		r := c.server(in.Addr)
		_, member := m.Instance(r.of)
		return r.link && !member
	}): // it replicates from a master outside the group
		return ""
	case m.Hold != nil, m.Unverified, c.unpromotable():
		return "" // only an operator can resolve it
	case !head.up:
		return "the master is down"
	case head.role != raftfsm.RoleMaster:
		return "the master is a replica"
	}
	for _, in := range m.Replicas() {
		r := c.server(in.Addr)
		followed, _ := m.Instance(r.of)
		if r.up && in.Quarantine != nil && (r.role != raftfsm.RoleReplica || r.of != raftfsm.QuarantineAddr) {
			return "a quarantined instance is not isolated"
		}
		if r.up && in.Quarantine != nil && !r.hasLiveData(c.now) && !r.deniesScan {
			return "an instance without live data is still quarantined"
		}
		// a reset makes the cluster forget it, and nothing shows which group the instance belongs to
		unrelated := r.of == unusedAddr && (!m.IsMember(in.Addr) && r.keys > 0 || in.Unconfirmed && m.Restored)
		if r.absent || unrelated || in.Quarantine != nil || in.Maintenance != nil ||
			in.Unconfirmed && (r.role == raftfsm.RoleMaster || r.link && followed.Unconfirmed) {
			continue
		}
		if r.role != raftfsm.RoleReplica || r.of != head.addr || !r.link || r.id != head.id {
			return "an instance does not replicate from the master"
		}
	}
	return ""
}

// unpromotable reports whether the cluster will promote no instance automatically. That is the case
// if the master has resynced from a server outside the group. It is also the case if all instances,
// or all with keys, are ineligible: they may never be the master, the fence or the in-sync set does
// not count them, they are permanently gone, or they have moved to a new address and never finished
// a resync there.
func (c *cluster) unpromotable() bool {
	m := c.master()
	head := c.server(m.Address)
	if _, member := m.Instance(head.of); head.up && head.role == raftfsm.RoleReplica && !member && !head.lost.IsZero() {
		return true
	}
	memberGone := slices.ContainsFunc(
		m.Sync.Members(),
		func(r raftfsm.SyncReplica) bool { return c.server(r.Addr).absent },
	)
	isSuitable := func(r raftfsm.SyncReplica) bool { return !c.maySkipWrites(c.server(r.Addr)) }
	onlyUnsuitable := len(m.Sync.Members()) > 0 && !slices.ContainsFunc(m.Sync.Members(), isSuitable)
	if (memberGone || onlyUnsuitable) && head.runID != m.Sync.MasterRunID {
		return true // the restarted master waits for that member, or for an operator
	}
	lost, anyFit := false, false
	for _, in := range m.Instances {
		r := c.server(in.Addr)
		able := r.priority > 0 && m.IsMember(in.Addr) && in.Quarantine == nil && !c.maySkipWrites(r) &&
			!(head.absent && c.isOutdated(r))
		fit := able && (in.Addr == m.Address || m.Fence == nil || m.Fence.Includes(in.Addr))
		member, _ := m.Sync.Replica(in.Addr)
		fit = fit && (in.Addr == m.Address || m.Sync == nil || member.RunID == r.runID && !member.Joining)
		if r.keys > 0 && fit {
			return false
		}
		lost, anyFit = lost || r.absent || r.keys > 0 && (!able || r.role == raftfsm.RoleMaster), anyFit || fit
	}
	return lost || !anyFit
}
