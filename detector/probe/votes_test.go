package probe

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestEveryDownInstanceIsReportedExactlyOnce(t *testing.T) {
	withGroup(t, func(r *harness) {
		for _, a := range []string{master, replica, third} {
			r.at(a).Crash()
		}
		r.downAfter(third, 3*time.Second)
		time.Sleep(time.Second)
		down := 0
		for _, e := range r.fakeCluster.reports() {
			down += len(e.c.GetReport().GetDown())
			if e.res.Code != raftfsm.OK {
				t.Errorf("refused: %v; want %v", e.res, raftfsm.OK)
			}
		}
		if down != 3 {
			t.Errorf("%d down votes reported, want 3", down)
		}
	})
}

func TestReportIsRetriedUntilItIsCommitted(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.set(true, errNoLeader)
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		time.Sleep(10 * time.Second)
		if len(r.fakeCluster.votes(master)) != 0 {
			t.Fatal("a vote without a leader")
		}
		r.fakeCluster.mu.Lock()
		calls := r.fakeCluster.calls
		r.fakeCluster.mu.Unlock()
		if calls < 20 || calls > 60 {
			t.Errorf("got %d attempts in 10 s; want at least 20 and at most 60", calls)
		}
		r.fakeCluster.set(true, nil)
		// A new leader's first entry triggers the retry.
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{Node: "b", Term: 2}}})
		synctest.Wait()
		if v := r.fakeCluster.votes(master); len(v) != 1 {
			t.Errorf("votes %v; want 1", v)
		}
	})
}

func TestExpiredVoteIsReportedAgain(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		for range 2 {
			node, _ := r.fakeCluster.State().Node("a")
			r.fakeCluster.apply(
				&raftlogv1.Command{Op: &raftlogv1.Command_ExpireReports{ExpireReports: &raftlogv1.ExpireReports{
					Node: "a", Base: node.ReportBase,
				}}},
			)
			synctest.Wait()
			if len(r.fakeCluster.votes(master)) != 1 {
				t.Error("an expired vote that still applies was not reported again")
			}
		}
	})
}

func TestVoteIsReportedAgainForTheNextGeneration(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		before := r.fakeCluster.State().Index()
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}})
		synctest.Wait()
		m, _ := r.fakeCluster.State().Master("m")
		if m.Generation <= before || len(r.fakeCluster.votes(master)) != 1 {
			t.Errorf("generation %d, votes %v; want generation more than %v and one vote", m.Generation,
				m.Votes, before)
		}
		for _, e := range r.fakeCluster.reports() {
			if e.res.Code != raftfsm.OK {
				t.Errorf("refused: %v; want %v", e.res, raftfsm.OK)
			}
		}
	})
}

// The reporter may see a state before the probers have their plans for it.
func TestVoteOfAnotherGenerationIsNotReported(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		synctest.Wait()
		s := r.fakeCluster.State()
		next, res := raftfsm.Apply(s, s.Index()+1, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
			Name: "m", Options: options("down-after-milliseconds", "60000"),
		}}})
		if res.Code != raftfsm.OK {
			t.Fatalf("got %v; want it accepted", res.Detail)
		}
		r.fleet.voteReporter.mark("m")
		if d, _ := r.fleet.voteReporter.pendingReport(next); d != nil {
			t.Errorf("reported: %v; want nothing", d)
		}
	})
}

func TestRestartedNodeWithdrawsNoVoteWithoutEvidence(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master).Hang()
		r.fakeCluster.monitor("m", master)
		m, _ := r.fakeCluster.State().Master("m")
		r.fakeCluster.apply(
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Report{Report: &raftlogv1.Report{Node: "a", Down: []*raftlogv1.Verdict{{
					Master: "m", Instance: m.Address.Proto(), Generation: m.Generation, Cause: raftfsm.CauseTimeout,
				}}}},
			},
		)
		r.start()
		time.Sleep(10 * time.Second)
		if n := len(r.fakeCluster.reports()); n != 1 || len(r.fakeCluster.votes(master)) != 1 {
			t.Fatalf("got %d reports and the votes %v; want only the report from before the restart",
				n, r.fakeCluster.votes(master))
		}
		r.at(master).Resume()
		time.Sleep(200 * time.Millisecond)
		if len(r.fakeCluster.votes(master)) != 0 {
			t.Error("the master responds, but the vote from before the restart remains")
		}
	})
}

func TestSwitchKeepsProbeConnectionsAndDownVotes(t *testing.T) {
	withGroup(t, func(r *harness) {
		clients := func() []string { return slices.Concat(r.at(replica).Clients(), r.at(third).Clients()) }
		before := clients()
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		m, _ := r.fakeCluster.State().Master("m")
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
			Master: "m", Generation: m.Generation, Address: addrOf(replica).Proto(), Reason: "test",
		}}})
		synctest.Wait()
		if m, _ := r.fakeCluster.State().Master("m"); m.Address != addrOf(replica) ||
			len(r.fakeCluster.votes(master)) != 1 {
			t.Errorf(
				"got master %v, votes %v; want master %v and one vote against the old master in the new generation",
				m.Address,
				m.Votes,
				addrOf(replica),
			)
		}
		if !slices.Equal(before, clients()) {
			t.Errorf("clients %v, were %v", clients(), before)
		}
	})
}

func TestRemovedMasterIsNoLongerProbed(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		synctest.Wait()
		if _, ok := r.fleet.Observe(addrOf(master)); ok || slices.Contains(r.at(master).Clients(), clientName) {
			t.Errorf("still probed: %v; want no connection of %s", r.at(master).Clients(), clientName)
		}
		r.fakeCluster.monitor("n", replica)
		time.Sleep(time.Second)
		if o := r.observe(replica); o.LastReply.IsZero() {
			t.Errorf("got %+v; want a reply", o)
		}
	})
}

