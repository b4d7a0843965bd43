package raftfsm_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// level3 is a log at feature level 3, with a master and two replicas.
func groupOfThree(t testing.TB, kv ...string) *log { return groupOfThreeAt(t, raftfsm.Level, kv...) }

func groupOfThreeAt(t testing.TB, level uint32, kv ...string) *log {
	l := newLogAt(t, level)
	l.ok(monitor("m", 1, kv...))
	l.ok(l.facts("m", 2, 3))
	return l
}

func TestMaintenanceClearsVotesAndBlocksPromotion(t *testing.T) {
	l := groupOfThree(t)
	l.ok(l.down("a", "m", 2, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 2, raftfsm.CauseAuth))
	c := maintain(2, "new memory")
	c.Header = &raftlogv1.Header{Level: 3, Proposer: "a", ProposedAtMs: 77, Actor: "ada"}
	c.GetMaintain().UntilMs = 500
	since := l.index
	l.ok(c)
	if got, want := l.kinds(since), []string{
		raftfsm.EventSDownEnd, raftfsm.EventAuthEnd, raftfsm.EventMaintenance,
	}; !slices.Equal(got, want) {
		t.Errorf("events %v, want %v", got, want)
	}
	in := must(l.master("m").Instance(at(2)))
	if in.Maintenance == nil ||
		*in.Maintenance != (raftfsm.Pause{Actor: "ada", Reason: "new memory", SinceMs: 77, UntilMs: 500}) {
		t.Fatalf("got %+v; want a maintenance by ada for new memory, from 77 to 500", in.Maintenance)
	}
	if len(l.master("m").Votes) != 0 {
		t.Errorf("got votes %v; want none against an instance in maintenance", l.master("m").Votes)
	}
	same := maintain(2, "new memory")
	same.Header = &raftlogv1.Header{Level: 3, Proposer: "b", ProposedAtMs: 99, Actor: "ada"}
	same.GetMaintain().UntilMs = 500
	if res := l.ok(same); res.Changed {
		t.Error("repeating the command changed the state")
	}
	l.refused(raftfsm.BadCandidate, l.beginSwitchover("m", 2))
	l.refused(raftfsm.BadCandidate, maintain(1, "it is the master"))
	l.refused(raftfsm.NotFound, maintain(9, "nobody's"))
	ends := func(until int64) *raftlogv1.Command {
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_Maintain{
				Maintain: &raftlogv1.Maintain{Instance: addr(2), End: true, UntilMs: until},
			},
		}
	}
	l.refused(raftfsm.StaleRevision, ends(400))
	l.ok(ends(500))
	if l.master("m").InMaintenance(at(2)) {
		t.Error("the maintenance did not end")
	}
	if res := l.ok(ends(0)); res.Changed {
		t.Error("ending the maintenance twice changed the state")
	}
	l.ok(l.beginSwitchover("m", 2))
	l.refused(raftfsm.InProgress, maintain(2, "it is the candidate"))
}

// The decision that the group can spare an instance is valid only for the revision that the
// proposer saw.
func TestMaintenanceWithAStaleRevisionIsRefused(t *testing.T) {
	l := groupOfThree(t)
	seen := func(port int) *raftlogv1.Command {
		c := maintain(port, "new memory")
		c.GetMaintain().ExpectedRevision = l.master("m").Revision
		return c
	}
	first, second := seen(2), seen(3)
	l.ok(first)
	l.refused(raftfsm.StaleRevision, second)
	l.ok(seen(3))
}

