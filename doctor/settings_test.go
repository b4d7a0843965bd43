package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestFixesPersistOnEveryInstance uses a group in which r3 has no configuration file.
func TestFixesPersistOnEveryInstance(t *testing.T) {
	all := func(g *Group, name, value string) {
		for _, in := range g.Instances {
			in.Settings[name] = value
		}
	}
	resyncs := func(g *Group) {
		g.Resyncs, g.Instances[1].LinkDown = ResyncCounter{Since: now.Add(-4 * time.Minute), First: 2, Last: 6}, true
		all(g, "client-output-buffer-limit", "slave 2000 1000 60")
	}
	for _, c := range []struct {
		code, setting string
		change        func(*Group)
	}{
		{"master_full", "maxmemory 6mb", func(g *Group) {
			all(g, "maxmemory", "4194304")
			g.Instances[0].OutOfMemory = true
		}},
		{"master_smaller", "maxmemory 0", func(g *Group) {
			all(g, "maxmemory", "1000")
			g.Master.History, g.Instances[0].OutOfMemory = []*raftfsm.Failover{{Switched: true, From: at("r4")}}, true
			g.Instances = append(g.Instances, Instance{
				Addr: at("r4"), ConnectError: "refused", Settings: map[string]string{"maxmemory": "0"},
			})
		}},
		{"copies_repeat", "repl-timeout 600", func(g *Group) {
			resyncs(g)
			all(g, "repl-timeout", "60")
		}},
		{"copies_repeat", "client-output-buffer-limit 'replica 268435456 0 0'", func(g *Group) {
			resyncs(g)
			g.Instances[0].InfoValues = map[string]int64{bufferDisconnectsField: 4, "total_system_memory": 1 << 30}
		}},
	} {
		f := healthyFacts()
		f.Groups[0].Instances[2].NoConfigFile = true
		c.change(&f.Groups[0])
		found := CheckGroups(f)
		x := found[slices.IndexFunc(found, func(x Finding) bool { return x.Code == c.code })]
		got := strings.NewReplacer("redis-cli -h ", "", " -p 6379 CONFIG", "", c.setting, "X").
			Replace(strings.Join(x.Commands, "; "))
		want := "r1 SET X; r1 REWRITE; r2 SET X; r2 REWRITE; r3 SET X"
		if got != want || !strings.HasSuffix(x.Advice, persistAdvice) {
			t.Errorf("%s: got %q and %q, want %q", c.code, got, x.Advice, want)
		}
	}
}

func TestEverySettingIsPersisted(t *testing.T) {
	for code, e := range Catalogue {
		sets := strings.Contains(strings.Join(e.Commands, " "), "CONFIG SET")
		temporary := code == "min_replicas_unmet"
		if sets && (!strings.Contains(new(reporter).expand(at("r1"), e.Advice), "chart values") ||
			slices.Contains(e.Commands, configRewriteCommand) == temporary) {
			t.Errorf("%s: got %q and %q", code, e.Advice, e.Commands)
		}
	}
}
