package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// seenTwice returns the symptoms of an instance whose last two readings, up to now, showed errors.
func seenTwice(kind detector.Symptom) (s *detector.Symptoms) {
	var previous *detector.Info
	for n := range int64(3) {
		info := &detector.Info{}
		switch kind {
		case detector.WritesPaused:
			info.Clients.Paused = true
		case detector.ClientsWaiting:
			info.Clients.Blocked = 1
		default:
			info.Clients.Errors[kind] = 5 * n
		}
		s, previous = s.Next(previous, info, now.Add(time.Duration(n-2)*time.Second)), info
	}
	return s
}

// clientCase changes a healthy group. If code is empty, no finding is expected.
type clientCase struct {
	name, code, wantText string
	change               func(m *raftfsm.Master, master, replica *Instance)
}

func clientCases() []clientCase {
	blocked := func(d time.Duration) []Call { return []Call{{Command: "SET", Client: "10.0.0.9 shop", Took: d}} }
	switched := func(d time.Duration) []*raftfsm.Failover {
		return []*raftfsm.Failover{{Kind: raftfsm.KindPlanned, Switched: true, SwitchedAtMs: ago(d)}}
	}
	type master = *raftfsm.Master
	return []clientCase{
		{"a write stays blocked", "writes_blocked", "10.0.0.9 shop (SET)", func(_ master, in, _ *Instance) {
			in.Blocked = blocked(2 * time.Second)
		}},
		{"a brief pause", "", "", func(_ master, in, _ *Instance) { in.Blocked = blocked(0) }},
		{"clients time out and retry", "writes_blocked", "CLIENT UNPAUSE", func(_ master, in, _ *Instance) {
			in.Blocked, in.Symptoms = blocked(0), seenTwice(detector.ClientsWaiting)
		}},
		{"an idle queue", "", "", func(_ master, in, _ *Instance) { in.Symptoms = seenTwice(detector.ClientsWaiting) }},
		{"Valkey reports a pause", "writes_blocked", "CLIENT PAUSE", func(_ master, in, _ *Instance) {
			in.Clients.Paused, in.Symptoms = true, seenTwice(detector.WritesPaused)
		}},
		{"FAILOVER is stuck", "writes_blocked", "FAILOVER ABORT", func(_ master, in, _ *Instance) {
			in.AwaitsFailover, in.Symptoms = true, seenTwice(detector.WritesPaused)
		}},
		{"a switchover pauses writes", "", "", func(m master, in, _ *Instance) {
			in.Blocked, m.Failover = blocked(time.Minute), &raftfsm.Failover{}
		}},
		{"a drill pauses writes", "", "", func(_ master, in, _ *Instance) {
			in.Blocked, in.Drill = blocked(time.Minute), true
		}},
		{
			"maxclients is reached",
			"max_clients",
			"maxclients 20, and rejects new connections (ERR max number of clients reached); " +
				"clients with the most connections: 10.0.0.9 shop (15)",
			func(_ master, in, _ *Instance) {
				*in = Instance{
					Addr: in.Addr, AtMaxClients: true, Clients: detector.Clients{Max: 20},
					ClientHosts: []ClientHost{{"10.0.0.9 shop", 15}},
				}
			},
		},
		{"maxclients is reached intermittently", "max_clients", "", func(_ master, in, _ *Instance) {
			in.Clients, in.Symptoms = detector.Clients{Connected: 97, Max: 100}, seenTwice(detector.RejectedConnections)
		}},
		{"protected mode rejects a remote client", "", "", func(_ master, in, _ *Instance) {
			in.Clients, in.Symptoms = detector.Clients{Connected: 7, Max: 100}, seenTwice(detector.RejectedConnections)
		}},
		{"a replica has reached maxclients", "replica_max_clients", "", func(_ master, _, in *Instance) {
			*in = Instance{Addr: in.Addr, AtMaxClients: true}
		}},
		{
			"writes to a replica",
			"readonly_errors",
			"10 writes with READONLY; writing clients: 10.0.0.9 shop (SET)",
			func(m master, _, in *Instance) {
				m.History, in.Writers, in.Symptoms = switched(61*time.Second), blocked(0), seenTwice(detector.ReadOnly)
			},
		},
		{"writes to a replica just after a switch", "", "", func(m master, _, in *Instance) {
			m.History, in.Symptoms = switched(59*time.Second), seenTwice(detector.ReadOnly)
		}},
		{"just below maxmemory", "master_full", "OOM", func(_ master, in, _ *Instance) {
			in.InfoValues, in.Symptoms = map[string]int64{"used_memory": 999_990_000}, seenTwice(detector.OutOfMemory)
		}},
		{"maxmemory was raised", "", "", func(_ master, in, _ *Instance) {
			in.InfoValues, in.Symptoms = map[string]int64{"used_memory": 800_000_000}, seenTwice(detector.OutOfMemory)
		}},
		{"NOREPLICAS without CONFIG GET", "min_replicas_unmet", "NOREPLICAS", func(_ master, in, _ *Instance) {
			delete(in.Settings, "min-replicas-to-write")
			in.LimitsWrites, in.GoodReplicas, in.Symptoms = true, 1, seenTwice(detector.NoReplicas)
		}},
	}
}

