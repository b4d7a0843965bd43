package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// codes returns the codes of blockers, and checks that each has a detail.
func codes(t *testing.T, all []failover.Blocker) []string {
	t.Helper()
	var out []string
	for _, b := range all {
		if b.Detail == "" {
			t.Errorf("blocker %s has no detail", b.Code)
		}
		out = append(out, b.Code)
	}
	return out
}

// set sets an option of the master.
func set(s *scene, name, value string) {
	s.t.Helper()
	s.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_Set{
			Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{{Name: name, Value: value}}},
		},
	})
}

// Blockers are reported by code, first for a failover and then for a switchover. The scenarios
// cover the common cases.
func TestExplainReportsBlockerCodes(t *testing.T) {
	see := func(n int, change func(*scene, *detector.Observation)) func(*scene) {
		return func(s *scene) { s.see(addr(n), func(o *detector.Observation) { change(s, o) }) }
	}
	info := func(n int, change func(i *detector.Info)) func(*scene) {
		return see(n, func(_ *scene, o *detector.Observation) { change(o.Info) })
	}
	listed := func(state string, offset int64) func(*scene) {
		return info(1, func(i *detector.Info) {
			i.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: state, Offset: offset}}
		})
	}
	type list = []string
	for _, c := range []struct {
		name       string
		replicas   int
		do         func(*scene)
		failover   list
		switchover list
	}{
		{"no blocker", 1, func(*scene) {}, nil, nil},
		{"held, but the master's failure would end the hold", 1, func(s *scene) {
			s.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Hold{
					Hold: &raftlogv1.Hold{Name: "m", Generation: s.master().Generation, Reason: "two masters"},
				},
			})
		}, nil, list{"held"}},
		{"held, and no replica is certain to have its data", 1, func(s *scene) {
			info(2, func(i *detector.Info) { i.ReplID = foreignID })(s)
			s.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Hold{
					Hold: &raftlogv1.Hold{Name: "m", Generation: s.master().Generation, Reason: "two masters"},
				},
			})
		}, list{"held", "lineage"}, list{"held", "lineage"}},
		{"failover in progress", 1, func(s *scene) {
			s.down(addr(1), "a", "b")
			s.begin()
		}, list{"in_progress"}, list{"in_progress", "master_down"}},
		{
			"another lineage", 1, info(2, func(i *detector.Info) { i.ReplID = foreignID }),
			list{"lineage"},
			list{"lineage"},
		},
		{"quorum", 1, func(s *scene) { set(s, "quorum", "4") }, list{"quorum_impossible"}, nil},
		{"unreachable voters", 1, func(s *scene) {
			s.v.Reachable = list{"a"}
		}, list{"voters_unheard"}, list{"voters_unheard"}},
		{"a majority is reachable, but not the quorum", 1, func(s *scene) {
			set(s, "quorum", "3")
			s.v.Reachable = list{"a", "b"}
		}, list{"voters_unheard"}, nil},
		{"a follower with a leader assumes a majority", 1, func(s *scene) {
			s.v.Reachable, s.v.Leader = nil, "b"
		}, nil, nil},
		{"a follower assumes no more than a majority", 1, func(s *scene) {
			set(s, "quorum", "3")
			s.v.Reachable, s.v.Leader = nil, "b"
		}, list{"voters_unheard"}, nil},
		{"a node without a leader counts only itself", 1, func(s *scene) {
			s.v.Reachable = nil
		}, list{"no_leader"}, list{"no_leader"}},
		{"backoff after an aborted failover", 1, func(s *scene) {
			s.down(addr(1), "a", "b")
			s.v.Memory.Attempts.RetryAt, s.v.Memory.Attempts.Aborted = s.now.Add(time.Second), 1
		}, list{"backoff"}, list{"master_down"}},
		{"votes that are not renewed", 1, func(s *scene) {
			s.down(addr(1), "a", "b")
			s.v.Renewed = map[string]bool{"a": true}
		}, list{"votes_unconfirmed"}, list{"master_down"}},
		{"a follower does not check renewals", 1, func(s *scene) {
			s.down(addr(1), "a", "b")
			s.v.Renewed, s.v.Reachable, s.v.Leader = nil, nil, "b"
		}, nil, list{"master_down"}},
		{"brake", 1, func(s *scene) { s.v.BrakeReason = "it doubts itself" }, list{"brake"}, nil},
		{
			"the master was never read", 1, see(1, func(_ *scene, o *detector.Observation) { o.Info = nil }), nil,
			list{"master_unseen"},
		},
		{"the master was read long ago", 1, see(1, func(s *scene, o *detector.Observation) {
			o.InfoAt = s.now.Add(-time.Minute)
		}), nil, list{"master_unseen"}},
		{
			"the master reports the replica role", 1, info(1, func(i *detector.Info) { i.Role = raftfsm.RoleReplica }),
			nil,
			list{"master_role"},
		},
		{"no FAILOVER command is in progress", 1, info(1, func(i *detector.Info) {
			i.FailoverState = "no-failover"
		}), nil, nil},
		{
			"full resync", 1, info(2, func(i *detector.Info) { i.SyncInProgress = true }),
			list{"syncing"},
			list{"syncing"},
		},
		{"online", 1, listed("online", 1000), nil, nil},
		{"not online", 1, listed("wait_bgsave", 0), nil, list{"no_good_replica"}},
		{"lag at the limit", 1, info(1, func(i *detector.Info) { i.Offset += 64 << 20 }), nil, nil},
		{"lag above the limit", 1, info(1, func(i *detector.Info) {
			i.Offset += 64<<20 + 1
		}), nil, list{"no_good_replica"}},
		{"one replica is saving, the other is ineligible", 2, func(s *scene) {
			info(3, func(i *detector.Info) { i.MasterLinkUp = false })(s)
			info(2, func(i *detector.Info) { i.Saving = true })(s)
		}, nil, nil},
		{"the replica is saving and also lags", 1, func(s *scene) {
			info(1, func(i *detector.Info) { i.Offset += 64<<20 + 1 })(s)
			info(2, func(i *detector.Info) { i.Saving = true })(s)
		}, nil, list{"no_good_replica"}},
		{"the master saves", 1, info(1, func(i *detector.Info) { i.Saving, i.Rewriting = true, true }), nil, nil},
		{
			"the master has begun another history", 1, info(1, func(i *detector.Info) { i.ReplID = foreignID }), nil,
			list{"lineage"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, c.replicas)
			c.do(s)
			e := failover.Explain(s.view())
			if got := codes(t, e.Failover); !slices.Equal(got, c.failover) {
				t.Errorf("failover: %v, want %v", e.Failover, c.failover)
			}
			if got := codes(t, e.Switchover); !slices.Equal(got, c.switchover) {
				t.Errorf("switchover: %v, want %v", e.Switchover, c.switchover)
			}
			for _, x := range slices.Concat(e.Choice.Candidates, e.Planned.Candidates) {
				if x.Chosen != (x.Rejection == "") {
					t.Errorf("got %+v; want it chosen if and only if it has no rejection", x)
				}
			}
		})
	}
}

