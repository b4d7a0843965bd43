package sim

import (
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// fault is one kind of thing that goes wrong.
type fault struct {
	name string
	// begin makes it happen. mend ends it, and reports whether it took effect; it is nil where the fault cannot happen now.
	begin func(w *harness, at target) (stop func() bool)
	// solo says how the time without a master is measured for it.
	solo soloMode
}

// target is whom a fault is aimed at. dice choose the rest.
type target struct {
	node     *simNode
	instance *fakeredis.Instance
	rng      rng
}

// soloMode says how a fault is tried in a cluster that has no other.
type soloMode int

const (
	// notSolo: it may leave no majority that reaches a replica.
	notSolo soloMode = iota
	// atMaster: it is aimed at a master.
	atMaster
	// atLeader: it is aimed at the leader, and a master crashes at the same moment.
	atLeader
)

var faults = []fault{
	{"Redis crashes", crashRedis, atMaster},
	{"Redis hangs", hangRedis, atMaster},
	{"Redis is cut off", isolateRedis, atMaster},
	{"Redis restarts without data", restartRedisEmpty, atMaster},
	{"node crashes", crashNode, atLeader},
	{"node stops", stopNode, atLeader},
	{"node pauses", pauseNode, atLeader},
	{"node restarts without data", restartNodeEmpty, atLeader},
	{"node is replaced at another address", replaceNode, atLeader},
	{"member is added, another removed", addNode, atLeader},
	{"all nodes crash", crashAll, notSolo},
	{"node is cut off", isolateNode, atLeader},
	{"node is cut off one way", isolateNodeOneWay, atLeader},
	{"node reaches no Redis", isolateNodeFromRedis, atLeader},
	{"hosts are split in two", splitHosts, notSolo},
	{"random links are cut one way", cutAtRandom, notSolo},
	{"links are slow", slowLinks, atLeader},
	{"links lose packets", lossyLinks, atLeader},
	{"disk is slow", slowDisk, atLeader},
	{"disk hangs", hangDisk, atLeader},
	{"disk is full", failDisk(syscall.ENOSPC), atLeader},
	{"disk fails writes", failDisk(syscall.EIO), atLeader},
}

// nodesLeaderFirst returns the nodes, with the one first that leads in the highest term. Faults are aimed by this order, because a seed does not fix who is elected.
func (w *harness) nodesLeaderFirst() []*simNode {
	first, term := 0, uint64(0)
	for i, n := range w.nodes {
		if st := n.Status(); n.up && st.Role == api.RoleLeader && st.Term > term {
			first, term = i, st.Term
		}
	}
	return slices.Concat(w.nodes[first:], w.nodes[:first])
}

// randomTarget chooses a node and an instance: the leader and a master in half of the cases at least.
func (w *harness) randomTarget(r rng) target {
	g := w.groups[r.IntN(len(w.groups))]
	at := target{node: w.nodesLeaderFirst()[r.IntN(2)*r.IntN(len(w.nodes))], instance: g.instances[r.IntN(len(g.instances))], rng: r}
	if r.IntN(2) == 0 {
		at.instance = w.masterOf(g)
	}
	return at
}

// masterOf returns the committed master of a group.
func (w *harness) masterOf(g *group) *fakeredis.Instance {
	w.t.Helper()
	m, ok := w.state().Master(g.name)
	if !ok {
		w.t.Fatalf("no node knows %s\n%s", g.name, w.describe())
	}
	return w.redis.Instance(m.Address)
}

// alwaysEffective returns a mend for a fault that takes effect as it begins.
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
	if !at.node.up {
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

// revive starts the nodes that were not replaced or removed meanwhile.
func (w *harness) revive(nodes ...*simNode) {
	for _, n := range nodes {
		if slices.Contains(w.nodes, n) {
			n.start()
		}
	}
}

func pauseNode(_ *harness, at target) func() bool {
	if !at.node.up || at.node.process.isPaused() {
		return nil
	}
	return at.node.process.pause()
}

func (w *harness) cut(ways map[direction]bool) func() bool {
	return w.breakLinks(&linkFault{directions: ways, cut: true})
}

// isolateNode cuts a node off from the other nodes, and in half of the cases from the instances too.
func isolateNode(w *harness, at target) func() bool {
	from := w.nodeHosts()
	if at.rng.IntN(2) == 0 {
		from = w.allHosts()
	}
	return w.cut(directionsBetween([]string{at.node.host}, from))
}

// isolateNodeOneWay has a node hear no other, or no other hear it.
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

// cutAtRandom cuts each way by itself, which makes partitions of any shape.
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

// slowLinks has the packets from and to a node take 10 to 600 ms.
func slowLinks(w *harness, at target) func() bool {
	latency := 10*time.Millisecond + at.rng.Duration(590*time.Millisecond)
	return w.breakLinks(&linkFault{directions: directionsBetween([]string{at.node.host}, w.allHosts()), latency: latency})
}

// lossyLinks loses 5 to 40 % of the packets from and to a node.
func lossyLinks(w *harness, at target) func() bool {
	return w.breakLinks(&linkFault{directions: directionsBetween([]string{at.node.host}, w.allHosts()), loss: 0.05 + 0.35*at.rng.Float64(), rng: at.rng})
}

// slowDisk has each write take 20 to 800 ms.
func slowDisk(_ *harness, at target) func() bool {
	return breakDisk(at.node, &diskFault{wait: 20*time.Millisecond + at.rng.Duration(780*time.Millisecond)})
}

func hangDisk(_ *harness, at target) func() bool {
	return breakDisk(at.node, &diskFault{wait: time.Hour})
}

func failDisk(err error) func(*harness, target) func() bool {
	return func(_ *harness, at target) func() bool { return breakDisk(at.node, &diskFault{err: err}) }
}

func breakDisk(n *simNode, f *diskFault) func() bool {
	f.ended = make(chan struct{})
	if !n.disk.fault.CompareAndSwap(nil, f) {
		return nil
	}
	return func() bool {
		n.disk.fault.Store(nil)
		close(f.ended)
		return f.hits.Load() > 0
	}
}
