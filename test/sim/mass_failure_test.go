package sim

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// The numbers of masters that fail together.
const (
	fewFailures  = 20
	manyFailures = 10 * fewFailures
)

// minStalledFailovers is how many failovers a stall must hit. It is not a share of the failures, because the leader
// limits the number of steps that run at a time.
const minStalledFailovers = 5

// The limits of the costs per failover. Raising one needs a reason in the commit message.
const (
	// massFailureSteps is the number of log entries for a failover's start, its steps, the switch and its end.
	massFailureSteps = 6
	// massFailureFacts is the number of log entries with the new replication ID of the repointed replica.
	massFailureFacts = 1
	// massFailureReports limits the entries with down reports in the whole cluster, because nodes send them in batches.
	massFailureReports = 60
	// massFailureConnections allows one control connection to each replica.
	massFailureConnections = 2
	// massFailureGrowth is the factor by which a cost may be higher with many failures than with few.
	massFailureGrowth = 1.1
)

// overload is a way to slow down the leader during a mass failure.
type overload struct {
	name       string
	raftTiming string
	// run is called when the masters have crashed. It returns when the leader is healthy again, and reports
	// whether the fault hit the failovers as intended.
	run func(w *harness, leader *simNode) (tookEffect bool)
}

var overloads = []overload{
	{"no stall", config.TimingDefault, func(*harness, *simNode) bool { return true }},
	{"stalls and a slow disk", config.TimingDefault, (*harness).stallWithSlowDisk},
	{"late confirmations", config.TimingWAN, (*harness).delayConfirmations},
}

// A leader that stalls during a mass failure remains the leader. Each group is failed over in one epoch, to the
// same replica as without a stall, and at a cost that does not depend on the number of failures.
func TestMassFailure(t *testing.T) {
	tier.LongOnly(t)
	for _, o := range overloads {
		t.Run(o.name, func(t *testing.T) {
			few := measureMassFailure(t, o, fewFailures)
			t.Run("ten times as many", func(t *testing.T) {
				many := measureMassFailure(t, o, manyFailures)
				if many.steps > few.steps*massFailureGrowth ||
					many.connections > few.connections*massFailureGrowth {
					t.Errorf("the costs per failover grew from %+v to %+v; want constant costs", few, many)
				}
			})
		})
	}
}

// failoverCosts holds the log entries for steps and the control connections of a mass failure, per failed master.
type failoverCosts struct{ steps, connections float64 }

// measureMassFailure returns the costs of a run in which the overload took effect. That depends on goroutine
// scheduling, so a few runs in a hundred have to be repeated. A failed run ends the test.
func measureMassFailure(t *testing.T, o overload, masters int) failoverCosts {
	t.Helper()
	const attempts = 5
	for range attempts {
		if costs, tookEffect := runMassFailure(t, o, masters); tookEffect {
			return costs
		}
	}
	t.Fatalf("the fault missed the failovers in all %d runs, so the test has checked nothing", attempts)
	return failoverCosts{}
}

// runMassFailure crashes the masters of a new cluster at the same moment, and checks their failovers.
func runMassFailure(t *testing.T, o overload, masters int) (costs failoverCosts, tookEffect bool) {
	t.Helper()
	simulate(t, 3, func(t *testing.T, w *harness) {
		w.raftTiming, w.brief = o.raftTiming, true
		w.redis.SaveCPU()
		w.start()
		best := w.monitorUnequalReplicas(masters)
		leader := w.leader()
		term, index := leader.Status().Term, w.state().Index()
		w.redis.ResetTraffic()

		for _, g := range w.groups {
			g.instances[0].Crash()
		}
		tookEffect = o.run(w, leader)
		w.poll(wait.Poller{Limit: time.Minute, Interval: 100 * time.Millisecond}, "all failovers", func() error {
			if p := w.failoverProgress(); p.finished < masters {
				return fmt.Errorf("their progress is %+v", p)
			}
			return nil
		})
		w.advanceCoarsely(2 * time.Second) // Let the leader record the new roles, which also takes entries.
		w.converge(0)

		if now := w.leader().Status().Term; now != term {
			t.Errorf("the term changed from %d to %d; want no election", term, now)
		}
		w.checkFirstAttemptsSucceeded(best)
		costs = w.checkFailoverCosts(index)
	})
	return costs, tookEffect
}

