package failover_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// operatorWait is a situation in which a group may stay unavailable until an operator acts.
type operatorWait struct {
	name string
	// findings are the codes of the findings that may report the wait.
	findings []string
	// action returns the event with which an operator ends the wait, or "" if the group is not in it.
	action func(c *cluster) string
}

// operatorWaits lists the situations that a schedule can reach. docs/concepts/operator-waits.md describes
// them, and also a situation that needs the operator's own min-replicas-to-write, which no schedule sets.
var operatorWaits = []operatorWait{
	{"held", []string{"held"}, endHold},
	{"unfinished restore", []string{"paused", "restore_unfinished"}, cancelUnfinishedRestore},
	{"paused", []string{"paused"}, endPause},
	{"no quorum", []string{"master_down", "failover_blocked", "sync_master_restarted"}, correctQuorum},
	{"drained nodes", []string{"master_down"}, undrainNode},
	{"master not found", []string{"master_down", "failover_blocked"}, nameMaster},
	{"unreachable member", []string{"sync_master_restarted"}, giveUpMember},
	{
		"promotion rejected",
		[]string{"master_down", "failover_stuck", "failover_blocked", "sync_master_restarted"},
		permitPromotion,
	},
	{"outdated replica", []string{"master_down"}, acceptOutdatedReplica},
	{
		"promotion needs an operator",
		[]string{"master_down", "failover_stuck", "failover_blocked", "sync_master_restarted"},
		forceFailover,
	},
	{"only replaced data", []string{"master_down", "failover_blocked"}, acceptReplacedData},
	{"strict without a second copy", []string{"sync_strict_no_member"}, relaxStrictMode},
}

// currentWait returns the first wait that the group is in, and the action that ends it, or nil.
func (c *cluster) currentWait() (*operatorWait, string) {
	for i, wait := range operatorWaits {
		if action := wait.action(c); action != "" {
			return &operatorWaits[i], action
		}
	}
	return nil, ""
}

// checkFinding checks that the leader's status reports a wait.
func (c *cluster) checkFinding(wait *operatorWait) {
	v := c.view()
	v.AllowOldInfo = true
	ready := failover.Ready(v)
	var codes []string
	for _, f := range doctor.CheckMaster(doctor.MasterView{
		Now: c.now, State: c.st, Master: c.master(), Node: c.leader.id, IsLeader: true, Ready: &ready,
		Seen:      func(a raftfsm.Addr) detector.Observation { return c.leader.obs[a] },
		Successor: func() raftfsm.Addr { return failover.Explain(v).Choice.Best },
	}) {
		if !f.Redundant && slices.Contains(wait.findings, f.Code) && !f.Settling {
			return
		}
		codes = append(codes, f.Code)
	}
	c.t.Fatalf("no finding reports the wait %q, only %v", wait.name, codes)
}

// endHold ends a hold in favor of the committed master, or else of another running master.
func endHold(c *cluster) string {
	m := c.master()
	if m.Hold == nil {
		return ""
	}
	if head := c.server(m.Address); !c.majorityReaches(head) || head.role != raftfsm.RoleMaster || head.keys == 0 {
		for _, in := range m.Replicas() {
			if r := c.server(in.Addr); r.role == raftfsm.RoleMaster && c.majorityReaches(r) && m.IsMember(r.addr) {
				return "an operator resumes the group with --adopt " + r.name
			}
		}
		// An empty master is not promoted again, not even with --enforce.
		isEmptyReplica := c.majorityReaches(head) && head.keys == 0 && head.role != raftfsm.RoleMaster
		for _, r := range c.promotable() {
			if isEmptyReplica && r.keys > 0 && r != head {
				return r.name + " is manually promoted"
			}
		}
	}
	return "an operator resumes the group with --enforce"
}

// cancelUnfinishedRestore applies if a data restore has left its pause or its maintenance mode.
func cancelUnfinishedRestore(c *cluster) string {
	if !c.hasUnfinishedRestore() {
		return ""
	}
	return "an operator cancels the restore"
}

func endPause(c *cluster) string {
	if p := c.master().Pause; p == nil || p.UntilMs != 0 {
		return ""
	}
	return "an operator resumes the group"
}

// correctQuorum applies if the quorum and the majority disagree about the master: either a minority is
// enough to consider it or its successor down, or the nodes that cannot reach it are too few.
func correctQuorum(c *cluster) string {
	m := c.master()
	reaching := len(c.nodesReaching(c.server(m.Address)))
	against := len(c.peersOf(c.leader)) - reaching
	votedDown := func(r *redis) bool { return len(c.peersOf(c.leader))-len(c.nodesReaching(r)) >= m.Options.Quorum }
	head := c.server(m.Address)
	needsSuccessor := against >= m.Options.Quorum || head.role != raftfsm.RoleMaster ||
		m.Sync != nil && head.runID != m.Sync.MasterRunID
	switch {
	case against >= m.Options.Quorum && reaching >= c.majority(),
		needsSuccessor && slices.ContainsFunc(c.promotable(), votedDown):
		return fmt.Sprint("an operator sets quorum to ", c.majority())
	case reaching >= c.majority() || against >= m.Options.Quorum:
		return ""
	case against >= c.majority():
		return fmt.Sprint("an operator sets quorum to ", c.majority())
	}
	return c.forceBest(c.promotable())
}