// The reply to CKQUORUM depends on which voters the queried node knows to be reachable.
func TestCheckQuorumCountsOnlyReachableVoters(t *testing.T) {
	s := newScene(t, 1)
	for _, c := range []struct {
		self, leader string
		reachable    []string
		ok           bool
		text         string
	}{
		{
			"a", "a",
			[]string{"a", "b", "c", "stranger"},
			true,
			"3 usable Sentinels. Quorum and failover authorization can be reached",
		},
		{"a", "b", nil, true, "2 usable Sentinels. Quorum and failover authorization can be reached"},
		{"a", "a", []string{"a"}, false, "1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. " +
			"Not enough available Sentinels to reach the majority and authorize a failover"},
		{"a", "", nil, false, "1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. " +
			"Not enough available Sentinels to reach the majority and authorize a failover"},
		{"observer", "", nil, false, "0 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. " +
			"Not enough available Sentinels to reach the majority and authorize a failover"},
	} {
		reachable := failover.ReachableVoters(s.st, c.self, c.leader, c.reachable)
		got := failover.CheckQuorum(reachable, reachable, s.st.Voters(), s.master().Options.Quorum)
		if got.OK() != c.ok || got.Text() != c.text {
			t.Errorf("%+v: got %t %q; want %t %q", c, got.OK(), got.Text(), c.ok, c.text)
		}
	}
}

