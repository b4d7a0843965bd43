package raftfsm_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCommandsAboveTheLevelAreRefused(t *testing.T) {
	for _, c := range []struct {
		name  string
		level uint32
		make  func(l *log) *raftlogv1.Command
	}{
		{"monitor", 1, func(*log) *raftlogv1.Command { return monitor("n", 9) }},
		{"monitor with an epoch", 2, func(*log) *raftlogv1.Command { return monitorImported("n", 1, 9) }},
		{"monitor with replicas", 2, func(*log) *raftlogv1.Command { return monitorImported("n", 0, 9, 10) }},
		{"monitor with a timed pause", 2, func(*log) *raftlogv1.Command { return pausedUntil("n", 9, 77) }},
		{"resume that overrides a check", 2, func(l *log) *raftlogv1.Command {
			l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "why"}}})
			return resumed("m", "x is missing")
		}},
		{"configure", 2, func(*log) *raftlogv1.Command { return configure("announce-hostnames", "yes") }},
		{"resolve hosts", 2, func(l *log) *raftlogv1.Command { return l.resolve("m", 901, "10.1.0.1") }},
		{"correct", 2, func(l *log) *raftlogv1.Command { return l.correct("m", 902, raftfsm.CorrectionDemoted) }},
		{"monitor with a cooldown", 3, func(*log) *raftlogv1.Command {
			return monitor("n", 9, "Failover-Cooldown", "1")
		}},
		{"set a cooldown", 3, func(*log) *raftlogv1.Command { return set("m", "failover-cooldown", "1") }},
		{"configure the brake", 3, func(*log) *raftlogv1.Command { return configure("Failover-Brake", "60") }},
		{"maintain", 3, func(*log) *raftlogv1.Command { return maintain(902, "why") }},
		{"switchover", 3, func(l *log) *raftlogv1.Command { return l.beginSwitchover("m", 902) }},
		{"correct a loss", 3, func(l *log) *raftlogv1.Command {
			return l.correctLoss("m", 902, 1, raftfsm.LossExact, 7)
		}},
		{"drain a node", 4, func(*log) *raftlogv1.Command { return drain("b", "why") }},
		{"configure dead node removal", 4, func(*log) *raftlogv1.Command {
			return configure("Remove-Dead-Nodes-After", "60", "failover-brake", "60")
		}},
		{"correct a replica that another cluster took", 5, func(l *log) *raftlogv1.Command {
			c := l.correct("m", 902, raftfsm.CorrectionRepointed)
			c.GetCorrect().Taken = true
			return c
		}},
		{"record active Sentinels", 5, func(l *log) *raftlogv1.Command {
			return l.correct("m", 901, raftfsm.CorrectionSentinels)
		}},
		{"restore", 4, func(l *log) *raftlogv1.Command { return restore(l.backup(), "era-2", true) }},
		{"monitor with a password that is not UTF-8", 5, func(*log) *raftlogv1.Command {
			return monitor("n", 9, "auth-pass", "p\xe9ss")
		}},
		{"set such a password", 5, func(*log) *raftlogv1.Command { return set("m", "auth-pass", "p\xe9ss") }},
		{"monitor with restart-guard", 6, func(*log) *raftlogv1.Command {
			return monitor("n", 9, "restart-guard", "no")
		}},
		{"set crash-after-milliseconds", 6, func(*log) *raftlogv1.Command {
			return set("m", "crash-after-milliseconds", "200")
		}},
		{"failover of a master that lost its data", 6, func(l *log) *raftlogv1.Command {
			return l.begin("m", 902, func(b *raftlogv1.BeginFailover) { b.LostRunId = "run" })
		}},
		{"monitor with a fence", 7, func(*log) *raftlogv1.Command { return monitor("n", 9, "fence", "on") }},
		{"set keep-lost-writes", 7, func(*log) *raftlogv1.Command {
			return set("m", "keep-lost-writes", "on")
		}},
		{"fence", 7, func(l *log) *raftlogv1.Command { return l.fence("m", 902) }},
		{"correct with saved lost writes", 7, func(l *log) *raftlogv1.Command {
			c := l.correctLoss("m", 902, 1, raftfsm.LossExact, 7)
			c.GetCorrect().Kept = "12 commands in a file"
			return c
		}},
		{"monitor an unverified master", 9, func(*log) *raftlogv1.Command { return unverified("n", 9) }},
		{"monitor with a joined emoji as its name", 10, func(*log) *raftlogv1.Command {
			return monitor("👩\u200d💻", 9)
		}},
		{"mark a drill", 11, func(l *log) *raftlogv1.Command {
			if l.master("m").Failover == nil {
				l.ok(l.begin("m", 902, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced }))
			}
			return markDrill("m", l.master("m").Failover.Epoch)
		}},
		{"a precondition", raftfsm.PreconditionLevel, func(*log) *raftlogv1.Command {
			c := maintain(902, "why")
			c.Precondition = &raftlogv1.Precondition{Replaces: new("")}
			return c
		}},
		{"delivered", 2, func(*log) *raftlogv1.Command { return deliver(1, 0) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLogAt(t, raftfsm.BaseLevel)
			l.ok(monitor("m", 901))
			l.ok(l.facts("m", 902))
			if got := raftfsm.LevelOf(c.make(l)); got != c.level {
				t.Fatalf("level %d, want %d", got, c.level)
			}
			if c.level > 1 {
				res := l.apply(c.make(l))
				if res.Code != raftfsm.LevelTooHigh ||
					!strings.Contains(res.Detail, "every node supports it, so try again in a second") {
					t.Fatalf("at level 1: code %d: %s; want code %d, and to try again in a second", res.Code,
						res.Detail, raftfsm.LevelTooHigh)
				}
				low := c.make(l)
				low.Header = &raftlogv1.Header{Level: 1}
				if _, err := raftfsm.Encode(low); err == nil {
					t.Error("the command was encoded with a level 1 header, which an old node would misread")
				}
			}
			l.ok(raise(max(c.level, 2)))
			if res := l.ok(c.make(l)); !res.Changed {
				t.Error("the command did not change the state")
			}
		})
	}
}

