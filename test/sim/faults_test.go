package sim

import (
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// fault is one kind of failure that the simulation can inject.
type fault struct {
	name string
	// begin injects the fault. The returned function ends the fault and reports whether it took
	// effect. begin returns nil if the fault cannot be injected now.
	begin func(w *harness, at target) (stop func() bool)
	// solo selects how the fault is injected when its outage is measured.
	solo soloMode
}

const lossyLinksName = "links lose packets"

// outageLimit returns how long a group may be without a master if f is the only fault.
func (f fault) outageLimit() time.Duration {
	if f.name == lossyLinksName {
		return lossyOutageLimit
	}
	return time.Minute
}

// target is the node and the instance that a fault is aimed at. rng makes the fault's other random
// choices.
type target struct {
	node     *simNode
	instance *fakeredis.Instance
	rng      rng
}

// soloMode selects how a fault is injected into a cluster that has no other fault.
type soloMode int

const (
	// notSolo excludes a fault, because it may leave no majority that can reach a replica, or
	// because it needs a snapshot, an earlier fault or more time than a failover takes.
	notSolo soloMode = iota
	// atMaster aims the fault at a master.
	atMaster
	// atLeader aims the fault at the leader and crashes a master at the same moment.
	atLeader
)

var faults = []fault{
	{"Redis crashes", crashRedis, atMaster},
	{"Redis hangs", hangRedis, atMaster},
	{"Redis is partitioned", isolateRedis, atMaster},
	{"Redis restarts without data", restartRedisEmpty, atMaster},
	nodeCrash,
	{"node stops", stopNode, atLeader},
	{"node pauses", pauseNode, atLeader},
	{"node restarts without data", restartNodeEmpty, atLeader},
	{"node is replaced at another address", replaceNode, atLeader},
	{"member is added, another removed", addNode, atLeader},
	{"all nodes crash", crashAll, notSolo},
	{"node is partitioned", isolateNode, atLeader},
	{"node is partitioned one way", isolateNodeOneWay, atLeader},
	{"node reaches no Redis", isolateNodeFromRedis, atLeader},
	{"hosts are split in two", splitHosts, notSolo},
	{"random links are cut one way", cutAtRandom, notSolo},
	{"links are slow", slowLinks, atLeader},
	{lossyLinksName, lossyLinks, atLeader},
	{"disk is slow", delayDisk(slowWrites), atLeader},
	{"disk is very slow", delayDisk(verySlowWrites), atLeader},
	{"disk hangs", delayDisk(hungWrites), atLeader},
	{"disk is full", failDisk(syscall.ENOSPC), atLeader},
	{"disk fails writes", failDisk(syscall.EIO), atLeader},
	{"node is killed at a log call", killAtLogCall, atLeader},
	{"node is killed at a term or vote call", killAtStableCall, notSolo},
	snapshotKill,
	{"node is killed at an applied index call", killAtAppliedCall, atLeader},
	{"node is killed while its disk is slow", killWhileSlow, atLeader},
	adoptionKill,
	{"node loses power", failPower, atLeader},
	{"all nodes lose power", failPowerEverywhere, notSolo},
	{"bit flips in a log entry", damage(flipLogEntry), atLeader},
	snapshotDamage,
	{"bit flips in the applied index", damageApplied, atLeader},
	termDamage,
	{"bit flips in the vote", damage(flipStable(voteKeys)), atLeader},
	{"log pages are damaged during operation", damageLive(overwriteLogPages), atLeader},
	liveSnapshotDamage,
	{"node is rolled back", rollBack, atLeader},
	repairRollback,
	majorityRollback,
	intactClone,
	tornClone,
}

// These faults prepare a rollback.
var (
	nodeCrash  = fault{"node crashes", crashNode, atLeader}
	termDamage = fault{"bit flips in the term", damage(flipStable(termKey)), atLeader}
)

// These faults rarely take effect at a random time, so plan also adds them separately.
var (
	adoptionKill   = fault{"node is killed while it adopts a state", killWhileAdopting, atLeader}
	snapshotKill   = fault{"node is killed at a snapshot call", killAtSnapshotCall, notSolo}
	snapshotDamage = fault{"bit flips in a snapshot", damageSnapshot, notSolo}

	liveSnapshotDamage = fault{"snapshot is damaged during operation", damageLiveSnapshot, notSolo}
	repairRollback     = fault{"node is rolled back to a former Raft ID", rollBackPastRepair, notSolo}
	majorityRollback   = fault{"rolled-back node forms a majority", rollBackMajority, notSolo}
	intactClone        = fault{"node is cloned", cloneNode(leaveIntact), notSolo}
	tornClone          = fault{"node is cloned with a torn log", cloneNode(tearLog), notSolo}
)

// nodesLeaderFirst returns the nodes, starting with the leader that has the highest term. Faults
// select their target by this order, because a seed does not determine which node is elected.
func (w *harness) nodesLeaderFirst() []*simNode {
	first, term := 0, uint64(0)
	for i, n := range w.nodes {
		if st := n.Status(); n.running() && st.Role == api.RoleLeader && st.Term > term {
			first, term = i, st.Term
		}
	}
	return slices.Concat(w.nodes[first:], w.nodes[:first])
}

// randomTarget chooses a node and an instance. The node is the leader, and the instance a master,
// each with a probability of at least one half.
func (w *harness) randomTarget(r rng) target {
	g := w.groups[r.IntN(len(w.groups))]
	at := target{
		node:     w.nodesLeaderFirst()[r.IntN(2)*r.IntN(len(w.nodes))],
		instance: g.instances[r.IntN(len(g.instances))], rng: r,
	}
	if r.IntN(2) == 0 {
		at.instance = w.masterOf(g)
	}
	return at
}

// masterOf returns the recorded master of a group.
func (w *harness) masterOf(g *group) *fakeredis.Instance {
	w.t.Helper()
	m, ok := w.state().Master(g.name)
	if !ok {
		w.t.Fatalf("no node knows %s\n%s", g.name, w.describe())
	}
	return w.redis.Instance(m.Address)
}

// alwaysEffective wraps the function that ends a fault, for faults that take effect as soon as they
// begin.
func alwaysEffective(stop func()) func() bool {
	return func() bool {
		stop()
		return true
	}
}

func crashRedis(_ *harness, at target) func() bool {
	if !at.instance.State().Running {
		return nil
	}
	at.instance.Crash()
	return alwaysEffective(func() { at.instance.Restart(false) })
}

func hangRedis(w *harness, at target) func() bool {
	if !w.redis.Reaches("", at.instance.Addr()) {
		return nil
	}
	at.instance.Hang()
	return alwaysEffective(at.instance.Resume)
}

func restartRedisEmpty(_ *harness, at target) func() bool {
	if s := at.instance.State(); !s.Running || s.Empty {
		return nil
	}
	at.instance.Restart(true)
	return alwaysEffective(func() {})
}

func isolateRedis(w *harness, at target) func() bool {
	return w.cut(directionsBetween([]string{at.instance.Addr().Host}, w.allHosts()))
}

func crashNode(w *harness, at target) func() bool {
	if !at.node.running() {
		return nil
	}
	at.node.crash()
	return alwaysEffective(func() { w.revive(at.node) })
}

func stopNode(w *harness, at target) func() bool {
	if !at.node.up || at.node.impaired() {
		return nil
	}
	at.node.halt()
	return alwaysEffective(func() { w.revive(at.node) })
}

func crashAll(w *harness, _ target) func() bool {
	all := w.alive()
	if len(all) == 0 {
		return nil
	}
	for _, n := range all {
		n.kill()
	}
	for _, n := range all {
		n.halt()
	}
	return alwaysEffective(func() { w.revive(all...) })
}

// revive starts the given nodes, except those that have since been replaced or removed.
func (w *harness) revive(nodes ...*simNode) {
	for _, n := range nodes {
		if slices.Contains(w.nodes, n) {
			n.start()
		}
	}
}

func pauseNode(_ *harness, at target) func() bool {
	if !at.node.running() || at.node.process.isPaused() {
		return nil
	}
	return at.node.process.pause()
}

func (w *harness) cut(ways map[direction]bool) func() bool {
	return w.breakLinks(&linkFault{directions: ways, cut: true})
}

// isolateNode partitions a node from the other nodes and, in half of the cases, from the instances
// too.
func isolateNode(w *harness, at target) func() bool {
	from := w.nodeHosts()
	if at.rng.IntN(2) == 0 {
		from = w.allHosts()
	}
	return w.cut(directionsBetween([]string{at.node.host}, from))
}

// isolateNodeOneWay drops either all packets from the other nodes to a node, or all packets in the
// opposite direction.
func isolateNodeOneWay(w *harness, at target) func() bool {
	ways, inward := directionsBetween([]string{at.node.host}, w.nodeHosts()), at.rng.IntN(2) == 0
	maps.DeleteFunc(ways, func(way direction, _ bool) bool { return (way.from == at.node.host) == inward })
	return w.cut(ways)
}

func isolateNodeFromRedis(w *harness, at target) func() bool {
	return w.cut(directionsBetween([]string{at.node.host}, w.allHosts()[len(w.nodes):]))
}

func splitHosts(w *harness, at target) func() bool {
	var sides [2][]string
	for _, host := range w.allHosts() {
		side := at.rng.IntN(2)
		sides[side] = append(sides[side], host)
	}
	return w.cut(directionsBetween(sides[0], sides[1]))
}

// cutAtRandom cuts each direction of each link independently, which creates partitions of any
// shape.
func cutAtRandom(w *harness, at target) func() bool {
	ways, share, hosts := map[direction]bool{}, 0.05+0.3*at.rng.Float64(), w.allHosts()
	for _, from := range hosts {
		for _, to := range hosts {
			if at.rng.Float64() < share && from != to {
				ways[direction{from, to}] = true
			}
		}
	}
	return w.cut(ways)
}

// slowLinks delays the packets to and from a node by 10 to 600 ms.
func slowLinks(w *harness, at target) func() bool {
	latency := 10*time.Millisecond + at.rng.Duration(590*time.Millisecond)
	return w.breakLinks(&linkFault{
		directions: directionsBetween([]string{at.node.host}, w.allHosts()), latency: latency,
	})
}

// lossyLinks drops 5 to 40% of the packets to and from a node.
func lossyLinks(w *harness, at target) func() bool {
	return w.breakLinks(&linkFault{
		directions: directionsBetween([]string{at.node.host}, w.allHosts()),
		loss:       0.05 + 0.35*at.rng.Float64(), rng: at.rng,
	})
}
