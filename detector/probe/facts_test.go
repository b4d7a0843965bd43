package probe

import (
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

func TestFactsAreProposedOnlyWhenTheyChange(t *testing.T) {
	withGroup(t, func(r *harness) {
		m, _ := r.fakeCluster.State().Master("m")
		if len(m.Instances) != 3 {
			t.Fatalf("instances %v; want 3", m.Instances)
		}
		truth := r.at(master).State()
		for _, in := range m.Instances {
			role := raftfsm.RoleReplica
			if in.Addr == m.Address {
				role = raftfsm.RoleMaster
			}
			if in.Role != role || in.RunID != r.at(in.Addr.String()).State().RunID || in.ReplID != truth.ReplID {
				t.Errorf("got %+v; want role %v and history %s, and the run id of the process", in, role, truth.ReplID)
			}
			if in.Addr != m.Address && in.SyncedReplID != truth.ReplID {
				t.Errorf("the replica is in sync, but that is not recorded: %+v", in)
			}
		}
		before := len(r.fakeCluster.facts())
		if before > 5 {
			t.Errorf("got %d entries to learn a group of three; want at most 5", before)
		}
		r.at(master).SetWriteRate(100000)
		time.Sleep(5 * time.Minute)
		if n := len(r.fakeCluster.facts()); n != before {
			t.Errorf("got %d entries although only offsets changed; want none", n-before)
		}
		r.at(replica).Restart(false)
		time.Sleep(2 * time.Second)
		in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(replica))
		if in.RunID != r.at(replica).State().RunID {
			t.Error("the new run ID was not recorded")
		}
	})
}

func TestSafeStartIsRecordedOnlyForAStartAtTheUnusedAddress(t *testing.T) {
	withGroup(t, func(r *harness) {
		in := r.at(replica)
		r.net.Add(raftfsm.QuarantineAddr.String()).Crash()
		check := func(after, want string) {
			r.t.Helper()
			time.Sleep(2 * InfoEvery)
			m := must(r.fakeCluster.State().Master("m"))
			if got := m.InstanceRef(in.Addr()).SafeStartRunID; got != want {
				r.t.Errorf("after %s: got run ID %q, want %q", after, got, want)
			}
		}
		in.Restart(false)
		check("a restart as a replica of the master", "")
		in.Replicate(raftfsm.QuarantineAddr)
		check("a REPLICAOF command", "")
		in.Restart(false)
		check("a restart as a replica of the unused address", in.State().RunID)
	})
}

func TestSafeStartIsDetectedOnlyForNewOrRestartedInstances(t *testing.T) {
	i := &detector.Info{RunID: "new", Role: raftfsm.RoleReplica, MasterHost: "127.0.0.1", MasterPort: 1}
	for _, c := range []struct {
		what   string
		record raftfsm.Instance
		want   bool
	}{
		{"a new instance", raftfsm.Instance{}, true},
		{"a restarted instance", raftfsm.Instance{RunID: "old"}, true},
		{"a process that is older than this node", raftfsm.Instance{RunID: "new"}, false},
		{"a quarantined instance", raftfsm.Instance{RunID: "old", Quarantine: &raftfsm.Quarantine{}}, false},
		{"a detached replica", raftfsm.Instance{RunID: "old", Detached: true}, false},
	} {
		if got := showsSafeStart(i, &c.record); got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
	}
}

func TestReplicasAreDiscoveredOnlyFromTheMaster(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.net.Add("10.0.0.4:6379").Replicate(addrOf(replica)) // a replica's replica
		r.net.Add("10.0.0.5:6379").Replicate(addrOf(master))
		time.Sleep(11 * time.Second)
		m := must(r.fakeCluster.State().Master("m"))
		if _, ok := m.Instance(addrOf("10.0.0.4:6379")); ok {
			t.Error("a replica of a replica joined the group")
		}
		if _, ok := m.Instance(addrOf("10.0.0.5:6379")); !ok {
			t.Error("a new replica was not found within 11 s")
		}
	})
}

