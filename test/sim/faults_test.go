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
	begin func(w *harness, at target) (mend func() bool)
	// alone says how the time without a master is measured for it.
	alone alone
}

// target is whom a fault is aimed at. dice choose the rest.
type target struct {
	node     *simNode
	instance *fakeredis.Instance
	dice     dice
}

// alone says how a fault is tried in a cluster that has no other.
type alone int

const (
	// never: it may leave no majority that reaches a replica.
	never alone = iota
	// atMaster: it is aimed at a master.
	atMaster
	// atLeader: it is aimed at the leader, and a master crashes at the same moment.
	atLeader
)

var faults = []fault{
	{"Redis crashes", crashRedis, atMaster},
	{"Redis hangs", hangRedis, atMaster},
	{"Redis is cut off", isolateRedis, atMaster},
	{"Redis restarts without data", emptyRedis, atMaster},
	{"node crashes", crashNode, atLeader},
	{"node stops", stopNode, atLeader},
	{"node pauses", pauseNode, atLeader},
	{"node restarts without data", emptyNode, atLeader},
	{"node is replaced at another address", replaceNode, atLeader},
	{"member is added, another removed", addNode, atLeader},
	{"all nodes crash", crashAll, never},
	{"node is cut off", isolateNode, atLeader},
	{"node is cut off one way", deafenNode, atLeader},
	{"node reaches no Redis", blindNode, atLeader},
	{"hosts are split in two", splitHosts, never},
	{"random links are cut one way", cutAtRandom, never},
	{"links are slow", slowLinks, atLeader},
	{"links lose packets", lossyLinks, atLeader},
	{"disk is slow", slowDisk, atLeader},
	{"disk hangs", hangDisk, atLeader},
	{"disk is full", failDisk(syscall.ENOSPC), atLeader},
	{"disk fails writes", failDisk(syscall.EIO), atLeader},
}

// ranked returns the nodes, with the one first that leads in the highest term. Faults are aimed by this order, because a seed does not fix who is elected.
func (w *harness) ranked() []*simNode {
	first, term := 0, uint64(0)
	for i, n := range w.nodes {
		if st := n.Status(); n.up && st.Role == api.RoleLeader && st.Term > term {
			first, term = i, st.Term
		}
	}
	return slices.Concat(w.nodes[first:], w.nodes[:first])
}

// aim chooses a node and an instance: the leader and a master in half of the cases at least.
func (w *harness) aim(r dice) target {
	g := w.groups[r.IntN(len(w.groups))]
	at := target{node: w.ranked()[r.IntN(2)*r.IntN(len(w.nodes))], instance: g.instances[r.IntN(len(g.instances))], dice: r}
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

// tookEffect returns a mend for a fault that takes effect as it begins.
func tookEffect(mend func()) func() bool {
	return func() bool {
		mend()
		return true
	}
}

func crashRedis(_ *harness, at target) func() bool {
	if !at.instance.State().Running {
		return nil
	}
	at.instance.Crash()
	return tookEffect(func() { at.instance.Restart(false) })
}

func hangRedis(w *harness, at target) func() bool {
	if !w.redis.Reaches("", at.instance.Addr()) {
		return nil
	}
	at.instance.Hang()
	return tookEffect(at.instance.Resume)
}

func emptyRedis(_ *harness, at target) func() bool {
	if s := at.instance.State(); !s.Running || s.Empty {
		return nil
	}
	at.instance.Restart(true)
	return tookEffect(func() {})
}

func isolateRedis(w *harness, at target) func() bool {
	return w.cut(waysBetween([]string{at.instance.Addr().Host}, w.allHosts()))
}

func crashNode(w *harness, at target) func() bool {
	if !at.node.up {
		return nil
	}
	at.node.crash()
	return tookEffect(func() { w.revive(at.node) })
}

func stopNode(w *harness, at target) func() bool {
	if !at.node.up || at.node.impaired() {
		return nil
	}
	at.node.halt()
	return tookEffect(func() { w.revive(at.node) })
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
	return tookEffect(func() { w.revive(all...) })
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

func (w *harness) cut(ways map[way]bool) func() bool {
	return w.breakLinks(&linkFault{ways: ways, cut: true})
}

// isolateNode cuts a node off from the other nodes, and in half of the cases from the instances too.
func isolateNode(w *harness, at target) func() bool {
	from := w.nodeHosts()
	if at.dice.IntN(2) == 0 {
		from = w.allHosts()
	}
	return w.cut(waysBetween([]string{at.node.host}, from))
}

// deafenNode has a node hear no other, or no other hear it.
func deafenNode(w *harness, at target) func() bool {
	ways, inward := waysBetween([]string{at.node.host}, w.nodeHosts()), at.dice.IntN(2) == 0
	maps.DeleteFunc(ways, func(way way, _ bool) bool { return (way.from == at.node.host) == inward })
	return w.cut(ways)
}

func blindNode(w *harness, at target) func() bool {
	return w.cut(waysBetween([]string{at.node.host}, w.allHosts()[len(w.nodes):]))
}

func splitHosts(w *harness, at target) func() bool {
	var sides [2][]string
	for _, host := range w.allHosts() {
		side := at.dice.IntN(2)
		sides[side] = append(sides[side], host)
	}
	return w.cut(waysBetween(sides[0], sides[1]))
}

// cutAtRandom cuts each way by itself, which makes partitions of any shape.
func cutAtRandom(w *harness, at target) func() bool {
	ways, share, hosts := map[way]bool{}, 0.05+0.3*at.dice.Float64(), w.allHosts()
	for _, from := range hosts {
		for _, to := range hosts {
			if at.dice.Float64() < share && from != to {
				ways[way{from, to}] = true
			}
		}
	}
	return w.cut(ways)
}

// slowLinks has the packets from and to a node take 10 to 600 ms.
func slowLinks(w *harness, at target) func() bool {
	latency := 10*time.Millisecond + at.dice.Duration(590*time.Millisecond)
	return w.breakLinks(&linkFault{ways: waysBetween([]string{at.node.host}, w.allHosts()), latency: latency})
}

// lossyLinks loses 5 to 40 % of the packets from and to a node.
func lossyLinks(w *harness, at target) func() bool {
	return w.breakLinks(&linkFault{ways: waysBetween([]string{at.node.host}, w.allHosts()), loss: 0.05 + 0.35*at.dice.Float64(), dice: at.dice})
}

// slowDisk has each write take 20 to 800 ms.
func slowDisk(_ *harness, at target) func() bool {
	return breakDisk(at.node, &diskFault{wait: 20*time.Millisecond + at.dice.Duration(780*time.Millisecond)})
}

func hangDisk(_ *harness, at target) func() bool {
	return breakDisk(at.node, &diskFault{wait: time.Hour})
}

func failDisk(err error) func(*harness, target) func() bool {
	return func(_ *harness, at target) func() bool { return breakDisk(at.node, &diskFault{err: err}) }
}

func breakDisk(n *simNode, f *diskFault) func() bool {
	f.over = make(chan struct{})
	if !n.disk.fault.CompareAndSwap(nil, f) {
		return nil
	}
	return func() bool {
		n.disk.fault.Store(nil)
		close(f.over)
		return f.hits.Load() > 0
	}
}
