package raftfsm_test

import (
	"bytes"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestSnapshotRoundTripsAndDetectsDamage(t *testing.T) {
	l := newLogAt(t, raftfsm.BaseLevel)
	scenario(l)
	data := snapshotBytes(t, l.state)
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(data, snapshotBytes(t, back)) {
		t.Fatal("a restored state differs from the state")
	}
	// Both states must also behave the same afterwards, so nothing outside the snapshot may matter.
	other := &log{t: t, state: back, index: l.index}
	for _, x := range []*log{l, other} {
		x.ok(x.down("c", "m", 3, raftfsm.CauseTimeout))
		x.refused(raftfsm.AddressTaken, monitor("j", 3))
		x.refused(raftfsm.Removed, seedOf("gone", 70))
		x.ok(configure("announce-hostnames", "yes"))
		x.ok(deliver(x.index-5, 0))
		x.ok(x.begin("f", 902, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced }))
	}
	if !bytes.Equal(snapshotBytes(t, l.state), snapshotBytes(t, other.state)) {
		t.Fatal("the restored state diverged after the same commands")
	}
	if got, want := slices.Collect(back.ChangedSince(0)), slices.Collect(l.state.ChangedSince(0)); len(got) == 0 ||
		len(got) != len(want)-0 {
		t.Fatalf("changes: %v, %v; want as many as before, and not none", got, want)
	}
	for _, cut := range damageOffsets(data) {
		if _, err := raftfsm.ReadSnapshot(bytes.NewReader(data[:cut])); err == nil {
			t.Fatalf("a snapshot truncated at %d of %d is accepted", cut, len(data))
		}
	}
	for _, i := range damageOffsets(data) {
		bad := bytes.Clone(data)
		bad[i] ^= 0x10
		if s, err := raftfsm.ReadSnapshot(bytes.NewReader(bad)); err == nil {
			t.Fatalf("a snapshot with a flipped bit at %d is accepted: %v", i, s)
		}
	}
}

// damageOffsets returns the offsets at which a test damages data: every offset near the beginning
// and the end, and regular intervals in between. Trying all offsets would take quadratic time.
func damageOffsets(data []byte) []int {
	stride := tier.Pick(61, 7)
	var out []int
	for i := range data {
		if i < 512 || i >= len(data)-512 || i%stride == 0 {
			out = append(out, i)
		}
	}
	return out
}

