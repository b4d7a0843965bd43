package doctor

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func quarantineCases() []findingCase {
	quarantined := func(i detector.Info) func(*scene) {
		return func(s *scene) {
			s.Instances[1].Quarantine = &raftfsm.Quarantine{
				Cause: raftfsm.QuarantineMoreKeys, Keys: 1000, MasterKeys: 7,
			}
			i.Role, i.Keys = raftfsm.RoleReplica, 1000
			s.replica.Info, s.master.Info.Keys = &i, 7
		}
	}
	saved := quarantined(detector.Info{HasRDB: true})
	noCandidate := func(s *scene) { s.ready.Blockers = []failover.Blocker{{Code: failover.BlockNoGoodReplica}} }
	another := func(s *scene) { s.Instances = append(s.Instances, raftfsm.Instance{Addr: at("r3")}) }
	countFails := func(why observed.CountFailure) func(*scene) {
		return func(s *scene) {
			s.ready.FailedCounts = []observed.Count{
				{Instance: at("r2"), Failure: why, Detail: "timeout"},
			}
		}
	}
	repaired := func(s *scene) { s.Instances[1].Quarantine.Cause = raftfsm.QuarantineRepaired }
	unsaved := func(s *scene) { s.Instances[1].Quarantine.Cause = raftfsm.QuarantineUnsavedWrites }
	return []findingCase{
		{
			"the advice about unsaved writes", masterFindings(saved, unsaved), "quarantined",
			"To find out why no file was saved, run sentinelctl history m --steps",
		},
		{
			"the commands for unsaved writes", masterFindings(saved, unsaved), "quarantined",
			"lost-writes copy m r2:6379; sentinelctl quarantine discard m r2:6379; sentinelctl failover m --force",
		},
		{
			"a count times out", masterFindings(saved, countFails(observed.CountFailed)), "quarantined",
			"Its live keys cannot be counted (timeout)",
		},
		{
			"a count gets MASTERDOWN", masterFindings(saved, countFails(observed.CountMasterDown)), "quarantined",
			"redis-cli -h r2 -p 6379 CONFIG SET replica-serve-stale-data yes",
		},
		{
			"a count is denied", masterFindings(saved, countFails(observed.CountDenied)), "quarantined",
			"redis-cli -h r2 -p 6379 ACL SETUSER default +scan +select",
		},
		{
			"SCAN is renamed", masterFindings(saved, countFails(observed.CountUnknownCommand)), "quarantined",
			"sentinelctl set m 'rename-command=COMMAND NEWNAME'",
		},
		{
			"the advice about a repaired AOF", masterFindings(saved, repaired), "quarantined",
			"; if you restored this instance's data on purpose, make it the master",
		},
		{
			"the commands for a repaired AOF", masterFindings(saved, repaired), "quarantined",
			"sentinelctl failover m --force --to r2:6379; sentinelctl lost-writes copy m r2:6379; ",
		},
		{
			"two quarantined instances",
			masterFindings(saved, another, func(s *scene) { s.Instances[2].Quarantine = s.Instances[1].Quarantine }),
			"quarantined quarantined", "all 2 quarantined instances, run sentinelctl quarantine discard m --all",
		},
		{
			"only function libraries, in memory",
			masterFindings(quarantined(detector.Info{Libraries: 1}), func(s *scene) { s.replica.Info.Keys = 0 }),
			"quarantined", "This copy exists only in memory",
		},
		{
			"quarantined and saved", masterFindings(saved, another), "quarantined",
			"(key count 1000, master 7); check whether",
		},
		{
			"quarantined with an AOF",
			masterFindings(quarantined(detector.Info{AOF: true, AOFComplete: true, Written: 5}), another),
			"quarantined", "master 7); check whether",
		},
		{
			"quarantined in memory", masterFindings(quarantined(detector.Info{}), another), "quarantined",
			"This copy exists only in memory; first save the copy with redis-cli -h r2 -p 6379 BGSAVE",
		},
		{
			"quarantined with an old RDB file", masterFindings(quarantined(detector.Info{HasRDB: true, Written: 5})),
			"quarantined", "The latest writes of this copy exist only in memory",
		},
		{
			"the master has grown since", masterFindings(saved, func(s *scene) { s.master.Info.Keys = 50 }),
			"quarantined", "The master now has 50 keys",
		},
		{
			"the only replica is quarantined", masterFindings(saved, noCandidate), "quarantined",
			"no replica can take over automatically",
		},
		{
			"another replica cannot be promoted either", masterFindings(saved, another, noCandidate),
			"quarantined no_promotable!", "",
		},
		{
			"the master needs the quarantined replica", masterFindings(saved, func(s *scene) {
				s.ready.Warnings = []failover.Blocker{{Code: failover.BlockWritesRefused}}
			}),
			"quarantined min_replicas_unmet!", "The master rejects writes",
		},
		{
			"a quarantine under a name that looks like a flag",
			masterFindings(saved, func(s *scene) { s.Name = "-m" }),
			"quarantined",
			"sentinelctl lost-writes copy -- -m r2:6379; sentinelctl failover --force --to r2:6379 -- -m; sentinelctl quarantine discard -- -m r2:6379",
		},
	}
}

func TestExaminationSkipsAQuarantinedInstance(t *testing.T) {
	m := &raftfsm.Master{Name: "m", Address: at("r1"), Options: raftfsm.DefaultOptions(), Instances: []raftfsm.Instance{
		{Addr: at("r1")}, {Addr: at("r2"), Member: true, Quarantine: &raftfsm.Quarantine{}},
	}}
	g := Group{Master: m, Resyncs: ResyncCounter{Since: now, Last: 9}, Instances: []Instance{
		{
			Addr: at("r1"), Role: raftfsm.RoleMaster, Requirepass: raftfsm.NewSecret("a"),
			Settings: map[string]string{"maxmemory": "0"},
		},
		{
			Addr: at("r2"), Role: raftfsm.RoleReplica, Priority: 100, LinkDown: true, Keys: 1000,
			Masterauth: raftfsm.NewSecret("b"),
			Settings:   map[string]string{"maxmemory": "1", "replica-read-only": "no"},
		},
	}}
	r := &report{}
	checkGroup(r, Facts{Now: now, Leader: "a", Voters: 3}, g)
	for _, f := range r.findings {
		if f.Severity != OK || f.Code == "replicas" || f.Code == "failover" {
			t.Errorf("got %s: %s", f.Code, f.What)
		}
	}
	if c := Compare(g, "redis-cli"); len(c.Steps)+len(c.Differences) > 0 ||
		!strings.Contains(strings.Join(c.Notes, "\n"), "r2:6379 is quarantined") {
		t.Errorf("got comparison %+v, want only a note", c)
	}
}
