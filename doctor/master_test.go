package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// findingCase holds the findings of one test case. want is the expected result of codesOf,
// and wantText is part of the first finding's text, advice or commands.
type findingCase struct {
	name           string
	found          []Finding
	want, wantText string
}

func TestFindingCodesAndAdvice(t *testing.T) {
	for _, c := range slices.Concat(masterCases(), memberCases(), syncCases(), zoneCases(), integrityCases()) {
		if got := codesOf(c.found); got != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		} else if c.wantText != "" {
			if all := fmt.Sprintf("%s; %s; %s", c.found[0].Text, c.found[0].Advice,
				strings.Join(c.found[0].Commands, "; ")); !strings.Contains(all, c.wantText) {
				t.Errorf("%s: got %q, want it to contain %q", c.name, all, c.wantText)
			}
		}
	}
}

// stateWithVoters returns a state with the voters a, b and c, of which the named ones have
// registered.
func stateWithVoters(registered ...string) *raftfsm.State {
	st := raftfsm.New()
	apply := func(c *raftlogv1.Command) {
		c.Header = &raftlogv1.Header{Level: raftfsm.LevelOf(c), Proposer: "a"}
		st, _ = raftfsm.Apply(st, st.Index()+1, c)
	}
	apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_FoundCluster{
			FoundCluster: &raftlogv1.FoundCluster{ClusterId: "c1", ClusterName: "prod"},
		},
	})
	apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}},
	})
	st = raftfsm.ApplyServers(st, st.Index()+1,
		[]raftfsm.Server{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}})
	for _, id := range registered {
		apply(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: id, NodeId: id, MaxLevel: raftfsm.Level, Raft: at(id).Proto(), Grpc: at(id).Proto(),
		}}})
	}
	return st
}

func ago(d time.Duration) int64 { return now.Add(-d).UnixMilli() }

// threeRecentFailovers returns three automatic failovers from the last minute.
func threeRecentFailovers() (all []*raftfsm.Failover) {
	for _, s := range []time.Duration{50, 30, 10} {
		all = append(all, &raftfsm.Failover{
			Kind: raftfsm.KindAutomatic, Switched: true, SwitchedAtMs: ago(s * time.Second),
		})
	}
	return all
}

// scene is a master r1 with a replica r2, as the leader sees them.
type scene struct {
	*raftfsm.Master
	state           *raftfsm.State
	ready           failover.Readiness
	master, replica detector.Observation
	isFollower      bool
}

func masterFindings(changes ...func(*scene)) []Finding { return CheckMaster(viewOf(changes...)) }

func viewOf(changes ...func(*scene)) MasterView {
	s := &scene{
		state: stateWithVoters(),
		Master: &raftfsm.Master{
			Name: "m", Address: at("r1"), Options: raftfsm.DefaultOptions(),
			Instances: []raftfsm.Instance{{Addr: at("r1")}, {Addr: at("r2")}},
		},
		master:  detector.Observation{Info: &detector.Info{Role: raftfsm.RoleMaster}},
		replica: detector.Observation{Info: &detector.Info{Role: raftfsm.RoleReplica}},
	}
	s.Options.Quorum, s.ready.Quorum.MajorityOK = 2, true
	for _, change := range changes {
		change(s)
	}
	seen := map[raftfsm.Addr]detector.Observation{at("r1"): s.master, at("r2"): s.replica}
	return MasterView{
		Now: now, State: s.state, Master: s.Master, Node: "a", IsLeader: !s.isFollower, Ready: &s.ready,
		Seen:      func(a raftfsm.Addr) detector.Observation { return seen[a] },
		Successor: func() raftfsm.Addr { return at("r2") },
	}
}

