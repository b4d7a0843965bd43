package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// switchAfterHandover returns the switch of a failover whose old master stepped down first.
func switchAfterHandover(name string, epoch uint64, from, to int) *raftlogv1.Command {
	c := switchTo(name, epoch, from, to)
	c.GetSwitchMaster().Steps = []*raftlogv1.Step{{Name: raftfsm.StepCheck, Instance: addr(to), AtMs: 4}}
	return c
}

func step(name string, epoch uint64, what string, port int) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: name, Epoch: epoch, Step: &raftlogv1.Step{Name: what, Instance: addr(port), AtMs: 9},
	}}}
}

func forced(offset int64) func(*raftlogv1.BeginFailover) {
	return func(b *raftlogv1.BeginFailover) {
		b.Kind, b.OldOffset, b.OldReplId = raftfsm.KindForced, offset, "r1"
	}
}

// A failover that is overtaken after its switch keeps its loss, although no command ends it and its
// new master is a replica again by then. The promoted instance branched off the history r1 after 99
// bytes.
func TestAnOvertakenFailoverKeepsItsLoss(t *testing.T) {
	overtakes := map[string]func(l *log) *raftlogv1.Command{
		"by another failover": func(l *log) *raftlogv1.Command { return l.begin("m", 3, forced(0)) },
		"by an adoption": func(l *log) *raftlogv1.Command {
			return &raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
				Master: "m", Generation: l.master("m").Generation, Address: addr(3), Reason: "by lineage",
			}}}
		},
		"manually": func(*log) *raftlogv1.Command {
			return &raftlogv1.Command{
				Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addr(3)}},
			}
		},
		"by an end without a loss": func(l *log) *raftlogv1.Command {
			return end("m", l.master("m").Failover.Epoch, raftfsm.OutcomeTimedOut)
		},
	}
	for _, c := range []struct {
		name       string
		level      uint32
		seen       int64
		oldID      string
		handedOver bool
		steps      []string
		want       raftfsm.Loss
	}{
		{
			name: "last seen ahead of the branch point", level: 3, seen: 120,
			want: raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 21},
		},
		{name: "last seen at the branch point", level: 3, seen: 99, want: raftfsm.Loss{Kind: raftfsm.LossLowerBound}},
		{name: "last seen before the branch point", level: 3, seen: 98, want: raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{name: "never seen", level: 3, seen: -1, want: raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{name: "another history", level: 3, seen: 120, oldID: "r9", want: raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{
			name: "the new master's history", level: 3, seen: 120, oldID: "r2",
			want: raftfsm.Loss{Kind: raftfsm.LossUnknown},
		},
		{
			name: "no replication ID", level: 3, seen: 120, oldID: "0000000000000000000000000000000000000000",
			want: raftfsm.Loss{Kind: raftfsm.LossUnknown},
		},
		{
			name: "handover", level: 3, seen: 99, handedOver: true, steps: []string{raftfsm.StepRepoint},
			want: raftfsm.Loss{Kind: raftfsm.LossExact},
		},
		{
			name: "handover, then back as a master", level: 3, seen: 99, handedOver: true,
			steps: []string{raftfsm.StepDemote}, want: raftfsm.Loss{Kind: raftfsm.LossLowerBound},
		},
		{
			name: "handover, back, outdated offset", level: 3, seen: 7, handedOver: true,
			steps: []string{raftfsm.StepDemote},
			want:  raftfsm.Loss{Kind: raftfsm.LossUnknown},
		},
		{name: "level 2 is frozen", level: 2, seen: 120},
	} {
		for how, command := range overtakes {
			t.Run(c.name+", "+how, func(t *testing.T) {
				l := newLogAt(t, c.level)
				l.ok(monitor("m", 1))
				l.ok(l.facts("m", 2, 3))
				e := l.ok(l.begin("m", 2, forced(c.seen), func(b *raftlogv1.BeginFailover) {
					if c.oldID != "" {
						b.OldReplId = c.oldID
					}
				})).Epoch
				if c.handedOver {
					l.ok(switchAfterHandover("m", e, 1, 2))
				} else {
					l.ok(switchTo("m", e, 1, 2))
				}
				for _, s := range c.steps {
					l.ok(step("m", e, s, 1))
				}
				// The new master now replicates from another instance, and has forgotten the
				// history that it branched off.
				l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
					Master: "m", Generation: l.master("m").Generation,
					Instances: []*raftlogv1.InstanceFacts{
						{Address: addr(2), RunId: "run2", Role: raftfsm.RoleReplica, ReplId: "r5", SecondOffset: -1},
					},
				}}})
				l.ok(command(l))
				f := l.master("m").History[0]
				if f.Epoch != e || !f.Switched || f.Loss != c.want {
					t.Errorf("lost %+v of %+v, want %+v", f.Loss, f, c.want)
				}
			})
		}
	}
}

// A failover that switched before the cluster was at level 3 recorded no loss, so its loss is
// unknown.
func TestFailoverSwitchedBelowLevel3HasUnknownLoss(t *testing.T) {
	l := newLogAt(t, 2)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2, 3))
	e := l.ok(l.begin("m", 2, forced(120))).Epoch
	l.ok(switchTo("m", e, 1, 2))
	l.ok(raise(3))
	l.ok(l.begin("m", 3, forced(0)))
	if got := l.master("m").History[0].Loss; got != (raftfsm.Loss{Kind: raftfsm.LossUnknown}) {
		t.Errorf("lost %+v; want %v", got, raftfsm.Loss{Kind: raftfsm.LossUnknown})
	}
}