// undrainNode applies if the leader cannot reach the master, and all nodes that can are drained.
func undrainNode(c *cluster) string {
	head := c.server(c.master().Address)
	reaching := c.nodesReaching(head)
	mayLead := func(id string) bool { return id == c.leader.id || !c.st.Drained(id) }
	if !c.majorityReaches(head) || slices.ContainsFunc(reaching, mayLead) {
		return ""
	}
	if zone := c.nodeZones[reaching[0]]; c.st.ZoneDrain(zone) != nil {
		return "an operator undrains zone " + zone
	}
	return "an operator undrains node " + reaching[0]
}

// nameMaster applies if the group was added while its master was unavailable, and the search has not
// found another one.
func nameMaster(c *cluster) string {
	if !c.master().Unverified || c.master().Pause != nil {
		return ""
	}
	for _, r := range c.servers {
		if r.role == raftfsm.RoleMaster && c.reaches(c.leader, r) && c.canMonitor(r) {
			return "an operator removes the group and monitors " + r.name
		}
	}
	for _, r := range c.promotable() {
		return r.name + " is manually promoted"
	}
	return ""
}

// giveUpMember applies if a master in synchronous mode has restarted, and a member that may have every
// acknowledged write cannot be promoted. A member that has exited does not count if the master has its
// data again.
func giveUpMember(c *cluster) string {
	m := c.master()
	head := c.server(m.Address)
	if m.Sync == nil || head.runID == m.Sync.MasterRunID || !c.majorityReaches(head) || head.loads(c.now) ||
		c.canPromoteAutomatically() {
		return ""
	}
	for _, member := range m.Sync.Members() {
		r, refused := c.server(member.Addr), 0
		for _, n := range c.peersOf(c.leader) {
			if !r.up && c.reachesHost(n, r) {
				refused++
			}
		}
		exited := refused >= c.majority()
		if exited && !c.hasReloaded(head) || !exited && !c.majorityReaches(r) {
			return "an operator forgets " + r.name
		}
	}
	return ""
}

// hasReloaded reports whether the master has restarted once, and has loaded all of its data in a way that
// the leader can check.
func (c *cluster) hasReloaded(head *redis) bool {
	start := c.leader.obs[head.addr].Start
	// An RDB file has one replication ID, so a reading from before the master's promotion cannot be compared with it.
	sawOffset := start != nil && start.Witnessed() && start.Before.ReplID == head.hadID
	fromRDB := head.rdb != nil && head.rdb.offset == head.hadOffset && head.rdb.id == head.hadID &&
		detector.IsRedis7OrLater(head.version) && sawOffset
	fromAOF := head.aof && (start == nil || head.loadedKeys >= start.Before.Keys)
	return head.formerRunID == c.master().Sync.MasterRunID && head.keys > 0 && c.hasAcknowledgedWrites(head) &&
		(fromAOF || fromRDB)
}

// permitPromotion applies if a failover keeps choosing a replica that rejects REPLICAOF NO ONE, because
// no other one with the same history may be promoted.
func permitPromotion(c *cluster) string {
	f := c.master().Failover
	hasNoMaster := c.master().IsODown() || c.server(c.master().Address).role != raftfsm.RoleMaster
	if last := c.master().LatestFailover(); last != nil && hasNoMaster && last.Kind == raftfsm.KindAutomatic {
		f = last // The wait continues between two attempts.
	}
	if f == nil || f.Switched || !c.server(f.To).unfit {
		return ""
	}
	sameHistory := func(r *redis) bool { return r.id == c.server(f.To).id }
	if c.canPromoteAutomatically() && slices.ContainsFunc(c.promotable(), sameHistory) {
		return ""
	}
	return c.server(f.To).name + " accepts REPLICAOF NO ONE again"
}

// acceptOutdatedReplica applies if the master has failed, and every promotable replica is outdated.
func acceptOutdatedReplica(c *cluster) string {
	if slices.ContainsFunc(c.promotable(), func(r *redis) bool { return !c.isOutdated(r) }) {
		return ""
	}
	return c.forceBest(c.promotable())
}

