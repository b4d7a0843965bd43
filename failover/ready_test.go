package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// cut makes a replica report that its link has been down for the given time. A negative time means
// since it started or was repointed.
func cut(a raftfsm.Addr, since time.Duration) func(*scene) {
	return func(s *scene) {
		s.see(a, func(o *detector.Observation) {
			o.Info.MasterLinkUp, o.Info.MasterLinkDown, o.Info.Uptime = false, since, time.Hour
		})
	}
}

// outage gives the master an outage that began the given time ago, and ended a second ago.
func outage(ago time.Duration) func(*scene) {
	return func(s *scene) {
		s.see(addr(1), func(o *detector.Observation) {
			o.Outage = detector.Outage{Since: s.now.Add(-ago), Last: s.now.Add(-time.Second)}
		})
	}
}

func all(do ...func(*scene)) func(*scene) {
	return func(s *scene) {
		for _, f := range do {
			f(s)
		}
	}
}

// lists makes the master list a replica.
func lists(a raftfsm.Addr) func(*scene) {
	return func(s *scene) {
		s.see(addr(1), func(o *detector.Observation) { o.Info.Replicas = []detector.ReplicaLine{{Addr: a}} })
	}
}

// A group counts as healthy if a failover would succeed now. Any other problem is a warning.
func TestReadyReportsBlockersAndWarnings(t *testing.T) {
	deny := func(a raftfsm.Addr) func(*scene) {
		return func(s *scene) { s.see(a, func(o *detector.Observation) { o.Denied = []string{"replicaof"} }) }
	}
	priorityZero := func(a raftfsm.Addr) func(*scene) {
		return func(s *scene) { s.see(a, func(o *detector.Observation) { o.Info.Priority = 0 }) }
	}
	type list = []string
	const okReply = "3 usable Sentinels. Quorum and failover authorization can be reached"
	const bad = "3 usable Sentinels. No failover could succeed now: "
	for _, c := range []struct {
		name     string
		replicas int
		do       func(*scene)
		blockers list
		warnings list
		// reply is the reply to CKQUORUM, or its beginning if there is a blocker.
		reply string
	}{
		{"healthy", 2, all(), nil, nil, okReply},
		{"a single instance may be intentional", 0, all(), list{"no_replica"}, nil, okReply},
		{
			"new credentials are not accepted yet", 1, func(s *scene) {
				s.see(addr(2), func(o *detector.Observation) { o.FormerLogin = true })
			},
			nil,
			list{"former_login"},
			okReply,
		},
		{
			"min-replicas-to-write is not met", 1, func(s *scene) {
				s.see(addr(1), func(o *detector.Observation) { o.Info.LimitsWrites = true })
			},
			nil,
			list{"writes_refused"},
			okReply,
		},
		{"min-replicas-to-write is met", 1, func(s *scene) {
			s.see(addr(1), func(o *detector.Observation) { o.Info.LimitsWrites, o.Info.GoodReplicas = true, 1 })
		}, nil, nil, okReply},
		{
			"min-replicas-to-write may need both replicas", 2, func(s *scene) {
				s.see(addr(1), func(o *detector.Observation) { o.Info.LimitsWrites, o.Info.GoodReplicas = true, 1 })
			},
			nil,
			list{"writes_limited"},
			okReply,
		},
		{
			"a master that was not read may have replicas", 0, func(s *scene) {
				s.see(addr(1), func(o *detector.Observation) { o.Info = nil })
			},
			list{"master_unseen"},
			nil, bad + "this node has not received INFO from master",
		},
		{
			"a replica that is not discovered yet", 0, lists(addr(2)),
			list{"no_good_replica"},
			nil,
			bad + "master 10.0.0.1:6379 lists replica 10.0.0.2:6379",
		},
		{"a new replica is listed only by its RDB channel", 0, func(s *scene) {
			s.see(addr(1), func(o *detector.Observation) {
				o.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "wait_bgsave", RDBChannel: true}}
			})
		}, list{"syncing"}, nil, bad + "a new replica of master 10.0.0.1:6379 is waiting"},
		{
			"the first full resync after monitor", 0, func(s *scene) {
				s.fact(addr(2), raftfsm.RoleReplica, foreignID, "")
				s.see(addr(2), func(o *detector.Observation) {
					o.Info = replicaInfo()
					o.Info.MasterLinkUp, o.Info.MasterLinkDown, o.Info.SyncInProgress, o.Info.Uptime = false, -1,
						true, time.Hour
				})
			},
			list{"syncing"},
			nil,
			bad + "no replica can be promoted: 10.0.0.2:6379: its first full resync is in progress",
		},
		{"the replica waits for its full resync", 0, func(s *scene) {
			s.fact(addr(2), raftfsm.RoleReplica, foreignID, "")
			s.see(addr(2), func(o *detector.Observation) {
				o.Info = replicaInfo()
				o.Info.ReplID, o.Info.MasterLinkUp, o.Info.MasterLinkDown, o.Info.Uptime = foreignID,
					false, -1, time.Hour
			})
			s.see(addr(1), func(o *detector.Observation) {
				o.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "wait_bgsave"}}
			})
		}, list{"syncing"}, nil, bad + "no replica can be promoted: 10.0.0.2:6379: it is waiting for a full resync"},
		{"one replica resyncs, another is in sync", 2, func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.Info.SyncInProgress = true })
		}, nil, nil, okReply},
		{"paused", 2, func(s *scene) {
			s.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "disks"}},
			})
		}, list{"paused"}, nil, bad + "the master is paused: disks"},
		{"held", 2, func(s *scene) {
			s.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Hold{
					Hold: &raftlogv1.Hold{Name: "m", Generation: s.master().Generation, Reason: "two masters"},
				},
			})
		}, nil, list{"held"}, okReply},
		{
			"all replicas have priority 0", 2, all(priorityZero(addr(2)), priorityZero(addr(3))),
			list{"no_good_replica"},
			nil,
			bad + "no replica can be promoted: ",
		},

		{"link down on one replica", 2, cut(addr(2), 25*time.Second), nil, list{"replication"}, okReply},
		{
			"link down on the only replica", 1, cut(addr(2), 25*time.Second),
			list{"replication"},
			nil,
			bad + "replica 10.0.0.2:6379 is not replicating: its link to 10.0.0.1:6379 has been down for 25s; ",
		},
		{
			"link down on all replicas", 2, all(cut(addr(2), 25*time.Second), cut(addr(3), -1)),
			list{"replication", "replication"},
			nil, bad,
		},
		{
			"link down on the only promotable replica", 2, all(cut(addr(2), 25*time.Second), priorityZero(addr(3))),
			list{"replication"},
			nil, bad,
		},
		{"a link that broke just now", 1, cut(addr(2), 9*time.Second), nil, nil, okReply},
		{"link down with a long down-after", 1, all(func(s *scene) {
			set(s, "down-after-milliseconds", "60000")
		}, cut(addr(2), 25*time.Second)), list{"replication"}, nil, bad},
		{"link never up, replica just started", 1, all(cut(addr(2), -1), func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.Info.Uptime = time.Second })
		}), nil, nil, okReply},
		{"link never up, instance just demoted", 1, all(cut(addr(2), -1), func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.RoleSince = s.now.Add(-time.Second) })
		}), nil, nil, okReply},
		{"link down, master unresponsive", 1, all(cut(addr(2), 25*time.Second), func(s *scene) {
			s.see(addr(1), func(o *detector.Observation) { o.LastReply = s.now.Add(-600 * time.Millisecond) })
		}), nil, nil, okReply},
		{"link down, master loading", 1, all(cut(addr(2), 25*time.Second), func(s *scene) {
			s.see(addr(1), func(o *detector.Observation) { o.Info.Loading = true })
		}), nil, nil, okReply},
		{
			"link down, master just finished loading", 1, all(cut(addr(2), 25*time.Second), outage(25*time.Second)),
			nil, nil, okReply,
		},
		{
			"the link broke long before the master's outage", 1, all(cut(addr(2), time.Minute), outage(25*time.Second)),
			list{"replication"},
			nil, bad,
		},
		{
			"link down, master down", 1,
			all(cut(addr(2), 25*time.Second), func(s *scene) { s.down(addr(1), "a", "b") }), nil, nil, okReply,
		},

		{"one replica denies REPLICAOF", 2, deny(addr(2)), nil, list{"rights"}, okReply},
		{
			"the only replica denies REPLICAOF", 1, deny(addr(2)),
			list{"rights"},
			nil,
			bad + "replica 10.0.0.2:6379 does not allow sentineld to run REPLICAOF",
		},
		{"one replica is down", 2, func(s *scene) { s.down(addr(2), "a") }, nil, list{"replica_down"}, okReply},
		{"the only replica is down", 1, func(s *scene) { s.down(addr(2), "a") }, list{"no_good_replica"}, nil, bad},
		{"a replica in maintenance causes no warning", 2, func(s *scene) {
			s.apply(&raftlogv1.Command{
				Header: &raftlogv1.Header{Level: raftfsm.Level, Proposer: "a"},
				Op: &raftlogv1.Command_Maintain{
					Maintain: &raftlogv1.Maintain{Instance: addr(2).Proto(), Reason: "disks"},
				},
			})
			cut(addr(2), time.Minute)(s)
		}, nil, nil, okReply},

		{
			"master and replica replicate from each other", 1, func(s *scene) {
				s.fact(addr(1), raftfsm.RoleReplica, replID, "")
				s.see(addr(1), func(o *detector.Observation) {
					o.Info = replicaInfo()
					o.Info.MasterHost, o.Info.MasterLinkUp, o.Info.MasterLinkDown = "10.0.0.2", false, time.Minute
				})
				cut(addr(2), time.Minute)(s)
			},
			list{"master_role", "replication"},
			nil,
			bad + "master 10.0.0.1:6379 reports that it is a replica of 10.0.0.2:6379",
		},

		{
			"one voter does not probe", 1, func(s *scene) { s.v.NotProbing = list{"c"} }, nil, nil,
			"2 usable Sentinels. Quorum and failover authorization can be reached",
		},
		{
			"two voters do not probe", 1, func(s *scene) { s.v.NotProbing = list{"b", "c"} },
			list{"not_probed"},
			nil,
			"1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. No failover could succeed now: " +
				"1 of 3 voters get responses from master 10.0.0.1:6379, but the quorum is 2; nodes that get no response: b, c",
		},
		{
			"only one voter considers the master down", 1, func(s *scene) { s.down(addr(1), "c") }, nil, nil,
			"2 usable Sentinels. Quorum and failover authorization can be reached",
		},
		{
			"an unreachable voter is subtracted only once", 1, func(s *scene) {
				s.v.Reachable, s.v.NotProbing = list{"a", "b"}, list{"c"}
			}, nil, nil,
			"2 usable Sentinels. Quorum and failover authorization can be reached",
		},
		{"a master that is down needs no probes", 1, func(s *scene) {
			s.v.NotProbing = list{"b", "c"}
			s.down(addr(1), "a", "b")
		}, nil, nil, okReply},
		{
			"two voters are unreachable", 1, func(s *scene) { s.v.Reachable = list{"a"} },
			list{"voters_unheard"},
			nil,
			"1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. " +
				"Not enough available Sentinels to reach the majority and authorize a failover",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, c.replicas)
			c.do(s)
			r := failover.Ready(s.view())
			if got := codes(t, r.Blockers); !slices.Equal(got, c.blockers) {
				t.Errorf("blockers %v, want %v", r.Blockers, c.blockers)
			}
			if got := codes(t, r.Warnings); !slices.Equal(got, c.warnings) {
				t.Errorf("warnings %v, want %v", r.Warnings, c.warnings)
			}
			ok, text := r.CheckQuorum()
			if ok != (len(r.Faults()) == 0) || ok && text != c.reply || !strings.HasPrefix(text, c.reply) {
				t.Errorf("CKQUORUM: %t %q, want %q", ok, text, c.reply)
			}
			e := failover.Explain(s.view())
			if got, want := slices.Concat(e.Failover, e.Warnings), slices.Concat(r.Blockers,
				r.Warnings); !slices.Equal(got, want) {
				t.Errorf("Explain reports %v, want %v", got, want)
			}
		})
	}
}

// BenchmarkReady matters because the leader calls Ready for every group on each status request.
func BenchmarkReady(b *testing.B) {
	s := newScene(b, 2)
	v := s.view()
	v.AllowOldInfo = true
	b.ReportAllocs()
	for b.Loop() {
		failover.Ready(v)
	}
}
