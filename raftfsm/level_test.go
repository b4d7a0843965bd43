package raftfsm_test

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestOnlyCommandsThatKeepTheClusterRunningAreProposedBelowMinLevel(t *testing.T) {
	allowed := []protoreflect.Name{
		"mark", "found_cluster", "register_node", "set_feature_level", "report", "expire_reports",
	}
	newer := []protoreflect.Name{"record_safe_restart", "record_backup", "dismiss_backup", "record_rotation"}
	below, at := newLogAt(t, raftfsm.MinLevel-1).state, newLogAt(t, raftfsm.MinLevel).state
	ops := new(raftlogv1.Command).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range ops.Len() {
		op, c := ops.Get(i), &raftlogv1.Command{}
		c.ProtoReflect().Mutable(op)
		if err, want := below.CheckLevel(c), slices.Contains(allowed, op.Name()); (err == nil) != want {
			t.Errorf("%s below MinLevel: got %v; want it allowed: %t", op.Name(), err, want)
		}
		if err, want := at.CheckLevel(c), !slices.Contains(newer, op.Name()); (err == nil) != want {
			t.Errorf("%s at MinLevel: got %v; want it allowed: %t", op.Name(), err, want)
		}
	}
}

// Apply goes by the level in the header, because a stored entry may be older than MinLevel.
func TestApplyChecksOnlyTheHeaderLevel(t *testing.T) {
	l := newLogAt(t, 4)
	l.ok(monitor("m", 1))
	c := monitor("n", 2)
	c.Header = &raftlogv1.Header{Level: 5}
	l.refused(raftfsm.LevelTooHigh, c)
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
		{"a", 1, "upgrade or remove node-a first"},
		{"b", 2, "upgrade or remove node-a first"},
		{"c", 1, "upgrade or remove node-a, node-c first"},
		{"a", 2, "upgrade or remove node-c first"},
		{"c", 2, "every node supports it, so try again in a second"},
	} {
		l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: c.id, NodeId: "node-" + c.id, MaxLevel: c.level,
		}}})
		if err := l.state.RequireLevel(2); err == nil || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s at %d: got %v, want %q", c.id, c.level, err, c.want)
		}
	}
	l.servers("a", "b", "c", "d")
	if err := l.state.RequireLevel(2); err == nil || !strings.HasSuffix(err.Error(), "upgrade every node first") {
		t.Errorf("with an unregistered voter: got %v; want upgrade every node first", err)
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