// An option needs the same level for a new and for an existing master. Options that are not listed
// need no level.
func TestLevelsOfOptions(t *testing.T) {
	levels := map[string]uint32{
		"failover-cooldown": 3, "crash-after-milliseconds": 6, "restart-guard": 6, "fence": 7,
		"max-failover-loss-milliseconds": 9, "keep-lost-writes": 7,
		"quarantine": 12, "sync-replication": 12, "announce-proxy": 12,
		"home-zone": 12, "failback-after-milliseconds": 12, "cross-zone-failover": 12,
		"replicate-users": 13, "config-rewrite": 14,
	}
	for _, o := range raftfsm.OptionTable() {
		want := max(levels[o.Name], 1)
		if of := raftfsm.LevelOf(monitor("m", 1, strings.ToUpper(o.Name), "1")); of != want {
			t.Errorf("monitor with %s: level %d, want %d", o.Name, of, want)
		}
		if of := raftfsm.LevelOf(set("m", o.Name, "1")); of != want {
			t.Errorf("set %s: level %d, want %d", o.Name, of, want)
		}
	}
}

// Of several features, a refusal names the one that needs the highest level.
func TestLevelErrorNamesTheNewestFeature(t *testing.T) {
	login := func(options ...string) *raftlogv1.Command {
		c := set("m", options...)
		c.GetSet().KeepFormerLogin = true
		return c
	}
	const raw = "p\xe9ss"
	for _, c := range []struct {
		command *raftlogv1.Command
		want    string
	}{
		{
			set("m", "restart-guard", "no", "keep-lost-writes", "on", "fence", "on"),
			"level 7 is needed for the option fence",
		},
		{
			set("m", "auth-pass", raw, "crash-after-milliseconds", "200", "restart-guard", "no"),
			"level 6 is needed for the option crash-after-milliseconds",
		},
		{login("crash-after-milliseconds", "200"), "level 6 is needed for the option crash-after-milliseconds"},
		{
			login("auth-pass", raw, "failover-cooldown", "1"),
			"level 5 is needed for setting credentials that Redis does not accept yet",
		},
		{set("m", "failover-cooldown", "1", "auth-pass", raw), "level 5 is needed for a password that is not UTF-8"},
		{
			monitor("m", 1, "failover-cooldown", "1", "auth-pass", raw),
			"level 5 is needed for a password that is not UTF-8",
		},
	} {
		if err := raftfsm.New().CheckLevel(c.command); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v; want %s", err, c.want)
		}
	}
}

func TestCheckLevelChecksTheHeaderLevel(t *testing.T) {
	l := newLogAt(t, raftfsm.BaseLevel)
	high := mark(1)
	high.Header = &raftlogv1.Header{Level: 2}
	var r raftfsm.Refusal
	if err := l.state.CheckLevel(high); !errors.As(err, &r) || r.Code != raftfsm.LevelTooHigh {
		t.Errorf("a header above the level: %v", err)
	}
	if err := raftfsm.New().CheckLevel(mark(1)); err != nil {
		t.Errorf("before the cluster is founded: %v", err)
	}
}