// monitorUnequalReplicas creates and monitors groups of a master and two replicas, one of which lags. It returns
// the replica with more data for each group. Its position alternates, so that no tie-breaker selects it every time.
func (w *harness) monitorUnequalReplicas(groups int) (best []raftfsm.Addr) {
	w.t.Helper()
	for i := range groups {
		g := w.addGroup(fmt.Sprint("g", i), 2)
		g.instances[1+i%2].SetLag(500)
		best = append(best, g.instances[2-i%2].Addr())
	}
	w.passUnchecked(time.Second)
	for _, g := range w.groups {
		// A longer down-after means fewer probes, which saves CPU time.
		w.monitor(g, 2, "down-after-milliseconds", "5000")
	}
	w.passUnchecked(time.Second) // Otherwise, awaitGroups checks the invariants for every change.
	w.awaitGroups()
	return best
}

// stallWithSlowDisk slows down the leader's disk, and stalls the leader repeatedly from the first open failover
// until the last one has finished.
func (w *harness) stallWithSlowDisk(leader *simNode) (tookEffect bool) {
	w.t.Helper()
	const (
		// A write that a stall delays must stay below the second after which a leader gives up on its disk.
		write = 100 * time.Millisecond
		// The leader runs long enough between two stalls to send a heartbeat. Otherwise, they would add up.
		gap       = 150 * time.Millisecond
		maxStalls = 100
	)
	repairDisk := breakDisk(leader, &diskFault{before: write / 2, after: write / 2})
	w.awaitOpenFailovers(1)
	var stalls, beforeSwitch, afterSwitch int
	for p := w.failoverProgress(); p.finished < len(w.groups) && stalls < maxStalls; p = w.failoverProgress() {
		stalls++
		beforeSwitch, afterSwitch = max(beforeSwitch, p.beforeSwitch), max(afterSwitch, p.afterSwitch)
		w.stall(leader, timing.Default)
		w.advanceCoarsely(gap)
	}
	w.t.Logf("%d stalls, with up to %d failovers before the switch and %d after it", stalls, beforeSwitch, afterSwitch)
	return repairDisk() && min(beforeSwitch, afterSwitch) >= minStalledFailovers
}

// delayConfirmations makes confirmations of leadership miss their deadline of one second, without an election.
//
// The leader runs for less than a round trip between two stalls. That is enough to read the followers' responses
// and send the next requests, so both sides have contact once per stall. But a confirmation that has to wait for
// the previous one takes two round trips, and therefore two stalls. This needs a request in flight at the start of
// each stall, which the failovers provide if the disk is fast.
func (w *harness) delayConfirmations(leader *simNode) (tookEffect bool) {
	w.t.Helper()
	const (
		// Two stalls are one missed deadline. Four stalls also delay the retry.
		stalls = 4
		gap    = 100 * time.Microsecond
	)
	// The first of these failovers starts a confirmation, and the others usually have to wait for the next one.
	if !w.awaitOpenFailovers(minStalledFailovers) {
		return false
	}
	for range stalls {
		w.stall(leader, timing.WAN)
		w.passUnchecked(gap)
	}
	late := w.log.count("is not confirmed")
	w.t.Logf("%d confirmations of leadership were late", late)
	return late > 0
}

// stall pauses a node for just below three quarters of the heartbeat timeout.
func (w *harness) stall(n *simNode, profile timing.Profile) {
	w.t.Helper()
	d := profile.Heartbeat*3/4 - time.Millisecond
	w.logf("%v stalls for %v, with the failovers at %+v", n, d, w.failoverProgress())
	resume := n.process.pause()
	w.passUnchecked(d)
	if !resume() {
		w.t.Error("the stall has delayed no call")
	}
}

