package raftfsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCrashFailoverFromVotesToCompletion(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2, 3))
	start := l.index
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.refused(raftfsm.NotDown, l.begin("m", 2))
	l.ok(l.down("b", "m", 1, raftfsm.CauseRefused))
	if !l.master("m").IsODown() {
		t.Fatal("the master is not ODOWN with 2 votes and a quorum of 2")
	}
	res := l.ok(l.begin("m", 2))
	l.refused(raftfsm.InProgress, l.begin("m", 3))
	l.refused(raftfsm.StaleEpoch, switchTo("m", res.Epoch+1, 1, 2))
	l.refused(raftfsm.StaleEpoch, switchTo("m", res.Epoch, 1, 3))
	stale := l.down("c", "m", 1, raftfsm.CauseReset)
	l.ok(switchTo("m", res.Epoch, 1, 2))
	l.refused(raftfsm.StaleEpoch, switchTo("m", res.Epoch, 1, 2))
	m := l.master("m")
	if m.Address.Port != 2 || m.Epoch != res.Epoch || m.IsODown() || len(m.Votes) != 0 || len(m.Replicas()) != 2 {
		t.Fatalf("after the switch: %+v; want the master at port 2 with epoch %d, two replicas and no vote", m,
			res.Epoch)
	}
	l.ok(stale)
	if got := l.master("m"); len(got.Votes) != 0 {
		t.Fatalf("a vote from the previous generation was counted: %+v; want none", got.Votes)
	}
	l.refused(raftfsm.StaleEpoch, end("m", res.Epoch, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED))
	l.ok(end("m", res.Epoch, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	m = l.master("m")
	if m.Failover != nil || len(m.History) != 1 || len(m.History[0].Votes) != 2 {
		t.Fatalf("after the end: %+v; want no failover, one past failover and 2 votes", m)
	}
	want := []string{
		"+sdown", "+sdown", "+odown", "+new-epoch", "+try-failover", "+selected-slave", "+promoted-slave",
		"+switch-master",
		"+slave", "+slave", "+failover-end",
	}
	if got := l.kinds(start); !slices.Equal(got, want) {
		t.Fatalf("events\n got %v\nwant %v", got, want)
	}
}

func TestReplacingTheCandidateStartsAnotherEpoch(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2, 3))
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	first := l.ok(l.begin("m", 2)).Epoch
	second := l.ok(l.begin("m", 3, func(b *raftlogv1.BeginFailover) { b.Replaces = first })).Epoch
	if second <= first {
		t.Fatalf("epoch %d follows %d; want a higher epoch", second, first)
	}
	l.refused(raftfsm.StaleEpoch, switchTo("m", first, 1, 2))
	l.ok(switchTo("m", second, 1, 3))
	if past := l.master("m").History; len(past) != 1 ||
		past[0].Outcome != raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_OVERTAKEN {
		t.Fatalf("history: %+v; want one that was overtaken", past)
	}
}

func TestRepeatedOperationIDStartsNoSecondFailover(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2, 3))
	forced := func(b *raftlogv1.BeginFailover) {
		b.OperationId, b.Kind = "mine", raftlogv1.FailoverKind_FAILOVER_KIND_FORCED
	}
	epoch := l.ok(l.begin("m", 2, forced)).Epoch
	if again := l.ok(l.begin("m", 3, forced)); again.Epoch != epoch || again.Changed {
		t.Fatalf("repeat: %+v; want epoch %v and no change", again, epoch)
	}
	l.ok(switchTo("m", epoch, 1, 2))
	l.ok(end("m", epoch, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	if again := l.ok(l.begin("m", 3, forced)); again.Epoch != epoch || l.master("m").Failover != nil {
		t.Fatalf("repeat after the end: %+v; want epoch %v and no failover", again, epoch)
	}
}

func TestDownReportsSetAndClearODown(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2))
	old := l.down("a", "m", 1, raftfsm.CauseTimeout)
	l.ok(old)
	l.refused(raftfsm.StaleBase, &raftlogv1.Command{Op: old.GetOp()})
	l.refused(raftfsm.UnknownNode, l.down("zz", "m", 1, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 1, raftfsm.CauseAuth))
	if l.master("m").IsODown() {
		t.Fatal("a rejected password counts towards objective down")
	}
	l.ok(l.down("b", "m", 1, raftfsm.CauseTimeout))
	if !l.master("m").IsODown() {
		t.Fatal("not objectively down")
	}
	l.ok(l.up("a", "m", 1))
	if l.master("m").IsODown() {
		t.Fatal("still objectively down")
	}
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	n, _ := l.state.Node("b")
	expire := func(base uint64) *raftlogv1.Command {
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_ExpireReports{ExpireReports: &raftlogv1.ExpireReports{Node: "b", Base: base}},
		}
	}
	l.refused(raftfsm.StaleBase, expire(n.ReportBase+1))
	l.ok(expire(n.ReportBase))
	if m := l.master("m"); m.IsODown() || len(m.Votes) != 1 {
		t.Fatalf("after the expiry: %+v; want not objectively down and one vote", m)
	}
}