// scenario puts an example of every kind of record into the state.
func scenario(l *log) {
	l.ok(monitor("m", 1, "auth-pass", "secret", "rename-command", "CONFIG hidden"))
	l.ok(l.facts("m", 2, 3))
	l.ok(monitor("gone", 40))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "gone"}}})
	l.ok(l.down("a", "m", 1, raftfsm.CauseReset))
	l.ok(l.down("b", "m", 1, raftfsm.CauseRefused))
	e := l.ok(l.begin("m", 2, func(b *raftlogv1.BeginFailover) {
		b.Candidates = []*raftlogv1.Candidate{
			{Address: addr(2), Chosen: true, Offset: 7},
			{Address: addr(3), Rejection: "behind", Detail: "7 bytes behind"},
		}
	})).Epoch
	l.ok(switchTo("m", e, 1, 2))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: "m", Epoch: e,
		Step: &raftlogv1.Step{Name: raftfsm.StepRepoint, Instance: addr(3), AtMs: 12.5, TookMs: 1},
	}}})
	l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	l.ok(l.begin("m", 3, func(b *raftlogv1.BeginFailover) { b.Kind = raftlogv1.FailoverKind_FAILOVER_KIND_FORCED }))
	l.ok(monitor("n", 50))
	l.ok(l.facts("n", 3))
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "n", Reason: "why", UntilMs: 5}},
	})
	l.ok(l.down("c", "n", 50, raftfsm.CauseAuth))

	l.ok(raise(2))
	l.ok(configure("resolve-hostnames", "yes"))
	l.ok(monitorImported("f", 7, 901, 902, 3))
	l.ok(l.resolve("f", 901, "10.1.0.1", 902, "fd00::2"))
	l.ok(l.correct("f", 902, raftfsm.CorrectionRepointed))
	l.ok(deliver(l.index-1, 1))
	l.ok(monitorImported("k", 9, 80, 81))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
		Master: "k", Generation: l.master("k").Generation, Address: addr(81), Reason: "by lineage",
	}}})
	e = l.ok(l.begin("k", 80, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
	l.ok(switchTo("k", e, 81, 80))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "k"}}})
	l.ok(pausedUntil("p", 70, 99))
	l.ok(pausedUntil("q", 71, 98))
	l.ok(resumed("q", "something stood in the way"))

	l.ok(raise(3))
	l.ok(configure("failover-brake", "70"))
	l.ok(monitor("r", 170))
	l.ok(l.facts("r", 171))
	l.ok(maintain(171, "new memory"))
	l.ok(monitor("s", 60, "failover-cooldown", "5000"))
	l.ok(l.facts("s", 61, 62))
	e = l.ok(l.beginSwitchover("s", 61)).Epoch
	l.ok(switchTo("s", e, 60, 61))
	l.ok(end("s", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	l.ok(l.correctLoss("s", 60, e, raftlogv1.LossKind_LOSS_KIND_EXACT, 33))
	e = l.ok(l.beginSwitchover("s", 62)).Epoch

	l.ok(raise(4))
	l.ok(configure("remove-dead-nodes-after", "3600"))
	l.ok(drain("b", "new disk"))
	backup := l.backup()
	l.ok(monitor("t", 180))
	l.refused(raftfsm.InProgress, restore(backup, "era-2", true))
	l.ok(end("s", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED))
	l.ok(restore(backup, "era-2", true))
	l.ok(l.down("c", "n", 50, raftfsm.CauseAuth))
	l.ok(l.beginSwitchover("s", 62))

	l.ok(raise(5))
	l.ok(monitor("u", 190, "auth-pass", "p\xe9ss"))

	l.ok(raise(6))
	l.ok(monitor("w", 200, "restart-guard", "no", "crash-after-milliseconds", "200"))
	l.ok(l.facts("w", 201))
	l.ok(l.begin("w", 201, func(b *raftlogv1.BeginFailover) { b.LostRunId = "run" }))

	l.ok(raise(7))
	l.ok(monitor("x", 210, "fence", "on", "keep-lost-writes", "on"))
	l.ok(l.facts("x", 211, 212))
	fence := l.fence("x", 211, 212)
	fence.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(210), ToWrite: 1, MaxLag: 10}}
	l.ok(fence)

	l.ok(raise(8))
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: "ada", Line: "user ada on nopass"}},
	})
	l.ok(setProxy("m", "", 6379, "master"))
	l.ok(setProxy("m", "10.0.0.1", 6380, "replicas master"))
	kept := l.correctLoss("s", 60, l.master("s").History[0].Epoch, raftfsm.LossExact, 33)
	kept.GetCorrect().Kept = "12 commands in a file"
	l.ok(kept)

	l.ok(raise(9))
	l.ok(monitor("y", 220, "max-failover-loss-milliseconds", "1000"))
	l.ok(l.facts("y", 221))
	l.ok(l.await("y", 221, 5000))

	l.ok(raise(12))
	l.ok(monitor("z", 230))
	l.ok(l.facts("z", 230, 231, 232))
	l.ok(l.branch("z", "h1"))
	l.ok(l.guess("z", 230))
	l.ok(l.quarantine("z", 231, raftfsm.QuarantineMoreKeys))
	l.ok(l.quarantine("z", 232, raftfsm.QuarantineMoreKeys))
	l.ok(l.endQuarantine("z", 232, raftfsm.EndDiscarded))

	l.ok(monitor("sync", 240, raftfsm.SyncOption, raftfsm.SyncStrict, "announce-proxy", "lb.example.com:6379"))
	l.ok(l.facts("sync", 241, 242))
	l.ok(l.syncSet("sync", nil, []int{241, 242}))
	l.ok(l.syncSet("sync", []int{241, 242}, nil))
	epoch := l.ok(l.begin("sync", 241, inSync, func(b *raftlogv1.BeginFailover) { b.LostRunId = "run" })).Epoch
	l.ok(switchTo("sync", epoch, 240, 241))
	l.ok(l.syncSet("sync", []int{242}, []int{240}))

	l.ok(raise(13))
	l.ok(l.detach("z", 232, false))
	l.ok(set("z", "replicate-users", "yes"))
	l.ok(l.redisUsers("z", "first", "app on #aa"))
	l.ok(l.newUserSource("z", "second"))
	l.ok(revertedUsers("z", 232, "app"))
	l.ok(l.compatibility("sync", 242, &raftlogv1.Compatibility{
		RedisVersion: "7.2.4", ValkeyVersion: "8.1.0", Modules: "json", ModulesKnown: true, ErrorReplies: 2,
		Exposed: true, Skipped: raftfsm.SkippedByProcess,
	}))
	addDataEvidence(l)
	addDataRestores(l)

	l.ok(raise(14))
	l.ok(reinstatedUser("z", 232))
	l.ok(l.changedCommands("z", "second"))
	l.ok(set("evidence", "config-rewrite", "no"))
	facts := l.facts("evidence", 253)
	facts.GetStateFacts().GetInstances()[0].ZeroPriority = new(true)
	l.ok(facts)

	l.ok(monitor("replaced", 270))
	l.ok(l.facts("replaced", 270, 271))
	l.ok(l.branch("replaced", "h2"))
	l.restoreData("replaced", 271)
	l.ok(l.quarantine("replaced", 270, raftfsm.QuarantineReplacedData))
}

// addDataEvidence adds a group with a safe start, and with the quarantine evidence of level 13.
func addDataEvidence(l *log) {
	l.ok(monitor("evidence", 250))
	facts := l.facts("evidence", 250, 251, 252, 253)
	facts.GetStateFacts().GetInstances()[1].SafeStart = true
	l.ok(facts)
	branch := l.branch("evidence", "h2")
	branch.GetStateFacts().Branch.Size, branch.GetStateFacts().Branch.Libraries = 1<<20, 2
	l.ok(branch)
	l.ok(l.quarantine("evidence", 251, raftfsm.QuarantineRepaired))
	l.ok(l.endQuarantine("evidence", 251, raftfsm.EndKeysExpired))
	l.ok(l.quarantine("evidence", 252, raftfsm.QuarantineMoreData))
	expiring := l.quarantine("evidence", 253, raftfsm.QuarantineMoreKeys)
	expiring.GetQuarantine().Evidence.MayHaveExpired = true
	l.ok(expiring)
}

// addDataRestores adds a group with an added replica, a finished data restore and an unfinished one.
func addDataRestores(l *log) {
	l.ok(monitor("restored", 260))
	l.ok(l.facts("restored", 260, 261))
	again := monitor("restored", 260)
	again.GetMonitor().Replicas, again.GetMonitor().AddReplicas = []*raftlogv1.Address{addr(262)}, true
	l.ok(again)
	l.ok(pauseForRestore("restored", 261, "first"))
	l.ok(finishRestore("restored", 261, "first"))
	l.ok(pauseForRestore("restored", 260, "second"))
}
