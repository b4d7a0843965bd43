package sim

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

const (
	failoverTimeout = 20 * time.Second
	// faultPhaseDuration is the period during which faults begin and commands are submitted.
	faultPhaseDuration = 30 * time.Second
	// healLimit is how long a cluster may take to converge after the last fault. After a cut, TCP
	// can take as long to retransmit as the cut lasted.
	healLimit = 2 * time.Minute
	// A node takes a snapshot within snapshotDelay once its log has entriesForSnapshot entries. With
	// entriesForCompaction entries, it then deletes the oldest ones.
	snapshotDelay        = 20 * time.Second
	entriesForSnapshot   = 1050
	entriesForCompaction = 2250
)

// nodesFor returns the cluster size for a seed.
func nodesFor(seed int) int {
	if seed%3 == 0 {
		return 5
	}
	return 3
}

// setUp starts the cluster and makes it monitor two or three groups with random options.
func (w *harness) setUp(r rng) {
	w.t.Helper()
	w.useProxies = true
	w.start()
	w.redis.Add(spareAddr.String())
	w.addRedis(2)
	for i := range 1 + r.IntN(2) {
		w.addGroup("g"+strconv.Itoa(i+1), 1+r.IntN(3))
	}
	for _, g := range w.groups {
		w.monitor(g, 2+r.IntN(w.size/2), "failover-timeout", strconv.Itoa(int(failoverTimeout.Milliseconds())),
			"fence", []string{"on", "off"}[r.IntN(2)], "crash-after-milliseconds", []string{"200", "0"}[r.IntN(2)])
	}
	switch r.IntN(10) {
	case 0: // Nodes restart from a snapshot, and new members receive one.
		w.fillLog(entriesForCompaction)
		// Together with awaitGroups, this gives each node time to write its snapshot.
		w.advanceCoarsely(8 * time.Second)
		w.awaitGroups()
	case 1: // Nodes write their first snapshot during the faults.
		w.awaitGroups()
		w.fillLog(entriesForSnapshot)
	default:
		w.awaitGroups()
	}
	w.takeImages()
}

// fillLog writes the given number of log entries.
func (w *harness) fillLog(entries int) {
	const clients = 50
	w.longLog = true
	var each sync.WaitGroup
	for i := range clients {
		each.Go(func() {
			for k := range entries / clients {
				if _, err := w.sendCommand(w.nodes[0], "SENTINEL", "SET", "m", "parallel-syncs",
					strconv.Itoa(2+clients*k+i)); err != nil {
					w.t.Error(err)
					return
				}
			}
		})
	}
	each.Wait()
	w.mustSendCommand(w.nodes[0], "SENTINEL", "SET", "m", "parallel-syncs", "1")
}

// step is an action of a plan, at an offset from the plan's start.
type step struct {
	at time.Duration
	do func()
}

