package raftfsm_test

import (
	"fmt"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// syncSet returns the command that gives a master's in-sync set the members and the joining
// replicas at the given ports.
func (l *log) syncSet(name string, members, joining []int) *raftlogv1.Command {
	m := l.master(name)
	c := &raftlogv1.SyncSet{Master: name, Generation: m.Generation, MasterRunId: fmt.Sprint("run", m.Address.Port)}
	if m.Sync != nil {
		c.Version = m.Sync.Version
	}
	for i, port := range slices.Concat(members, joining) {
		c.Replicas = append(c.Replicas, &raftlogv1.SyncReplica{
			Address: addr(port), Listed: addr(port), RunId: fmt.Sprint("run", port), ReplId: "r1",
			Joining: i >= len(members),
		})
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_SyncSet{SyncSet: c}}
}

// synchronous returns a log with a master at port 901, whose in-sync set has the members 902 and
// 903. The replica 904 is joining, and 905 is outside the set.
func synchronous(t *testing.T, mode string) *log { return synchronousAt(t, raftfsm.Level, mode) }

func synchronousAt(t *testing.T, level uint32, mode string) *log {
	t.Helper()
	l := newLogAt(t, level)
	l.ok(monitor("m", 901, raftfsm.SyncOption, mode))
	l.ok(l.facts("m", 902, 903, 904, 905))
	l.ok(l.syncSet("m", nil, []int{902, 903, 904}))
	l.ok(l.syncSet("m", []int{902, 903}, []int{904}))
	return l
}

func (l *log) wantMembers(ports ...int) {
	l.t.Helper()
	var got []int
	for _, r := range l.master("m").Sync.Members() {
		got = append(got, int(r.Addr.Port))
	}
	if !slices.Equal(got, ports) {
		l.t.Errorf("got members %v, want %v", got, ports)
	}
}

func (l *log) voteMasterDown() {
	l.t.Helper()
	l.ok(l.down("a", "m", 901, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 901, raftfsm.CauseTimeout))
}

func inSync(b *raftlogv1.BeginFailover) { b.InSync = true }

// Proxies need the new version to learn of a replica, but may keep waiting for a removed one.
func TestOnlyGrowthChangesTheSyncVersion(t *testing.T) {
	l := synchronous(t, raftfsm.SyncOn)
	version, outdated := l.master("m").Sync.Version, l.syncSet("m", []int{902, 903, 904}, nil)
	l.ok(l.syncSet("m", []int{902}, []int{904}))
	if got := l.master("m").Sync.Version; got != version {
		t.Errorf("got version %d after a removal, want %d", got, version)
	}
	l.ok(l.syncSet("m", []int{902}, []int{903, 904}))
	if got := l.master("m").Sync.Version; got != l.index {
		t.Errorf("got version %d after an addition, want %d", got, l.index)
	}
	l.refused(raftfsm.StaleRevision, outdated)
}

// A replica that joins and leaves without becoming a member must not restart the period.
func TestTheTimeWithoutAMemberIsRecorded(t *testing.T) {
	l := synchronous(t, raftfsm.SyncOn)
	if got := l.master("m").Sync.NoMemberSinceMs; got != 0 {
		t.Errorf("got %d for a set with members, want 0", got)
	}
	l.ok(l.syncSet("m", nil, nil))
	since := l.master("m").Sync.NoMemberSinceMs
	l.ok(l.syncSet("m", nil, []int{902}))
	if got := l.master("m").Sync.NoMemberSinceMs; since == 0 || got != since {
		t.Errorf("got %d and then %d, want the time at which the last member left", since, got)
	}
}

func TestAReplicaJoinsBeforeItIsAMember(t *testing.T) {
	l := synchronous(t, raftfsm.SyncOn)
	l.refused(raftfsm.BadCandidate, l.syncSet("m", []int{902, 903, 905}, nil))
	restarted := l.syncSet("m", []int{902, 903}, nil)
	restarted.GetSyncSet().GetReplicas()[0].RunId = "another"
	l.refused(raftfsm.BadCandidate, restarted)
	l.refused(raftfsm.BadCandidate, l.syncSet("m", nil, []int{901}))
	l.refused(raftfsm.InvalidArgument, l.syncSet("m", []int{902}, []int{902}))
}

func TestOnlyAMemberIsPromotedAutomatically(t *testing.T) {
	l := synchronous(t, raftfsm.SyncOn)
	l.voteMasterDown()
	l.refused(raftfsm.MasterDown, l.syncSet("m", []int{902}, nil))
	l.refused(raftfsm.BadCandidate, l.begin("m", 904, inSync))
	l.refused(raftfsm.BadCandidate, l.begin("m", 905, func(b *raftlogv1.BeginFailover) { b.LostRunId = "new" }))
	epoch := l.ok(l.begin("m", 902, inSync)).Epoch
	l.refused(raftfsm.InProgress, l.syncSet("m", []int{902, 903, 904}, nil))
	l.ok(switchTo("m", epoch, 901, 902))

	l.wantMembers(903)
	if m := l.master("m"); m.Sync.MasterRunID != "run902" || m.Sync.Version != l.index ||
		m.Failover.Durability != raftfsm.DurabilityGuaranteed {
		t.Errorf("got %+v and %v; want a new version for run902, and a guarantee", m.Sync, m.Failover.Durability)
	}

	// The difference between the offsets includes barrier traffic.
	ended := end("m", epoch, raftfsm.OutcomeCompleted)
	ended.GetEndFailover().Loss = &raftlogv1.Loss{Kind: raftfsm.LossExact, Bytes: 74}
	l.ok(ended)
	if got := l.master("m").History[0].Loss; got.Kind != raftfsm.LossUnknown {
		t.Errorf("got loss %+v, want an unknown number of bytes", got)
	}
}

func TestDurabilityIsGuaranteedOnlyForAnInSyncMember(t *testing.T) {
	for name, c := range map[string]struct {
		to         int
		runID      string
		inSync     bool
		members    []int
		guaranteed bool
	}{
		"a member":                     {902, "run902", true, []int{903}, true},
		"a joining replica":            {904, "run904", true, nil, false},
		"a replica outside the set":    {905, "run905", false, nil, false},
		"a member that has resynced":   {902, "run902", false, []int{903}, false},
		"a member that just restarted": {902, "another", true, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := synchronous(t, raftfsm.SyncOn)
			epoch := l.ok(l.begin("m", c.to, func(b *raftlogv1.BeginFailover) {
				b.Kind, b.InSync = raftfsm.KindForced, c.inSync
			})).Epoch
			switched := switchTo("m", epoch, 901, c.to)
			switched.GetSwitchMaster().GetPromoted().RunId = c.runID
			l.ok(switched)
			want := raftfsm.DurabilityNotGuaranteed
			if c.guaranteed {
				want = raftfsm.DurabilityGuaranteed
			}
			if got := l.master("m").Failover.Durability; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			l.wantMembers(c.members...)
		})
	}
}

