package probe

import (
	"fmt"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// A crash counts only if the port still refuses connections when crash-after expires.
func TestCrashTimerStopsIfThePortNoLongerRefuses(t *testing.T) {
	for name, next := range map[string]func(r *harness){
		"it is restarted, and hangs": func(r *harness) { r.at(master).Restart(false); r.at(master).Hang() },
		"its packets are dropped":    func(r *harness) { r.at(master).Drop() },
	} {
		t.Run(name, func(t *testing.T) {
			withGroup(t, func(r *harness) {
				r.fakeCluster.setOption("m", "down-after-milliseconds", "10000", "crash-after-milliseconds", "200")
				time.Sleep(3 * time.Second)
				r.at(master).Crash()
				time.Sleep(100 * time.Millisecond)
				next(r)
				time.Sleep(5 * time.Second)
				if n := r.sdowns.n.Load(); n != 0 {
					t.Errorf("got %d SDOWNs; want none before down-after", n)
				}
			})
		})
	}
}

// However many instances restart at once, each is dialed again before its crash counts.
func TestManyQuickRestartsCauseNoSDown(t *testing.T) {
	tier.Extended(t)
	withHarness(t, nil, func(r *harness) {
		const masters = 150
		name := func(i, n int) string { return fmt.Sprintf("10.9.%d.%d:6379", n, 1+i) }
		for i := range masters {
			r.net.Add(name(i, 0))
			r.net.Add(name(i, 1)).Replicate(addrOf(name(i, 0)))
			r.fakeCluster.monitor(name(i, 0), name(i, 0), "down-after-milliseconds", "10000",
				"crash-after-milliseconds", "500")
		}
		r.start()
		time.Sleep(15 * time.Second)
		for i := range masters {
			r.at(name(i, 0)).Crash()
		}
		time.Sleep(300 * time.Millisecond)
		for i := range masters {
			r.at(name(i, 0)).Restart(false)
		}
		time.Sleep(5 * time.Second)
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want none", n)
		}
	})
}

// If every dead replica checked all other replicas, the cost of a node would grow with the square of their number. The
// list of replicas is copied if the master is in the middle of the group, so an allocation reveals such a check.
func TestCrashedReplicaDoesNotCheckTheOtherReplicas(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		const before, middle, after = "10.9.0.1:6379", "10.9.0.2:6379", "10.9.0.3:6379"
		r.net.Add(middle)
		r.net.Add(before).Replicate(addrOf(middle))
		r.net.Add(after).Replicate(addrOf(middle))
		r.fakeCluster.monitor("m", middle)
		r.start()
		time.Sleep(15 * time.Second)
		r.at(after).Crash()
		time.Sleep(time.Second)

		pr, _ := r.fleet.probers.lookup(addrOf(after))
		pr.mu.Lock()
		defer pr.mu.Unlock()
		if _, crashed := pr.track.CrashedAt(); !crashed {
			t.Fatal("the crash of the replica was not noticed")
		}
		if n := testing.AllocsPerRun(100, func() { pr.limits() }); n > 0 {
			t.Errorf("got %v allocations, want none", n)
		}
	})
}

func TestRefusedConnectionsCauseSDownAfterCrashAfter(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.setOption("m", "down-after-milliseconds", "10000", "crash-after-milliseconds", "200")
		time.Sleep(3 * time.Second)
		r.at(master).Crash()
		if took := r.downAfter(master, 5*time.Second); took < 200*time.Millisecond || took > 250*time.Millisecond {
			t.Errorf("SDOWN after %v; want 200 to 250 ms", took)
		}
		r.at(master).Drop()
		time.Sleep(5 * time.Second)
		if !r.observe(master).Down {
			t.Error("the crashed master counts as up after its host became unreachable")
		}
	})
}

// A crashed master stays down after it is replaced. Otherwise its last reading would count as
// current.
func TestCrashedMasterStaysDownAfterTheSwitch(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.setOption("m", "down-after-milliseconds", "30000", "crash-after-milliseconds", "200")
		time.Sleep(3 * time.Second)
		r.at(master).Crash()
		r.downAfter(master, 5*time.Second)
		adoptFirstReplica(t, r)
		time.Sleep(3 * time.Second)
		if !r.observe(master).Down {
			t.Error("the crashed master counts as up after it was replaced")
		}
		r.at(master).Restart(false)
		time.Sleep(3 * time.Second)
		if r.observe(master).Down {
			t.Error("the instance is still down although it responds")
		}
	})
}

// Other nodes may replace a crashed master just before this node's crash timer expires. A leader
// that then waited for down-after would keep the failover open, and wait for the old master's INFO.
func TestCrashTimerKeepsRunningAfterTheSwitch(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.setOption("m", "down-after-milliseconds", "30000", "crash-after-milliseconds", "500")
		time.Sleep(3 * time.Second)
		r.at(master).Crash()
		time.Sleep(300 * time.Millisecond)
		adoptFirstReplica(t, r)
		if took := r.downAfter(master, time.Minute); took < 200*time.Millisecond || took > 250*time.Millisecond {
			t.Errorf("down %v after the switch; want the remaining 200 ms of crash-after", took)
		}

		r.at(master).Restart(false)
		time.Sleep(3 * time.Second)
		r.at(master).Crash()
		if took := r.downAfter(master, time.Minute); took < 30*time.Second {
			t.Errorf("down %v after it crashed as a replica; want down-after", took)
		}
	})
}

// adoptFirstReplica records the first replica of group m as its master.
func adoptFirstReplica(t *testing.T, r *harness) {
	t.Helper()
	m, _ := r.fakeCluster.State().Master("m")
	adopt := &raftlogv1.Adopt{Master: "m", Generation: m.Generation, Address: m.Replicas()[0].Addr.Proto()}
	if err := r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: adopt}}).Err(); err != nil {
		t.Fatal(err)
	}
}

// The crash timer keeps running while new processes load, but only if an in-sync replica can take
// over.
func TestCrashTimerSpansLoading(t *testing.T) {
	for name, c := range map[string]struct {
		before func(r *harness)
		down   bool
	}{
		"an in-sync replica":     {func(*harness) {}, true},
		"a disconnected replica": {func(r *harness) { r.at(replica).CutLink(true) }, false},
		"a restarted replica": {func(r *harness) {
			r.at(replica).CutLink(true)
			r.at(replica).Restart(false)
		}, false},
		"a priority-0 replica": {func(r *harness) { r.at(replica).SetPriority(0) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withGroup(t, func(r *harness) {
				r.fakeCluster.setOption("m", "down-after-milliseconds", "30000", "crash-after-milliseconds", "2000")
				time.Sleep(3 * time.Second)
				r.at(third).Crash()
				r.at(replica).SetReplTimeout(time.Second)
				c.before(r)
				time.Sleep(12 * time.Second)
				for range 3 {
					if r.observe(master).Down {
						t.Fatal("it is down before crash-after-milliseconds")
					}
					r.at(master).Restart(false)
					r.at(master).SetLoading(true)
					time.Sleep(800 * time.Millisecond)
				}
				if got := r.observe(master).Down; got != c.down {
					t.Errorf("down is %t after three attempts to load; want %t", got, c.down)
				}
				r.at(master).SetLoading(false)
				time.Sleep(200 * time.Millisecond)
				if o := r.observe(master); o.Down || o.Info.Loading {
					t.Errorf("200 ms after the loading, down is %t and loading is %t", o.Down, o.Info.Loading)
				}
			})
		})
	}
}
