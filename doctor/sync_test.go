package doctor

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func syncCases() []findingCase {
	return slices.Concat(syncSetCases(), syncSetupCases(), blockedProxyCases())
}

// syncFindings returns the findings about a master in synchronous mode whose replica is a member.
func syncFindings(changes ...func(*scene)) []Finding {
	synchronous := func(s *scene) {
		s.Options.SyncReplication = raftfsm.SyncOn
		s.Sync = &raftfsm.SyncSet{MasterRunID: "run1", Replicas: []raftfsm.SyncReplica{{Addr: at("r2")}}}
		s.master.Info.RunID, s.replica.Info.Priority = "run1", 100
	}
	return masterFindings(append([]func(*scene){synchronous}, changes...)...)
}

func syncSetCases() []findingCase {
	blocked := func(code, detail string) func(*scene) {
		return func(s *scene) {
			s.ready.Blockers = append(s.ready.Blockers, failover.Blocker{Code: code, Detail: detail})
		}
	}
	unpromotable := blocked(failover.BlockNoSyncReplica, "no replica can be promoted")
	aloneFor := func(d time.Duration) func(*scene) {
		return func(s *scene) {
			s.Sync.Replicas, s.Sync.NoMemberSinceMs = nil, ago(d)
			unpromotable(s)
		}
	}
	failedOver := func(d raftfsm.Durability) func(*scene) {
		return func(s *scene) {
			s.History = threeRecentFailovers()[:1]
			s.History[0].Durability = d
		}
	}
	lastAck := func(lag time.Duration) func(*scene) {
		return func(s *scene) {
			s.Sync.Replicas[0].Listed = at("r2")
			s.master.Info.Replicas = []detector.ReplicaLine{{Addr: at("r2"), State: "online", Lag: lag}}
		}
	}
	resetAgo := func(d time.Duration) func(*scene) { return func(s *scene) { s.Sync.ResetAtMs = ago(d) } }
	strict := func(s *scene) { s.Options.SyncReplication = raftfsm.SyncStrict }
	restarted := func(s *scene) { s.master.Info.RunID = "run2" }
	down := func(s *scene) { s.ODown, s.ODownAtMs = 1, ago(time.Second) }
	slow := func(s *scene) {
		s.ready.SlowMembers = []failover.SlowMember{{Addr: at("r2"), Detail: "replica r2:6379 has stalled repeatedly"}}
	}
	secondMember := func(s *scene) {
		s.Instances = append(s.Instances, raftfsm.Instance{Addr: at("r3")})
		s.Sync.Replicas = append(s.Sync.Replicas, raftfsm.SyncReplica{Addr: at("r3")})
	}
	older := func(s *scene) {
		s.master.Info.Version, s.master.Info.Role, s.replica.Info.Version = "7.0.15", raftfsm.RoleMaster, "6.0.16"
	}
	rejected := func(s *scene) { s.replica.Info.RunID, s.replica.Info.ErrorReplies = "run3", 1 }
	const onlyUnsuitable = "sync_no_suitable_member! sync_replica_unsuitable"
	const alone, restart = "sync_no_member!", "sync_master_restarted!"
	return []findingCase{
		{"a member", syncFindings(), "", ""},
		{"the only member is older", syncFindings(unpromotable, older), onlyUnsuitable, "runs Redis 6.0.16"},
		{
			"the only strict member is older", syncFindings(strict, lastAck(0), unpromotable, older), onlyUnsuitable,
			"is not failed over automatically",
		},
		{
			"one of two members has rejected a command", syncFindings(secondMember, rejected),
			"sync_resync_needed", "unexpected_error_replies",
		},
		{"a replica is about to join", syncFindings(aloneFor(time.Second)), alone + "~", "continues alone"},
		{"a replica does not join", syncFindings(aloneFor(time.Minute)), alone, "continues alone"},
		{
			"no replica can join",
			syncFindings(aloneFor(time.Second), func(s *scene) { s.replica.Info.Priority = 0 }), alone, "",
		},
		{
			"no member because of a broken link",
			syncFindings(aloneFor(time.Minute), blocked(failover.BlockReplication, "the link is down")),
			alone, "automatically: the link is down",
		},
		{
			"no member in strict mode", syncFindings(strict, aloneFor(time.Minute)),
			"sync_strict_no_member!", "release no replies",
		},
		{
			"the last member hangs in strict mode",
			syncFindings(strict, unpromotable, func(s *scene) { s.replica.Down = true }),
			"sync_strict_no_member!", "has stopped acknowledging (r2:6379)",
		},
		{"a strict member acknowledges", syncFindings(strict, lastAck(time.Second)), "", ""},
		{
			"the last member is partitioned from its strict master", syncFindings(strict, lastAck(3*time.Second)),
			"sync_strict_no_member!", "has stopped acknowledging",
		},
		{
			"a slow member", syncFindings(slow, secondMember),
			"sync_slow_member", "sentinelctl maintenance start r2:6379 --reason stalls",
		},
		{
			"the last member is slow", syncFindings(slow),
			"sync_slow_member", "loses its data: sentinelctl maintenance start r2:6379 --reason stalls --force",
		},
		{
			"the last strict member is slow", syncFindings(strict, lastAck(time.Second), slow),
			"sync_slow_member", "would stop all replies",
		},
		{"a member cannot be promoted", syncFindings(unpromotable), "no_promotable!", ""},
		{
			"down without a member", syncFindings(down, aloneFor(time.Minute)),
			"master_down!", "is missing: sentinelctl failover m --force --to r2:6379",
		},
		{
			"down with an unreachable member", syncFindings(down, unpromotable),
			"master_down!", "(r2:6379), but do not restart it",
		},
		{"restarted", syncFindings(restarted), restart + "~", ""},
		{
			"restarted with an unreachable member", syncFindings(restarted, unpromotable),
			restart, "did not load from disk: sentinelctl forget r2:6379",
		},
		{
			"restarted with a member in another zone",
			syncFindings(restarted, unpromotable, func(s *scene) {
				s.Options.CrossZoneFailover = raftfsm.CrossZoneManual
				s.Sync.Replicas[0].RunID, s.Sync.Replicas[0].ReplID = "member", "history"
				s.replica.Info.RunID, s.replica.Info.ReplID = "member", "history"
			}),
			restart + " zone_unknown", "sentinelctl failover m --force --to r2:6379",
		},
		{
			"restarted while paused", syncFindings(restarted, func(s *scene) { s.Pause = &raftfsm.Pause{} }),
			restart + " paused", "sentinelctl resume m",
		},
		{"a recent reset", syncFindings(resetAgo(time.Minute)), "sync_reset", "11:59:00 UTC"},
		{"an old reset", syncFindings(resetAgo(2 * time.Hour)), "", ""},
		{
			"a guaranteed failover", syncFindings(failedOver(raftfsm.DurabilityGuaranteed)),
			"recent_failover", "writes lost: 0 acknowledged through a proxy",
		},
		{
			"a failover outside the promise", syncFindings(failedOver(raftfsm.DurabilityNotGuaranteed)),
			"recent_failover", "outside the promise",
		},
	}
}

