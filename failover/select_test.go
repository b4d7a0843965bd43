package failover_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The only replica cannot be promoted. The scenarios check the messages, and this test checks the
// codes that the API returns.
func TestSelectRejectsIneligibleReplicas(t *testing.T) {
	info := func(change func(i *detector.Info)) func(s *scene) {
		return func(s *scene) { s.see(addr(2), func(o *detector.Observation) { change(o.Info) }) }
	}
	never := func(s *scene) { s.fact(addr(2), raftfsm.RoleReplica, foreignID, "") }
	badTLS := func(checkAge time.Duration, err string) func(s *scene) {
		return func(s *scene) {
			s.see(addr(1), func(o *detector.Observation) { o.TLSFailingSince = s.now.Add(-time.Second) })
			s.see(addr(2), func(o *detector.Observation) {
				o.ConnCheck = &detector.ConnCheck{At: s.now.Add(-checkAge), Err: err}
			})
		}
	}
	cases := []struct {
		name string
		do   func(s *scene)
		want string
	}{
		{"healthy", func(*scene) {}, ""},
		{"only the master fails the TLS handshake", badTLS(0, ""), ""},
		{"fails the TLS handshake like the master", badTLS(0, "expired"), candidates.RejectAuth},
		{"no handshake since the master's has failed", badTLS(time.Minute, ""), candidates.RejectStale},
		{"down", func(s *scene) { s.down(addr(2), "a") }, candidates.RejectDown},
		{"voted down by others", func(s *scene) { s.down(addr(2), "b", "c") }, candidates.RejectVotedDown},
		{"one vote from another node", func(s *scene) { s.down(addr(2), "b") }, ""},
		{"rejects the credentials", func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.AuthRejected = true })
		}, candidates.RejectAuth},
		{"never read", func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.Info = nil })
		}, candidates.RejectUnseen},
		{"INFO is two probe periods old", func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.InfoAt = s.now.Add(-200 * time.Millisecond) })
		}, ""},
		{"INFO is older than two probe periods", func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.InfoAt = s.now.Add(-201 * time.Millisecond) })
		}, candidates.RejectStale},
		{"a master", info(func(i *detector.Info) { i.Role = raftfsm.RoleMaster }), candidates.RejectRole},
		{"loading asynchronously", info(func(i *detector.Info) { i.AsyncLoading = true }), candidates.RejectLoading},
		{"full resync in progress", info(func(i *detector.Info) {
			i.SyncInProgress, i.MasterLinkUp = true, false
		}), candidates.RejectSyncing},
		{"never synced", func(s *scene) {
			never(s)
			info(func(i *detector.Info) {
				i.MasterLinkUp, i.MasterLinkDown, i.Offset, i.ReplID = false, -1, 0, foreignID
			})(s)
		}, candidates.RejectNeverSynced},
		{"in sync for the first time", func(s *scene) { s.fact(addr(2), raftfsm.RoleReplica, replID, "") }, ""},
		{"link lost, once in sync", info(func(i *detector.Info) {
			i.MasterLinkUp, i.MasterLinkDown = false, time.Second
		}), ""},
		{"link lost, full resync interrupted", info(func(i *detector.Info) {
			i.MasterLinkUp, i.MasterLinkDown, i.Offset = false, time.Second, 1
		}), candidates.RejectNeverSynced},
		{"link lost at offset 0, and the master was never read", func(s *scene) { s.lostAfterFirstSync(0) }, ""},
		{"link lost at offset 1, and the master was never read", func(s *scene) { s.lostAfterFirstSync(1) }, ""},
		{"replicates from a foreign instance", info(func(i *detector.Info) {
			i.MasterHost, i.ReplID = "10.9.9.9", foreignID
		}), candidates.RejectOtherMaster},
		{"knows the master by a host name", info(func(i *detector.Info) { i.MasterHost = "redis-1.example" }), ""},
		{"another lineage", info(func(i *detector.Info) { i.ReplID = foreignID }), candidates.RejectHistory},
		{"the master came back without its data", func(s *scene) {
			s.fact(addr(1), raftfsm.RoleMaster, foreignID, "")
		}, ""},
		{"priority 0", info(func(i *detector.Info) { i.Priority = 0 }), candidates.RejectPriority},
		{"not in the fence", func(s *scene) { s.fence() }, candidates.RejectFence},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 1)
			c.do(s)
			sel := candidates.Select(s.view(), raftfsm.Addr{})
			if got := sel.Candidates[0]; got.Rejection != c.want || sel.OK != (c.want == "") ||
				(got.Detail == "") != (c.want == "") {
				t.Errorf("%q (%s), ok %t; want %q", got.Rejection, got.Detail, sel.OK, c.want)
			}
		})
	}
}

// lostAfterFirstSync makes the replica lose its link at the offset of its first sync. The leader has no reading of
// the master.
func (s *scene) lostAfterFirstSync(offset int64) {
	s.see(addr(2), func(o *detector.Observation) {
		o.Info.MasterLinkUp, o.Info.MasterLinkDown = false, time.Second
		o.Info.Offset, o.Info.BacklogFrom, o.Info.BacklogSize = offset, offset+1, 0
	})
	s.see(addr(1), func(o *detector.Observation) { o.Info = nil })
}