func TestDualChannelReplicaIsDiscoveredByItsAnnouncedAddress(t *testing.T) {
	withGroup(t, func(r *harness) {
		const source, announced = "10.0.0.5:6379", "192.0.2.5:6379"
		in := r.net.Add(source)
		in.Announce(addrOf(announced))
		in.UseDualChannel()
		in.SetLinkDelay(0, 3*InfoEvery)
		in.Replicate(addrOf(master))
		in.Restart(true) // forces a full resync
		time.Sleep(2 * InfoEvery)
		if _, ok := must(r.fakeCluster.State().Master("m")).Instance(addrOf(source)); ok {
			t.Error("the source address of the RDB channel was added as a replica")
		}
		time.Sleep(3 * InfoEvery)
		if _, ok := must(r.fakeCluster.State().Master("m")).Instance(addrOf(announced)); !ok {
			t.Error("the announced address was not added as a replica")
		}
	})
}

func TestReplicaListOfADemotedMasterIsIgnored(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Replicate(addrOf(third))
		r.net.Add("10.0.0.4:6379").Replicate(addrOf(master))
		time.Sleep(30 * time.Second)
		m := must(r.fakeCluster.State().Master("m"))
		if _, ok := m.Instance(addrOf("10.0.0.4:6379")); ok {
			t.Error("a replica of a replica joined the group")
		}
		if in, _ := m.Instance(m.Address); in.Role != raftfsm.RoleReplica {
			t.Errorf("got %+v; want role %v", in, raftfsm.RoleReplica)
		}
	})
}

// An instance of another group is in conflict only while the master lists it. No reset is needed.
func TestConflictEndsWhenTheMasterStopsListingTheInstance(t *testing.T) {
	withGroup(t, func(r *harness) {
		const other = "10.0.0.4:6379"
		r.fakeCluster.monitor("other", other)
		r.net.Add(other).Replicate(addrOf(master))
		time.Sleep(30 * time.Second)
		if got := must(r.fakeCluster.State().Master("m")).Disputed(); len(got) != 1 {
			t.Fatalf("got %v; want a conflict about %s", got, other)
		}
		r.at(other).Crash()
		time.Sleep(30 * time.Second)
		if got := must(r.fakeCluster.State().Master("m")).Disputed(); len(got) != 0 {
			t.Errorf("got %v; want no conflict", got)
		}
	})
}

func TestResetKeepsListedReplicasAndDropsOthers(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.net.Instance(addrOf(third)).Crash()
		time.Sleep(30 * time.Second) // the master has dropped its link
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		time.Sleep(time.Second)
		m := must(r.fakeCluster.State().Master("m"))
		if _, ok := m.Instance(addrOf(third)); ok {
			t.Error("a replica that the master no longer lists is still in the group")
		}
		if in, ok := m.Instance(addrOf(replica)); !ok || in.Unconfirmed {
			t.Errorf("got %+v %v; want a confirmed member", in, ok)
		}
	})
}

// A replica that hangs while the others are repointed is repointed later, even after a reset.
func TestResetKeepsAReplicaThatIsNotRepointedYet(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(third).Crash()
		r.at(master).Crash()
		r.at(replica).Promote()
		r.fakeCluster.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addrOf(replica).Proto()}},
		})
		time.Sleep(time.Second)
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		time.Sleep(2 * time.Minute)
		if _, ok := must(r.fakeCluster.State().Master("m")).Instance(addrOf(third)); !ok {
			t.Error("the replica was forgotten, so it would never be repointed to the new master")
		}
		time.Sleep(2 * time.Minute)
		if m := must(r.fakeCluster.State().Master("m")); len(m.Instances) != 1 {
			t.Errorf("got %v; want the instances dropped that were down for failover-timeout", m.Instances)
		}
	})
}

func TestResetDropsNothingWithoutTheMaster(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.at(third).Crash()
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		time.Sleep(time.Minute)
		m := must(r.fakeCluster.State().Master("m"))
		for _, a := range []string{replica, third} {
			if in, ok := m.Instance(addrOf(a)); !ok || !in.Unconfirmed {
				t.Errorf("%s: got %+v %v; want a member that is not confirmed", a, in, ok)
			}
		}
	})
}

// The recorded master is confirmed by its own INFO, even if it was unconfirmed when it became the
// master.
func TestAdoptedMasterIsConfirmedByItsOwnInfo(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		r.fakeCluster.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addrOf(replica).Proto()}},
		})
		time.Sleep(30 * time.Second)
		m := must(r.fakeCluster.State().Master("m"))
		if in, _ := m.Instance(m.Address); m.Address != addrOf(replica) || in.Unconfirmed {
			t.Errorf("got %+v; want %s to be the confirmed master", in, addrOf(replica))
		}
	})
}