// syncSetupFindings returns the problems and warnings of a well-configured group in synchronous
// mode, after a change to its facts.
func syncSetupFindings(change func(f *Facts, master *Instance)) []Finding {
	f := healthyFacts()
	g := f.Groups[0]
	g.Master.Options.SyncReplication = raftfsm.SyncOn
	g.Master.Sync = &raftfsm.SyncSet{Replicas: []raftfsm.SyncReplica{{Addr: at("r2")}}}
	for i := range g.Instances {
		g.Instances[i].Settings["repl-backlog-size"] = "16777216"
		g.Master.Instances[i].SafeStartRunID = "run"
	}
	g.Instances[0].Routes = &Routes{Barriers: 1}
	change(&f, &g.Instances[0])
	return slices.DeleteFunc(Diagnose(f).Findings, func(x Finding) bool { return x.Severity == OK })
}

func syncSetupCases() []findingCase {
	direct := []ClientHost{{Client: "10.0.0.9 shop", Connections: 2}}
	return []findingCase{
		{"a suitable setup", syncSetupFindings(func(*Facts, *Instance) {}), "", ""},
		{"no proxy", syncSetupFindings(func(f *Facts, master *Instance) {
			f.Proxies = []raftfsm.Proxy{{Name: "m", To: raftfsm.ProxyReplicas}, {Name: "n", To: raftfsm.ProxyMaster}}
			master.Routes = &Routes{Direct: direct}
		}), "sync_no_proxy", ""},
		{"a proxy without a barrier connection", syncSetupFindings(func(f *Facts, master *Instance) {
			f.Proxies, master.Routes = []raftfsm.Proxy{{Name: "m", To: raftfsm.ProxyMaster}}, &Routes{}
		}), "", ""},
		{"no barrier connection right after a switch", syncSetupFindings(func(f *Facts, master *Instance) {
			f.Groups[0].Master.Failover, master.Routes = &raftfsm.Failover{Switched: true}, &Routes{}
		}), "", ""},
		{"a proxy whose barrier connection fails", syncSetupFindings(func(f *Facts, master *Instance) {
			f.SyncErrors, master.Routes = map[string]string{"m": "NOPERM"}, &Routes{}
		}), "", ""},
		{"direct clients", syncSetupFindings(func(_ *Facts, master *Instance) {
			master.Routes.Direct = direct
		}), "sync_direct_clients", "10.0.0.9 shop (2 connections)"},
		{"a small backlog on a replica", syncSetupFindings(func(f *Facts, _ *Instance) {
			f.Groups[0].Instances[2].Settings["repl-backlog-size"] = "1048576"
		}), "sync_backlog_small", "redis-cli -h r3 -p 6379 CONFIG SET repl-backlog-size 16mb"},
		{"an instance that may start as a master", syncSetupFindings(func(f *Facts, _ *Instance) {
			f.Groups[0].Master.Instances[1].SafeStartRunID = ""
		}), "sync_restart_unsafe", "have not seen r2:6379 start"},
		{"config-rewrite no without safe restarts", syncSetupFindings(func(f *Facts, _ *Instance) {
			f.Groups[0].Master.Options.ConfigRewrite = false
		}), "start_role_unsafe", "may restart with an outdated role"},
	}
}

