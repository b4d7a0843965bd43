package probe

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// asked counts the PING and INFO commands that an instance receives during d.
func (r *harness) asked(a string, d time.Duration) (pings, infos int) {
	r.t.Helper()
	synctest.Wait()
	from := len(r.net.Log())
	time.Sleep(d)
	synctest.Wait()
	for _, c := range r.net.Log()[from:] {
		switch {
		case c.Instance != addrOf(a):
		case c.Args[0] == "PING":
			pings++
		case c.Args[0] == "INFO":
			infos++
		}
	}
	return pings, infos
}

// The leader keeps a group's readings fresh while its master is down. Followers keep their usual
// pace, and a replica that is down changes nothing.
func TestOnlyTheLeaderPollsInfoWhileTheMasterIsDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		for _, tc := range []struct {
			what    string
			leading bool
			dead    string
			often   bool
		}{
			{"follower, master down", false, master, false},
			{"leader, master down", true, master, true},
			{"leader, replica down", true, third, false},
		} {
			r.fakeCluster.set(tc.leading, nil)
			r.at(tc.dead).Crash()
			time.Sleep(3 * time.Second)
			pings, infos := r.asked(replica, 5*time.Second)
			if often := infos > 40; often != tc.often || pings+infos < 45 {
				t.Errorf("%s: got %d PINGs and %d INFOs in 5 s; want 45 in all or more, and more than 40 INFOs: %t",
					tc.what, pings, infos, tc.often)
			}
			r.at(tc.dead).Restart(false)
			if tc.dead != master {
				r.at(tc.dead).Replicate(addrOf(master))
			}
			time.Sleep(15 * time.Second)
		}
	})
}

// Even with rare probes, INFO stays fresh enough for health checks and decisions.
func TestInfoStaysFreshWhenProbesAreRare(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master, "down-after-milliseconds", "60000")
		r.start()
		for _, stretch := range []int64{1000, 2000, 3750, 9000} {
			r.fleet.stretch.Store(stretch)
			time.Sleep(30 * time.Second)
			var oldest time.Duration
			for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				oldest = max(oldest, time.Since(r.observe(master).InfoAt))
			}
			if oldest > 15*time.Second {
				t.Errorf("stretched by %d thousandths: an INFO %v old; want at most %v", stretch, oldest,
					15*time.Second)
			}
		}
	})
}

// A replica with its link down is read every second, so that it is known to be in sync again before
// its master dies.
func TestReplicaWithoutItsLinkIsReadOften(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.net.Add(replica).Replicate(addrOf(master))
		r.fakeCluster.monitor("m", master, "down-after-milliseconds", "30000")
		r.start()
		time.Sleep(30 * time.Second)
		if _, infos := r.asked(replica, 30*time.Second); infos > 4 {
			t.Errorf("got %d INFOs in 30 s with its link up; want at most 4", infos)
		}
		r.at(replica).CutLink(true)
		time.Sleep(15 * time.Second)
		if _, infos := r.asked(replica, 30*time.Second); infos < 14 { // its period is 2 s
			t.Errorf("got %d INFOs in 30 s with its link down; want at least 14", infos)
		}
		r.at(replica).CutLink(false)
		time.Sleep(4 * time.Second)
		if o := r.observe(replica); !o.Info.MasterLinkUp {
			t.Errorf("its link is up again, and the last INFO is %v old", time.Since(o.InfoAt))
		}
	})
}

// max-failover-loss-milliseconds counts only the writes that were seen in the master's readings.
func TestMasterWithALossLimitIsReadEverySecond(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master, "down-after-milliseconds", "1000", "max-failover-loss-milliseconds", "1000")
		r.start()
		time.Sleep(2 * newMasterPeriod)
		if _, infos := r.asked(master, 30*time.Second); infos < 28 {
			t.Errorf("got %d INFOs in 30 s; want one a second", infos)
		}
	})
}

// Unreachable instances are counted while they are probed, whatever the failure.
func TestUnreachableInstancesAreCounted(t *testing.T) {
	for what, lose := range map[string]func(*harness, string){
		"crash": func(r *harness, a string) { r.at(a).Crash() },
		"hang":  func(r *harness, a string) { r.at(a).Hang() },
		"cut":   func(r *harness, a string) { r.net.Drop("a", addrOf(a)) },
	} {
		withGroup(t, func(r *harness) {
			counts := func(want int64) {
				t.Helper()
				synctest.Wait()
				if got := r.fleet.unreachable.Load(); got != want {
					t.Errorf("%s: %d count as unreachable, want %d", what, got, want)
				}
			}
			counts(0)
			lose(r, master)
			lose(r, third)
			time.Sleep(3 * time.Second)
			counts(2)
			r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
			time.Sleep(time.Second)
			counts(0)
		})
	}
}

// Processes that return just before the SDOWN deadline are found in time, however many there are.
func TestManyInstancesThatReturnInTimeCauseNoSDown(t *testing.T) {
	tier.Extended(t)
	withHarness(t, nil, func(r *harness) {
		const masters = 300
		name := func(i int) string { return fmt.Sprintf("10.9.%d.%d:6379", i/200, 1+i%200) }
		for i := range masters {
			r.net.Add(name(i))
			r.fakeCluster.monitor(name(i), name(i), "down-after-milliseconds", "5000")
		}
		r.start()
		time.Sleep(5 * time.Second)
		for i := range masters {
			r.at(name(i)).Crash()
		}
		time.Sleep(4500 * time.Millisecond)
		for i := range masters {
			r.at(name(i)).Restart(false)
		}
		time.Sleep(2 * time.Second)
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
	})
}

// A restore waits until the leader has seen the promotion of the instance with the restored data.
func TestTheLeaderPollsInfoDuringADataRestore(t *testing.T) {
	withGroup(t, func(r *harness) {
		pause := &raftlogv1.Pause{Name: "m", Reason: "restore", RestoreInstance: addrOf(replica).Proto()}
		res := r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: pause}})
		if res.Code != raftfsm.OK {
			t.Fatalf("got %v; want the pause accepted", res.Detail)
		}
		if pings, infos := r.asked(replica, InfoEvery/2); pings > 0 || infos == 0 {
			t.Errorf("got %d PINGs and %d INFOs; want only INFOs", pings, infos)
		}
	})
}