func masterCases() []findingCase {
	down := func(d time.Duration) func(*scene) { return func(s *scene) { s.ODown, s.ODownAtMs = 1, ago(d) } }
	withWarning := func(code string) func(*scene) {
		return func(s *scene) {
			s.ready.Warnings = append(s.ready.Warnings, failover.Blocker{Code: code, Detail: code})
		}
	}
	open := func(f raftfsm.Failover) func(*scene) { return func(s *scene) { s.Failover = &f } }
	downWithInfo := func(i *detector.Info) []Finding {
		return masterFindings(down(time.Second), withBlocker("no_good_replica"),
			func(s *scene) { s.master.Info = i })[:1]
	}
	paused := func(s *scene) { s.Name, s.Pause = "$(x){node}", &raftfsm.Pause{Actor: "eve", Reason: "disks"} }
	const dead = "master_down!"
	others := slices.Concat(quarantineCases(), proxiedReplicaCases(), portlessClientCases(), busyScriptCases(),
		announcedAddressCases(), revertedPromotionCases(), vanishedKeysCases(), rejectedCommandsCases())
	return append(others, []findingCase{
		{"healthy", masterFindings(), "", ""},
		{"loading", masterFindings(func(s *scene) {
			s.master.Connected = true
			s.master.Info = &detector.Info{
				Role: raftfsm.RoleMaster, Loading: true, LoadedPercent: 40, LoadingLeft: 30 * time.Second,
				Uptime: 20 * time.Second,
			}
		}), "master_loading", "(40% done, about 30s left), and rejects commands with LOADING"},
		{"a master that cannot save", masterFindings(func(s *scene) {
			s.master.Refusal = detector.ReplyMisconf
		}), "saving_fails", "MISCONF"},
		{
			"died while loading", masterFindings(down(time.Minute), func(s *scene) { s.master.Info.Loading = true }),
			dead, "",
		},
		{
			"failed over", masterFindings(func(s *scene) {
				s.History = []*raftfsm.Failover{
					{Kind: raftfsm.KindAutomatic, Switched: true, SwitchedAtMs: ago(61 * time.Minute)},
					{Kind: raftfsm.KindPlanned, Switched: true, SwitchedAtMs: ago(40 * time.Minute)},
					{Kind: raftfsm.KindAutomatic, Switched: true, SwitchedAtMs: ago(30 * time.Minute), Drill: true},
					{
						Kind: raftfsm.KindAutomatic, Switched: true, SwitchedAtMs: ago(time.Minute), From: at("r2"),
						Votes: []raftfsm.Vote{{Cause: raftfsm.CauseTimeout}},
						Loss:  raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: 300},
					},
				}
			}), "recent_failover",
			"master m failed over at 11:59:00 UTC from r2:6379 (it did not respond; writes lost: 300 B);",
		},
		{"just down", masterFindings(down(time.Second)), dead + "~", ""},
		{
			"just down, and no replica", masterFindings(down(time.Second), withBlocker("no_replica")),
			dead + " no_replica",
			"start Redis on r1:6379",
		},
		{
			"just down, and the failover waits for an instance",
			masterFindings(down(time.Second), withBlocker("waiting")), dead + "~", "",
		},
		{"down for a minute", masterFindings(down(time.Minute)), dead, "sentinelctl explain m"},
		{
			"a lasting blocker precedes a cooldown",
			masterFindings(down(time.Second), withBlocker("cooldown"), withBlocker("lineage")),
			dead + " no_promotable", "failover is blocked: lineage",
		},
		{
			"down with an AOF", downWithInfo(&detector.Info{AOF: true, AOFComplete: true}), dead,
			"start Redis on r1:6379 first",
		},
		{"down during its first AOF rewrite", downWithInfo(&detector.Info{AOF: true}), dead, "do not start Redis"},
		{"hung", masterFindings(down(time.Second), withBlocker("no_replica"), func(s *scene) {
			s.master.Cause = raftfsm.CauseTimeout
		})[:1], dead, "do not kill it"},
		{"a replica that cannot save", masterFindings(func(s *scene) {
			s.replica.Down, s.replica.Refusal = true, detector.ReplyMisconf
		}), "saving_fails", ""},
		{
			"down with an old RDB file", downWithInfo(&detector.Info{HasRDB: true, Written: 7}), dead,
			"only if it saved its data on shutdown",
		},
		{
			"writes missing from the RDB file", downWithInfo(&detector.Info{HasRDB: true, Written: 7}), dead,
			"the RDB file is missing at least 7 changes",
		},
		{
			"down without persistence",
			downWithInfo(&detector.Info{}),
			dead,
			"lose their data. Instead, set replica-priority above 0 on r2:6379 so that it can be promoted. This overrides a setting that is usually deliberate",
		},
		{"down before this node started", downWithInfo(nil), dead, "start Redis on r1:6379 only if it has an AOF"},
		{
			"down while it was loading", downWithInfo(&detector.Info{Loading: true}), dead,
			"start Redis on r1:6379 only if it has an AOF",
		},
		{
			"down and paused", masterFindings(down(time.Second), paused, withBlocker("paused")), dead + " paused",
			"fails over to r2:6379 immediately; sentinelctl resume '$(x){node}'",
		},
		{
			"a name that looks like a flag", masterFindings(down(time.Minute), func(s *scene) { s.Name = "--all" }),
			dead,
			"sentinelctl explain -- --all",
		},
		{
			"a restore that has not paused yet", masterFindings(func(s *scene) {
				s.Instances[1].Maintenance = &raftfsm.Pause{Actor: "eve", Reason: RestoreMaintenanceReason}
			}), "restore_unfinished", "sentinelctl data restore --cancel m",
		},
		{"paused", masterFindings(paused, withBlocker("paused")), "(failover_blocked)! paused", ""},
		{
			"held", masterFindings(func(s *scene) {
				s.Hold, s.replica.Info = &raftfsm.Pause{}, &detector.Info{Role: raftfsm.RoleMaster, Keys: 1}
			}, withBlocker("held")), "held!",
			"resume m --adopt r2:6379; sentinelctl explain m; redis-cli -h r2 -p 6379 --rdb r2-6379.rdb",
		},
		{"never reached", masterFindings(func(s *scene) { s.master.Info = nil }), "master_unseen!", ""},
		{
			"no replica can be promoted", masterFindings(withBlocker("no_good_replica")),
			"no_promotable!",
			"replica-priority 100",
		},
		{
			"the only replica has a wildcard address",
			masterFindings(withBlocker("no_good_replica"), func(s *scene) { s.Instances[1].Addr = at("0.0.0.0") }),
			"no_promotable! announced_address_unusable", "replica-announce-ip",
		},
		{"no replica", masterFindings(withBlocker("no_replica")), "no_replica", ""},
		{
			"a replica is missing a module", masterFindings(withWarning("module_missing")), "module_missing",
			"loadmodule",
		},
		{"first full resync", masterFindings(withBlocker("syncing")), "replica_syncing!~", ""},
		{
			"replication is down", masterFindings(withBlocker("replication")), "replication_down!",
			"has no up-to-date replica",
		},
		{"failed over just now", masterFindings(withBlocker("cooldown")), "failover_blocked!~", ""},
		{"repeated failovers explain the cooldown", masterFindings(withBlocker("cooldown"), func(s *scene) {
			s.History = threeRecentFailovers()
		}), "recent_failover (failover_blocked)!~", ""},
		{
			"a voter that the quorum needs is unreachable", masterFindings(withBlocker("voters_unheard")),
			"quorum_unheard!",
			"sentinelctl set m quorum=2",
		},
		{
			"quorum above the voters", masterFindings(func(s *scene) { s.Options.Quorum = 4 }),
			"quorum_unreachable!", "quorum=2",
		},
		{
			"recently started failover",
			masterFindings(down(2*time.Second), open(raftfsm.Failover{BegunAtMs: ago(time.Second)})),
			dead + "~ failover_open!~", "",
		},
		{
			"stuck failover", masterFindings(down(time.Minute), open(raftfsm.Failover{BegunAtMs: ago(time.Minute)})),
			dead + " failover_stuck! failover_open!", "",
		},
		{
			"a switchover within its max-wait",
			masterFindings(open(raftfsm.Failover{BegunAtMs: ago(time.Minute), MaxWaitMs: 60_000})),
			"failover_open!~", "",
		},
		{
			"replicas are still being reconfigured",
			masterFindings(open(raftfsm.Failover{Switched: true, SwitchedAtMs: ago(time.Minute)})),
			"failover_open!~", "",
		},
		{
			"reconfiguration is overdue",
			masterFindings(open(raftfsm.Failover{Switched: true, SwitchedAtMs: ago(time.Hour)})),
			"failover_stuck! failover_open!", "",
		},
		{"a dead replica", masterFindings(func(s *scene) {
			s.replica.Down, s.replica.Cause = true, raftfsm.CauseRefused
		}), "instance_silent", "redis-cli -h r2 -p 6379 PING"},
		{"a replica of another master", masterFindings(func(s *scene) {
			s.Conflicts = []raftfsm.Conflict{{Addr: at("r9"), Other: "n"}}
		}), "address_conflict!", "r9:6379 is listed"},
		{"a suspended minimum", masterFindings(withWarning("minimum_suspended")), "min_replicas_suspended", ""},
		{
			"warnings that do not block a failover",
			masterFindings(withWarning("replication"), withWarning("former_login"), withWarning("copied_address"),
				withWarning("writes_limited"), withWarning("writes_refused")),
			"replica_link_down former_login copied_address min_replicas_at_risk min_replicas_unmet!",
			"",
		},
	}...)
}