func TestSelectRejectsLoopbackReplica(t *testing.T) {
	s := newScene(t, 1)
	local := raftfsm.Addr{Host: "127.0.0.1", Port: 7000}
	s.fact(raftfsm.Addr{Host: "127.0.0.1", Port: 7000}, raftfsm.RoleReplica, replID, replID)
	s.see(local, func(o *detector.Observation) { o.Info = replicaInfo() })
	sel := candidates.Select(s.view(), raftfsm.Addr{})
	if c := sel.Candidates[1]; c.Addr != local || c.Rejection != candidates.RejectLoopback {
		t.Errorf("got %+v; want %s rejected for its loopback address", c, local)
	}
}

// Of two eligible replicas, 10.0.0.2 would win by its run ID. Each case makes 10.0.0.3 better or
// worse in one respect.
func TestSelectRanksEligibleReplicas(t *testing.T) {
	both := func(change2, change3 func(i *detector.Info)) func(s *scene) {
		return func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { change2(o.Info) })
			s.see(addr(3), func(o *detector.Observation) { change3(o.Info) })
		}
	}
	same := func(*detector.Info) {}
	linkDown := func(d time.Duration) func(i *detector.Info) {
		return func(i *detector.Info) { i.MasterLinkUp, i.MasterLinkDown = false, d }
	}
	cases := []struct {
		name string
		do   func(s *scene)
		want raftfsm.Addr
	}{
		{"address", both(func(i *detector.Info) { i.RunID = "x" }, func(i *detector.Info) { i.RunID = "x" }), addr(2)},
		{"offset", both(same, func(i *detector.Info) { i.Offset++ }), addr(3)},
		{"priority before offset", both(func(i *detector.Info) {
			i.Priority, i.Offset = 10, 500
		}, func(i *detector.Info) { i.Priority = 20 }), addr(2)},
		{"priority 0 never wins", both(func(i *detector.Info) { i.Priority = 0 }, func(i *detector.Info) {
			i.Priority, i.Offset = 900, 2
		}), addr(3)},
		{"link before priority", both(func(i *detector.Info) {
			i.Priority = 1
			linkDown(time.Minute)(i)
		}, linkDown(time.Second)), addr(3)},
		{"links lost together are equal", both(func(i *detector.Info) {
			i.Priority = 1
			linkDown(2 * time.Second)(i)
		}, linkDown(time.Second)), addr(2)},
		{
			"a link that is up is no better than one just lost",
			both(linkDown(time.Second), func(i *detector.Info) { i.Priority = 200 }), addr(2),
		},
		{"in sync before votes", func(s *scene) {
			both(same, linkDown(10*time.Second))(s)
			s.down(addr(2), "b")
		}, addr(2)},
		{"link before votes", func(s *scene) {
			both(linkDown(5*time.Second), linkDown(10*time.Second))(s)
			s.down(addr(2), "b")
		}, addr(2)},
		{"offset before votes", func(s *scene) {
			both(same, func(i *detector.Info) { i.Offset++ })(s)
			s.down(addr(3), "b")
		}, addr(3)},
		{"priority before votes", func(s *scene) {
			both(same, func(i *detector.Info) { i.Priority = 1 })(s)
			s.down(addr(3), "b")
		}, addr(3)},
		{"votes before run ID", func(s *scene) { s.down(addr(2), "b") }, addr(3)},
		{"failures before votes", func(s *scene) {
			s.down(addr(3), "b")
			s.v.Memory.Attempts.Failed = map[raftfsm.Addr]int{addr(2): 1}
			s.down(addr(1), "a", "b")
		}, addr(3)},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 2)
			c.do(s)
			sel := candidates.Select(s.view(), raftfsm.Addr{})
			if sel.Best != c.want {
				t.Errorf("best %s, want %s: %+v", sel.Best, c.want, sel.Candidates)
			}
			if l := sel.Candidates[1]; l.Rejection == "" || l.Detail == "" || l.Chosen {
				t.Errorf("got %+v; want the other replica rejected with a reason", l)
			}
		})
	}
}

// The ranking is a total order, so it never depends on the position of a replica in the group.
func TestSelectIsATotalOrder(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		infos := make([]*detector.Info, 5)
		for n := range infos {
			i := replicaInfo()
			i.Offset = int64(1000 + r.IntN(3))
			i.Priority = r.IntN(3)
			i.RunID = string([]rune{rune('a' + r.IntN(3)), rune('0' + n)}) // Equal IDs would mean one server.
			if r.IntN(2) == 0 {
				i.MasterLinkUp, i.MasterLinkDown = false, time.Duration(r.IntN(3))*5*time.Second
			}
			infos[n] = i
		}
		order := func(perm []int) (runs []*detector.Info) {
			s := newScene(t, len(perm))
			for at, n := range perm {
				s.see(addr(at+2), func(o *detector.Observation) { i := *infos[n]; o.Info = &i })
			}
			for _, c := range candidates.Select(s.view(), raftfsm.Addr{}).Candidates {
				if c.Rejection == "" || c.Rejection == candidates.RejectOutranked {
					runs = append(runs, infos[perm[c.Addr.Host[7]-'2']])
				}
			}
			return runs
		}
		want := order([]int{0, 1, 2, 3, 4})
		got := order(r.Perm(5))
		if !slices.EqualFunc(want, got, func(a, b *detector.Info) bool { return *keyOf(a) == *keyOf(b) }) {
			t.Fatalf("seed %d: the order depends on the addresses", seed)
		}
	}
}

// keyOf returns the values that two replicas share if they differ only in their address.
func keyOf(i *detector.Info) *struct {
	offset   int64
	priority int
	run      string
	down     time.Duration
} {
	return &struct {
		offset   int64
		priority int
		run      string
		down     time.Duration
	}{i.Offset, i.Priority, i.RunID, i.MasterLinkDown}
}