func blockedProxyCases() []findingCase {
	blockedFor := func(d time.Duration, mode, reason string) []Finding {
		st := stateWithVoters("a", "b", "c")
		for _, c := range []*raftlogv1.Command{
			{Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}}},
			{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
				Name: "m", Address: at("r1").Proto(),
				Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}, {Name: raftfsm.SyncOption, Value: mode}},
			}}},
		} {
			c.Header = &raftlogv1.Header{Level: raftfsm.LevelOf(c), Proposer: "a"}
			st, _ = raftfsm.Apply(st, st.Index()+1, c)
		}
		return CheckBlockedProxies(st, "a", []BlockedProxy{{Master: "m", Reason: reason, Since: now.Add(-d)}}, now)
	}
	denied := func(reply string) []Finding { return blockedFor(time.Minute, raftfsm.SyncOn, "NOPERM "+reply) }
	const blocked = "sync_proxy_blocked"
	const grant = "-h r1 -p 6379 ACL SETUSER default '+client|setname' +info +role +wait"
	return []findingCase{
		{"a briefly blocked proxy", blockedFor(2*time.Second, raftfsm.SyncOn, "timeout"), "", ""},
		{"a blocked proxy", blockedFor(time.Minute, raftfsm.SyncOn, "timeout"), blocked, "master m (timeout)"},
		{"a strict master without a member", blockedFor(time.Minute, raftfsm.SyncStrict, "timeout"), "", ""},
		{"ROLE is denied", denied("no permissions to run the 'role' command"), blocked, grant},
		{"SPUBLISH is denied", denied("no permissions to run the 'spublish' command"), blocked, grant + " +spublish"},
		{
			"the barrier channel is denied", denied("No permissions to access a channel"),
			blocked, grant + " '&__sentineld__:barrier'",
		},
	}
}