func memberCases() []findingCase {
	st := stateWithVoters("a", "b", "c")
	member := func(s NodeStatus) []Finding { return append(CheckRaftStatus(st, s), CheckLeader(s)...) }
	full := CheckFiles("b", Files{Disk: Disk{Dir: "/d"}}, now)
	emptyDisk := node("b").Disk
	expired := connfault.Fault{
		Kind: connfault.CertificateExpired, Expiry: time.Date(2026, 11, 27, 10, 0, 0, 0, time.UTC),
	}
	return []findingCase{
		{"no leader", member(NodeStatus{}), "node_no_leader! no_leader", ""},
		{
			"a removed node does not report no_leader", member(NodeStatus{Role: "removed"}),
			"node_removed!", "",
		},
		{
			"a node without a cluster does not report no_leader", member(NodeStatus{Waiting: "1 of 3"}),
			"node_no_cluster!", "1 of 3",
		},
		{
			"an old node keeps the feature level down",
			CheckRaftStatus(stateAtLevel(4, map[string]uint32{"a": raftfsm.Level, "b": 4, "c": raftfsm.Level}),
				NodeStatus{Role: "leader", LeaderID: "a"}),
			"feature_level_blocked!", "waiting for node-b",
		},
		{"loading", member(NodeStatus{Loading: true, LeaderID: "a"}), "node_loading!", ""},
		{
			"the leader's findings about members",
			member(NodeStatus{
				Role: "leader", LeaderID: "a", Heard: []string{"a", "b"}, Joining: []string{"a"},
				Lagging: []string{"b"}, Awaited: []string{"d"}, ForeignNodes: []string{"x"},
			}),
			"node_awaited! foreign_node! node_joining! node_lagging! node_unheard!",
			"",
		},
		{
			"a distant member",
			member(NodeStatus{
				Role: "leader", LeaderID: "a", Heard: []string{"a", "b", "c"},
				Distant:            map[string]time.Duration{"b": 300 * time.Millisecond},
				SupportedRoundTrip: 200 * time.Millisecond,
			}),
			"node_too_far", "is 300ms, but raft-timing supports at most 200ms",
		},
		{
			"probes", CheckProbes("a", 3, 9, "12 of 12"),
			"node_not_probing! verdicts_withheld!", "3 of 9",
		},
		{
			"a different cluster secret",
			CheckResponses(Responses{State: st, Silent: silent("b", connfault.SecretsDiffer)}),
			"node_silent cluster_secret_differs", "",
		},
		{"DNS works", CheckDNS("a", nil), "", ""},
		{
			"DNS fails", CheckDNS("a", map[string]error{"r1": errors.New("timeout"), "r2": errors.New("refused")}),
			"dns_unavailable", "DNS is failing for 2 host names: timeout",
		},
		{"not examined", []Finding{NotExamined(2)}, "not_examined~", "2 masters"},
		{
			"lost writes", CheckFiles("b", Files{Disk: emptyDisk, LostWrites: []string{"/my dir/m"}}, now),
			"lost_writes",
			"lost-writes replay '/my dir/m'",
		},
		{
			"lost writes may be on two nodes", CheckFiles("b", Files{Disk: emptyDisk, LostWrites: []string{"/m"}}, now),
			"lost_writes", "replay only the largest copy",
		},
		{
			"this node's certificate has expired", CheckFiles("b", Files{Disk: emptyDisk, CertificateExpiry: now}, now),
			"node_certificate_expired", "expired on 2026-11-28 12:00 UTC",
		},
		{
			"an overwritten Secret",
			CheckFiles("b", Files{Disk: emptyDisk, OverwrittenSecrets: []string{"password"}}, now),
			"secret_overwritten", "without a rotation: password",
		},
		{
			"the advice names the certificate files",
			CheckFiles("b", Files{Disk: emptyDisk, CertificateExpiry: now, Certificates: []string{"/b.crt"}}, now),
			"node_certificate_expired", "Node b reads /b.crt",
		},
		{
			"another node's certificate has expired",
			CheckResponses(Responses{State: st, Silent: map[string]connfault.Fault{"b": expired}})[1:],
			"node_certificate_expired", "expired on 2026-11-27 10:00 UTC",
		},
		{
			"the leader is unresponsive", CheckResponses(Responses{State: st, Asker: NodeStatus{LeaderID: "a"}}),
			"leader_unanswered!", "",
		},
		{
			"one node is down, and one has a full disk",
			CheckResponses(Responses{State: st, Silent: silent("a", connfault.Refused), Findings: full})[1:],
			"no_majority", "the disk is full on b; down or unreachable: a; start sentineld on a,",
		},
		{
			"the node with a full disk still writes",
			CheckResponses(Responses{
				State: st, Heard: []string{"b", "c"}, Silent: silent("a", connfault.Refused), Findings: full,
			}),
			"node_silent", "systemctl start sentineld",
		},
	}
}