// A switchover promotes the requested replica or none. Without a request, it takes the next replica
// if the best one for a failover is not eligible.
func TestPreflightChoosesRequestedOrNextEligibleReplica(t *testing.T) {
	s := newScene(t, 2)
	s.see(addr(2), func(o *detector.Observation) { o.Info.MasterLinkUp, o.Info.MasterLinkDown = false, time.Second })
	v := s.view()
	for _, c := range []struct {
		to, best raftfsm.Addr
		codes    []string
	}{
		{raftfsm.Addr{}, addr(3), nil},
		{addr(3), addr(3), nil},
		{addr(2), raftfsm.Addr{}, []string{"no_good_replica"}},
		{addr(9), raftfsm.Addr{}, []string{"no_good_replica"}},
		{addr(1), raftfsm.Addr{}, []string{"no_good_replica"}},
	} {
		sel, b := failover.Preflight(v, c.to)
		if sel.Best != c.best || sel.OK == c.best.IsZero() || !slices.Equal(codes(t, b), c.codes) {
			t.Errorf("to %s: best %s, %v; want %s, %v", c.to, sel.Best, b, c.best, c.codes)
		}
	}
	if best := candidates.Select(v, raftfsm.Addr{}).Best; best != addr(2) {
		t.Errorf("a failover would take %s; want %v", best, addr(2))
	}
}