func TestVotesOfNonVotersDoNotCount(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 1, raftfsm.CauseTimeout))
	s := l.state
	for _, votes := range []bool{false, true} {
		s = raftfsm.ApplyServers(s, s.Index()+1,
			[]raftfsm.Server{{ID: "a", Voter: true}, {ID: "b", Voter: votes}, {ID: "c", Voter: true}})
		if m := must(s.Master("m")); m.IsODown() != votes || len(m.Votes) != 2 {
			t.Fatalf("b is a voter: %t; got objectively down %t with %d verdicts, want %[1]t with 2", votes,
				m.IsODown(), len(m.Votes))
		}
	}
}

func TestVotesOfRemovedNodesAreDropped(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 1, raftfsm.CauseTimeout))
	l.servers("a", "c")
	m := l.master("m")
	if m.IsODown() || len(m.Votes) != 1 {
		t.Fatalf("a removed node's vote still counts: %+v; want not objectively down and one vote", m)
	}
	if _, known := l.state.Node("b"); known {
		t.Fatal("a removed node is still registered")
	}
}

func TestMonitorSetAndRemoveApplyOnlyValidChanges(t *testing.T) {
	l := newLog(t)
	seed := monitor("m", 1)
	seed.GetMonitor().Seed = true
	l.ok(seed)
	l.ok(l.facts("m", 2))
	if res := l.ok(monitor("m", 2)); res.Changed {
		t.Fatal("monitor with a member's address changed the state")
	}
	l.refused(raftfsm.DuplicateName, monitor("m", 9))
	l.refused(raftfsm.DuplicateName, set2("m", 1, "quorum", "3"))
	l.refused(raftfsm.AddressTaken, monitor("n", 2))
	for _, bad := range []*raftlogv1.Command{
		monitor("", 9), monitor("a b", 9), monitor("a\nb", 9), monitor("n", 0), monitor("n", 65536),
		monitor("n", 9, "quorum", "0"), monitor("n", 9, "quorum", "x"), monitor("n", 9, "no-such", "1"),
		monitor("n", 9, "auth-pass", "a\nb"), monitor("n", 9, "down-after-milliseconds", "0"),
		monitor("n", 9, "tls", "maybe"),
		set("m", "parallel-syncs", "0"), set("m", "quorum", "5", "failover-timeout", "-1"),
	} {
		l.refused(raftfsm.InvalidArgument, bad)
	}
	if got := l.master("m").Options.Quorum; got != 2 {
		t.Fatalf("a refused set changed the quorum to %d; want 2", got)
	}
	before := l.master("m").Generation
	l.ok(set("m", "parallel-syncs", "3"))
	if l.master("m").Generation != before {
		t.Fatal("parallel-syncs began a new generation")
	}
	l.ok(set("m", "down-after-milliseconds", "500", "auth-pass", "one"))
	l.ok(set("m", "auth-pass", "two"))
	if m := l.master("m"); m.Generation == before || m.Options.FormerAuthPass.Reveal() != "one" {
		t.Fatalf("after Set: got %+v; want a new generation and the former password", m)
	}
	if res := l.ok(set("m", "auth-pass", "two")); res.Changed {
		t.Fatal("repeating the Set command changed the state")
	}
	for e := range must(l.state.EventsSince(raftfsm.Cursor{})) {
		if strings.Contains(fmt.Sprint(e), "two") {
			t.Fatalf("an event contains the password: %+v", e)
		}
	}
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
	l.refused(raftfsm.NotFound, set("m", "quorum", "1"))
	again := monitor("m", 1)
	again.GetMonitor().Seed = true
	l.refused(raftfsm.Removed, again)
	l.ok(monitor("m", 2))
	l.ok(monitor("n", 1))
}