// TestAdviceFixesAReplicaBeforeOverridingPriority checks that priority 0 is not overridden while another replica
// can be repaired.
func TestAdviceFixesAReplicaBeforeOverridingPriority(t *testing.T) {
	f := masterFindings(func(s *scene) {
		s.Instances = append(s.Instances, raftfsm.Instance{Addr: at("r3")})
		s.ready.Blockers = []failover.Blocker{{Code: failover.BlockNoGoodReplica}}
	})[0]
	if !strings.HasPrefix(f.Advice, "fix r3:6379 first") || !strings.Contains(f.Advice, "usually deliberate") ||
		!slices.Equal(f.Commands, []string{"sentinelctl doctor m"}) {
		t.Errorf("got %q and %q", f.Advice, f.Commands)
	}
}

// The problem that blocks all others is listed first, and no finding about a dead master claims
// that clients are unaffected until it fails.
func TestMostImportantFindingIsListedFirst(t *testing.T) {
	var l List
	l.Add(masterFindings(func(s *scene) {
		s.ODown, s.Pause, s.ready.Blockers = 1, &raftfsm.Pause{},
			[]failover.Blocker{{Code: failover.BlockNoGoodReplica}}
	}))
	l.Add(CheckLeader(NodeStatus{}))
	l.PruneAndSort()
	var got []string
	for _, f := range l.Findings {
		if got = append(got, f.Code); f.Subject.Master != "" && f.Effect == effectNoFailover {
			t.Errorf("%s: got the effect %q for a master that is down", f.Code, f.Effect)
		}
	}
	if want := "master_down no_leader no_promotable paused"; strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// TestOrderIgnoresWording checks that findings from a node that words its effects differently are
// ranked by their codes.
func TestOrderIgnoresWording(t *testing.T) {
	var l List
	for _, code := range []string{"disk_full", "no_promotable", "lost_writes", "master_full"} {
		const effect = "the wording of another version"
		l.Add([]Finding{
			{Severity: Problem, Code: code, Effect: effect, ClientsFailing: Catalogue[code].ClientsFailing},
		})
	}
	l.PruneAndSort()
	var got []string
	for _, f := range l.Findings {
		got = append(got, f.Code)
	}
	if want := []string{"master_full", "lost_writes", "no_promotable", "disk_full"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEachProblemHasACommand(t *testing.T) {
	for code, entry := range Catalogue {
		// Its check builds the commands.
		if entry.Severity == Problem && len(entry.Commands) == 0 && code != "master_smaller" {
			t.Errorf("%s has no command", code)
		}
	}
	for code, better := range supersededBy {
		for _, c := range append(slices.Clone(better), code) {
			if _, known := Catalogue[c]; !known {
				t.Errorf("supersededBy lists %s, which is not in the catalogue", c)
			}
		}
	}
}

// The suggested command is the same in every interface, although the memory usage varies a little
// between inspections.
func TestSuggestedMaxmemoryIsStable(t *testing.T) {
	for _, used := range []int64{12_490_608, 12_552_592} {
		f := healthyFacts()
		master := &f.Groups[0].Instances[0]
		master.Settings["maxmemory"], master.OutOfMemory, master.InfoValues = "4194304", true,
			map[string]int64{"used_memory": used}
		found := CheckGroups(f)
		got := found[slices.IndexFunc(found, func(x Finding) bool { return x.Code == "master_full" })].Commands
		if want := "redis-cli -h r1 -p 6379 CONFIG SET maxmemory 15mb"; got[0] != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Redis 8 and Valkey queue commands while they are full, so only their INFO fields show that they
// are.
func TestFullInstanceIsDetectedFromInfoAndEvictionPolicy(t *testing.T) {
	for _, c := range []struct {
		limit, policy      string
		uncounted, evicted int64
		want               bool
	}{
		{"1000", "noeviction", 0, 0, true},
		{"1000", "volatile-lru", 0, 0, true},
		{"1000", "volatile-lru", 0, 7, false},
		{"1000", "allkeys-lru", 0, 0, false},
		{"1000", "noeviction", 500, 0, false},
		{"2000", "noeviction", 0, 0, false},
		{"0", "noeviction", 0, 0, false},
	} {
		in := Instance{
			Settings: map[string]string{"maxmemory": c.limit, "maxmemory-policy": c.policy},
			InfoValues: map[string]int64{
				"used_memory": 1100, "mem_not_counted_for_evict": c.uncounted, "evicted_keys": c.evicted,
			},
		}
		if in.atMaxMemory() != c.want {
			t.Errorf("%+v: got %t", c, !c.want)
		}
	}
}

// Full resyncs are counted while they follow each other, but not over the weeks in which a replica
// without the password is disconnected.
func TestResyncCounterCountsConsecutiveResyncs(t *testing.T) {
	var c ResyncCounter
	for i, step := range []struct {
		full                int64
		linkDown, resyncing bool
		want                int64
	}{
		{2, false, false, 0},
		{3, true, true, 0},
		{3, true, true, 0},
		{5, false, false, 2},
		{6, true, true, 3},
		{6, true, true, 3},
		{6, true, false, 3}, // in the second between two resyncs
		{6, true, false, 3},
		{6, true, false, 0},
		{7, false, false, 1},
		{7, false, false, 0},
	} {
		g := healthyFacts().Groups[0]
		g.Instances[0].InfoValues, g.Instances[1].LinkDown, g.Instances[1].Resyncing = map[string]int64{
			"sync_full": step.full,
		}, step.linkDown, step.resyncing
		if c = c.Next(g, now.Add(time.Duration(i)*10*time.Second)); c.Last-c.First != step.want {
			t.Errorf("inspection %d: got %+v, want %d full resyncs", i, c, step.want)
		}
	}
}
