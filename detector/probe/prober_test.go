package probe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCrashCausesSDownAtExactlyDownAfter(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(37 * time.Millisecond)
		r.at(master).Crash()
		if took := r.downAfter(master, 5*time.Second); took != time.Second {
			t.Errorf("SDOWN came %v after the crash, want exactly down-after", took)
		}
		o := r.observe(master)
		if o.Cause != raftfsm.CauseRefused || o.Connected {
			t.Errorf("cause %v, connected %v; want cause %v and not connected", o.Cause, o.Connected,
				raftfsm.CauseRefused)
		}
		if e := r.fakeCluster.reports(); len(e) != 1 || e[0].at.Sub(o.DownSince) != time.Second {
			t.Errorf("want one report at the moment of the SDOWN, got %v", e)
		}
		if v := r.fakeCluster.votes(master); len(v) != 1 || v[0].Cause != raftfsm.CauseRefused {
			t.Errorf("votes: %v; want one with cause %v", v, raftfsm.CauseRefused)
		}
		time.Sleep(10 * time.Second)
		r.at(master).Restart(false)
		time.Sleep(300 * time.Millisecond)
		if o := r.observe(master); o.Down || len(r.fakeCluster.votes(master)) != 0 {
			t.Errorf("still SDOWN after the restart: %+v; want it up and no vote", o)
		}
		if n := len(r.fakeCluster.reports()); n != 2 {
			t.Errorf("%d reports, want one down and one up", n)
		}
	})
}

func TestHangCountsFromTheFirstUnansweredProbe(t *testing.T) {
	for _, phase := range []time.Duration{0, 30 * time.Millisecond, 77 * time.Millisecond} {
		withGroup(t, func(r *harness) {
			time.Sleep(phase)
			r.at(master).Hang()
			took := r.downAfter(master, 5*time.Second)
			o := r.observe(master)
			if since := time.Since(o.DownSince); since < time.Second || since > time.Second+lateReadTimeout {
				t.Errorf("SDOWN came %v after the first unanswered probe; want at least %v and at most %v", since,
					time.Second, time.Second+lateReadTimeout)
			}
			if took < time.Second || took > 1100*time.Millisecond+lateReadTimeout {
				t.Errorf("SDOWN came %v after the hang; want at least %v and at most %v", took, time.Second,
					1100*time.Millisecond+lateReadTimeout)
			}
			if o.Cause != raftfsm.CauseTimeout || o.LastPingSent.IsZero() {
				t.Errorf("got %+v; want cause %v, and a PING that was sent", o, raftfsm.CauseTimeout)
			}
			time.Sleep(20 * time.Second)
			r.at(master).Resume()
			if o := r.observe(master); o.Down {
				t.Errorf("still SDOWN after it resumed: %+v; want it up", o)
			}
		})
	}
}

func TestHangShorterThanDownAfterCausesNoSDown(t *testing.T) {
	for _, pause := range []time.Duration{300, 501, 900, 999} {
		withGroup(t, func(r *harness) {
			for range 20 {
				r.at(master).Hang()
				time.Sleep(pause * time.Millisecond)
				r.at(master).Resume()
				if r.observe(master).Down {
					t.Fatalf("down after a pause of %d ms; want it up", pause)
				}
				time.Sleep(533 * time.Millisecond)
			}
			if n := r.sdowns.n.Load(); n != 0 {
				t.Errorf("got %d SDOWNs; want 0", n)
			}
		})
	}
}

func TestRestartWithinDownAfterCausesNoSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		for range 20 {
			r.at(master).Crash()
			time.Sleep(950 * time.Millisecond)
			r.at(master).Restart(false)
			time.Sleep(433 * time.Millisecond)
			if o := r.observe(master); o.Down || !o.Connected {
				t.Fatalf("got %+v; want it up and connected", o)
			}
		}
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
	})
}