func TestInstancesBelongToOneGroup(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(monitor("n", 11))
	l.ok(l.facts("m", 2))
	l.ok(l.facts("n", 2))
	if n := l.master("n"); len(n.Instances) != 1 || len(n.Conflicts) != 1 || n.Conflicts[0].Other != "m" {
		t.Fatalf("n: got %+v; want one instance, and one conflict with m", n)
	}
	if res := l.ok(l.facts("n", 2)); res.Changed {
		t.Fatal("the same conflict again changed the state")
	}
	twin := l.facts("m", 5)
	twin.GetStateFacts().Instances[0].RunId = "run2"
	l.ok(twin)
	if m := l.master("m"); len(m.Instances) != 2 || len(m.Conflicts) != 1 {
		t.Fatalf("one process under two addresses became two instances: %+v; want 2 instances and one conflict", m)
	}
}

func TestResetDropsOnlyReplicasTheMasterNoLongerLists(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2, 3))
	if res := l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m*"}},
	}); res.Detail != "1" {
		t.Fatalf("reset %s masters; want 1", res.Detail)
	}
	if m := l.master("m"); len(m.Instances) != 3 {
		t.Fatalf("reset forgot instances: %+v; want 3", m.Instances)
	}
	c := l.facts("m", 2)
	c.GetStateFacts().Gone = []*raftlogv1.Address{addr(2), addr(3), addr(1)}
	l.ok(c)
	m := l.master("m")
	if len(m.Instances) != 2 || m.Replicas()[0].Addr.Port != 2 {
		t.Fatalf("after the master's INFO: got %+v; want the master and the replica at port 2", m.Instances)
	}
}

func TestPauseAndHoldBlockFailoverUntilResume(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.commitFacts(1, raftfsm.RoleMaster, "r1", noID, "")
	l.ok(l.facts("m", 2, 3))
	l.ok(l.down("a", "m", 1, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 1, raftfsm.CauseTimeout))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "work"}}})
	l.refused(raftfsm.Paused, l.begin("m", 2))
	resume := func(r *raftlogv1.Resume) *raftlogv1.Command {
		r.Name = "m"
		return &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: r}}
	}
	l.refused(raftfsm.NotFound, resume(&raftlogv1.Resume{Adopt: addr(77)}))
	l.ok(resume(&raftlogv1.Resume{}))
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Hold{
			Hold: &raftlogv1.Hold{Name: "m", Generation: l.master("m").Generation, Reason: "two masters"},
		},
	})
	l.refused(raftfsm.Paused, l.beginSwitchover("m", 2))
	l.refused(raftfsm.Unsettled, resume(&raftlogv1.Resume{}))
	l.ok(resume(&raftlogv1.Resume{Adopt: addr(3)}))
	if m := l.master("m"); m.Address.Port != 3 || m.Hold != nil || m.Epoch == 0 {
		t.Fatalf("after the adoption: got %+v; want the master at port 3, no hold and a new epoch", m)
	}
}

func TestEventsSinceReportsDroppedEvents(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	at := raftfsm.Cursor{Index: l.index}
	for i := range raftfsm.RingSize + 10 {
		l.index++
		l.state, _ = raftfsm.Apply(l.state, l.index, withHeader(set("m", "parallel-syncs", fmt.Sprint(2+i%2))))
	}
	events, ok := l.state.EventsSince(at)
	n := 0
	for range events {
		n++
	}
	if ok || n != raftfsm.RingSize {
		t.Fatalf("got complete %t with %d events; want false and a full ring", ok, n)
	}
	if _, ok := l.state.EventsSince(raftfsm.Cursor{Index: l.index - 100}); !ok {
		t.Fatal("recent events are reported as dropped")
	}
}