// plan returns the steps that begin faults, end faults and submit commands, sorted by time. The
// plan depends only on r and the setup. Each step has its own generator, so a step that cannot run
// does not affect the others.
func (w *harness) plan(r rng) (steps []step) {
	add := func(f fault, at, lasts time.Duration, aim func(rng) target) {
		own, stop := r.fork(), func() {}
		steps = append(steps, step{at, func() {
			stop = w.injectFault(f, aim(own))
		}}, step{min(at+lasts, faultPhaseDuration), func() { stop() }})
	}
	// The first fault takes a master down for long enough to require a failover.
	add(faults[r.IntN(3)], r.Duration(faultPhaseDuration*2/3), 3*downAfter+r.Duration(7*time.Second), w.masterTarget)
	for at := r.Duration(time.Second); at < faultPhaseDuration-time.Second; at += r.gap(5 * time.Second) {
		add(faults[r.IntN(len(faults))], at, 100*time.Millisecond+r.Duration(8*time.Second), w.randomTarget)
	}
	if r.IntN(4) == 0 { // A former leader adopts a state only after several slow writes.
		add(adoptionKill, r.Duration(10*time.Second), 20*time.Second, w.masterTarget)
	}
	if w.longLog {
		add(snapshotKill, 0, snapshotDelay/2+r.Duration(snapshotDelay/2), w.randomTarget)
		add(snapshotDamage, snapshotDelay+r.Duration(5*time.Second), r.Duration(5*time.Second), w.randomTarget)
		if r.IntN(2) == 0 { // A replaced node needs the snapshot only once its former member is removed.
			add(liveSnapshotDamage, r.Duration(time.Second), 20*time.Second, w.randomTarget)
		}
	}
	switch r.IntN(5) {
	case 0: // Some followers miss the changes that the rolled-back node then forgets.
		at, lasts := r.Duration(5*time.Second), 2*time.Second+r.Duration(8*time.Second)
		for i := range w.size / 2 {
			add(nodeCrash, at, lasts, w.followerTarget(i))
		}
		add(faults[r.IntN(3)], at+r.Duration(lasts), 3*downAfter+r.Duration(7*time.Second), w.masterTarget)
		add(majorityRollback, at+lasts, 4*time.Second+r.Duration(8*time.Second), w.randomTarget)
	case 1:
		add(termDamage, r.Duration(2*time.Second), r.Duration(time.Second), w.randomTarget)
		add(repairRollback, 12*time.Second+r.Duration(15*time.Second), r.Duration(3*time.Second), w.randomTarget)
	}
	// Commands are submitted at random times, and also just before faults.
	times := []time.Duration{}
	for i := 0; i < len(steps); i += 2 {
		if r.IntN(2) == 0 {
			times = append(times, max(0, steps[i].at-r.Duration(3*time.Millisecond)))
		}
	}
	for at := r.Duration(time.Second); at < faultPhaseDuration; at += r.gap(3 * time.Second) {
		times = append(times, at)
	}
	for _, at := range times {
		own := r.fork()
		steps = append(steps, step{at, func() {
			w.submit(w.randomCommand(own, len(w.commands.all)+1), w.nodesLeaderFirst()[own.IntN(len(w.nodes))])
		}})
	}
	for range 3 {
		steps = append(steps, step{r.Duration(faultPhaseDuration), w.takeImages})
	}
	if r.IntN(5) == 0 { // The cluster has time to refuse a clone before another fault hits its original.
		for i := range steps {
			steps[i].at += cloneRefusalLimit + time.Second
		}
		add(pick(r, intactClone, tornClone), 0, 10*time.Second+r.Duration(20*time.Second), w.randomTarget)
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return steps
}

// masterTarget returns the leader and the master of a random group.
func (w *harness) masterTarget(r rng) target {
	return target{node: w.nodesLeaderFirst()[0], instance: w.masterOf(w.groups[r.IntN(len(w.groups))]), rng: r}
}

// followerTarget returns a function that aims at follower i, counting from 0.
func (w *harness) followerTarget(i int) func(rng) target {
	return func(r rng) target {
		at := w.masterTarget(r)
		at.node = w.nodesLeaderFirst()[1+i]
		return at
	}
}

// injectFault injects a fault if that is currently possible. The returned function ends the fault,
// and counts it if it took effect.
func (w *harness) injectFault(f fault, at target) (stop func()) {
	w.membershipProblem()
	if !slices.Contains(w.nodes, at.node) { // The target has been removed.
		at.node = w.nodes[0]
	}
	w.logf("fault: %s (%v, %v)", f.name, at.node, at.instance.Addr())
	end := f.begin(w, at)
	if end == nil {
		w.logf("the fault cannot be injected now")
		return func() {}
	}
	return func() {
		w.logf("repair: %s (%v, %v)", f.name, at.node, at.instance.Addr())
		if end() {
			count(&w.stats.faults, f.name, 1)
		}
	}
}

// runFaultPhase executes a random plan and waits until the cluster has recovered. It reports
// whether the schedule qualifies: at least three faults took effect and a failover was due.
func (w *harness) runFaultPhase(r rng) (counts bool) {
	w.t.Helper()
	began, before := time.Now(), total(w.stats.faults)
	due := failoverDueTracker{since: map[raftfsm.Addr]time.Time{}}
	for _, s := range w.plan(r) {
		for time.Since(began) < s.at {
			w.advance(min(s.at-time.Since(began), 100*time.Millisecond))
			w.directClients()
			due.update(w)
			w.superviseClone()
		}
		s.do()
		w.superviseClone()
	}
	w.heal(r)
	return total(w.stats.faults)-before >= 3 && due.wasDue
}

// directClients makes clients write to exactly those instances that some running node considers a
// master.
func (w *harness) directClients() {
	for _, g := range w.groups {
		for _, in := range g.instances {
			rate := int64(0)
			if w.countNodesReporting(g, in) > 0 {
				rate = 100
			}
			in.SetWriteRate(rate)
		}
	}
}

// countNodesReporting returns the number of running nodes that have the instance as the master of
// g.
func (w *harness) countNodesReporting(g *group, in *fakeredis.Instance) (nodes int) {
	for _, n := range w.alive() {
		if m, ok := n.State().Master(g.name); ok && m.Address == in.Addr() {
			nodes++
		}
	}
	return nodes
}

// failoverDueTracker determines whether a failover was due, regardless of what the cluster did. A
// failover is due if a master with a running replica is unreachable from a quorum of running nodes
// for down-after or crash-after, while its group is not paused.
type failoverDueTracker struct {
	since  map[raftfsm.Addr]time.Time
	wasDue bool
}

func (d *failoverDueTracker) update(w *harness) {
	for _, g := range w.groups {
		m, _ := w.state().Master(g.name)
		hasReplica := slices.ContainsFunc(g.instances, func(in *fakeredis.Instance) bool {
			s := in.State()
			return s.Running && s.Follows == m.Address
		})
		for _, in := range g.instances {
			a, limit := in.Addr(), downAfter
			if m.Options.CrashAfter > 0 && !in.State().Running {
				limit = m.Options.CrashAfter
			}
			unanswered := slices.DeleteFunc(w.alive(), func(n *simNode) bool { return w.redis.Reaches(n.host, a) })
			switch since, away := d.since[a]; {
			case len(unanswered) < m.Options.Quorum || m.Pause != nil:
				delete(d.since, a)
			case away:
				d.wasDue = d.wasDue || time.Since(since) >= limit
			case a == m.Address && hasReplica:
				d.since[a] = time.Now()
			}
		}
	}
}

// heal submits the pending commands, and waits until the membership and all groups have been
// healthy for three seconds and all nodes have the same state.
func (w *harness) heal(r rng) {
	w.t.Helper()
	r = r.fork()
	w.logf("all faults are repaired")
	began := time.Now()
	for healthySince := began; ; w.advance(250 * time.Millisecond) {
		w.directClients()
		w.replaceNodesThatWaitForAnOperator()
		missing := w.membershipProblem()
		for _, o := range w.pendingCommands() {
			w.submit(o, w.nodes[r.IntN(len(w.nodes))])
			missing = o.kind + " is outstanding"
		}
		if missing == "" {
			missing = w.convergenceProblem()
		}
		switch {
		case missing != "" && time.Since(began) > healLimit:
			w.t.Fatalf("not healthy within %v: %s\n%s", healLimit, missing, w.describe())
		case missing != "":
			healthySince = time.Now()
		case time.Since(healthySince) >= 3*time.Second:
			w.commands.running.Wait()
			w.checkFinalState()
			return
		}
	}
}

// checkFinalState checks that all nodes reach the same state, and that this state includes every
// acknowledged revision.
func (w *harness) checkFinalState() {
	w.t.Helper()
	newest := uint64(0)
	for _, o := range w.commands.all {
		newest = max(newest, o.revision)
	}
	w.until("all nodes are at one index, with every acknowledged change", 10*time.Second, func() bool {
		index := w.state().Index()
		return index >= newest && !slices.ContainsFunc(w.nodes, func(n *simNode) bool {
			return n.State().Index() != index
		})
	})
	want, err := hashState(w.state())
	for _, n := range w.nodes {
		if got, own := hashState(n.State()); got != want || errors.Join(err, own) != nil {
			w.t.Fatalf(
				"%v ends with the state %.6x, %v; want %.6x\n%s",
				n,
				got,
				errors.Join(err, own),
				want,
				w.describe(),
			)
		}
	}
	w.until("the oracle has verified every served state", 10*time.Second, func() bool {
		return len(w.checker.oracle.pending) == 0 || w.checker.broken != ""
	})
}

// measureOutage injects one fault into a healthy cluster and measures how long a group has no
// master.
func (w *harness) measureOutage(f fault, r rng) {
	w.t.Helper()
	g := w.groups[r.IntN(len(w.groups))]
	at := target{node: w.nodesLeaderFirst()[0], instance: w.masterOf(g), rng: r.fork()}
	w.advance(r.Duration(time.Second))
	began, keys := time.Now(), at.instance.State().Keys
	if f.solo == atLeader {
		defer crashRedis(w, at)()
	}
	stop := w.injectFault(f, at)
	w.awaitNewMaster(g, at.instance, keys, f.outageLimit())
	w.stats.outages = map[string][]time.Duration{f.name: {time.Since(began)}}
	stop()
}

// awaitNewMaster waits until a majority of the nodes report a master other than old that accepts
// writes and has at least the given number of keys.
func (w *harness) awaitNewMaster(g *group, old *fakeredis.Instance, keys int64, limit time.Duration) {
	w.t.Helper()
	w.until("a new master", limit, func() bool {
		return slices.ContainsFunc(g.instances, func(in *fakeredis.Instance) bool {
			s := in.State()
			return in != old && s.TakesWrites && s.Keys >= keys && w.countNodesReporting(g, in) > len(w.nodes)/2
		})
	})
}
