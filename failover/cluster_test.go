package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// cluster is a scene with simulated Redis instances, and nodes that probe them, vote, and
// perform the steps that Next returns.
type cluster struct {
	*scene
	// events are those that [cluster.play] knows.
	events  []event
	servers []*redis
	nodes   []*node
	leader  *node
	// leadership is the current term, whose node is leader.
	leadership *leadership
	pinged     time.Time
	// wait is why the leader is waiting, or "" if there is nothing to do.
	wait string
	// observing is set if the next step depends on observations. evaluateAt is when the group is evaluated
	// again in any case, and index is the state's index at the last evaluation.
	observing bool
	// settled is the last evaluation if it found the group settled, and nil otherwise.
	settled    *settledGroup
	evaluateAt time.Time
	index      uint64
	idleRounds int // rounds in which nothing has happened
	backup     *raftfsm.State
	// interruptions are the events that wait for a step.
	interruptions []interruption
	// leaderless is set while no node leads.
	leaderless bool
	churning   bool // the leader changes after every step
	// brokenLinks holds the pairs of instances, nodes or zones that cannot reach each other.
	brokenLinks [][2]string
	nodeZones   map[string]string
	ledSince    time.Time // when the leader was elected
	// played holds the events of a random schedule that have happened, until playedUntil.
	played      []string
	playedUntil time.Time
	// log lists what the cluster did. If once is set, the cluster stops after the first entry.
	log  strings.Builder
	once bool
	// emptyChosen is set if the last hold reported an empty master, and an operator chose that
	// master anyway.
	emptyChosen bool
	// proxies holds the proxies by name, and acknowledged the writes that they have acknowledged.
	proxies      map[string]*syncProxy
	acknowledged []string
	// overruled is set if an operator has overruled synchronous mode in a random schedule, until its promise restarts.
	overruled bool
	// lastMembers are the members that the in-sync set of a strict master had most recently.
	lastMembers []raftfsm.SyncReplica
	// dataBackup is an RDB file that an operator has copied, or nil.
	dataBackup *data
	// restore has the runs of "sentinelctl data restore".
	restore restoreCommands
	ledger  ledger
	// users is nil unless the instances have Redis users.
	users *redisUsers
}

// warmUp is how long a group is monitored before a scenario begins, so that it starts healthy.
const warmUp = 15 * time.Second

// newCluster returns a healthy cluster whose master is the first of the servers.
func newCluster(t testing.TB, nodes int, servers []*redis, kv ...string) *cluster {
	c := &cluster{scene: newNodes(t, nodes), servers: servers, proxies: map[string]*syncProxy{}}
	c.events, c.nodeZones, c.ledger = allEvents, map[string]string{}, newLedger()
	for _, r := range servers {
		r.exiting = c.excuseUnseenErrors
		if r.zone != "" {
			c.mapZone(r.zone)
		}
	}
	c.monitor(servers[0].addr, kv...)
	for _, id := range nodeIDs[:nodes] {
		c.nodes = append(c.nodes, newNode(id, start.Add(-warmUp)))
	}
	c.leads(c.nodes[0])
	c.now = start.Add(-warmUp)
	for _, r := range servers {
		if r.absent {
			continue
		}
		initial := r.data
		r.start(c.now)
		r.writes, r.batches, r.keys, r.offset, r.began = initial.writes, initial.batches, initial.keys,
			initial.keys, initial.keys
		if r.startsUnassigned {
			r.config, r.fixed = conf{raftfsm.RoleReplica, unusedAddr}, true
		}
	}
	c.pinged = start
	c.pass(start.Sub(c.now))
	c.log.Reset()
	return c
}

func (c *cluster) server(a raftfsm.Addr) *redis {
	i := slices.IndexFunc(c.servers, func(r *redis) bool { return r.addr == a })
	if i < 0 {
		return nil
	}
	return c.servers[i]
}

