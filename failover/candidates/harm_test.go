package candidates

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// pair is a master m and a target t, which start with equal profiles.
type pair struct {
	m, t    *detector.Profile
	options raftfsm.Options
}

// harmCodes returns the codes of the target's harms after a change to the pair.
func harmCodes(change func(p *pair)) string {
	now := time.Unix(1_800_000_000, 0)
	healthy := detector.Profile{
		At: now, RunID: "current", MaxMemory: 1000, UsedMemory: 500, EvictionPolicy: "noeviction", Clients: 50,
		MaxClients: 100, OnlineReplicas: 1, Databases: 16, PasswordKnown: true,
	}
	p := &pair{m: new(healthy), t: new(healthy)}
	change(p)
	master, target := raftfsm.Addr{Host: "m", Port: 1}, raftfsm.Addr{Host: "t", Port: 1}
	v := observed.View{
		Master: &raftfsm.Master{Address: master, Options: p.options}, Now: now,
		Observe: func(a raftfsm.Addr) (*detector.Observation, bool) {
			profile := map[raftfsm.Addr]*detector.Profile{master: p.m, target: p.t}[a]
			return &detector.Observation{Info: &detector.Info{RunID: "current"}, Profile: profile}, true
		},
	}
	var codes []string
	for _, h := range Harms(v, target) {
		codes = append(codes, h.Code)
	}
	return strings.Join(codes, " ")
}

func TestHarmsAreReportedIfCandidateIsLessCapableThanMaster(t *testing.T) {
	app := func(hashes string) redisacl.Users {
		return redisacl.Users{{Name: "app", Rules: redisacl.Rules("on " + cmp.Or(hashes, "nopass"))}}
	}
	full := func(p *pair) { p.m.UsedMemory, p.t.UsedMemory = 990, 1010 }
	password := func(p *pair) { p.options.AuthUser, p.t.Password = "sentineld", raftfsm.NewSecret("other") }
	for _, c := range []struct {
		name, want string
		change     func(p *pair)
	}{
		{"equal", "", func(*pair) {}},
		{"not read", HarmUnread, func(p *pair) { p.t = nil }},
		{"master not read", HarmUnread, func(p *pair) { p.m = nil }},
		{"read before a restart", HarmUnread, func(p *pair) { p.t.RunID = "former" }},
		{"read long ago", HarmUnread, func(p *pair) { p.t.At = p.t.At.Add(-time.Minute) }},
		{"reading failed", HarmUnread, func(p *pair) { p.t.Err = "timeout" }},
		{"only INFO is allowed", "", func(p *pair) { p.t.Databases, p.t.MaxClients, p.t.PasswordKnown = 0, 0, false }},

		{"limit below the data", HarmMemory, func(p *pair) { p.t.MaxMemory = 400 }},
		{"limit just above the data", HarmMemory, func(p *pair) { p.m.MaxMemory, p.t.MaxMemory = 0, 520 }},
		{"the data has not arrived yet", HarmMemory, func(p *pair) { p.t.MaxMemory, p.t.UsedMemory = 400, 10 }},
		{"lower limit with room", "", func(p *pair) { p.t.MaxMemory = 800 }},
		{"no limit", "", func(p *pair) { p.t.MaxMemory = 0 }},
		{"same limit, but larger data", HarmMemory, func(p *pair) { p.t.UsedMemory = 1100 }},
		{"both around 90%", "", func(p *pair) { p.m.UsedMemory, p.t.UsedMemory = 899, 901 }},
		{"both full", "", full},
		{"both full, lower limit", HarmMemory, func(p *pair) { full(p); p.t.MaxMemory = 900 }},
		{"both full, only it evicts", HarmEviction, func(p *pair) { full(p); p.t.EvictionPolicy = "allkeys-lru" }},
		{"both full, it does not evict", HarmEviction, func(p *pair) { full(p); p.m.EvictionPolicy = "allkeys-lru" }},
		{"both full, both evict", "", func(p *pair) {
			full(p)
			p.m.EvictionPolicy, p.t.EvictionPolicy = "allkeys-lru", "allkeys-lfu"
		}},
		{"another policy with room", "", func(p *pair) { p.t.EvictionPolicy = "allkeys-lru" }},

		{"missing module", HarmModules, func(p *pair) { p.m.Modules = []string{"search"} }},
		{"extra module", "", func(p *pair) { p.t.Modules = []string{"search"} }},
		{"failed save", HarmPersistence, func(p *pair) { p.t.SaveStopsWrites = true }},
		{"failed AOF", HarmPersistence, func(p *pair) { p.t.AOFStopsWrites = true }},
		{"both disks fail", "", func(p *pair) { p.m.SaveStopsWrites, p.t.AOFStopsWrites = true, true }},

		{"enough replicas", "", func(p *pair) { p.t.MinReplicas = 1 }},
		{"too few replicas", HarmMinReplicas, func(p *pair) { p.t.MinReplicas = 2 }},
		{"too few for both", "", func(p *pair) { p.m.MinReplicas, p.t.MinReplicas = 2, 2 }},
		{"the fence lowers the number", "", func(p *pair) { p.t.MinReplicas, p.options.Fence = 2, true }},

		{"low maxclients", HarmMaxClients, func(p *pair) { p.t.MaxClients, p.t.Clients = 40, 3 }},
		{"full of its own clients", HarmMaxClients, func(p *pair) { p.t.Clients = 100 }},
		{"master at the same maxclients", "", func(p *pair) { p.m.Clients = 100 }},
		{"database in use", HarmDatabases, func(p *pair) { p.m.LastDatabase, p.t.Databases = 4, 4 }},
		{"unused databases", "", func(p *pair) { p.m.LastDatabase, p.t.Databases = 3, 4 }},

		{"missing user", HarmCredentials, func(p *pair) { p.m.Users, p.t.Users = app(""), redisacl.Users{} }},
		{"unusable user", "", func(p *pair) { p.m.Users, p.t.Users = redisacl.Users{{Name: "old", Rules: "off #a"}}, app("") }},
		{"other password", HarmCredentials, func(p *pair) { p.m.Users, p.t.Users = app("#a"), app("#b") }},
		{"only it needs a password", HarmCredentials, func(p *pair) { p.m.Users, p.t.Users = app(""), app("#b") }},
		{"it needs no password", "", func(p *pair) { p.m.Users, p.t.Users = app("#a"), app("") }},
		{"password rotation", "", func(p *pair) { p.m.Users, p.t.Users = app("#a #b"), app("#b") }},
		{"users unknown", "", func(p *pair) { p.m.Users = app("#a") }},
		{"other requirepass", HarmCredentials, password},
		{"outdated requirepass", "", func(p *pair) { password(p); p.m.Users, p.t.Users = app("#a"), app("#a") }},
		{"the node's password works on both", "", func(p *pair) { password(p); p.options.AuthUser = "" }},
	} {
		if got := harmCodes(c.change); got != c.want {
			t.Errorf("%s: got %q; want %q", c.name, got, c.want)
		}
	}
}
