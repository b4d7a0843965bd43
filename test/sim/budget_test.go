package sim

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/test/budget"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// Raising a budget needs a reason in the commit message. Three complete nodes monitor groups of a
// master and a replica, with the default options.
var (
	// The first minute includes the discovery, the inspection and the first examination.
	firstMinute = trafficBudgets{
		leaderCommands:      budget.Budget{Max: 124, Unit: "first minute: leader's commands per instance"},
		leaderConnections:   budget.Budget{Max: 9.8, Unit: "first minute: leader's new connections per instance"},
		followerCommands:    budget.Budget{Max: 60, Unit: "first minute: follower's commands per instance"},
		followerConnections: budget.Budget{Max: 2.2, Unit: "first minute: follower's new connections per instance"},
	}
	steadyState = trafficBudgets{
		leaderCommands:      budget.Budget{Max: 53.5, Unit: "leader's commands per idle instance and minute"},
		leaderConnections:   budget.Budget{Max: 6.5, Unit: "leader's new connections per idle instance and minute"},
		followerCommands:    budget.Budget{Max: 30.5, Unit: "follower's commands per idle instance and minute"},
		followerConnections: budget.Budget{Max: 0, Unit: "follower's new connections per idle instance and minute"},
	}
	idleEntries = budget.Budget{Max: 0, Unit: "log entries per idle group and minute"}

	// This is the average of the three nodes. It excludes goroutine stacks. The allowance per cluster is
	// for values that are initialized on first use.
	liveHeap = budget.Budget{Max: 10650, PerCluster: 8000, Unit: "bytes of live heap per instance and node"}

	// The allowance per cluster is for the down reports, which each node sends in a few batches.
	failoverEntries = budget.Budget{Max: 5, PerCluster: 30, Unit: "log entries per failover"}
	// Control connections are those of the executor.
	failoverControlCommands    = budget.Budget{Max: 15.5, Unit: "control commands per failover"}
	failoverControlRoundTrips  = budget.Budget{Max: 6.5, Unit: "control round trips per failover"}
	failoverControlConnections = budget.Budget{Max: 1, Unit: "control connections per failover"}
	// These include the probes and examinations of all nodes, for a minute from the crash.
	failoverCommands   = budget.Budget{Max: 485, Unit: "commands of all nodes per failover"}
	failoverRoundTrips = budget.Budget{Max: 195, Unit: "round trips of all nodes per failover"}
)

// trafficBudgets limits the traffic from a node to an instance in one minute.
type trafficBudgets struct {
	leaderCommands, leaderConnections, followerCommands, followerConnections budget.Budget
}

const instancesPerGroup = 2

func TestBudgetOfIdleInstances(t *testing.T) {
	tier.Extended(t)
	// The steady state must last long enough to include the periodic full examination.
	const steadyMinutes = 3
	checkBudgets(t, func(w *harness, groups int) budget.Costs {
		costs := budget.Costs{}
		w.addPairs(groups)
		w.monitorWithDefaults()
		w.passUnchecked(time.Minute)
		w.addTrafficCosts(costs, firstMinute, 1)

		w.redis.ResetTraffic()
		index := w.state().Index()
		w.passUnchecked(steadyMinutes * time.Minute)
		w.addTrafficCosts(costs, steadyState, steadyMinutes)
		costs[idleEntries] = float64(w.state().Index()-index) / float64(groups*steadyMinutes)
		return costs
	})
}

func TestBudgetOfLiveHeap(t *testing.T) {
	tier.Extended(t)
	// Libraries such as protobuf build tables on first use. Those belong to the process, not to an instance.
	simulate(t, 3, func(_ *testing.T, w *harness) {
		w.start()
		w.addPairs(1)
		w.monitorWithDefaults()
		w.passUnchecked(12 * time.Second)
	})
	checkBudgets(t, func(w *harness, groups int) budget.Costs {
		w.addPairs(groups)
		memory := budget.MeasureMemory(func() {
			w.monitorWithDefaults()
			w.passUnchecked(12 * time.Second) // Let the nodes inspect, examine and read INFO again.
		})
		return budget.Costs{liveHeap: memory.LiveBytes / float64(groups*instancesPerGroup*len(w.nodes))}
	})
}

