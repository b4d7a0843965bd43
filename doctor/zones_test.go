package doctor

import (
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func applied(st *raftfsm.State, c *raftlogv1.Command) *raftfsm.State {
	st, _ = raftfsm.Apply(st, st.Index()+1, c)
	return st
}

// stateWithZones returns a state with one voter for each argument, which is its zone.
func stateWithZones(zones ...string) *raftfsm.State {
	st := raftfsm.ApplyServers(stateWithVoters(), 10, nil)
	st = applied(st, &raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}},
	})
	var servers []raftfsm.Server
	for i, zone := range zones {
		id := "n" + strconv.Itoa(i+1)
		servers = append(servers, raftfsm.Server{ID: id, Voter: true})
		st = applied(raftfsm.ApplyServers(st, st.Index()+1, servers), &raftlogv1.Command{
			Op: &raftlogv1.Command_RegisterNode{
				RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: id, MaxLevel: raftfsm.Level, Zone: zone},
			},
		})
	}
	return st
}

func withDrainedZone(st *raftfsm.State, zone string) *raftfsm.State {
	return applied(
		st,
		&raftlogv1.Command{Op: &raftlogv1.Command_DrainZone{DrainZone: &raftlogv1.DrainZone{Zone: zone}}},
	)
}

func withPattern(st *raftfsm.State, pattern string) *raftfsm.State {
	set := &raftlogv1.SetZone{Name: "a", Patterns: []string{pattern}}
	return applied(st, &raftlogv1.Command{Op: &raftlogv1.Command_SetZone{SetZone: set}})
}

// zoneFindings returns the findings about a master in zone a with a replica in zone b. The cluster has
// 2+2+1 voters, and the quorum is 3.
func zoneFindings(changes ...func(*scene)) []Finding {
	placed := func(s *scene) {
		s.state, s.Options.Quorum = stateWithZones("a", "a", "b", "b", "w"), 3
		s.Instances[0].Zone, s.Instances[1].Zone, s.replica.Info.Priority = "a", "b", 100
	}
	return masterFindings(append([]func(*scene){placed}, changes...)...)
}

func zoneCases() []findingCase {
	quorum := func(n int) func(*scene) { return func(s *scene) { s.Options.Quorum = n } }
	voters := func(zones ...string) func(*scene) { return func(s *scene) { s.state = stateWithZones(zones...) } }
	replicaIn := func(zone string) func(*scene) { return func(s *scene) { s.Instances[1].Zone = zone } }
	away := func(s *scene) { s.Options.HomeZone, s.Options.FailbackAfter = "b", time.Minute }
	manual := func(code string) func(*scene) {
		return func(s *scene) { s.ready.Blockers, s.ready.ManualChoice = []failover.Blocker{{Code: code}}, at("r2") }
	}
	onHost := func(st *raftfsm.State) []Finding { return CheckZones(st, OnHost) }
	return []findingCase{
		{"labels that Kubernetes has added", CheckZones(stateWithZones("a", "a", "a"), InKubernetes), "", ""},
		{"no zones", onHost(stateWithZones("", "", "")), "", ""},
		{"two sites and a witness", onHost(stateWithZones("a", "a", "b", "b", "w")), "", ""},
		{"half of the voters in one zone", onHost(stateWithZones("a", "a", "b", "c")), "zone_majority", "-zone a"},
		{"a voter without a zone", onHost(stateWithZones("a", "b", "")), "node_zone_unknown", "n3"},
		{"a drained zone", onHost(withDrainedZone(stateWithZones("a", "b", "c"), "b")), "zone_drained", "undrain b"},
		{
			"two spellings",
			onHost(stateWithZones("East", "east", "west")),
			"zone_names_differ_in_case",
			"East and east",
		},
		{
			"a stored pattern that cannot match", onHost(withPattern(stateWithZones("a", "b", "c"), "10.0.1.x")),
			"zone_pattern_invalid", "10.0.1.0/24",
		},
		{"a well-placed group", zoneFindings(), "", ""},
		{"zones that only Valkey reports", zoneFindings(voters("", "", ""), replicaIn("a")), "", ""},
		{"all instances in one zone", zoneFindings(replicaIn("a")), "zone_no_replica", "outside zone a"},
		{
			"a remote replica on loopback",
			zoneFindings(func(s *scene) { s.Instances[1].Addr = at("127.0.0.1") }), "zone_no_replica", "",
		},
		{
			"a remote replica with priority 0",
			zoneFindings(func(s *scene) { s.replica.Info.Priority = 0 }), "zone_no_replica", "",
		},
		{
			"strict mode with one instance per zone",
			zoneFindings(func(s *scene) { s.Options.SyncReplication = raftfsm.SyncStrict }),
			"zone_strict_no_member zone_strict_no_member", "zone a",
		},
		{"an instance without a zone", zoneFindings(replicaIn("")), "zone_unknown", "r2:6379"},
		{"a quorum that one zone reaches", zoneFindings(quorum(2)), "zone_quorum_alone", "set m quorum=3"},
		{"a quorum that needs both sites", zoneFindings(quorum(4)), "zone_quorum_lost", "set m quorum=3"},
		{
			"two sites without a witness", zoneFindings(voters("a", "a", "b"), quorum(2)), "zone_quorum_alone",
			"spread the voters",
		},
		{"a misspelled home zone", zoneFindings(func(s *scene) { s.Options.HomeZone = "A" }), "home_zone_empty", ""},
		{"the master is outside its home zone", zoneFindings(away), "failback_pending", "in sync there for 1m0s"},
		{
			"a rejected replica in the home zone",
			zoneFindings(away, func(s *scene) { s.ready.FailbackRejection = "r2 is too far" }),
			"failback_pending", "cannot fail back, because r2 is too far",
		},
		{
			"a drained home zone", zoneFindings(away, func(s *scene) { s.state = withDrainedZone(s.state, "b") }),
			"failback_pending", "zone b is drained",
		},
		{
			"a failback that was rolled back", zoneFindings(away, func(s *scene) {
				s.History = []*raftfsm.Failover{{Failback: true, EndedAtMs: ago(time.Second)}}
			}), "failback_pending", "not retried before 12:00:29 UTC",
		},
		{
			"moved by an operator",
			zoneFindings(away, func(s *scene) { s.FailbackSuspensions = []*raftfsm.Pause{{Actor: "ops"}} }),
			"failback_suspended", "sentinelctl failback resume m",
		},
		{"only a remote replica", zoneFindings(manual(failover.BlockNoReplica)), "no_replica", "in the master's zone"},
		{
			"a master without a zone",
			zoneFindings(manual(failover.BlockNoReplica), func(s *scene) { s.Instances[0].Zone = "" }),
			"no_replica zone_unknown", "assign a zone to the master",
		},
		{
			"waiting for an operator", zoneFindings(manual(failover.BlockCrossZone), func(s *scene) { s.ODown = 1 }),
			"master_down!", "is missing; sentinelctl failover m --force --to r2:6379",
		},
	}
}