// An aborted failover switched nothing, so it reports no loss.
func TestAnAbortedFailoverReportsNoLoss(t *testing.T) {
	l := groupOfThree(t)
	e := l.ok(l.begin("m", 2, forced(120))).Epoch
	l.ok(l.begin("m", 3, forced(120), func(b *raftlogv1.BeginFailover) { b.Replaces = e }))
	if got := l.master("m").History[0].Loss; got != (raftfsm.Loss{}) {
		t.Errorf("lost %+v; want %v", got, raftfsm.Loss{})
	}
}

// A loss that the old master reports after the end replaces the recorded one only if it is more
// informative. An exact loss becomes a lower bound if the old master comes back as a master.
func TestReportedLossReplacesOnlyALessPreciseOne(t *testing.T) {
	exact := func(n int64) raftfsm.Loss { return raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: n} }
	atLeast := func(n int64) raftfsm.Loss { return raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: n} }
	bound, unknown := atLeast(3), raftfsm.Loss{Kind: raftfsm.LossUnknown}
	for _, c := range []struct {
		name       string
		handedOver bool
		repointed  bool
		recorded   raftfsm.Loss
		reported   raftfsm.Loss
		want       raftfsm.Loss
	}{
		{"exact report", false, false, bound, exact(7), exact(7)},
		{"handover, then an exact report", true, true, exact(0), exact(7), exact(7)},
		{"handover, then back as a master", true, false, exact(0), bound, bound},
		{"handover, then back with an unknown loss", true, false, exact(0), unknown, unknown},
		{"handover, repointed, then a master again", true, true, exact(0), bound, exact(0)},
		{"handover, with an earlier exact report", true, false, exact(7), bound, atLeast(7)},
		{"a loss of zero was already reported", false, false, exact(0), bound, atLeast(0)},
		{"less precise report", false, false, bound, unknown, bound},
		{"lower bound from a restarted process", false, false, unknown, bound, unknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := groupOfThree(t)
			e := l.ok(l.begin("m", 2, forced(99))).Epoch
			l.ok(map[bool]func(string, uint64, int, int) *raftlogv1.Command{
				true: switchAfterHandover, false: switchTo,
			}[c.handedOver]("m", e, 1, 2))
			if c.repointed {
				l.ok(step("m", e, raftfsm.StepRepoint, 1))
			}
			closes := end("m", e, raftfsm.OutcomeCompleted)
			closes.GetEndFailover().Loss = &raftlogv1.Loss{Kind: c.recorded.Kind, Bytes: c.recorded.Bytes}
			l.ok(closes)
			since := l.index
			l.ok(l.correctLoss("m", 1, e, c.reported.Kind, c.reported.Bytes))
			if got := l.master("m").History[0].Loss; got != c.want {
				t.Errorf("%+v was corrected by %+v to %+v, want %+v", c.recorded, c.reported, got, c.want)
			}
			l.expect(since, "+convert-to-slave 10.0.0.1:1")
		})
	}
	l := groupOfThree(t)
	for _, reported := range []raftfsm.Loss{
		{}, {Kind: raftfsm.LossUnknown, Bytes: 1}, {Kind: raftfsm.LossExact, Bytes: -1}, {Kind: 9},
	} {
		l.refused(raftfsm.InvalidArgument, l.correctLoss("m", 2, 1, reported.Kind, reported.Bytes))
	}
}

func TestExactLossBecomesALowerBoundIfTheOldMasterReturns(t *testing.T) {
	start := func(l *log, runID string, role raftfsm.Role) {
		c := l.facts("m", 1)
		f := c.GetStateFacts().GetInstances()[0]
		f.RunId, f.Role = runID, role
		l.ok(c)
	}
	for name, returns := range map[string]func(*log, uint64){
		"restart":         func(l *log, _ uint64) { start(l, "third", raftfsm.RoleMaster) },
		"second demotion": func(l *log, epoch uint64) { l.ok(l.correctLoss("m", 1, epoch, raftfsm.LossUnknown, 0)) },
	} {
		for level, want := range map[uint32]raftlogv1.LossKind{13: raftfsm.LossExact, 14: raftfsm.LossLowerBound} {
			l := groupOfThreeAt(t, level)
			start(l, "first", raftfsm.RoleMaster)
			e := l.ok(l.begin("m", 2, forced(99))).Epoch
			l.ok(switchTo("m", e, 1, 2))
			l.ok(end("m", e, raftfsm.OutcomeCompleted))
			l.ok(l.correctLoss("m", 1, e, raftfsm.LossExact, 34))
			start(l, "second", raftfsm.RoleReplica)
			before := l.master("m")
			returns(l, e)
			if got := before.History[0].Loss; got.Kind != raftfsm.LossExact {
				t.Errorf("before the %s at level %d: got %+v, want an exact loss", name, level, got)
			}
			if got := l.master("m").History[0].Loss; got != (raftfsm.Loss{Kind: want, Bytes: 34}) {
				t.Errorf("after the %s at level %d: got %+v, want %v", name, level, got, want)
			}
		}
	}
}

// A node of the previous release ignores the time, so no node may record it before level 15.
func TestLastInSyncTimeIsRecordedFromLevel15(t *testing.T) {
	for level, want := range map[uint32]int64{14: 0, 15: 1234} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.ok(l.facts("m", 2))
		c := switchTo("m", l.ok(l.begin("m", 2, forced(0))).Epoch, 1, 2)
		c.GetSwitchMaster().LastInSyncAtMs = 1234
		l.ok(c)
		if got := l.reload().master("m").LastSwitch().LastInSyncAtMs; got != want {
			t.Errorf("level %d: got %d, want %d", level, got, want)
		}
	}
}