// A refusal names the nodes that are to be upgraded.
func TestUpgradeAdviceNamesOutdatedNodes(t *testing.T) {
	l := &log{t: t, state: raftfsm.New()}
	l.servers("a", "b", "c")
	for _, c := range []struct {
		id    string
		level uint32
		want  string
	}{
		{"a", 1, "upgrade node-a first"},
		{"b", 2, "upgrade node-a first"},
		{"c", 1, "upgrade node-a, node-c first"},
		{"a", 2, "upgrade node-c first"},
		{"c", 2, "every node supports it, so try again in a second"},
	} {
		l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: c.id, NodeId: "node-" + c.id, MaxLevel: c.level,
		}}})
		if err := l.state.CheckLevel(configure("failover-brake", "60")); err == nil {
			t.Error("CheckLevel accepted a command above the feature level")
		}
		if got := l.state.UpgradeAdvice(2); got != c.want {
			t.Errorf("%s at %d: %q, want %q", c.id, c.level, got, c.want)
		}
	}
	l.servers("a", "b", "c", "d")
	if got := l.state.UpgradeAdvice(2); got != "upgrade every node first" {
		t.Errorf("with an unregistered voter: %q; want upgrade every node first", got)
	}
}

func TestSupportedLevelIsTheLowestOfTheMembers(t *testing.T) {
	register := func(id string, level uint32) *raftlogv1.Command {
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_RegisterNode{
				RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: id, MaxLevel: level},
			},
		}
	}
	for _, c := range []struct {
		name string
		// the levels of the voters a, b, ... and of the other members; 0 means not registered
		voters, others []uint32
		want           uint32
	}{
		{"all new", []uint32{2, 2, 2}, nil, 2},
		{"one old voter", []uint32{2, 1, 2}, nil, 1},
		{"an unregistered voter", []uint32{2, 0, 2}, nil, 0},
		{"newer than this build", []uint32{99, 99}, nil, raftfsm.Level},
		{"an old observer", []uint32{2}, []uint32{1}, 1},
		{"a node that is being admitted", []uint32{2}, []uint32{0}, 2},
		{"no members", nil, nil, raftfsm.Level},
	} {
		t.Run(c.name, func(t *testing.T) {
			var servers []raftfsm.Server
			for i := range len(c.voters) + len(c.others) {
				id := string(rune('a' + i))
				servers = append(servers, raftfsm.Server{ID: id, Address: id + ":1", Voter: i < len(c.voters)})
			}
			l := &log{t: t, state: raftfsm.ApplyServers(raftfsm.New(), 1, servers), index: 1}
			for i, level := range append(c.voters, c.others...) {
				if level > 0 {
					l.ok(register(servers[i].ID, level))
				}
			}
			if got := l.state.SupportedLevel(); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
			if old := c.want < raftfsm.Level && len(c.others) == 0; old {
				l.refused(raftfsm.LevelTooHigh, raise(raftfsm.Level))
			} else {
				l.ok(raise(c.want))
			}
		})
	}
}

func TestANodeBelowTheLevelIsNotRegistered(t *testing.T) {
	l := newLog(t)
	l.servers("a", "b", "c", "d")
	l.refused(raftfsm.LevelTooHigh,
		&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: "d", NodeId: "node-d", MaxLevel: 1,
		}}})
}

// pausedUntil returns a command that adds a master with a pause that expires.
func pausedUntil(name string, port int, until int64) *raftlogv1.Command {
	c := monitor(name, port)
	c.GetMonitor().PausedReason, c.GetMonitor().PausedUntilMs = "why", until
	return c
}

// resumed returns a Resume command that overrides a check.
func resumed(name, overridden string) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: name, Overridden: overridden}},
	}
}

// A master that starts paused keeps the pause's end time, and its resume event names the overridden
// checks.
func TestMasterCanBeAddedWithATimedPause(t *testing.T) {
	l := newLog(t)
	l.ok(pausedUntil("m", 1, 77))
	if m, _ := l.state.Master("m"); m.Pause == nil || m.Pause.UntilMs != 77 || m.Pause.Reason != "why" {
		t.Fatalf("got %+v; want a pause until 77 with its reason", m.Pause)
	}
	since := l.index
	l.ok(resumed("m", "x is missing"))
	for e := range must(l.state.EventsSince(raftfsm.Cursor{Index: since, Ordinal: math.MaxUint32 - 1})) {
		if e.Kind != raftfsm.EventResume || e.Detail != "x is missing" {
			t.Errorf("got %+v; want %s, with the overridden check", e, raftfsm.EventResume)
		}
	}
}

func TestNewNameAllowsZeroWidthJoinerOnlyInEmoji(t *testing.T) {
	for name, accepted := range map[string]bool{"team-👩\u200d💻": true, "a\u200db": false, "a\u200d": false} {
		if err := raftfsm.CheckNewName(name); (err == nil) != accepted {
			t.Errorf("%q: got %v, want it accepted: %t", name, err, accepted)
		}
	}
}