func TestEachClientProblemProducesOneFinding(t *testing.T) {
	for _, c := range clientCases() {
		facts := healthyFacts()
		g := facts.Groups[0]
		c.change(g.Master, &g.Instances[0], &g.Instances[1])
		found := FindingsToRemember(CheckGroups(facts))
		if c.code == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || found[0].Code != c.code || found[0].Unhealthy ||
			!strings.Contains(found[0].Text+strings.Join(found[0].Commands, ""), c.wantText) {
			t.Errorf("%s: got %+v, want only %q with %q", c.name, found, c.code, c.wantText)
		}
	}
}

func TestFindingIsOutdatedIfInstanceIsUnreachable(t *testing.T) {
	f, m := Finding{Code: "saving_fails", Instance: at("r2")}, &raftfsm.Master{}
	for _, cause := range []raftfsm.Cause{0, raftfsm.CauseError, raftfsm.CauseRefused, raftfsm.CauseTimeout} {
		want := cause == raftfsm.CauseRefused || cause == raftfsm.CauseTimeout
		if got := IsOutdated(f, m, func(raftfsm.Addr) detector.Observation {
			return detector.Observation{LatestCause: cause}
		}); got != want {
			t.Errorf("%v: got %v, want %v", cause, got, want)
		}
	}
}

func TestHeadlineMentionsWarnings(t *testing.T) {
	warning := func(code string) Finding { return Finding{Severity: Warning, Code: code} }
	syncing := Finding{Severity: Warning, Code: "replica_syncing", Settling: true}
	for want, found := range map[string][]Finding{
		"No problems found":            nil,
		"No problems found; 1 warning": {warning("recent_failover")},
		"No problems found so far; 1 warning (some Redis instances not checked yet)": {NotExamined(3)},
		"No problems found so far; 2 warnings (no usable replica for 1 master)":      {warning("voters_even"), syncing},
		"1 problem needs attention; 1 warning": {
			{Severity: Problem, Code: "max_clients"}, syncing,
		},
	} {
		l := List{Findings: found, Services: Services{Worst: Served}}
		l.PruneAndSort()
		if got := l.Headline(true, nil); got != "Clients are served. "+want {
			t.Errorf("got %q, want %q", got, want)
		}
		warnings := slices.DeleteFunc(l.Findings, func(f Finding) bool { return f.Severity != Warning })
		if slices.IndexFunc(warnings, func(f Finding) bool { return f.Code == syncing.Code }) > 0 {
			t.Errorf("got %+v, want the missing replica first", warnings)
		}
	}
}