// isOutdated reports whether a replica must wait for a failed master because of a long disconnection or a leftover
// RDB file. That never applies to a group that accepts lost writes, or in synchronous mode.
func (c *cluster) isOutdated(r *redis) bool {
	m := c.master()
	head, o := c.server(m.Address), m.Options
	if c.majorityReaches(head) || !o.Quarantine || o.KeepLostWrites == raftfsm.KeepLostWritesOff || o.Synchronous() {
		return false
	}
	// A leader that has started since the failure cannot know that the master has no persistence.
	mayPersist := head.aof || head.saves || c.leader.began.After(head.servedAt)
	if mayPersist && r.hasOnlyLeftoverFile() {
		return true
	}
	hasExited := !head.up && c.reachesHost(c.leader, head)
	// Offsets of different histories cannot show that no write is missing.
	mayMissWrites := len(head.writesUnknownTo(&r.data)) > 0 || r.id != head.id
	limit := max(10*o.DownAfter, 30*time.Second)
	return o.MaxFailoverLoss == 0 && (mayPersist || !hasExited) && mayMissWrites &&
		head.servedAt.Sub(r.upToDateAt) >= limit-detector.LinkSlack
}

// hasOnlyLeftoverFile reports whether a process without persistence has loaded an RDB file, and has not synced since.
func (r *redis) hasOnlyLeftoverFile() bool {
	return !r.aof && !r.saves && !r.empty && !r.upToDateAt.After(r.started)
}

// recordService updates when the committed master last served a node, and when each instance last had its writes.
func (c *cluster) recordService() {
	head := c.server(c.master().Address)
	if head == nil || !head.responds() || head.role != raftfsm.RoleMaster || head.loads(c.now) {
		return
	}
	if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.up && c.reaches(n, head) }) {
		head.servedAt = c.now
	}
	for _, r := range c.servers {
		if r == head || c.replicates(r, head) {
			r.upToDateAt = c.now
		}
	}
}

// forceFailover applies if the master has failed, and an option forbids the automatic promotion of every
// replica: cross-zone-failover, fence, sync-replication or max-failover-loss-milliseconds. It also applies
// if the replicas have resynced from a process of the master that no node has read, or if several of them
// have become masters.
func forceFailover(c *cluster) string {
	m := c.master()
	head := c.server(m.Address)
	members := slices.DeleteFunc(slices.Clone(c.servers), func(r *redis) bool {
		return !c.isMember(r) || !c.majorityReaches(r)
	})
	switch failed := !c.majorityReaches(head) || head.role != raftfsm.RoleMaster; {
	case c.canPromoteAutomatically():
		return ""
	case failed && len(c.otherMasters()) > 1:
		return c.forceBest(c.otherMasters())
	case failed:
		return cmp.Or(c.forceBest(c.promotable()), c.forceBest(members), c.forceBest(c.formerMasters()),
			c.forceBest(c.blockersOfReappointment(head)))
	case m.Sync != nil && head.runID != m.Sync.MasterRunID:
		if len(members) == 0 && head.keys == 0 && head.refuses(c.servers, c.now) {
			return c.forceBest(slices.DeleteFunc(c.promotable(), func(r *redis) bool { return !c.maySkipWrites(r) }))
		}
		return c.forceBest(members)
	}
	return ""
}

// formerMasters returns the replicas with keys that a failover or an adoption has replaced as the master.
func (c *cluster) formerMasters() (out []*redis) {
	for _, x := range c.ledger.replacements {
		if x.of.role == raftfsm.RoleReplica && x.of.keys > 0 && c.majorityReaches(x.of) {
			out = append(out, x.of)
		}
	}
	return out
}

// otherMasters returns the instances with keys and the master role that the leader reaches, except the
// committed master.
func (c *cluster) otherMasters() (out []*redis) {
	for _, in := range c.master().Replicas() {
		if r := c.server(in.Addr); r.role == raftfsm.RoleMaster && r.keys > 0 && c.reaches(c.leader, r) {
			out = append(out, r)
		}
	}
	return out
}

// forceBest returns the event that promotes the replica with the most writes, or "" if there is none. An empty
// member cannot replace a master that has restarted as a replica with keys, so it is given up instead.
func (c *cluster) forceBest(all []*redis) string {
	all = slices.DeleteFunc(all, func(r *redis) bool { return r.addr == c.master().Address || !c.reaches(c.leader, r) })
	if len(all) == 0 {
		return ""
	}
	best := slices.MaxFunc(all, func(a, b *redis) int { return cmp.Compare(len(a.writes), len(b.writes)) })
	if head := c.server(c.master().Address); best.keys == 0 && head.keys > 0 && c.isMember(best) &&
		head.role == raftfsm.RoleReplica && c.majorityReaches(head) {
		return "an operator forgets " + best.name
	}
	if best.unfit {
		return best.name + " accepts REPLICAOF NO ONE again"
	}
	return "an operator forces a failover to " + best.name
}

