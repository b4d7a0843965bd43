package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// syncProxy simulates a proxy of a master in synchronous mode. A stale proxy is frozen or
// partitioned from the nodes: it keeps its barrier connection and its version of the in-sync set,
// and reaches every instance.
type syncProxy struct {
	stale bool
	// master is the server that the barrier connection leads to, or nil. turns is the server's count
	// of restarts and role changes when the connection was opened.
	master *redis
	turns  int
	set    *raftfsm.SyncSet
}

// hasBarrier reports whether the proxy's barrier connection is open.
func (p *syncProxy) hasBarrier() bool {
	return p.master != nil && p.master.up && p.master.turns == p.turns
}

// proxy returns the named proxy, which is started on first use.
func (c *cluster) proxy(name string) *syncProxy {
	if c.proxies[name] == nil {
		c.proxies[name] = &syncProxy{}
		c.updateProxies()
	}
	return c.proxies[name]
}

// updateProxies gives the committed in-sync set to the proxies that are not stale, and lets them
// open a barrier connection.
func (c *cluster) updateProxies() {
	m := c.master()
	for _, p := range c.proxies {
		if p.stale || !c.hasLeader() {
			continue
		}
		r := c.server(m.Address)
		leaving := m.Failover != nil && !m.Failover.Switched
		if m.Sync == nil || leaving || !r.responds() || r.role != raftfsm.RoleMaster || r.runID != m.Sync.MasterRunID {
			p.master = nil
			continue
		}
		p.master, p.turns, p.set = r, r.turns, m.Sync
	}
}

// barrierBytes is how much a proxy's barrier adds to the replication stream.
const barrierBytes = 80

// writeThrough sends a write through a proxy, and records it if the client gets a reply.
func (c *cluster) writeThrough(name string) {
	p := c.proxy(name)
	r := p.master
	blocked := p.set != nil && c.master().Options.SyncReplication == raftfsm.SyncStrict && len(p.set.Members()) == 0
	if !p.hasBarrier() || r.hangs || blocked {
		c.logf("proxy %s does not reply", name)
		return
	}
	r.write(1, time.Time{})
	r.useAllFeatures()
	r.offset += barrierBytes
	c.replicate()
	for _, required := range p.set.Replicas {
		if replica := c.server(required.Listed); replica.of != r.addr || !replica.link || replica.id != r.id ||
			replica.offset < r.offset {
			c.logf("proxy %s does not reply without an acknowledgment from %s", name, required.Addr)
			return
		}
	}
	c.logf("proxy %s acknowledges the write to %s", name, r.addr)
	c.acknowledged = append(c.acknowledged, r.writes[len(r.writes)-1])
	c.checkAcknowledgedWrites()
}

// hasAcknowledgedWrites reports whether a server has every write that a proxy has acknowledged.
func (c *cluster) hasAcknowledgedWrites(r *redis) bool {
	return !slices.ContainsFunc(c.acknowledged, func(write string) bool {
		return !slices.Contains(r.writes, write) || slices.Contains(r.skipped, write)
	})
}

// checkPromise checks a change of the master or its process against the promise of synchronous mode.
// was is the group before the change. If the new master is missing acknowledged writes, the cluster
// must report that, and must not have had a member that kept them.
func (c *cluster) checkPromise(was *raftfsm.Master) {
	m := c.master()
	if was.Sync == nil || m.Sync == nil || m.Sync.MasterRunID == was.Sync.MasterRunID {
		return
	}
	head := c.server(m.Address)
	f := m.Failover
	switched := f != nil && f.Switched && f.SwitchedIndex == c.st.Index()
	reported := switched && f.Durability == raftfsm.DurabilityNotGuaranteed || m.Sync.ResetAtMs != was.Sync.ResetAtMs
	if !reported {
		c.checkAcknowledgedWrites()
		return
	}
	forced := switched && f.Kind == raftfsm.KindForced || c.overruled
	for _, member := range was.Sync.Members() {
		r := c.server(member.Addr)
		if !forced && r.up && r.runID == member.RunID && was.RecordedUnsuitability(r.addr).IsZero() &&
			c.hasAcknowledgedWrites(r) && !c.hasAcknowledgedWrites(head) {
			c.t.Fatalf("%s is missing acknowledged writes that the member %s has", head.addr, r.addr)
		}
	}
	c.restartPromise()
}

// restartPromise starts the promise again, for the proxies that learn of the current master.
func (c *cluster) restartPromise() {
	c.acknowledged = nil
	for _, p := range c.proxies {
		p.master = nil
	}
}

// changeSyncSet commits a change of the in-sync set, as the executor does.
func (c *cluster) changeSyncSet(step steps.ChangeSyncSet) {
	m := c.master()
	if step.Base.HasMemberOutside(&raftfsm.SyncSet{Replicas: step.Replicas}) && !c.checkReach(m.Address) {
		c.v.Memory.Sync.RetryAt = c.now.Add(fence.AckCheckInterval)
		return
	}
	set := &raftlogv1.SyncSet{
		Master: m.Name, Generation: m.Generation, Version: step.Base.Version, MasterRunId: step.MasterRunID,
	}
	for _, r := range step.Replicas {
		set.Replicas = append(set.Replicas, r.Proto())
	}
	c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_SyncSet{SyncSet: set}})
	if e := c.lastEvent(); e.Index == c.st.Index() {
		c.logf("%s", e.Detail)
	}
}

// admit makes joining replicas members, as the executor does.
func (c *cluster) admit(step steps.Admit) {
	c.v.Memory.Sync.AdmitAt = c.now.Add(fence.AckCheckInterval)
	master, ok := c.reach(c.master().Address)
	if !ok || master.runID != step.Set.MasterRunID || master.role != raftfsm.RoleMaster {
		return
	}
	c.updateProxies()
	for _, name := range []string{"P", "Q"} {
		if p := c.proxies[name]; p != nil && p.hasBarrier() && p.master == master && p.set.Version != step.Set.Version {
			if !step.LockOut {
				return
			}
			c.logf("the barrier connection of proxy %s is closed", name)
			p.master = nil
		}
	}
	replicas := slices.Clone(step.Set.Replicas)
	for i, joining := range replicas {
		r, ok := c.reach(joining.Addr)
		if ok && slices.Contains(step.Replicas, joining) && r.runID == joining.RunID && r.link &&
			candidates.CaughtUp(master.info(c.servers, c.now), r.info(c.servers, c.now)) {
			replicas[i].Joining = false
		}
	}
	if !slices.Equal(replicas, step.Set.Replicas) {
		c.changeSyncSet(steps.ChangeSyncSet{Base: step.Set, MasterRunID: master.runID, Replicas: replicas})
	}
}

// checkAcknowledgedWrites checks that the process whose replies the proxies release has every
// acknowledged write. That includes the writes which a stale proxy acknowledged after a failover.
func (c *cluster) checkAcknowledgedWrites() {
	m := c.master()
	head := c.server(m.Address)
	if m.Sync != nil && !c.overruled && head.runID == m.Sync.MasterRunID && !c.hasAcknowledgedWrites(head) {
		c.t.Fatalf("the master %s is missing acknowledged writes", head.addr)
	}
}
