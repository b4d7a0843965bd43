package failover_test

import (
	"regexp"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

type event struct {
	form *regexp.Regexp
	do   func(c *cluster, w eventArgs)
}

// events lists the events that a scenario can contain. I stands for an instance, N for a number, T
// for a duration, W for a word, and n for a node.
var events = []event{
	{form("T later"), func(c *cluster, w eventArgs) { c.pass(w.duration(0)) }},

	{form("I crashes"), func(_ *cluster, w eventArgs) { w.redis(0).up = false }},
	{form("I shuts down"), func(_ *cluster, w eventArgs) { w.redis(0).stop() }},
	{form("all instances crash"), func(c *cluster, _ eventArgs) { c.crashInstances() }},
	{form("all instances and nodes lose power"), func(c *cluster, _ eventArgs) { c.powerFails() }},
	{form("I hangs"), func(_ *cluster, w eventArgs) { w.redis(0).hangs = true }},
	{form("I stops hanging"), func(_ *cluster, w eventArgs) { w.redis(0).hangs = false }},
	{form("replication to I stalls"), func(_ *cluster, w eventArgs) { w.redis(0).stalled = true }},
	{form("replication to I resumes"), func(_ *cluster, w eventArgs) { w.redis(0).stalled = false }},
	{form("I will not notice a closed link for T"), func(c *cluster, w eventArgs) {
		w.redis(0).halfOpenUntil = c.now.Add(w.duration(1))
	}},
	{form("I is partitioned"), func(_ *cluster, w eventArgs) { w.redis(0).cut = true }},
	{form("I is no longer partitioned"), func(_ *cluster, w eventArgs) { w.redis(0).cut = false }},
	{form("I starts"), func(c *cluster, w eventArgs) { w.redis(0).start(c.now) }},
	{form("I restarts"), func(c *cluster, w eventArgs) { w.redis(0).start(c.now) }},
	{form("I restarts and loads its data for T"), func(c *cluster, w eventArgs) {
		w.redis(0).start(c.now)
		w.redis(0).loaded = c.now.Add(w.duration(1))
	}},
	{form("I restarts with only N keys"), func(c *cluster, w eventArgs) {
		r := w.redis(0).lose()
		r.record("an old file", []batch{{write: "an old file", keys: w.number(1)}})
		r.start(c.now)
	}},
	{form("I restarts without its data"), func(c *cluster, w eventArgs) { w.redis(0).lose().start(c.now) }},
	{form("I restarts from an AOF without its last N writes"), func(c *cluster, w eventArgs) {
		w.redis(0).truncateAOF(w.number(1))
		w.redis(0).start(c.now)
	}},
	{form("an operator backs up the data of I"), func(c *cluster, w eventArgs) { c.backUpData(w.redis(0)) }},
	{form("I restarts from the backup of the data"), func(c *cluster, w eventArgs) {
		w.redis(0).restore(*c.dataBackup)
		w.redis(0).start(c.now)
	}},
	{form("the master restarts, and I responds only T later"), func(c *cluster, w eventArgs) {
		w.redis(0).cut = true
		c.server(c.master().Address).start(c.now)
		c.pass(w.duration(1))
		w.redis(0).cut = false
	}},
	{form("I restarts at address W"), func(c *cluster, w eventArgs) { c.moves(w.redis(0), w.text[1]) }},
	{form("I restarts as a master"), func(c *cluster, w eventArgs) {
		w.redis(0).configure(raftfsm.RoleMaster, raftfsm.Addr{}).start(c.now)
	}},
	{form("an unrelated master with N keys starts at the address of I"), func(c *cluster, w eventArgs) {
		r := w.redis(1).lose().configure(raftfsm.RoleMaster, raftfsm.Addr{})
		r.record("unrelated data", []batch{{write: "unrelated data", keys: w.number(0)}})
		r.role, r.backlog = raftfsm.RoleMaster, false
		r.save()
		r.start(c.now)
	}},
	{form("I restarts as a replica of an unused address"), func(c *cluster, w eventArgs) {
		w.redis(0).configure(raftfsm.RoleReplica, unusedAddr).start(c.now)
	}},
	{form("I restarts as a replica of I"), func(c *cluster, w eventArgs) {
		w.redis(0).configure(raftfsm.RoleReplica, w.redis(1).addr).start(c.now)
	}},

	{form("I receives N writes"), func(c *cluster, w eventArgs) {
		if r := w.redis(0); r.refuses(c.servers, c.now) {
			c.logf("%s rejects the writes: not enough good replicas", r.addr)
		} else {
			r.write(w.number(1), time.Time{})
		}
	}},
	{form("I receives N writes with a TTL of T"), func(c *cluster, w eventArgs) {
		w.redis(0).write(w.number(1), c.now.Add(w.duration(2)))
	}},
	{form("I receives N updates to existing keys"), func(_ *cluster, w eventArgs) { w.redis(0).update(w.number(1)) }},
	{form("I receives N updates every second for T"), func(c *cluster, w eventArgs) {
		c.writeSteadily(w.redis(0), w.number(1), w.duration(2))
	}},
	{form("I denies the nodes the ACL permission for PSYNC"), func(_ *cluster, w eventArgs) {
		w.redis(0).deniesPSYNC = true
	}},
	{form("I receives N writes with mixed TTLs"), func(c *cluster, w eventArgs) {
		w.redis(0).write(w.number(1), c.now.Add(2*time.Second))
		w.redis(0).write(w.number(1)/10+1, c.now.Add(24*time.Hour))
	}},
	{form("I receives a large value"), func(_ *cluster, w eventArgs) { w.redis(0).grow() }},
	{form("I receives a function library"), func(_ *cluster, w eventArgs) { w.redis(0).loadLibrary() }},
	{form("I deletes most keys"), func(_ *cluster, w eventArgs) { w.redis(0).trim() }},
	{form("I frees its replication backlog"), func(_ *cluster, w eventArgs) { w.redis(0).renew(false) }},
	{form("I receives FLUSHALL"), func(_ *cluster, w eventArgs) { w.redis(0).flush() }},
	{form("I rewrites its AOF"), func(_ *cluster, w eventArgs) { w.redis(0).rewriteAOF() }},
	{form("I publishes N bytes with each write"), func(_ *cluster, w eventArgs) {
		w.redis(0).messageSize = w.number(1)
	}},
	{form("I publishes a message"), func(_ *cluster, w eventArgs) { w.redis(0).offset += 37 }},
	{form("the settings of I cannot be read for T"), func(c *cluster, w eventArgs) {
		w.redis(0).settingsReadAt = c.now.Add(w.duration(1))
	}},
	{form("I saves an RDB file"), func(_ *cluster, w eventArgs) { w.redis(0).save() }},
	{form("I cannot save"), func(_ *cluster, w eventArgs) { w.redis(0).cannotSave = true }},
	{form("I can save again"), func(_ *cluster, w eventArgs) { w.redis(0).cannotSave = false }},
	{form("I starts saving an RDB file"), func(_ *cluster, w eventArgs) { w.redis(0).saving = true }},
	{form("I starts rewriting its AOF"), func(_ *cluster, w eventArgs) { w.redis(0).rewriting = true }},
	{form("I loses its offset in an interrupted resync"), func(_ *cluster, w eventArgs) {
		w.redis(0).noPosition = true
	}},
	{form("I cannot connect to its master"), func(_ *cluster, w eventArgs) { w.redis(0).linkRefused = true }},
	{form("I can connect to its master again"), func(_ *cluster, w eventArgs) { w.redis(0).linkRefused = false }},
	{form("a large write to I overflows the replication buffers"), func(c *cluster, w eventArgs) {
		c.overflowBuffers(w.redis(0))
	}},
	{form("full resyncs take T"), func(c *cluster, w eventArgs) { c.setResyncTime(w.duration(0)) }},
	{form("a full resync of I takes T"), func(_ *cluster, w eventArgs) { w.redis(0).resyncTime = w.duration(1) }},
	{form("the full resync of I finishes"), func(c *cluster, w eventArgs) { w.redis(0).resyncUntil = c.now }},
	{form("full resyncs never finish"), func(c *cluster, _ eventArgs) { c.setResyncTime(-1) }},

	{form("I is manually promoted"), func(_ *cluster, w eventArgs) { w.redis(0).promote(); w.redis(0).rewrite() }},
	{form("I is manually repointed to an unused address"), func(c *cluster, w eventArgs) {
		w.redis(0).follow(unusedAddr)
		w.redis(0).lost = c.now // Redis reports when the command closed the link.
	}},
	{form("I is manually repointed to I"), func(_ *cluster, w eventArgs) {
		w.redis(0).follow(w.redis(1).addr)
		w.redis(0).rewrite()
	}},
	{form("I is manually repointed to I using hostname W"), func(_ *cluster, w eventArgs) {
		w.redis(0).follow(w.redis(1).addr)
		w.redis(0).masterName = w.text[2]
	}},
	{form("I receives a FAILOVER command from a client"), func(_ *cluster, w eventArgs) {
		w.redis(0).moves = "waiting-for-sync"
	}},
	{form("I runs FAILOVER FORCE to I, which hangs"), func(_ *cluster, w eventArgs) {
		w.redis(0).failOverToHanging(w.redis(1))
	}},
	{form("I is set to priority N"), func(_ *cluster, w eventArgs) { w.redis(0).priority = int(w.number(1)) }},
	{form("I gets a maxmemory of N keys"), setMaxKeys},
	{form("I restarts with a maxmemory of N keys"), restartWithMaxKeys},
	{form("I is upgraded"), func(c *cluster, w eventArgs) {
		c.restartWith(w.redis(0), func() { w.redis(0).version = newRelease })
	}},
	{form("I restarts with a module"), func(c *cluster, w eventArgs) {
		c.restartWith(w.redis(0), func() { w.redis(0).modules = []string{"json"} })
	}},
	{form("I will reject the next write through a proxy"), func(_ *cluster, w eventArgs) {
		w.redis(0).rejectsNext = true
	}},
	{form("I rejects a replicated command"), func(_ *cluster, w eventArgs) { w.redis(0).errorReplies++ }},
	{form("I receives CONFIG RESETSTAT"), func(c *cluster, w eventArgs) { c.resetStatistics(w.redis(0)) }},
	{form("an operator forces a full resync of I"), func(_ *cluster, w eventArgs) { w.redis(0).forceFullResync() }},
	{form("I lists I as its replica"), func(_ *cluster, w eventArgs) {
		w.redis(0).lists = append(w.redis(0).lists, w.redis(1).addr)
	}},

	{form("I rejects REPLICAOF NO ONE"), func(_ *cluster, w eventArgs) { w.redis(0).unfit = true }},
	{form("I accepts REPLICAOF NO ONE again"), func(_ *cluster, w eventArgs) { w.redis(0).unfit = false }},
	{form("I rejects the nodes' credentials"), func(_ *cluster, w eventArgs) { w.redis(0).rejects = true }},
	{form("I accepts the nodes' credentials"), func(_ *cluster, w eventArgs) { w.redis(0).rejects = false }},
	{form("I accepts only the previous credentials"), func(_ *cluster, w eventArgs) { w.redis(0).oldLogin = true }},
	{form("I denies the nodes the ACL permission for REPLICAOF"), func(_ *cluster, w eventArgs) {
		w.redis(0).denied = []string{"replicaof"}
	}},
	{form("I denies the nodes the ACL permission for SCAN"), func(_ *cluster, w eventArgs) {
		w.redis(0).deniesScan = true
	}},
	{form("I grants the nodes the ACL permission for SCAN"), func(_ *cluster, w eventArgs) {
		w.redis(0).deniesScan = false
	}},

	{form("a client writes through proxy W"), func(c *cluster, w eventArgs) { c.writeThrough(w.text[0]) }},
	{form("proxy W is disconnected from the nodes"), func(c *cluster, w eventArgs) { c.proxy(w.text[0]).stale = true }},
	{form("proxy W reconnects to the nodes"), func(c *cluster, w eventArgs) { c.proxy(w.text[0]).stale = false }},

	{form("the leader crashes"), func(c *cluster, _ eventArgs) { c.dies(c.leader) }},
	{form("the leader will crash after promoting a replica"), func(c *cluster, _ eventArgs) {
		c.interruptAt(procedure.AfterPromote, "the leader crashes")
	}},
	{form("the leader will crash after demoting the old master"), func(c *cluster, _ eventArgs) {
		c.interruptAt(procedure.AfterStepDown, "the leader crashes")
	}},
	{form("there is no leader for T"), func(c *cluster, w eventArgs) {
		c.leaderless = true
		c.pass(w.duration(0))
		c.leaderless = false
		c.elect()
	}},
	{form("node n crashes"), func(c *cluster, w eventArgs) { c.dies(w.node(0)) }},
	{form("node n loses its checkpoints"), func(_ *cluster, w eventArgs) { clear(w.node(0).checkpoints) }},
	{form("node n becomes the leader"), func(c *cluster, w eventArgs) { c.leads(w.node(0)) }},
	{form("node n starts"), func(c *cluster, w eventArgs) {
		w.node(0).start(c.now)
		if !c.leader.up || c.leader == w.node(0) {
			c.leads(w.node(0))
		}
	}},
	{form("node n starts and becomes the leader"), func(c *cluster, w eventArgs) {
		w.node(0).start(c.now)
		c.leads(w.node(0))
	}},
	{form("node n cannot reach I"), func(_ *cluster, w eventArgs) { w.node(0).unreached[w.redis(1).addr] = true }},
	{form("no node can reach I"), func(c *cluster, w eventArgs) {
		for _, n := range c.nodes {
			n.unreached[w.redis(0).addr] = true
		}
	}},
	{form("node n can reach I again"), func(_ *cluster, w eventArgs) { delete(w.node(0).unreached, w.redis(1).addr) }},
	{form("the link between W and W breaks"), func(c *cluster, w eventArgs) {
		c.brokenLinks = append(c.brokenLinks, [2]string(w.text))
	}},
	{form("the link between the hosts of I and I breaks"), func(c *cluster, w eventArgs) {
		c.separateHosts(w.text[0], w.text[1])
	}},
	{form("all links are repaired"), func(c *cluster, _ eventArgs) { c.brokenLinks = nil }},
	{form("node n lags behind the Raft log"), func(_ *cluster, w eventArgs) { w.node(0).lags = true }},
	{form("node n catches up with the Raft log"), func(_ *cluster, w eventArgs) { w.node(0).lags = false }},
	{form("the leader changes after every step"), func(c *cluster, _ eventArgs) { c.churning = true }},
	{form("the leader stops changing"), func(c *cluster, _ eventArgs) { c.churning = false }},
	{form("the leader suspects that it is partitioned"), func(c *cluster, _ eventArgs) {
		c.v.BrakeReason = "this node cannot reach any instance, so it may be partitioned"
	}},

	{form("an operator forces a failover"), func(c *cluster, _ eventArgs) {
		c.order(raftfsm.KindForced, raftfsm.Addr{})
	}},
	{form("an operator forces a failover to I"), func(c *cluster, w eventArgs) {
		c.order(raftfsm.KindForced, w.redis(0).addr)
	}},
	{form("an operator requests a switchover"), func(c *cluster, _ eventArgs) {
		c.order(raftfsm.KindPlanned, raftfsm.Addr{})
	}},
	{form("an operator requests a switchover to I"), func(c *cluster, w eventArgs) {
		c.order(raftfsm.KindPlanned, w.redis(0).addr)
	}},
	{form("an operator forces a switchover"), func(c *cluster, _ eventArgs) { c.forceSwitchover(raftfsm.Addr{}) }},
	{form("an operator forces a switchover to I"), func(c *cluster, w eventArgs) {
		c.forceSwitchover(w.redis(0).addr)
	}},
	{form("an operator pauses the group"), func(c *cluster, _ eventArgs) { c.pause(0) }},
	{form("an operator pauses the group for T"), func(c *cluster, w eventArgs) { c.pause(w.duration(0)) }},
	{form("an operator resumes the group"), func(c *cluster, _ eventArgs) { c.resume(false) }},
	{form("an operator resumes the group with --enforce"), func(c *cluster, _ eventArgs) {
		c.choose(c.master().Address)
		c.resume(true)
	}},
	{form("an operator resumes the group with --adopt I"), func(c *cluster, w eventArgs) {
		c.choose(w.redis(0).addr)
		c.adopt(w.redis(0).addr)
	}},
	{form("an operator puts I into maintenance"), func(c *cluster, w eventArgs) {
		c.maintain(w.redis(0).addr, 0, false)
	}},
	{form("an operator puts I into maintenance for T"), func(c *cluster, w eventArgs) {
		c.maintain(w.redis(0).addr, w.duration(1), false)
	}},
	{form("an operator takes I out of maintenance"), func(c *cluster, w eventArgs) {
		c.maintain(w.redis(0).addr, 0, true)
	}},
	{form("an operator discards the data of I"), func(c *cluster, w eventArgs) {
		c.discard(w.redis(0))
	}},
	{form("an operator sets W to W"), func(c *cluster, w eventArgs) { c.set(w.text...) }},
	{form("an operator resets the group"), func(c *cluster, _ eventArgs) {
		c.reset()
		c.forgetHeldPasswords()
	}},
	{form("an operator removes the group and monitors I"), func(c *cluster, w eventArgs) {
		c.monitorAgain(w.redis(0))
	}},
	{form("an operator drains node n"), func(c *cluster, w eventArgs) {
		c.drainNode(w.text[0], false)
	}},
	{form("an operator undrains node n"), func(c *cluster, w eventArgs) { c.drainNode(w.text[0], true) }},
	{form("an operator forgets I"), func(c *cluster, w eventArgs) { c.forget(w.redis(0).addr) }},
	{form("an operator assigns the addresses of zone W"), func(c *cluster, w eventArgs) { c.mapZone(w.text[0]) }},
	{form("the nodes are in zones W W W W W"), func(c *cluster, w eventArgs) { c.placeNodes(w.text) }},
	{form("the nodes are in zones W W W"), func(c *cluster, w eventArgs) { c.placeNodes(w.text) }},
	{form("zone W fails"), func(c *cluster, w eventArgs) { c.loseZone(w.text[0]) }},
	{form("an operator removes zone W"), func(c *cluster, w eventArgs) {
		c.submit(&raftlogv1.Command{Op: &raftlogv1.Command_SetZone{SetZone: &raftlogv1.SetZone{Name: w.text[0]}}})
	}},
	{form("an operator drains zone W"), func(c *cluster, w eventArgs) { c.drainZone(w.text[0], false) }},
	{form("an operator undrains zone W"), func(c *cluster, w eventArgs) { c.drainZone(w.text[0], true) }},
	{form("an operator resumes the failback"), func(c *cluster, _ eventArgs) {
		c.suspendFailback(&raftlogv1.SuspendFailback{End: true})
	}},
	{form("a rolling restart suspends the failback for T"), func(c *cluster, w eventArgs) {
		c.suspendFailback(&raftlogv1.SuspendFailback{Reason: "roll", UntilMs: c.now.Add(w.duration(0)).UnixMilli()})
	}},
	{form("an operator takes a backup"), func(c *cluster, _ eventArgs) { c.takeBackup() }},
	{form("an operator recovers the cluster from the backup"), func(c *cluster, _ eventArgs) { c.recover() }},
}

// eventArgs holds the values of an event's placeholders.
type eventArgs struct {
	c    *cluster
	text []string
}

func (w eventArgs) redis(i int) *redis {
	for _, r := range w.c.servers {
		if r.name == w.text[i] {
			return r
		}
	}
	w.c.t.Fatalf("there is no instance %s", w.text[i])
	return nil
}

func (w eventArgs) node(i int) *node { return w.c.node(w.text[i]) }

func (w eventArgs) number(i int) int64 {
	n, err := strconv.ParseInt(w.text[i], 10, 64)
	if err != nil {
		w.c.t.Fatal(err)
	}
	return n
}

func (w eventArgs) duration(i int) time.Duration {
	d, err := time.ParseDuration(w.text[i])
	if err != nil {
		w.c.t.Fatal(err)
	}
	return d
}

// form compiles the pattern of an event to a regular expression.
func form(s string) *regexp.Regexp {
	return regexp.MustCompile("^" + regexp.MustCompile(`\b[INTWn]\b`).ReplaceAllStringFunc(s, func(w string) string {
		return map[string]string{"I": `([A-Z]\w*)`, "N": `(\d+)`, "T": `(\d[\w.]*)`, "n": `([a-e])`, "W": `(\S+)`}[w]
	}) + "$")
}

// changesRoleInRedis matches the events in which an operator bypasses the cluster.
var changesRoleInRedis = regexp.MustCompile(`^\w+ (is manually|runs FAILOVER) `)

// play applies one event.
func (c *cluster) play(line string) {
	for _, e := range c.events {
		if m := e.form.FindStringSubmatch(line); m != nil {
			c.idleRounds = 0
			c.ledger.unsafe = c.ledger.unsafe || changesRoleInRedis.MatchString(line)
			e.do(c, eventArgs{c, m[1:]})
			c.replicate()
			return
		}
	}
	c.t.Fatalf("unknown event %q", line)
}