// The cooldown uses the clocks of the proposing leaders. A leader whose clock is behind does not
// delay a failover.
func TestCooldownDelaysRepeatedAutomaticFailovers(t *testing.T) {
	var l *log
	at := func(c *raftlogv1.Command, ms int64) *raftlogv1.Command {
		c.Header = &raftlogv1.Header{Level: releasedLevelOf(c), Proposer: "a", ProposedAtMs: ms}
		return c
	}
	port := func() (from, to int) {
		from = int(l.master("m").Address.Port)
		return from, from%3 + 1
	}
	due := func() {
		from, _ := port()
		l.ok(l.down("a", "m", from, raftfsm.CauseReset))
		l.ok(l.down("b", "m", from, raftfsm.CauseReset))
	}
	fail := func(ms int64) {
		due()
		from, to := port()
		e := l.ok(at(l.begin("m", to), ms)).Epoch
		l.ok(at(switchTo("m", e, from, to), ms))
		l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	}
	for _, c := range []struct {
		name   string
		option string
		before []int64
		at     int64
		want   raftfsm.Code
	}{
		{"the first", "10000", nil, 0, raftfsm.OK},
		{"the second immediately", "10000", []int64{1000}, 1001, raftfsm.OK},
		{"the third immediately", "10000", []int64{1000, 2000}, 2001, raftfsm.Cooldown},
		{"the third a little too early", "10000", []int64{1000, 2000}, 11999, raftfsm.Cooldown},
		{"the third after the cooldown", "10000", []int64{1000, 2000}, 12000, raftfsm.OK},
		{"the fourth too soon after the third", "10000", []int64{1000, 2000, 12000}, 13000, raftfsm.Cooldown},
		{"the fourth after the cooldown", "10000", []int64{1000, 2000, 12000}, 22000, raftfsm.OK},
		{"the fifth too soon after the fourth", "10000", []int64{1000, 2000, 12000, 22000}, 31999, raftfsm.Cooldown},
		{"the fifth after the cooldown", "10000", []int64{1000, 2000, 12000, 22000}, 32000, raftfsm.OK},
		{"not quiet for long enough", "10000", []int64{1000, 20999}, 21000, raftfsm.Cooldown},
		{"quiet for twice the cooldown", "10000", []int64{1000, 21000}, 21001, raftfsm.OK},
		{"a second burst is limited too", "10000", []int64{1000, 2000, 22000, 23000}, 23001, raftfsm.Cooldown},
		{"the leader's clock is behind", "10000", []int64{1000, 2000}, 1500, raftfsm.OK},
		{"off", "0", []int64{1000, 2000}, 2001, raftfsm.OK},
	} {
		t.Run(c.name, func(t *testing.T) {
			l = groupOfThree(t, "failover-cooldown", c.option)
			for _, ms := range c.before {
				fail(ms)
			}
			due()
			_, to := port()
			if got := l.apply(at(l.begin("m", to), c.at)); got.Code != c.want {
				t.Errorf("code %d (%s), want %d", got.Code, got.Detail, c.want)
			}
		})
	}
	t.Run("forced failovers and replacement candidates do not wait", func(t *testing.T) {
		l = groupOfThree(t)
		fail(1000)
		fail(2000)
		due()
		_, to := port()
		forced := l.begin("m", to, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })
		e := l.ok(at(forced, 2001)).Epoch
		l.ok(at(l.begin("m", to%3+1, func(b *raftlogv1.BeginFailover) { b.Replaces = e }), 2002))
	})
}

// The cooldown uses times that survive both the dropping of failover records and a snapshot.
func TestCooldownSurvivesDroppedHistoryAndSnapshot(t *testing.T) {
	tier.Extended(t)
	l := groupOfThree(t)
	ms := func(c *raftlogv1.Command, ms int64) *raftlogv1.Command {
		c.Header = &raftlogv1.Header{Level: releasedLevelOf(c), Proposer: "a", ProposedAtMs: ms}
		return c
	}
	due := func(port int) {
		l.ok(l.down("a", "m", port, raftfsm.CauseReset))
		l.ok(l.down("b", "m", port, raftfsm.CauseReset))
	}
	for i, at := range []int64{1000, 2000} {
		due(i + 1)
		e := l.ok(ms(l.begin("m", i+2), at)).Epoch
		l.ok(ms(switchTo("m", e, i+1, i+2), at))
		l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	}
	l.ok(monitor("other", 11))
	l.ok(l.facts("other", 12))
	long := make([]*raftlogv1.Candidate, 1000)
	for i := range long {
		long[i] = &raftlogv1.Candidate{Address: addr(12), Detail: strings.Repeat("x", 500)}
	}
	for len(l.master("m").History) > 1 {
		e := l.ok(l.begin("other", 12, func(b *raftlogv1.BeginFailover) {
			b.Kind, b.Candidates = raftfsm.KindForced, long
		})).Epoch
		l.ok(end("other", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED))
		if len(l.master("other").History) > 50 {
			t.Fatal("the number of past failovers is not limited")
		}
	}
	restored, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	for name, st := range map[string]*raftfsm.State{"live": l.state, "restored": restored} {
		m, _ := st.Master("m")
		if got := m.CooldownLeftMs(2001); got != 9999 {
			t.Errorf("%s: got %d ms of cooldown left; want 9999", name, got)
		}
	}
	due(3)
	l.refused(raftfsm.Cooldown, ms(l.begin("m", 1), 2001))
}