// canPromoteAutomatically reports whether the options allow the promotion of any promotable replica.
func (c *cluster) canPromoteAutomatically() bool {
	m := c.master()
	head := c.server(m.Address)
	manual := m.Options.CrossZoneFailover == raftfsm.CrossZoneManual
	demoted := c.majorityReaches(head) && head.role == raftfsm.RoleReplica
	needsMember := m.Sync != nil && (!demoted || len(m.Sync.Members()) > 0)
	return slices.ContainsFunc(c.promotable(), func(r *redis) bool {
		switch {
		case len(c.remoteReplicasAhead(r)) > 0, c.mayHaveReplacedData(r):
			return false
		case r == head:
			return !needsMember
		case c.maySkipWrites(r), c.hasAbandonedFile(r), c.hasMissedRestart(r), c.isOutdated(r):
			return false
		case manual && (m.Zone() == "" || m.ZoneOf(r.addr) != m.Zone()):
			return false
		case m.Fence != nil && !m.Fence.Includes(r.addr) && !(demoted && head.keys == 0), needsMember && !c.isMember(r):
			return false
		case r.id == head.id && head.runID != m.InstanceRef(m.Address).RunID:
			return false
		case r.id == head.id && head.former == m.InstanceRef(m.Address).ReplID && r.former != head.former:
			return false // It has resynced in full after a promotion that no node has seen.
		}
		return m.Options.MaxFailoverLoss == 0 || m.Sync != nil || r.id == head.id && r.offset >= head.offset
	})
}

// hasMissedRestart reports whether a replica has not resynced since the master began a new history, although another
// replica has. Nothing then shows how old its data is.
func (c *cluster) hasMissedRestart(r *redis) bool {
	head := c.server(c.master().Address)
	hasResynced := func(other *redis) bool { return other != head && other.id == head.id && other.keys > 0 }
	return r.id == c.master().InstanceRef(r.addr).SyncedReplID && r.id != head.id && r.id != head.former &&
		slices.ContainsFunc(c.servers, hasResynced)
}

// remoteReplicasAhead returns the replicas in other zones that have writes which r is missing. It returns none unless
// cross-zone-failover is manual, in which case they keep r from being promoted.
func (c *cluster) remoteReplicasAhead(r *redis) []*redis {
	m := c.master()
	return slices.DeleteFunc(slices.Clone(c.servers), func(other *redis) bool {
		ahead := other.id != r.id || other.offset > r.offset
		remote := m.ZoneOf(other.addr) != m.ZoneOf(r.addr) && other.addr != m.Address
		return m.Options.CrossZoneFailover != raftfsm.CrossZoneManual || !remote || !ahead
	})
}

// blockersOfReappointment returns the replicas in other zones that keep a master which has become a replica from being
// promoted again. It is enough that the leader reaches them.
func (c *cluster) blockersOfReappointment(head *redis) []*redis {
	if !slices.Contains(c.promotable(), head) {
		return nil
	}
	return slices.DeleteFunc(c.remoteReplicasAhead(head), func(r *redis) bool {
		return r.keys == 0 && !r.flushed
	})
}

// isMember reports whether a replica is the process that the in-sync set names, and has not resynced
// from a restarted master. In strict mode, the last members count even if they have left the set, because
// no reply was released without them.
func (c *cluster) isMember(r *redis) bool {
	m := c.master()
	if m.Sync == nil {
		return false
	}
	members := m.Sync.Members()
	if len(members) == 0 {
		members = c.lastMembers
	}
	return slices.ContainsFunc(members, func(member raftfsm.SyncReplica) bool {
		sameHistory := r.id == member.ReplID || r.former == member.ReplID || r.id == m.InstanceRef(m.Address).ReplID &&
			c.server(m.Address).runID == m.Sync.MasterRunID
		return member.Addr == r.addr && member.RunID == r.runID && sameHistory
	})
}

// relaxStrictMode applies if no replica of a strict master can be a member of the in-sync set.
func relaxStrictMode(c *cluster) string {
	m := c.master()
	head := c.server(m.Address)
	if m.Options.SyncReplication != raftfsm.SyncStrict || !c.majorityReaches(head) || head.role != raftfsm.RoleMaster ||
		head.runID != m.Sync.MasterRunID && m.Sync.MasterRunID != "" {
		return ""
	}
	for _, in := range m.Replicas() {
		r := c.server(in.Addr)
		remote := m.Options.CrossZoneFailover == raftfsm.CrossZoneManual && (in.Zone == "" || in.Zone != m.Zone())
		allowed := r.priority > 0 && in.Maintenance == nil && in.Quarantine == nil && !remote && c.isKnownMember(in)
		if allowed && c.leaderCanReach(r) && !r.linkRefused && !r.stalled && c.instancesConnected(r, head) {
			return ""
		}
	}
	return "an operator sets sync-replication to on"
}