// A node that was removed from its cluster stops probing and reporting.
func TestRemovedNodeProbesNothing(t *testing.T) {
	withGroup(t, func(r *harness) {
		close(r.fakeCluster.removed)
		synctest.Wait()
		if n := r.fleet.Probed(); n != 0 || slices.Contains(r.at(master).Clients(), clientName) {
			t.Errorf("%d are still probed: %v", n, r.at(master).Clients())
		}
		r.fakeCluster.monitor("n", "10.9.9.9:6379")
		time.Sleep(time.Minute)
		if n := r.fleet.Probed(); n != 0 {
			t.Errorf("%d instances are probed again; want 0", n)
		}
		if d := r.fleet.Stuck(); d != 0 {
			t.Errorf("stuck for %v; want 0", d)
		}
	})
}

// A snapshot from the leader does not list what was removed before it was taken.
func TestProbesFollowAStateRestoredFromASnapshot(t *testing.T) {
	withGroup(t, func(r *harness) {
		other := newFakeCluster(t)
		other.Publish(r.fakeCluster.State())
		other.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		other.monitor("n", "10.0.0.9:6379")
		var image bytes.Buffer
		if err := raftfsm.WriteSnapshot(&image, other.State()); err != nil {
			t.Fatal(err)
		}
		restored, err := raftfsm.ReadSnapshot(&image)
		if err != nil {
			t.Fatal(err)
		}
		r.fakeCluster.Publish(restored)
		synctest.Wait()
		for a, want := range map[string]bool{master: false, replica: false, "10.0.0.9:6379": true} {
			if _, ok := r.fleet.Observe(addrOf(a)); ok != want {
				t.Errorf("%s: probed %v, want %v", a, ok, want)
			}
		}
	})
}

func TestObserverProbesNothing(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master)
		r.fleet.opts.Observer = true
		r.start()
		time.Sleep(time.Minute)
		if _, ok := r.fleet.Observe(addrOf(master)); ok || len(r.net.Log()) != 0 {
			t.Error("an observer probed")
		}
	})
}

// An instance in maintenance is probed but gets no votes. A vote that was in flight is withdrawn
// once.
func TestInstanceInMaintenanceGetsNoDownVotes(t *testing.T) {
	withGroup(t, func(r *harness) {
		at, err := raftfsm.ParseAddr(replica)
		if err != nil {
			t.Fatal(err)
		}
		maintain := func(end bool) {
			res := r.fakeCluster.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{Instance: at.Proto(), End: end}},
			})
			if res.Code != raftfsm.OK {
				t.Fatalf("got %v; want it accepted", res.Detail)
			}
			synctest.Wait()
		}
		for _, v := range r.fakeCluster.State().Servers() {
			r.fakeCluster.apply(
				&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
					RaftId: v.ID, NodeId: v.ID, MaxLevel: raftfsm.Level,
				}}},
			)
		}
		r.fakeCluster.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}},
		})
		r.at(replica).Crash()
		r.downAfter(replica, 2*time.Second)
		if len(r.fakeCluster.votes(replica)) != 1 {
			t.Fatal("not reported")
		}
		maintain(false)
		before := len(r.fakeCluster.reports())
		m, _ := r.fakeCluster.State().Master("m")
		node, _ := r.fakeCluster.State().Node("a")
		// As if it had been proposed before the maintenance and committed after it.
		r.fakeCluster.apply(
			&raftlogv1.Command{
				Op: &raftlogv1.Command_Report{
					Report: &raftlogv1.Report{Node: "a", Base: node.ReportBase, Down: []*raftlogv1.Verdict{{
						Master: "m", Instance: at.Proto(), Generation: m.Generation, Cause: raftfsm.CauseRefused,
					}}},
				},
			},
		)
		time.Sleep(time.Minute)
		if n := len(r.fakeCluster.reports()) - before; len(r.fakeCluster.votes(replica)) != 0 || n != 2 {
			t.Errorf("votes %v after %d reports, want none after the late vote and its withdrawal",
				r.fakeCluster.votes(replica), n)
		}
		if o, ok := r.fleet.Observe(at); !ok || !o.Down {
			t.Errorf("it is not probed: %+v", o)
		}
		maintain(true)
		if len(r.fakeCluster.votes(replica)) != 1 {
			t.Error("not reported when the maintenance was over")
		}
	})
}

// A restarted master stops waiting for a member once the votes show that it has exited. The votes against
// other instances keep their first cause, which saves log entries.
func TestVoteShowsThatAHungMemberHasExited(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.setOption("m", "sync-replication", "on")
		for _, joining := range []bool{true, false} {
			m, _ := r.fakeCluster.State().Master("m")
			member := raftfsm.SyncReplica{Addr: addrOf(replica), Listed: addrOf(replica), Joining: joining}
			r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_SyncSet{SyncSet: &raftlogv1.SyncSet{
				Master: "m", Generation: m.Generation, Version: m.Sync.Version,
				Replicas: []*raftlogv1.SyncReplica{member.Proto()},
			}}})
		}
		for a, want := range map[string]raftfsm.Cause{replica: raftfsm.CauseRefused, third: raftfsm.CauseTimeout} {
			r.at(a).Hang()
			r.downAfter(a, 2*time.Second)
			r.at(a).Crash()
			time.Sleep(3 * time.Second)
			if votes := r.fakeCluster.votes(a); len(votes) != 1 || votes[0].Cause != want {
				t.Errorf("%s: got the votes %v; want one with the cause %v", a, votes, want)
			}
		}
	})
}