// moves starts an instance at another address, and leaves its former address unused.
func (c *cluster) moves(r *redis, to string) {
	gone := &redis{name: "Former" + r.name, addr: r.addr, absent: true}
	for slices.ContainsFunc(c.servers, func(other *redis) bool { return other.name == gone.name }) {
		gone.name = "Former" + gone.name
	}
	r.addr, _ = raftfsm.ParseAddr(to)
	r.start(c.now)
	c.servers = append(c.servers, gone)
}

// set changes options of the group.
func (c *cluster) set(kv ...string) {
	set := &raftlogv1.Set{Name: "m"}
	for i := 0; i < len(kv); i += 2 {
		set.Options = append(set.Options, &raftlogv1.OptionValue{Name: kv[i], Value: kv[i+1]})
	}
	was := c.master()
	c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: set}})
	for _, r := range c.servers {
		if was.Quarantined(r.addr) && !c.master().Options.Quarantine {
			c.recordDiscard(r)
		}
	}
	if c.master().Sync == nil {
		c.restartPromise()
	}
}

// idleAfter is the number of uneventful rounds after which time advances in steps of a second.
const idleAfter = 100

// pass advances time, while the leader performs any steps that are due.
func (c *cluster) pass(d time.Duration) {
	for until := c.now.Add(d); c.now.Before(until) && !(c.once && c.log.Len() > 0); {
		tick := detector.ProbePeriod(c.master().Options.DownAfter)
		if c.master().Sync != nil {
			tick = min(tick, fence.AckCheckInterval)
		}
		if c.idleRounds > idleAfter {
			tick = time.Second
		}
		if retry := c.leadership.group.NotBefore().Sub(c.now); retry > 0 {
			tick = min(tick, retry)
		}
		c.now = c.now.Add(min(tick, until.Sub(c.now)))
		index := c.st.Index()
		c.observeAll()
		c.act()
		c.pollUsers()
		c.updateProxies()
		if c.idleRounds++; c.observing || c.st.Index() != index {
			c.idleRounds = 0
		}
	}
}

// observeAll runs one round: the instances replicate, and the nodes probe them and commit any
// changes.
func (c *cluster) observeAll() {
	ping := c.now.Sub(c.pinged) >= 10*time.Second
	if ping {
		c.pinged = c.now
	}
	for _, r := range c.servers {
		if ping && r.up && r.role == raftfsm.RoleMaster && slices.ContainsFunc(c.servers, func(o *redis) bool {
			return o.link && o.of == r.addr
		}) {
			r.offset += 14 // a PING
		}
		r.expireKeys(c.now)
	}
	if c.hasLeader() {
		c.state(c.leader) // commit what was read in the previous round
		c.reportRestartAsFollower()
	}
	c.replicate()
	c.recordService()
	c.replaceIsolatedLeader()
	c.v.Renewed, c.v.Reachable, c.v.NotProbing, c.v.UnawareOfSwitch = map[string]bool{}, []string{}, nil, nil
	for _, n := range c.nodes {
		if !n.up {
			continue
		}
		for _, r := range c.servers {
			n.probe(r, c)
		}
		if !c.nodesConnected(n, c.leader) {
			continue
		}
		n.lastContact = c.now
		c.v.Renewed[n.id] = true
		c.v.Reachable = append(c.v.Reachable, n.id)
		if n.lags {
			c.v.UnawareOfSwitch = append(c.v.UnawareOfSwitch, n.id)
		}
		if o := n.obs[c.master().Address]; !o.HasEvidence() {
			c.v.NotProbing = append(c.v.NotProbing, n.id)
		}
	}
	if !c.hasLeader() {
		return
	}
	for _, n := range c.nodes {
		switch {
		case c.v.Renewed[n.id] && (n != c.leader || c.v.BrakeReason == ""):
			c.vote(n)
		case c.now.Sub(n.lastContact) > 3*time.Second:
			c.expire(n)
		}
	}
	c.replaceDrainedLeader()
}

// hasLeader reports whether there is a leader that reaches a majority of the nodes.
func (c *cluster) hasLeader() bool { return !c.leaderless && 2*len(c.v.Reachable) > len(c.nodes) }