func TestBudgetOfFailovers(t *testing.T) {
	tier.Extended(t)
	checkBudgets(t, func(w *harness, groups int) budget.Costs {
		w.addPairs(groups)
		w.monitorWithDefaults()
		w.passUnchecked(30 * time.Second)

		w.redis.ResetTraffic()
		index := w.state().Index()
		for _, g := range w.groups {
			g.instances[0].Crash()
		}
		w.passUnchecked(time.Minute)
		all := w.redis.Traffic(func(fakeredis.Sender) bool { return true })
		control := w.redis.Traffic(func(s fakeredis.Sender) bool {
			return strings.HasPrefix(s.Client, "sentineld-control:")
		})
		if control.Connections < groups {
			w.t.Fatalf("got %d control connections; want one for each of %d failovers", control.Connections, groups)
		}
		failovers := float64(groups)
		return budget.Costs{
			failoverEntries:            float64(w.state().Index()-index) / failovers,
			failoverControlCommands:    float64(control.Commands) / failovers,
			failoverControlRoundTrips:  float64(control.RoundTrips) / failovers,
			failoverControlConnections: float64(control.Connections) / failovers,
			failoverCommands:           float64(all.Commands) / failovers,
			failoverRoundTrips:         float64(all.RoundTrips) / failovers,
		}
	})
}

// checkBudgets measures costs on new clusters of three nodes. A measurement is valid only if all
// groups have converged afterwards, under the same leader.
func checkBudgets(t *testing.T, measure func(w *harness, groups int) budget.Costs) {
	t.Helper()
	budget.Check(t, func(groups int) (costs budget.Costs) {
		simulate(t, 3, func(t *testing.T, w *harness) {
			w.start()
			w.passUnchecked(10 * time.Second) // Let the leader raise the feature level and examine the nodes.
			term := w.leader().Status().Term
			costs = measure(w, groups)
			w.converge(0)
			if now := w.leader().Status().Term; now != term {
				t.Fatalf("the term changed from %d to %d during the measurement", term, now)
			}
		})
		return costs
	})
}

// addPairs creates groups of a master and a replica, and waits for their replication links.
func (w *harness) addPairs(groups int) {
	for i := range groups {
		w.addGroup(fmt.Sprint("g", i), instancesPerGroup-1)
	}
	w.passUnchecked(time.Second)
}

// monitorWithDefaults makes the cluster monitor all groups, with a quorum of 2 and the default options.
func (w *harness) monitorWithDefaults() {
	w.t.Helper()
	leader := w.leader()
	for _, g := range w.groups {
		w.mustSendCommand(leader, "SENTINEL", "MONITOR", g.name, g.instances[0].Addr().Host, "6379", "2")
	}
}

// passUnchecked advances virtual time by d. It does not check the invariants, because those checks
// run product code, which would be counted.
func (w *harness) passUnchecked(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// addTrafficCosts adds the traffic of the leader and of the average follower to costs, per instance
// and minute.
func (w *harness) addTrafficCosts(costs budget.Costs, b trafficBudgets, minutes int) {
	w.t.Helper()
	leaderHost := w.leader().host
	leader := w.redis.Traffic(func(s fakeredis.Sender) bool { return s.Host == leaderHost })
	followers := w.redis.Traffic(func(s fakeredis.Sender) bool { return s.Host != leaderHost })
	if leader.Pings == 0 || followers.Pings == 0 {
		w.t.Fatalf("the leader sent %+v, and the followers sent %+v; want probes from both", leader, followers)
	}
	instanceMinutes := float64(len(w.allInstances()) * minutes)
	followerCount := float64(len(w.nodes) - 1)
	costs[b.leaderCommands] = float64(leader.Commands) / instanceMinutes
	costs[b.leaderConnections] = float64(leader.Connections) / instanceMinutes
	costs[b.followerCommands] = float64(followers.Commands) / followerCount / instanceMinutes
	costs[b.followerConnections] = float64(followers.Connections) / followerCount / instanceMinutes
}