// A manual role change during a failover may demote the new master. That must be noticed quickly.
func TestNewMasterIsReadEverySecond(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(replica).Promote()
		r.fakeCluster.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addrOf(replica).Proto()}},
		})
		for range 5 {
			time.Sleep(5 * time.Second)
			r.at(replica).Replicate(addrOf(third))
			time.Sleep(1500 * time.Millisecond)
			if o, _ := r.fleet.Observe(addrOf(replica)); o.Info.Role != raftfsm.RoleReplica {
				t.Errorf("%s after the master was demoted, its last INFO is %s old", 1500*time.Millisecond,
					time.Since(o.InfoAt))
			}
			r.at(replica).Promote()
		}
	})
}

func TestForgottenReplicaComesBackOnlyIfListed(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(third).Crash()
		time.Sleep(time.Second)
		r.fakeCluster.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addrOf(third).Proto()}},
		})
		time.Sleep(time.Minute)
		if _, ok := must(r.fakeCluster.State().Master("m")).Instance(addrOf(third)); ok {
			t.Error("an outdated replica list brought the forgotten replica back")
		}
	})
}

// The reporter may see a state before the probers get their new plans. Their replica list still
// predates the change.
func TestOutdatedReplicaListIsNotComparedWithANewerState(t *testing.T) {
	withGroup(t, func(r *harness) {
		now := r.fakeCluster.State()
		forget := &raftlogv1.Command{
			Header: newHeader(r.fakeCluster),
			Op:     &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addrOf(third).Proto()}},
		}
		next, res := raftfsm.Apply(now, now.Index()+1, forget)
		if _, still := must(next.Master("m")).Instance(addrOf(third)); res.Code != raftfsm.OK || still {
			t.Fatalf("got %v, %v; want it accepted, and %s no member any more", res.Code, res.Detail, third)
		}
		if d := r.fleet.factReporter.changedFacts(next, "m"); d != nil {
			t.Errorf("an outdated list brings the replica back: %v; want nothing", d)
		}
	})
}

// A group that is marked during a comparison is compared again.
func TestGroupMarkedDuringAComparisonIsComparedAgain(t *testing.T) {
	withGroup(t, func(r *harness) {
		factReporter := newFactReporter(r.fleet)
		factReporter.mark("m")
		factReporter.take()
		factReporter.mark("m")
		factReporter.trackDifference("m", nil, time.Now())
		if names := factReporter.take(); len(names) != 1 {
			t.Errorf("to be compared: %v; want 1", names)
		}
		factReporter.trackDifference("m", &raftlogv1.StateFacts{}, time.Now())
		if names := factReporter.take(); len(names) != 1 {
			t.Errorf("a remaining difference is not compared again: %v; want 1", names)
		}
		factReporter.trackDifference("m", nil, time.Now())
		if names := factReporter.take(); len(names) != 0 {
			t.Errorf("without a mark or a difference: %v; want none", names)
		}
	})
}

func TestFollowerProposesFactsOnlyAfterADelay(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.set(false, nil)
		before := len(r.fakeCluster.facts())
		r.at(replica).Restart(false)
		r.fleet.Refresh(addrOf(replica))
		time.Sleep(followerDelay - 100*time.Millisecond)
		if len(r.fakeCluster.facts()) != before {
			t.Error("a follower did not wait for the leader")
		}
		time.Sleep(500 * time.Millisecond)
		if len(r.fakeCluster.facts()) == before {
			t.Error("the follower did not propose a change that only it sees")
		}
		// An older local reading does not undo another node's newer facts.
		in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(third))
		in.RunID = "newer"
		m := must(r.fakeCluster.State().Master("m"))
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
			Master: "m", Generation: m.Generation, Instances: []*raftlogv1.InstanceFacts{factsProto(in)},
		}}})
		r.at(third).Hang()
		time.Sleep(5 * time.Second)
		if in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(third)); in.RunID != "newer" {
			t.Error("an older INFO undid another node's newer facts")
		}
	})
}