// replicate brings every replica up to date with its master.
func (c *cluster) replicate() {
	c.continueFailoverCommands()
	c.updateLedger()
	defer c.checkResyncs()
	for _, r := range c.servers {
		r.severed = !c.instancesConnected(r, c.server(r.of))
		r.noticeDisconnect(c.masterOf(r), c.now)
	}
	for range c.servers { // replicas of replicas, too
		for _, r := range c.servers {
			r.replicate(c.masterOf(r), c.now)
		}
	}
}

// act performs the steps that are due now. Like the executor, it evaluates a group only every 5 s,
// unless the state has changed, the master is unresponsive or has restarted, or the next step
// depends on observations.
func (c *cluster) act() {
	if !c.hasLeader() {
		c.wait = "there is no leader"
		return
	}
	if l := c.leadership; l.step != nil || c.now.Before(l.group.NotBefore()) {
		return
	}
	m := c.master()
	o := c.obs[m.Address]
	unresponsive := !m.PausedOrHeld() && c.now.Sub(o.LastReply) >= m.Options.DownAfter/2
	restarted := o.Info != nil && o.Info.Restarted(m.InstanceRef(m.Address).RunID)
	if !c.observing && !unresponsive && !restarted && c.index == c.st.Index() && c.now.Before(c.evaluateAt) {
		return
	}
	defer func() { c.index = c.st.Index() }()
	for range 100 {
		if !c.hasLeader() || !c.step() || c.once && c.log.Len() > 0 {
			return
		}
		c.now = c.now.Add(time.Millisecond)
		c.observeAll()
	}
	if !c.churning { // each new leader makes its first attempt immediately, so only elections set the pace
		c.t.Fatalf("the leader never runs out of steps: %#v", failover.Next(c.view()))
	}
}

// step performs the next step, and reports whether there was anything to do other than wait.
func (c *cluster) step() bool {
	for _, in := range c.master().Replicas() {
		if o := c.obs[in.Addr]; c.master().Sync != nil && !o.ReadSinceOutage() {
			c.refreshInfo(in.Addr)
		}
	}
	c.countLiveKeys()
	l := c.leadership
	step, v := l.group.Next(c.st, c.master(), l.counts)
	c.checkSettled(v, step)
	c.wait, c.observing, c.evaluateAt = "", failover.DependsOnObservations(c.master()), c.now.Add(5*time.Second)
	if steps.OnlyWaits(step) {
		if chore := c.beginWait(step); chore != nil {
			_ = l.perform(chore, v) // It schedules its own retry.
		}
		return false
	}
	c.checkFailbackTarget(step)
	if err := l.perform(step, v); err != nil && l == c.leadership {
		c.observing = true
		return false
	}
	if c.churning && c.st.Index() != v.State.Index() && !isRepeatedByEachLeader(step) {
		c.elect()
	}
	return true
}

// isRepeatedByEachLeader reports whether a new leader would begin with the same step again.
func isRepeatedByEachLeader(step steps.Step) bool {
	switch step.(type) {
	case steps.Save, steps.Move:
		return true
	}
	return false
}

// beginWait schedules the next evaluation after a step that only waits, and requests its readings. It returns
// the step to perform meanwhile, or nil.
func (c *cluster) beginWait(step steps.Step) steps.Step {
	switch step := step.(type) {
	case steps.Rest:
		c.wait = step.Reason
		if step.For > 0 {
			c.evaluateAt = c.now.Add(min(step.For, 5*time.Second))
		}
	case steps.Measure:
		c.wait, c.observing = step.Reason, true
		c.refreshInfo(step.Instances...)
		c.readProfiles(step.Profiles...)
	case steps.Prepare:
		c.wait, c.observing = "a failover may be imminent", true
		c.refreshInfo(step.Instances...)
		if c.leadership.group.NeedsPredial(step) {
			return step
		}
	}
	if correction, at := c.leadership.group.PendingCorrection(); !c.now.Before(at) {
		return correction
	}
	return nil
}