func TestASwitchoverToANonMemberKeepsTheMembers(t *testing.T) {
	l := synchronous(t, raftfsm.SyncStrict)
	l.ok(l.facts("m", 901))
	epoch := l.ok(l.begin("m", 905, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindPlanned })).Epoch
	switched := switchTo("m", epoch, 901, 905)
	switched.GetSwitchMaster().Steps = []*raftlogv1.Step{{Name: raftfsm.StepCheck}}
	l.ok(switched)
	l.wantMembers(902, 903)
}

func TestARestartWithoutAMemberIsRecorded(t *testing.T) {
	for _, members := range [][]int{{902}, nil} {
		l := synchronous(t, raftfsm.SyncOn)
		c := l.syncSet("m", members, nil)
		c.GetSyncSet().MasterRunId = "another"
		l.ok(c)
		if s := l.master("m").Sync; s.Version != l.index || (s.ResetAtMs != 0) != (members == nil) {
			t.Errorf("members %v: got %+v; want a new version, and a reset only without members", members, s)
		}
	}
}

func TestMaintenanceAndForgetRemoveAMember(t *testing.T) {
	l := synchronous(t, raftfsm.SyncStrict)
	l.ok(maintain(902, "work"))
	l.wantMembers(903)
	l.refused(raftfsm.BadCandidate, maintain(903, "work"))
	l.ok(set("m", raftfsm.SyncOption, raftfsm.SyncOn))
	l.wantMembers(903)
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(903)}}})
	l.wantMembers()
}

// A set from before the option was off, or from an older state, may name replicas that are missing
// acknowledged writes.
func TestAnOutdatedSyncSetIsNeverUsed(t *testing.T) {
	for name, interrupt := range map[string]func(*log){
		"off and on": func(l *log) {
			l.ok(set("m", raftfsm.SyncOption, raftfsm.SyncOff))
			l.refused(raftfsm.StaleRevision, l.syncSet("m", nil, []int{902}))
			l.ok(set("m", raftfsm.SyncOption, raftfsm.SyncOn))
		},
		"restore":  func(l *log) { l.ok(restore(l.backup(), "era-2", true)) },
		"recovery": func(l *log) { l.recover("new") },
	} {
		t.Run(name, func(t *testing.T) {
			l := synchronous(t, raftfsm.SyncOn)
			interrupt(l)
			if s := l.master("m").Sync; len(s.Replicas) > 0 || s.MasterRunID != "" || s.Version != l.state.Index() {
				t.Errorf("got %+v, want an empty set with a new version", s)
			}
		})
	}
}
