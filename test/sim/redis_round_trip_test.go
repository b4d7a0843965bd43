package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// distantGroup describes a group whose instances are all at the same distance from the nodes.
type distantGroup struct {
	roundTrip, downAfter time.Duration
	// version is the release of Redis, or "" for the default.
	version               string
	fence, replicateUsers *bool
}

// TestRedisRoundTrip sweeps the round trip between the nodes and Redis, with the shortest supported down-after.
func TestRedisRoundTrip(t *testing.T) {
	tier.LongOnly(t)
	type kind struct {
		name  string
		group distantGroup
	}
	kinds := []kind{
		{"defaults", distantGroup{}},
		{"Redis 6.0", distantGroup{version: "6.0.16"}},
		{"fence", distantGroup{fence: new(true)}},
		{"replicated users", distantGroup{replicateUsers: new(true)}},
	}
	for _, ms := range []time.Duration{0, 50, 100, 200, 300, 400} {
		for _, k := range kinds {
			g := k.group
			g.roundTrip = ms * time.Millisecond
			g.downAfter = max(downAfter, 10*g.roundTrip)
			t.Run(fmt.Sprint(g.roundTrip, " ", k.name), func(t *testing.T) {
				simulate(t, 3, func(t *testing.T, w *harness) {
					w.monitorDistantGroup(g)
					w.wantLinkFindings()
					w.replaceMasterInEveryWay(g)
					w.wantLinkFindings()
				})
			})
		}
	}
}

// A dial takes longer than down-after, which the nodes report. That must not keep them from connecting.
func TestRedisRoundTripWithAShortDownAfter(t *testing.T) {
	simulate(t, 3, func(t *testing.T, w *harness) {
		g := distantGroup{roundTrip: detector.MaxRoundTrip, downAfter: downAfter}
		w.monitorDistantGroup(g)
		w.wantLinkFindings("instance_distant")
		w.instances[0].Crash()
		w.awaitNewMaster(w.groups[0], w.instances[0], 1, time.Minute)
	})
}

// monitorDistantGroup starts the nodes, and makes them monitor the group "m", which needs a password.
func (w *harness) monitorDistantGroup(g distantGroup) {
	w.t.Helper()
	w.start()
	w.addRedis(2)
	var hosts []string
	for _, in := range w.instances {
		in.SetAuth("", "secret")
		if g.version != "" {
			in.SetVersion(g.version)
		}
		hosts = append(hosts, in.Addr().Host)
	}
	w.breakLinks(&linkFault{directions: directionsBetween(w.nodeHosts(), hosts), latency: g.roundTrip / 2})
	// The checks of a new master must fit into the caller's deadline, as with sentinelctl --timeout.
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	_, err := sentinelv1.NewAdminServiceClient(w.leader().API()).MonitorMaster(ctx,
		&sentinelv1.MonitorMasterRequest{Name: "m", Address: protoAddr(address(1)), Options: &sentinelv1.MasterOptions{
			Quorum: new(int32(2)), AuthPass: new("secret"), DownAfterMs: new(g.downAfter.Milliseconds()),
			FailoverCooldownMs: new(int64(0)), Fence: g.fence, ReplicateUsers: g.replicateUsers,
		}})
	if err != nil {
		w.t.Fatal(err)
	}
	w.awaitGroups()
	w.advanceCoarsely(20 * time.Second)
}

// replaceMasterInEveryWay runs a switchover, a crash of the master and a partition of the master.
func (w *harness) replaceMasterInEveryWay(g distantGroup) {
	w.t.Helper()
	replace := func(cause string, limit time.Duration, fault func(*fakeredis.Instance)) *fakeredis.Instance {
		w.t.Helper()
		old, began := w.redis.Instance(w.master(w.leader()).Address), time.Now()
		fault(old)
		w.awaitNewMaster(w.groups[0], old, 1, limit)
		w.t.Logf("%s: a new master after %v", cause, time.Since(began))
		return old
	}
	replace("switchover", time.Second+50*g.roundTrip, func(*fakeredis.Instance) { w.requestSwitchover() })
	if f := w.awaitIntactGroup(); f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) {
		w.t.Errorf("the switchover has the loss %+v; want none", f.Loss)
	}
	failoverLimit := g.downAfter + time.Second + 15*g.roundTrip
	replace("crash", failoverLimit, (*fakeredis.Instance).Crash).Restart(false)
	w.awaitIntactGroup()
	old := replace("partition", failoverLimit, (*fakeredis.Instance).Drop)
	isFenced := g.fence != nil && !old.State().TakesWrites
	old.Write(10_000) // PINGs alone cannot explain this many bytes.
	old.Heal()
	w.until("the old master is demoted", 3*time.Second+30*g.roundTrip, func() bool { return !old.State().Master })
	// The simulated server has no backlog, and rejects PSYNC. A demotion that came too early would cause another error.
	if f := w.awaitCompletedFailover(); !isFenced && !strings.Contains(f.Kept, "psync: ERR") {
		w.t.Errorf("the reading of the old master's writes was interrupted: %q", f.Kept)
	}
}

func (w *harness) requestSwitchover() {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	conn, err := w.connect(w.leader().host)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	admin := services{AdminServiceClient: sentinelv1.NewAdminServiceClient(conn)}
	if _, err := switchover("m", "distant").send(ctx, admin); err != nil {
		w.t.Fatal(err)
	}
}

// awaitIntactGroup waits until all instances replicate from the master, and returns the completed failover.
func (w *harness) awaitIntactGroup() *raftfsm.Failover {
	w.t.Helper()
	leader := w.leader()
	w.until("all replicas are connected", time.Minute, func() bool {
		m := w.master(leader)
		return !slices.ContainsFunc(w.instances, func(in *fakeredis.Instance) bool {
			s := in.State()
			return in.Addr() != m.Address && (s.Follows != m.Address || !s.LinkUp)
		})
	})
	return w.awaitCompletedFailover()
}

// awaitCompletedFailover waits until the last failover has ended, checks that it is complete, and returns it.
func (w *harness) awaitCompletedFailover() *raftfsm.Failover {
	w.t.Helper()
	leader := w.leader()
	w.until("the failover has ended", time.Minute, func() bool { return w.master(leader).Failover == nil })
	w.advanceCoarsely(15 * time.Second)
	f := w.master(leader).LatestFailover()
	if f.Outcome != raftfsm.OutcomeCompleted {
		w.t.Fatalf("got %+v; want a completed failover", f)
	}
	return f
}

// wantLinkFindings checks that every node reports the clients of "m" as served. Of the findings that a slow link could
// cause, the node must report exactly the wanted ones.
func (w *harness) wantLinkFindings(want ...string) {
	w.t.Helper()
	linkFindings := []string{
		"instance_distant", "instance_silent", "master_silent", "master_stalls", "misses_instance", "sync_slow_member",
	}
	for _, n := range w.nodes {
		status, err := sentinelv1.NewClusterServiceClient(n.API()).
			GetStatus(w.t.Context(), &sentinelv1.GetStatusRequest{Names: []string{"m"}})
		if err != nil {
			w.t.Fatal(err)
		}
		var got []string
		for _, f := range status.GetVerdict().GetFindings() {
			if slices.Contains(linkFindings, f.GetCode()) && !slices.Contains(got, f.GetCode()) {
				got = append(got, f.GetCode())
			}
		}
		if !slices.Contains(status.GetVerdict().GetServedMasters(), "m") || !slices.Equal(got, want) {
			w.t.Errorf("%v: got %v; want served clients, and the findings %v", n, status.GetVerdict(), want)
		}
	}
}