func TestALossIsCorrectedByTheOldMaster(t *testing.T) {
	l := groupOfThree(t)
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	e := l.ok(l.begin("m", 2)).Epoch
	l.ok(switchTo("m", e, 1, 2))
	l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	before := l.master("m").History[0]
	// A report from another instance does not change the loss.
	l.ok(l.correctLoss("m", 3, e, raftfsm.LossExact, 5))
	if l.master("m").History[0].Loss != before.Loss {
		t.Error("a replica's report changed the loss")
	}
	l.ok(l.correctLoss("m", 1, e, raftfsm.LossExact, 16500))
	if got := l.master("m").History[0].Loss; got != (raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: 16500}) {
		t.Errorf("got %+v; want an exact loss of 16500 bytes", got)
	}
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(1)}}})
	l.refused(raftfsm.NotFound, l.correct("m", 1, raftfsm.CorrectionDemoted))
	// The old master has another address by now.
	l.ok(l.correctLoss("m", 1, e, raftfsm.LossExact, 16400))
	if got := l.master("m").History[0].Loss.Bytes; got != 16400 {
		t.Errorf("got %d bytes after it was forgotten; want 16400", got)
	}
	if before.Loss.Bytes != 0 {
		t.Error("the correction modified a published state")
	}
}

// Below feature level 7, a correction that changes nothing keeps the revision, as it does in v0.7
// and earlier. During a rolling upgrade, a Set with an expected revision must succeed on all nodes
// or on none.
func TestNoOpCorrectionKeepsTheRevisionBelowLevel7(t *testing.T) {
	l := groupOfThreeAt(t, 6)
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	e := l.ok(l.begin("m", 2)).Epoch
	l.ok(switchTo("m", e, 1, 2))
	l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	l.ok(l.correctLoss("m", 1, e, raftfsm.LossExact, 16500))
	before := l.master("m").Revision
	l.ok(l.correctLoss("m", 1, e, raftfsm.LossUnknown, 0))
	if got := l.master("m").Revision; got != before {
		t.Errorf("the revision went from %d to %d", before, got)
	}
}

// The location of saved lost writes is stored in their failover's record, whether or not it has
// ended. For an open failover, a step has already reported the demotion.
func TestSavedLostWritesAreRecordedWithTheirFailover(t *testing.T) {
	l := groupOfThree(t)
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	e := l.ok(l.begin("m", 2)).Epoch
	l.ok(switchTo("m", e, 1, 2))
	kept := func(text string) *raftlogv1.Command {
		c := l.correctLoss("m", 1, e, raftfsm.LossExact, 5)
		c.GetCorrect().Kept = text
		return c
	}
	since := l.index
	l.ok(kept("2 commands in a file"))
	l.expect(since)
	l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	if got := l.master("m").History[0].Kept; got != "2 commands in a file" {
		t.Errorf("got %q; want the location that was recorded during the failover", got)
	}
	since = l.index
	l.ok(kept("3 commands in a file"))
	l.expect(since, "+convert-to-slave 10.0.0.1:1")
	l.ok(kept(""))
	if got := l.master("m").History[0]; got.Kept != "3 commands in a file" || got.Loss.Bytes != 5 {
		t.Errorf("got %q and %+v; want the last recorded location, and a loss of 5 bytes", got.Kept, got.Loss)
	}
}

func TestSwitchoverIsRefusedWhileTheMasterIsDown(t *testing.T) {
	l := groupOfThree(t)
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	l.refused(raftfsm.MasterDown, l.beginSwitchover("m", 2))
}

// An instance in maintenance may be promoted from outside the cluster. It is then monitored like
// any master.
func TestAdoptionEndsTheNewMastersMaintenance(t *testing.T) {
	l := groupOfThree(t)
	l.ok(maintain(2, "new memory"))
	m := l.master("m")
	since := l.index
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
		Master: "m", Generation: m.Generation, Address: addr(2), Reason: "it was promoted from this group",
	}}})
	if l.master("m").Address != at(2) || l.master("m").InMaintenance(at(2)) {
		t.Errorf("got %+v; want the master %s, not in maintenance", l.master("m"), at(2))
	}
	if !slices.Contains(l.kinds(since), raftfsm.EventMaintenanceEnd) {
		t.Errorf("events %v; want them to include %v", l.kinds(since), raftfsm.EventMaintenanceEnd)
	}
}