func TestDroppedPacketsCauseSDownByTimeout(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Drop()
		if took := r.downAfter(master, 5*time.Second); took < time.Second ||
			took > 1100*time.Millisecond+lateReadTimeout {
			t.Errorf("SDOWN came after %v; want at least %v and at most %v", took, time.Second,
				1100*time.Millisecond+lateReadTimeout)
		}
		if o := r.observe(master); o.Cause != raftfsm.CauseTimeout {
			t.Errorf("cause %v; want %v", o.Cause, raftfsm.CauseTimeout)
		}
		time.Sleep(time.Minute)
		r.at(master).Heal()
		time.Sleep(3 * time.Second)
		if o := r.observe(master); o.Down {
			t.Errorf("still SDOWN after the network healed: %+v; want it up", o)
		}
	})
}

// An error is reported before the instance is SDOWN, and is cleared once it responds.
func TestConnectionErrorIsReportedBeforeSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		time.Sleep(300 * time.Millisecond)
		if o := r.observe(master); o.Down || o.Fault != "connection refused" {
			t.Errorf(
				"got down %v, fault %q; want a refused connection that does not count as down yet",
				o.Down,
				o.Fault,
			)
		}
		r.at(master).Restart(false)
		time.Sleep(2 * time.Second)
		if o := r.observe(master); o.Fault != "" {
			t.Errorf("the master responds, but its fault is %q; want none", o.Fault)
		}
	})
}

func TestInstanceThatWasNeverReachedIsSDownAtDownAfter(t *testing.T) {
	for _, swallow := range []bool{false, true} {
		withHarness(t, nil, func(r *harness) {
			if swallow {
				r.net.Add(master).Drop()
			}
			r.fakeCluster.monitor("m", master)
			r.start()
			if took := r.downAfter(master, 3*time.Second); took != time.Second {
				t.Errorf("swallow %v: SDOWN came after %v; want %v", swallow, took, time.Second)
			}
		})
	}
}

func TestRejectedPasswordCausesNoSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).SetAuth("", "secret")
		r.at(master).Restart(false)
		time.Sleep(10 * time.Second)
		o := r.observe(master)
		if o.Down || !o.AuthRejected || o.LastReplyClass != detector.ReplyAuth {
			t.Fatalf("got %+v; want it up, the credentials rejected, and class %v", o, detector.ReplyAuth)
		}
		if v := r.fakeCluster.votes(master); len(v) != 1 || v[0].Cause != raftfsm.CauseAuth {
			t.Fatalf("votes %v; want one with cause %v", v, raftfsm.CauseAuth)
		}
		if m, _ := r.fakeCluster.State().Master("m"); r.fakeCluster.State().DownVotes(m, m.Address) != 0 {
			t.Error("a rejected password counts towards objective down")
		}
		if n := len(r.fakeCluster.reports()); n != 1 {
			t.Errorf("got %d reports; want 1", n)
		}
		r.fakeCluster.setOption("m", "auth-pass", "secret")
		synctest.Wait()
		if o := r.observe(master); o.AuthRejected || len(r.fakeCluster.votes(master)) != 0 {
			t.Errorf("the new password is not used immediately: %+v", o)
		}
	})
}

func TestFormerPasswordIsTried(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(replica).SetAuth("", "old")
		r.fakeCluster.setOption("m", "auth-pass", "old")
		r.fakeCluster.setOption("m", "auth-pass", "new")
		time.Sleep(5 * time.Second)
		if o := r.observe(replica); o.Down || o.AuthRejected || !o.Connected {
			t.Errorf("got %+v; want it up and connected, the credentials accepted", o)
		}
		if n := len(r.fakeCluster.reports()); n != 0 {
			t.Errorf("got %d reports; want 0", n)
		}
	})
}

func TestOptionChangesDoNotRestartTheDownTimer(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		time.Sleep(700 * time.Millisecond)
		r.fakeCluster.setOption("m", "auth-pass", "x")
		if took := r.downAfter(master, 2*time.Second); took != 300*time.Millisecond {
			t.Errorf("SDOWN came %v after the change; want %v", took, 300*time.Millisecond)
		}
		r.fakeCluster.setOption("m", "auth-pass", "y")
		time.Sleep(time.Second)
		if !r.observe(master).Down || len(r.fakeCluster.votes(master)) != 1 {
			t.Error("a password change cleared the SDOWN")
		}
	})
	withGroup(t, func(r *harness) {
		// Leave the probe grid, because the order of simultaneous events is undefined.
		time.Sleep(time.Millisecond)
		r.at(master).Hang()
		time.Sleep(699 * time.Millisecond)
		r.fakeCluster.setOption("m", "down-after-milliseconds", "800")
		// The first unanswered probe was sent 99 ms after the hang, and SDOWN is due 800 ms after
		// that.
		if took := r.downAfter(master, 2*time.Second); took != 200*time.Millisecond {
			t.Errorf("SDOWN came %v after down-after was lowered; want %v", took, 200*time.Millisecond)
		}
		r.fakeCluster.setOption("m", "down-after-milliseconds", "5000")
		synctest.Wait()
		if r.observe(master).Down || len(r.fakeCluster.votes(master)) != 0 {
			t.Error("still SDOWN after down-after was raised")
		}
		time.Sleep(5 * time.Second)
		if !r.observe(master).Down || len(r.fakeCluster.votes(master)) != 1 {
			t.Error("not SDOWN after the new down-after")
		}
	})
}

func TestBusyRepliesCauseSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(replica).SetBusy(true)
		took := r.downAfter(replica, 3*time.Second)
		if took < time.Second || took > 1100*time.Millisecond {
			t.Errorf("SDOWN came after %v; want at least %v and at most %v", took, time.Second, 1100*time.Millisecond)
		}
		if o := r.observe(replica); o.Cause != raftfsm.CauseError || time.Since(o.DownSince) != time.Second {
			t.Errorf("got %+v; want cause %v, down for 1s", o, raftfsm.CauseError)
		}
		r.at(replica).SetBusy(false)
		time.Sleep(100 * time.Millisecond)
		if r.observe(replica).Down {
			t.Error("still down")
		}
	})
}

// RoleSince is when the role was first reported, however often it is repeated.
func TestRoleSinceChangesOnlyWithTheRole(t *testing.T) {
	withGroup(t, func(r *harness) {
		began := r.observe(master).RoleSince
		time.Sleep(time.Minute)
		if o := r.observe(master); !o.RoleSince.Equal(began) || began.IsZero() || !o.InfoAt.After(began) {
			t.Errorf("since %v, before %v, INFO at %v; want the same moment as before, and a later INFO", o.RoleSince,
				began, o.InfoAt)
		}
		r.at(master).Replicate(addrOf(replica))
		r.fleet.Refresh(addrOf(master))
		time.Sleep(time.Second)
		if o := r.observe(master); o.Info.Role != raftfsm.RoleReplica || time.Since(o.RoleSince) > time.Second {
			t.Errorf("role %v since %v; want role %v for at most %v", o.Info.Role, time.Since(o.RoleSince),
				raftfsm.RoleReplica, time.Second)
		}
	})
}

func TestLastMasterInfoIsKeptUntilARestart(t *testing.T) {
	withGroup(t, func(r *harness) {
		was := r.observe(master).Info
		r.at(master).Replicate(addrOf(replica))
		time.Sleep(time.Minute)
		o := r.observe(master)
		if got := o.LastMasterInfo; o.Info.Role != raftfsm.RoleReplica || got == nil ||
			got.Role != raftfsm.RoleMaster || got.ReplID != was.ReplID {
			t.Errorf("role %v, last reading as a master %+v; want a replica that was the master of %s", o.Info.Role,
				got, was.ReplID)
		}
		r.at(master).Crash()
		r.at(master).Restart(false)
		r.at(master).Replicate(addrOf(replica))
		time.Sleep(time.Minute)
		if got := r.observe(master).LastMasterInfo; got != nil {
			t.Errorf("after a restart as a replica, got %+v; want nil", got)
		}
	})
}

func TestLoadingLongerThanTheRebootLimitCausesSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.setOption("m", "master-reboot-down-after-period", "3000")
		time.Sleep(time.Second)
		r.at(master).Restart(false)
		r.at(master).SetLoading(true)
		took := r.downAfter(master, 10*time.Second)
		if took != 3*time.Second {
			t.Errorf("SDOWN came after %v; want %v", took, 3*time.Second)
		}
		if o := r.observe(master); o.Cause != raftfsm.CauseReboot {
			t.Errorf("cause %v; want %v", o.Cause, raftfsm.CauseReboot)
		}
		r.at(master).SetLoading(false)
		time.Sleep(200 * time.Millisecond)
		if r.observe(master).Down {
			t.Error("still down")
		}
	})
}
