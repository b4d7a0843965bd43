package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// syncProxy simulates a proxy of a master in synchronous mode. A stale proxy is frozen or
// partitioned from the nodes: it keeps its barrier connection and its version of the in-sync set,
// and reaches every instance.
type syncProxy struct {
	stale bool
	// master is the server that the barrier connection leads to, or nil. turns is the server's count
	// of restarts and role changes when the connection was opened.
	master   *redis
	turns    int
	set      *raftfsm.SyncSet
	clientID int64
}

var proxyNames = []string{"P", "Q"}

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
	for _, name := range proxyNames {
		p := c.proxies[name]
		if p == nil || p.stale || !c.hasLeader() {
			continue
		}
		r := c.server(m.Address)
		leaving := m.Failover != nil && !m.Failover.Switched
		if m.Sync == nil || leaving || !r.responds() || r.role != raftfsm.RoleMaster || r.runID != m.Sync.MasterRunID {
			p.master = nil
			continue
		}
		if p.master != r || !p.hasBarrier() {
			p.clientID = r.newClientID()
		}
		p.master, p.turns, p.set = r, r.turns, m.Sync
	}
}

// barriersOn returns the names of the barrier connections on a server, by client ID.
func (c *cluster) barriersOn(r *redis) map[int64]string {
	c.updateProxies()
	names := map[int64]string{}
	for name, p := range c.proxies {
		if p.hasBarrier() && p.master == r {
			names[p.clientID] = redisconn.BarrierName(p.set.Version, name)
		}
	}
	return names
}

// closeBarrier closes the barrier connection with a client ID, if the server has one.
func (c *cluster) closeBarrier(r *redis, id int64) {
	for name, p := range c.proxies {
		if p.hasBarrier() && p.master == r && p.clientID == id {
			c.logf("the barrier connection of proxy %s is closed", name)
			p.master = nil
		}
	}
}

// barrierBytes is how much a proxy's barrier adds to the replication stream.
const barrierBytes = 80

// writeThrough sends a write through a proxy, and records it if the client gets a reply.
func (c *cluster) writeThrough(name string) {
	p := c.proxy(name)
	r := p.master
	blocked := p.set != nil && c.master().Options.SyncReplication == raftfsm.SyncStrict && len(p.set.Members()) == 0
	if !p.hasBarrier() || r.hangs || r.cannotSave || r.isPaused(c.now) || blocked {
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
	write := r.writes[len(r.writes)-1]
	o := c.ledger.writes[write]
	o.acknowledged = true
	c.ledger.writes[write], c.acknowledged = o, append(c.acknowledged, write)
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
	c.acknowledged, c.overruled = nil, false
	for _, p := range c.proxies {
		p.master = nil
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
