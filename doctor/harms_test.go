package doctor

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// harmCases has, by the name of a harm's constant, a change that gives a replica that harm, and the only finding.
var harmCases = map[string]struct {
	change func(master, replica *Instance)
	want   string
}{
	"HarmMemory": {func(_, r *Instance) { r.Profile.UsedMemory = 1100 }, "promotion_harmful"},
	"HarmEviction": {func(m, r *Instance) {
		m.Profile.UsedMemory, r.Profile.UsedMemory = 990, 990
		r.Profile.EvictionPolicy, r.Settings["maxmemory-policy"] = "allkeys-lru", "allkeys-lru"
	}, "eviction_worse"},
	"HarmModules":     {func(m, _ *Instance) { m.Profile.Modules = []string{"search"} }, "module_missing"},
	"HarmPersistence": {func(_, r *Instance) { r.Profile.SaveStopsWrites = true }, "saving_fails"},
	"HarmMinReplicas": {func(_, r *Instance) { r.Profile.MinReplicas = 3 }, "promotion_harmful"},
	"HarmMaxClients":  {func(_, r *Instance) { r.Profile.MaxClients = 40 }, "promotion_harmful"},
	"HarmDatabases":   {func(m, _ *Instance) { m.Profile.LastDatabase = 16 }, "promotion_harmful"},
	"HarmCredentials": {func(m, r *Instance) {
		m.Users, r.Users = redisacl.Users{{Name: "app", Rules: "on nopass"}}, redisacl.Users{}
	}, "users_missing"},
}

// harmsWithoutCase are the harms that an inspection does not report, with the reason.
var harmsWithoutCase = map[string]string{
	"HarmUnread":     "explain does not list it",
	"HarmUnsuitable": "the probes report it: see syncSetCases and rejectedCommandsCases",
}

// harmFindings returns the faults of the replica r2 after a change to a healthy group.
func harmFindings(change func(master, replica *Instance), mode func(*raftfsm.Master)) []Finding {
	f := healthyFacts()
	g := &f.Groups[0]
	for i := range g.Instances {
		g.Instances[i].Profile = &detector.Profile{
			MaxMemory: 1000, UsedMemory: 500, EvictionPolicy: "noeviction", Clients: 50, MaxClients: 100,
			OnlineReplicas: 2, Databases: 16,
		}
	}
	mode(g.Master)
	change(&g.Instances[0], &g.Instances[1])
	g.CompareUsers()
	return slices.DeleteFunc(FindingsToRemember(CheckGroups(f)), func(x Finding) bool {
		return !strings.Contains(x.Text, "r2:6379") || x.Code == "sync_restart_unsafe"
	})
}

// harmConstants returns the names of the codes of harms. It reads the source, so that a new code cannot be missed.
func harmConstants(t *testing.T) (names []string) {
	t.Helper()
	paths, _ := filepath.Glob("../failover/candidates/*.go")
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, "Harm") {
				names = append(names, spec.Names[0].Name)
			}
		}
	}
	if len(names) < len(harmCases) {
		t.Fatalf("found only the harms %v", names)
	}
	return names
}

func TestEveryHarmIsOneFindingInEveryMode(t *testing.T) {
	modes := map[string]func(*raftfsm.Master){
		"asynchronous": func(*raftfsm.Master) {},
		"fence":        func(m *raftfsm.Master) { m.Options.Fence = true },
		"synchronous": func(m *raftfsm.Master) {
			m.Options.SyncReplication, m.Sync = raftfsm.SyncOn, &raftfsm.SyncSet{}
		},
	}
	for _, name := range harmConstants(t) {
		c, known := harmCases[name]
		if !known {
			if harmsWithoutCase[name] == "" {
				t.Errorf("%s needs a finding, and a case in harmCases", name)
			}
			continue
		}
		for mode, set := range modes {
			want := c.want
			if name == "HarmMinReplicas" && mode == "fence" {
				want = "" // The cluster manages the setting, so this is no harm.
			}
			if found := harmFindings(c.change, set); codesOf(found) != want {
				t.Errorf("%s, %s: got %q; want %q", name, mode, codesOf(found), want)
			}
		}
	}
}

func TestHarmIsOmittedIfReportedOrIrrelevant(t *testing.T) {
	for want, change := range map[string]func(_, r *Instance){
		"maxmemory_smaller": func(_, r *Instance) { r.Profile.MaxMemory, r.Settings["maxmemory"] = 400, "400" },
		"min_replicas_unmet": func(_, r *Instance) {
			r.Profile.MinReplicas, r.Settings["min-replicas-to-write"] = 3, "3"
		},
		"saving_fails": func(_, r *Instance) { r.Profile.SaveStopsWrites, r.RightsUnknown = true, "MISCONF" },
		"":             func(_, r *Instance) { r.Profile.MaxClients, r.Priority = 40, 0 },
	} {
		if got := codesOf(harmFindings(change, func(*raftfsm.Master) {})); got != want {
			t.Errorf("got %q; want %q", got, want)
		}
	}
}

func rejectedCommandsCases() []findingCase {
	rejected := func(s *scene) {
		i := s.replica.Info
		i.RunID, i.MasterLinkUp, i.Offset, i.ErrorReplies = "run3", true, 100, 1
		i.ReplID = "history"
	}
	resynced := func(s *scene) { s.replica.FullResync.Done = true }
	const code = "replica_rejected_commands"
	return []findingCase{
		{"rejected commands", masterFindings(rejected), code, "'REPLICAOF r1 6379' EXEC | redis-cli -h r2"},
		{"rejected with a fence", masterFindings(rejected, func(s *scene) { s.Options.Fence = true }), code, ""},
		{"rejected in synchronous mode", syncFindings(rejected), "sync_no_suitable_member! sync_resync_needed", ""},
		{"rejected before a resync", masterFindings(rejected, resynced), "", ""},
		{
			"rejected, and the master is down",
			masterFindings(rejected, func(s *scene) { s.ODown, s.ODownAtMs = 1, ago(usualFailoverTime*2) }),
			"master_down!", "",
		},
	}
}