// Replication lag comes from readings of both instances within one history, and is never guessed.
func TestExplainReportsReplicationLagAndLoss(t *testing.T) {
	for _, c := range []struct {
		name      string
		do        func(m, r *detector.Observation)
		bytes, ms int64
		loss      raftfsm.Loss
	}{
		{"equal", func(_, _ *detector.Observation) {}, 0, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound}},
		{"behind", func(m, _ *detector.Observation) {
			m.Info.Offset = 1400
		}, 400, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 400}},
		{"ahead of the master's last INFO", func(_, r *detector.Observation) {
			r.Info.Offset = 1100
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master was read later, and is behind", func(m, r *detector.Observation) {
			r.Info.Offset, m.InfoAt = 1100, m.InfoAt.Add(50*time.Millisecond)
		}, -1, 2050, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master's INFO is old, and the replica is far ahead of it", func(m, r *detector.Observation) {
			m.InfoAt, r.Info.Offset = m.InfoAt.Add(-10*time.Second), 50_000_000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 1000}}
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master's INFO is old, and the replica is behind it", func(m, r *detector.Observation) {
			m.InfoAt, r.Info.Offset = m.InfoAt.Add(-10*time.Second), 900
		}, 100, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 100}},
		{"the master's INFO is recent, and lists the replica", func(m, r *detector.Observation) {
			m.InfoAt, r.Info.Offset = m.InfoAt.Add(-50*time.Millisecond), 5000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 990}}
		}, 10, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 10}},
		{"the master lists the replica, but does not stream to it yet", func(m, r *detector.Observation) {
			m.InfoAt, r.Info.Offset = m.InfoAt.Add(-50*time.Millisecond), 5000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "wait_bgsave", Offset: 990}}
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master lists the replica without an acknowledged offset", func(m, r *detector.Observation) {
			m.InfoAt, r.Info.Offset = m.InfoAt.Add(-50*time.Millisecond), 5000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 0}}
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master lists the replica, and had no writes yet", func(m, r *detector.Observation) {
			m.InfoAt, m.Info.Offset, r.Info.Offset = m.InfoAt.Add(-50*time.Millisecond), 0, 5000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 0}}
		}, 0, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound}},
		{"the master lists the replica, but is now down", func(m, r *detector.Observation) {
			m.InfoAt, m.Down, r.Info.Offset = m.InfoAt.Add(-50*time.Millisecond), true, 5000
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 990}}
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master was read later, and lists the replica", func(m, _ *detector.Observation) {
			m.Info.Offset, m.InfoAt = 9000, m.InfoAt.Add(50*time.Millisecond)
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 8990}}
		}, 10, 2050, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 10}},
		{"the replica's newer INFO overrides the master's list", func(m, r *detector.Observation) {
			m.Info.Replicas = []detector.ReplicaLine{{Addr: addr(2), State: "online", Offset: 1000}}
			r.Info.Offset, r.InfoAt = 900, r.InfoAt.Add(50*time.Millisecond)
		}, 100, 2000, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 100}},
		{"another history", func(m, _ *detector.Observation) {
			m.Info.ReplID = foreignID
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the master was never read", func(m, _ *detector.Observation) {
			m.Info = nil
		}, -1, 2000, raftfsm.Loss{Kind: raftfsm.LossUnknown}},
		{"the link is down", func(_, r *detector.Observation) {
			r.Info.MasterLinkUp, r.Info.MasterLinkDown, r.Info.MasterLastIO = false, 7*time.Second, -1
		}, 0, 7000, raftfsm.Loss{Kind: raftfsm.LossLowerBound}},
		{"unknown time since the last I/O", func(_, r *detector.Observation) {
			r.Info.MasterLastIO = -1
		}, 0, -1, raftfsm.Loss{Kind: raftfsm.LossLowerBound}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 1)
			m, r := s.obs[addr(1)], s.obs[addr(2)]
			r.Info.MasterLastIO = 2 * time.Second
			c.do(&m, &r)
			s.obs[addr(1)], s.obs[addr(2)] = m, r
			if m.InfoAt.After(s.now) || r.InfoAt.After(s.now) {
				s.now = s.now.Add(50 * time.Millisecond)
			}
			v := s.view()
			e := failover.Explain(v)
			if got := e.Choice.Candidates[0]; got.BehindBytes != c.bytes || got.BehindMs != c.ms ||
				e.Loss != c.loss {
				t.Errorf("%d bytes and %d ms behind, lost %v; want %d, %d, %v", got.BehindBytes, got.BehindMs,
					e.Loss, c.bytes, c.ms, c.loss)
			}
			b := failover.NewBegin(v, e.Choice, raftfsm.KindAutomatic, "")
			if got := b.Candidates[0]; got.BehindBytes != c.bytes || got.BehindMs != c.ms {
				t.Errorf("the failover records %d, %d; want %d, %d", got.BehindBytes, got.BehindMs, c.bytes, c.ms)
			}
		})
	}
}

// With AllowOldInfo, any node accepts an INFO that is as old as is normal in an idle group.
func TestExplainAcceptsOlderInfoOnlyWithAllowOldInfo(t *testing.T) {
	for _, c := range []struct {
		age                  time.Duration
		explain, withOldInfo int
	}{{100 * time.Millisecond, 0, 0}, {15 * time.Second, 1, 0}, {21 * time.Second, 1, 1}} {
		s := newScene(t, 1)
		s.now = s.now.Add(c.age)
		v := s.view()
		strict := failover.Explain(v)
		v.AllowOldInfo = true
		lenient := failover.Explain(v)
		if len(strict.Failover) != c.explain || len(lenient.Failover) != c.withOldInfo ||
			lenient.MasterAgeMs != c.age.Milliseconds() {
			t.Errorf("after %s: %v, with AllowOldInfo %v; want %d and %d blockers", c.age, strict.Failover,
				lenient.Failover, c.explain, c.withOldInfo)
		}
	}
}

// BenchmarkExplain matters because every metrics scrape calls Explain for every group.
func BenchmarkExplain(b *testing.B) {
	s := newScene(b, 2)
	v := s.view()
	v.AllowOldInfo = true
	b.ReportAllocs()
	for b.Loop() {
		failover.Explain(v)
	}
}
