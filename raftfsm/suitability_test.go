package raftfsm_test

import (
	"fmt"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (l *log) compatibility(name string, port int, c *raftlogv1.Compatibility) *raftlogv1.Command {
	c.RunId = fmt.Sprint("run", port)
	return &raftlogv1.Command{Op: &raftlogv1.Command_SetCompatibility{SetCompatibility: &raftlogv1.SetCompatibility{
		Master: name, Generation: l.master(name).Generation,
		Instances: []*raftlogv1.InstanceCompatibility{{Address: addr(port), Compatibility: c}},
	}}}
}

func TestInvalidSetCompatibilityIsRefused(t *testing.T) {
	l := synchronous(t, raftfsm.SyncOn)
	c := l.compatibility("m", 902, &raftlogv1.Compatibility{})
	l.refused(raftfsm.NotFound, l.compatibility("m", 909, &raftlogv1.Compatibility{}))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m"}}})
	l.refused(raftfsm.StaleGeneration, c)
}

func TestUnsuitableMemberIsNotPromoted(t *testing.T) {
	for code, replica := range map[string]*raftlogv1.Compatibility{
		"":                          {RedisVersion: "7.0.2"}, // Its modules are unknown.
		raftfsm.UnsuitableRelease:   {RedisVersion: "6.0.16"},
		raftfsm.UnsuitableModules:   {Modules: "json", ModulesKnown: true},
		raftfsm.UnsuitableRejected:  {Skipped: raftfsm.SkippedByProcess},
		raftfsm.UnsuitableRestarted: {Skipped: raftfsm.SkippedByEarlierProcess},
	} {
		l := synchronous(t, raftfsm.SyncOn)
		l.ok(l.compatibility("m", 901,
			&raftlogv1.Compatibility{RedisVersion: "7.0.15", Modules: "json search", ModulesKnown: true}))
		l.ok(l.compatibility("m", 902, replica))
		if got := l.master("m").RecordedUnsuitability(raftfsm.AddrOf(addr(902))); got.Code != code {
			t.Errorf("got %+v, want the code %q", got, code)
		}
		l.voteMasterDown()
		want := raftfsm.DurabilityGuaranteed
		if code != "" {
			l.refused(raftfsm.BadCandidate, l.begin("m", 902, inSync))
			want = raftfsm.DurabilityNotGuaranteed
		}
		l.ok(switchTo("m", l.ok(l.begin("m", 902, inSync, byCommand)).Epoch, 901, 902))
		if got := l.master("m").Failover.Durability; got != want {
			t.Errorf("%q: got %v, want %v", code, got, want)
		}
	}
}

func TestOlderMemberBecomesUnsuitableAtTheSwitch(t *testing.T) {
	l := synchronous(t, raftfsm.SyncStrict)
	for port, version := range map[int]string{901: "6.0.16", 902: "7.0.15", 903: "6.0.16"} {
		l.ok(l.compatibility("m", port, &raftlogv1.Compatibility{RedisVersion: version}))
	}
	l.voteMasterDown()
	l.ok(switchTo("m", l.ok(l.begin("m", 902, inSync)).Epoch, 901, 902))
	l.wantMembers(903)
	if got := l.master("m").RecordedUnsuitability(raftfsm.AddrOf(addr(903))); got.Code != raftfsm.UnsuitableRelease {
		t.Errorf("got %+v, want an unsuitable release", got)
	}
}