// awaitOpenFailovers returns true within a fraction of a round trip after the given number of failovers are open
// and have not switched yet. It returns false if all failovers finish without such a moment.
func (w *harness) awaitOpenFailovers(count int) bool {
	w.t.Helper()
	var seen *raftfsm.State
	var p progress
	w.untilTransient("open failovers", 10*time.Second, func() bool {
		if s := w.state(); s != seen {
			seen, p = s, w.failoverProgress()
		}
		return p.beforeSwitch >= count || p.finished == len(w.groups)
	})
	return p.beforeSwitch >= count
}

// progress counts the groups in each phase of their failover.
type progress struct{ beforeSwitch, afterSwitch, finished int }

func (w *harness) failoverProgress() (p progress) {
	s := w.state()
	for _, g := range w.groups {
		switch m, _ := s.Master(g.name); {
		case m.Failover != nil && !m.Failover.Switched:
			p.beforeSwitch++
		case m.Failover != nil:
			p.afterSwitch++
		case m.Address != g.instances[0].Addr():
			p.finished++
		}
	}
	return p
}

// checkFirstAttemptsSucceeded checks that each group needed one epoch, and that its replica in best is the master.
func (w *harness) checkFirstAttemptsSucceeded(best []raftfsm.Addr) {
	w.t.Helper()
	var aborted, misplaced []string
	for i, g := range w.groups {
		m, _ := w.state().Master(g.name)
		for _, f := range m.History {
			if f.Outcome != raftfsm.OutcomeCompleted {
				aborted = append(aborted, fmt.Sprintf("%s, epoch %d: %v: %s", g.name, f.Epoch, f.Outcome, f.EndReason))
			}
		}
		if m.Address != best[i] {
			misplaced = append(misplaced, fmt.Sprintf("%s has master %s instead of %s", g.name, m.Address, best[i]))
		}
	}
	if len(aborted) > 0 {
		w.t.Errorf("%d epochs did not complete; want 0. For example, %s", len(aborted), aborted[0])
	}
	if len(misplaced) > 0 {
		w.t.Errorf("%d groups promoted the replica with less data; want 0. For example, %s", len(misplaced),
			misplaced[0])
	}
}

// checkFailoverCosts checks and returns the costs since the given log index and the last reset of the traffic.
func (w *harness) checkFailoverCosts(index uint64) failoverCosts {
	w.t.Helper()
	control := w.redis.Traffic(func(s fakeredis.Sender) bool {
		return strings.HasPrefix(s.Client, "sentineld-control:")
	})
	failovers := float64(len(w.groups))
	entries := w.countEntriesAfter(index)
	costs := failoverCosts{
		steps: float64(entries.steps) / failovers, connections: float64(control.Connections) / failovers,
	}
	w.t.Logf("%v failovers, each with %+v; the log entries are %+v", failovers, costs, entries)
	limits := entryCounts{massFailureSteps * len(w.groups), massFailureFacts * len(w.groups), massFailureReports}
	if entries.steps > limits.steps || entries.facts > limits.facts || entries.reports > limits.reports {
		w.t.Errorf("got the log entries %+v; want at most %+v", entries, limits)
	}
	if costs.connections < 1 || costs.connections > massFailureConnections {
		w.t.Errorf("got %.2f control connections per failover; want 1 to %d", costs.connections, massFailureConnections)
	}
	return costs
}

// entryCounts holds the number of log entries of each kind. Entries that are neither facts nor reports count as steps.
type entryCounts struct{ steps, facts, reports int }

// countEntriesAfter counts the leader's log entries after index.
func (w *harness) countEntriesAfter(index uint64) (counts entryCounts) {
	w.t.Helper()
	for i := index + 1; i <= w.state().Index(); i++ {
		c, err := raftfsm.Decode(w.leader().disk.log.entry(i).Data)
		switch {
		case err != nil:
			w.t.Fatalf("decode log entry %d: %v", i, err)
		case c.GetReport() != nil:
			counts.reports++
		case c.GetStateFacts() != nil:
			counts.facts++
		default:
			counts.steps++
		}
	}
	return counts
}

// count returns how often text occurs in the logs.
func (j *logBuffer) count(text string) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return bytes.Count(j.buf.Bytes(), []byte(text))
}