// A follower backs off only if it repeats itself. A failover may depend on a new fact that only followers see.
func TestFollowerReportsEveryRestartAfterTheSameDelay(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.set(false, nil)
		for restart := range 6 {
			r.at(replica).Restart(false)
			r.fleet.Refresh(addrOf(replica))
			time.Sleep(2 * followerDelay)
			in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(replica))
			if in.RunID != r.at(replica).State().RunID {
				t.Fatalf("restart %d is not recorded after %v", restart+1, 2*followerDelay)
			}
		}
	})
}

// Two nodes may reach different processes at one address. The follower yields and backs off.
func TestNodesThatDisagreeAboutAnAddressDoNotFloodTheLog(t *testing.T) {
	tier.Extended(t)
	withGroup(t, func(r *harness) {
		r.fakeCluster.set(false, nil)
		before := len(r.fakeCluster.facts())
		for range 20 * 60 {
			m := must(r.fakeCluster.State().Master("m"))
			in, _ := m.Instance(addrOf(third))
			if in.RunID != "theirs" {
				in.RunID = "theirs"
				r.fakeCluster.apply(
					&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
						Master: "m", Generation: m.Generation, Instances: []*raftlogv1.InstanceFacts{factsProto(in)},
					}}},
				)
			}
			time.Sleep(time.Second)
		}
		if n := len(r.fakeCluster.facts()) - before; n < 2 || n > 24 {
			t.Errorf("got %d entries in 20 minutes; want at least 2 and at most 24", n)
		}
	})
}

func TestNoFactsAreProposedBeforeAFailoverSwitches(t *testing.T) {
	withGroup(t, func(r *harness) {
		res := r.begin("m")
		before := len(r.fakeCluster.facts())
		r.at(third).Restart(false)
		time.Sleep(2 * time.Second)
		if len(r.fakeCluster.facts()) != before {
			t.Error("facts were proposed before the switch")
		}
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
			Master: "m", Epoch: res.Epoch, Outcome: raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED,
		}}})
		time.Sleep(200 * time.Millisecond)
		if len(r.fakeCluster.facts()) == before {
			t.Error("a change during the failover was never proposed")
		}
	})
}

// While the master has a down vote, every instance of the group is read immediately and with every
// probe.
func TestGroupWithADownVoteIsReadAtEveryProbe(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(37 * time.Millisecond)
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		fallen := time.Now()
		synctest.Wait()
		for range 10 {
			for _, a := range []string{replica, third} {
				if o := r.observe(a); time.Since(o.InfoAt) > 100*time.Millisecond || o.InfoAt.Before(fallen) {
					t.Fatalf("%s: INFO is %v old %v after the SDOWN", a, time.Since(o.InfoAt), time.Since(fallen))
				}
			}
			time.Sleep(77 * time.Millisecond)
		}
	})
}

// After half of down-after, the replicas are read before any vote, so the failover need not wait
// for them.
func TestReplicasAreReadBeforeTheMasterIsSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(37 * time.Millisecond)
		r.at(master).Crash()
		crashed := time.Now()
		time.Sleep(400 * time.Millisecond)
		if o := r.observe(replica); time.Since(o.InfoAt) < 400*time.Millisecond {
			t.Errorf("a brief outage of the master triggered an INFO of the replica %v ago; want at least %v",
				time.Since(o.InfoAt), 400*time.Millisecond)
		}
		for time.Since(crashed) < 990*time.Millisecond {
			time.Sleep(10 * time.Millisecond)
			if o := r.observe(replica); time.Since(crashed) > 750*time.Millisecond &&
				time.Since(o.InfoAt) > 110*time.Millisecond {
				t.Fatalf("%v after the crash the INFO is %v old", time.Since(crashed), time.Since(o.InfoAt))
			}
		}
		if r.observe(master).Down {
			t.Fatal("the master was SDOWN before down-after")
		}
	})
}

func TestRefreshReadsInfoImmediately(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(33 * time.Millisecond)
		now := time.Now()
		changed := r.fleet.Changed()
		r.fleet.Refresh(addrOf(replica))
		synctest.Wait()
		select {
		case <-changed:
		default:
			t.Error("Changed was not signaled")
		}
		if o := r.observe(replica); !o.InfoAt.Equal(now) {
			t.Errorf("the last INFO is from %v; want %v", o.InfoAt, now)
		}
	})
}