func TestEmptyCommandsApplyAndUnknownCommandsAreRejected(t *testing.T) {
	l := newLogAt(t, raftfsm.BaseLevel)
	scenario(l)
	ops := (&raftlogv1.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range ops.Len() {
		c := &raftlogv1.Command{}
		r := c.ProtoReflect()
		r.Set(ops.Get(i), r.NewField(ops.Get(i)))
		// An empty command of each kind must return a result, and must not panic.
		l.apply(c)
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("Apply did not panic on a command without an operation")
			}
		}()
		raftfsm.Apply(l.state, l.index+1, &raftlogv1.Command{Header: &raftlogv1.Header{}})
	}()
	if _, err := raftfsm.Encode(&raftlogv1.Command{
		Header: &raftlogv1.Header{Level: raftfsm.Level + 1}, Op: &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{}},
	}); err == nil {
		t.Error("a command above the level is encoded")
	}
	beyond, err := proto.Marshal(
		&raftlogv1.Command{Header: &raftlogv1.Header{Level: 1}, Op: &raftlogv1.Command_SetFeatureLevel{
			SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level + 1},
		}},
	)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := raftfsm.Decode(beyond); !errors.Is(err, raftfsm.ErrTooNew) {
		t.Errorf("decoding a level above this build's: got %v; want %v", err, raftfsm.ErrTooNew)
	}
	unknown, err := proto.Marshal(&raftlogv1.Command{Header: &raftlogv1.Header{Level: 1}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := raftfsm.Decode(append(unknown, 0xfa, 0x3f, 0)); err == nil {
		t.Error("an entry with an unknown operation was decoded")
	}
}

func TestGlobMatchesWildcardsClassesAndEscapes(t *testing.T) {
	for _, c := range []struct {
		pattern, s string
		want       bool
	}{
		{"*", "", true},
		{"*", "x", true},
		{"m*", "my", true},
		{"m*", "ym", false},
		{"?", "", false},
		{"a?c", "abc", true},
		{"[a-c]x", "bx", true},
		{"[^a-c]x", "bx", false},
		{"[^a-c]x", "dx", true},
		{`\*`, "*", true},
		{`\*`, "a", false},
		{"a*b*c", "axxbyyc", true},
		{"a*b*c", "axxbyy", false},
		{"", "", true},
		{"", "a", false},
		{"a", "", false},
		{"[", "[", false},
		{"[a", "a", true},
		{"[]", "a", false},
		{"*a", "aaa", true},
		{"A", "a", false},
		{strings.Repeat("*a", 60) + "b", strings.Repeat("a", 4000), false},
	} {
		if got := raftfsm.Glob(c.pattern, c.s); got != c.want {
			t.Errorf("Glob(%q, %q) = %t; want %t", c.pattern, c.s, got, c.want)
		}
	}
}

func TestSecretNeverPrints(t *testing.T) {
	s := raftfsm.NewSecret("hunter2")
	opts := raftfsm.Options{AuthPass: s}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		for _, v := range []any{s, &s, opts, &opts, []raftfsm.Secret{s}} {
			if out := fmt.Sprintf(verb, v); strings.Contains(out, "hunter2") ||
				strings.Contains(out, "68756e74657232") {
				t.Errorf("%s of %T prints %s", verb, v, out)
			}
		}
	}
}

func TestCommandFromAnOlderTermIsRefused(t *testing.T) {
	l := newLog(t)
	l.ok(mark(3))
	in := func(term uint64, c *raftlogv1.Command) *raftlogv1.Command {
		c.Header = &raftlogv1.Header{Level: 1, Term: term}
		return c
	}
	l.ok(in(3, monitor("m", 1)))
	l.ok(mark(5))
	l.refused(raftfsm.StaleTerm, in(3, set("m", "parallel-syncs", "2")))
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	l.state = back
	l.refused(raftfsm.StaleTerm, in(4, set("m", "parallel-syncs", "2")))
	l.ok(in(5, set("m", "parallel-syncs", "2")))
}

func TestSyncWithAForeignMasterIsNotRecorded(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	master := l.facts("m", 1)
	master.GetStateFacts().Instances[0].Role, master.GetStateFacts().Instances[0].ReplId = raftfsm.RoleMaster, "r1"
	l.ok(master)
	l.ok(l.facts("m", 2))
	foreign := l.facts("m", 2)
	foreign.GetStateFacts().Instances[0].ReplId, foreign.GetStateFacts().Instances[0].SyncedReplId = "foreign",
		"foreign"
	l.ok(foreign)
	in, _ := l.master("m").Instance(raftfsm.AddrOf(addr(2)))
	if in.ReplID != "foreign" || in.SyncedReplID != "r1" {
		t.Fatalf("got %+v; want the history foreign, and r1 as the one that was last in sync", in)
	}
}

func TestExtendedPauseIgnoresItsOriginalExpiry(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	pause := func(until int64) *raftlogv1.Command {
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "work", UntilMs: until}},
		}
	}
	end := func(until int64) *raftlogv1.Command {
		return &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", UntilMs: until}}}
	}
	l.ok(pause(100))
	l.ok(pause(900))
	l.refused(raftfsm.StaleRevision, end(100))
	l.ok(end(900))
	l.refused(raftfsm.StaleRevision, end(900))
}

func TestFailoverReasonAndStepsAreLimited(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2))
	epoch := l.ok(l.begin("m", 2, func(b *raftlogv1.BeginFailover) {
		b.Kind, b.Reason = raftlogv1.FailoverKind_FAILOVER_KIND_FORCED, strings.Repeat("ä", 4000)
	})).Epoch
	if got := len(l.master("m").Failover.Reason); got > 512 {
		t.Errorf("a reason of %d bytes is kept; want at most 512", got)
	}
	step := &raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: "m", Epoch: epoch, Step: &raftlogv1.Step{Name: raftfsm.StepRepoint},
	}}}
	for range raftfsm.MaxSteps {
		l.ok(step)
	}
	l.refused(raftfsm.TooMany, step)
}