func must[T any](v T, ok bool) T {
	if !ok {
		panic("not there")
	}
	return v
}

// The replication ID of an AOF is recorded while the instance is in sync and the file is complete.
// It stays until a full resync starts or the AOF is disabled.
func TestAOFReplicationIDIsRecordedWhileInSync(t *testing.T) {
	synced := detector.Info{
		Role: raftfsm.RoleReplica, ReplID: "group", MasterLinkUp: true, AOF: true, AOFComplete: true,
	}
	for _, c := range []struct {
		name   string
		change func(i *detector.Info)
		want   string
	}{
		{"in sync", func(*detector.Info) {}, "group"},
		{"its first rewrite is not done", func(i *detector.Info) { i.AOFComplete = false }, ""},
		{"a full resync has begun", func(i *detector.Info) { i.MasterLinkUp, i.SyncInProgress = false, true }, ""},
		{"no such file", func(i *detector.Info) { i.AOF, i.AOFComplete = false, false }, ""},
		{"the link is down", func(i *detector.Info) { i.MasterLinkUp = false }, "before"},
		{"restarted", func(i *detector.Info) { i.MasterLinkUp, i.ReplID = false, "new" }, "before"},
		{"in sync with a foreign instance", func(i *detector.Info) { i.ReplID = "other" }, "before"},
	} {
		i := synced
		c.change(&i)
		s := &snapshot{
			plan: &plan{
				record: &raftfsm.Instance{KeptReplID: "before"}, masterRecord: &raftfsm.Instance{ReplID: "group"},
			},
		}
		if got := s.keptReplID(&i); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// A master may die just after its replicas were first seen in sync. That fact is still recorded,
// because it lets them take over.
func TestInSyncIsRecordedEvenAfterTheMasterDies(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.net.Add(replica).Replicate(addrOf(master))
		r.fakeCluster.monitor("m", master)
		r.start()
		seen := func() bool {
			pr, ok := r.fleet.probers.lookup(addrOf(replica))
			return ok && pr.published.load().obs.Info != nil && pr.published.load().obs.Info.InSync()
		}
		wait.Poller{Interval: time.Millisecond}.True(r.t, "the replica is seen in sync", seen)
		if in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(replica)); in.SyncedReplID != "" {
			t.Fatalf("the in-sync state is already recorded: %+v", in)
		}
		r.at(master).Crash()
		r.fleet.Refresh(addrOf(replica)) // Its link is down now.
		time.Sleep(5 * time.Second)
		if in, _ := must(r.fakeCluster.State().Master("m")).Instance(addrOf(replica)); in.SyncedReplID == "" ||
			in.SyncedReplID != in.ReplID {
			t.Errorf("got %+v; want it recorded as in sync with the history %s", in, in.ReplID)
		}
	})
}

// Two groups have different passwords. A replica's address moves from one group to the other, so no
// node can read which data it has.
func TestAddressThatFailsAuthMovesToTheOnlyGroupListingIt(t *testing.T) {
	const other = "10.0.1.1:6379"
	for _, c := range []struct {
		name, owner string
		given       func(r *harness)
	}{
		{"only the other master lists it", "n", func(r *harness) {
			r.at(replica).Replicate(addrOf(other))
		}},
		{"both list it", "m", func(r *harness) {
			nat := r.net.Add("10.0.1.2:6379")
			nat.Announce(addrOf(replica))
			nat.Replicate(addrOf(other))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withGroup(t, func(r *harness) {
				r.net.Add(other).SetAuth("", "n's")
				r.fakeCluster.monitor("n", other, "auth-pass", "n's")
				r.fakeCluster.setOption("m", "quorum", "1")
				c.given(r)
				r.at(replica).SetAuth("", "n's")
				r.at(replica).Restart(false)
				time.Sleep(time.Minute)
				switch owner, _ := r.fakeCluster.State().Owner(addrOf(replica)); {
				case owner.Name != c.owner:
					t.Errorf("it belongs to %s; want %s", owner.Name, c.owner)
				case c.owner == "m" && len(owner.VotesAgainst(addrOf(replica))) == 0:
					t.Error("the instance did not fail authentication, so this test proves nothing")
				}
			})
		})
	}
}