func TestProcessAtTwoAddressesCountsAsOneInstance(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2))
	list := func(port int, runID string) raftfsm.Result {
		c := l.facts("m", port)
		c.GetStateFacts().Instances[0].RunId = runID
		return l.ok(c)
	}
	replica := func() string {
		if r := l.master("m").Replicas(); len(r) == 1 {
			return r[0].Addr.String()
		}
		return fmt.Sprint(l.master("m").Replicas())
	}
	// The replica responds at its known address, but is listed under another. The second address is
	// recorded once as a conflict.
	list(5, "")
	list(5, "run2")
	if replica() != "10.0.0.1:2" || len(l.master("m").Conflicts) != 1 {
		t.Fatalf("got replica %s and conflicts %v; want 10.0.0.1:2 and one conflict",
			replica(), l.master("m").Conflicts)
	}
	if list(5, "").Changed {
		t.Fatal("the same reading again changed the state")
	}
	// The known address stops responding, so the process has moved.
	l.ok(l.down("a", "m", 2, raftfsm.CauseTimeout))
	l.ok(l.down("b", "m", 2, raftfsm.CauseTimeout))
	list(5, "")
	list(5, "run2")
	if replica() != "10.0.0.1:5" || len(l.master("m").Conflicts) != 0 {
		t.Fatalf("got replica %s and conflicts %v; want 10.0.0.1:5 and no conflict", replica(), l.master("m").Conflicts)
	}
	// The candidate of an open failover stays, whatever is learned about its other address.
	l.ok(l.begin("m", 5, func(b *raftlogv1.BeginFailover) { b.Kind = raftlogv1.FailoverKind_FAILOVER_KIND_FORCED }))
	again := l.facts("m", 6)
	again.GetStateFacts().Instances[0].RunId = ""
	l.ok(again)
	known := l.facts("m", 6)
	known.GetStateFacts().Instances[0].RunId = "run2"
	l.ok(known)
	if _, ok := l.master("m").Instance(raftfsm.AddrOf(addr(5))); !ok {
		t.Fatal("the candidate left the group")
	}
	if res := l.ok(known); res.Changed {
		t.Fatal("the same reading again changed the state")
	}
}

func TestConflictNamesTheCurrentOwnerOfTheAddress(t *testing.T) {
	l := newLog(t)
	for i, name := range []string{"a", "b", "m"} {
		l.ok(monitor(name, 10*i+1))
	}
	l.ok(l.facts("a", 5))
	l.ok(l.facts("m", 5))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "a"}}})
	l.ok(l.facts("b", 5))
	l.ok(l.facts("m", 5))
	if c := l.master("m").Conflicts; len(c) != 1 || c[0].Other != "b" {
		t.Fatalf("got conflicts %v; want one, with b", c)
	}
	if res := l.ok(l.facts("m", 5)); res.Changed {
		t.Fatal("the same conflict again changed the state")
	}
}

func TestEnforceEndsWhenTheGroupIsConfirmed(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	generation := l.master("m").Generation
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{Name: "m", Generation: generation, Reason: "two masters"}},
	})
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Enforce: true}}})
	if !l.master("m").Enforce {
		t.Fatal("Enforce is not set after a resume with enforce")
	}
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Settle{Settle: &raftlogv1.Settle{Name: "m", Generation: generation}},
	})
	if l.master("m").Enforce {
		t.Fatal("Enforce is still set after the group was confirmed")
	}
}

// Two spellings of one address count as two instances until the process has reported its run ID.
func TestSecondGroupWithTheSameProcessIsHeld(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1, 2))
	l.ok(monitor("n", 11))
	same := l.facts("n", 11)
	same.GetStateFacts().Instances[0].RunId = "run1"
	l.ok(same)
	if n := l.master("n"); n.Hold == nil || l.master("m").Hold != nil {
		t.Fatalf("got n: %+v, m: %+v; want n held, and m not", n.Hold, l.master("m").Hold)
	}
	if o, ok := l.state.ProcessOwner("run1", "n"); !ok || o.Name != "m" {
		t.Fatalf("got owner %v; want m", o)
	}
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := back.ProcessOwner("run1", "m"); !ok || o.Name != "n" {
		t.Fatalf("after reading a snapshot: got owner %v; want n", o)
	}
}
