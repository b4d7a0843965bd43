package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Whether a restarted master is replaced although it responds depends on the data that it and its
// replicas report.
func TestRestartGuardReplacesAMasterThatLostData(t *testing.T) {
	own := "c" + replID[1:] // of the new process
	sized := func(size int64, and func(*detector.Info)) func(*detector.Info) {
		return func(i *detector.Info) {
			i.Keys, i.Written, i.Untouched, i.Size = 1000, 1000, false, size
			and(i)
		}
	}
	newAOF := func(i *detector.Info) { i.AOF, i.AOFNew = true, true }
	disconnected := func(i *detector.Info) { i.MasterLinkDown = time.Hour }
	large := func(i *detector.Info) { i.Size = 10 << 20 }
	for _, c := range []struct {
		name             string
		master, replicas func(i *detector.Info)
		newNode          bool // the node has not read any instance before
		later            time.Duration
		replaced         bool
	}{
		{name: "a new node sees that no key is left", newNode: true, replaced: true},
		{
			name: "a new node sees that no key is left, and no replica is older", newNode: true,
			replicas: func(i *detector.Info) { i.Uptime = 0 }, replaced: true,
		},
		{name: "it was written to since", master: func(i *detector.Info) { i.Keys, i.Written = 3, 3 }, replaced: true},
		{
			name: "it has loaded nothing, and as many keys were written since", replaced: true,
			master: func(i *detector.Info) {
				i.Keys, i.Written, i.Untouched, i.LoadedNothing = 1000, 1000, false, true
			},
		},
		{
			name: "a new node sees that it has loaded nothing, and was written to", newNode: true, replaced: true,
			master: func(i *detector.Info) {
				i.Keys, i.Written, i.Untouched, i.LoadedNothing = 1000, 1000, false, true
			},
		},
		{name: "it has as many keys, and may have loaded them from an old file", master: func(i *detector.Info) {
			i.Keys, i.Written, i.Untouched = 1000, 1000, false
		}, replaced: true},
		{
			name: "it has as many keys, and a tenth of the data", master: sized(1<<20, func(*detector.Info) {}),
			replicas: large, replaced: true,
		},
		{
			name: "its append-only file is new, with a tenth of the data", master: sized(1<<20, newAOF),
			replicas: large, replaced: true,
		},
		{
			name: "a new node sees a tenth of the data", newNode: true, master: sized(1<<20, newAOF), replicas: large,
			replaced: true,
		},
		{name: "a new node sees all data", newNode: true, master: sized(9<<20, newAOF), replicas: large},
		{name: "its append-only file is new, and it was written to since", master: func(i *detector.Info) {
			i.Keys, i.Written, i.Untouched = 3, 3, false
			newAOF(i)
		}, replaced: true},
		{name: "its append-only file seems new, with all data", master: sized(9<<20, newAOF), replicas: large},
		{
			name:   "its data takes less memory once it was loaded",
			master: sized(1400<<10, func(i *detector.Info) { i.AOF = true }), replicas: large,
		},
		{
			name:   "its AOF has every key, and a tenth of the data",
			master: sized(1<<20, func(i *detector.Info) { i.AOF = true }), replicas: large, replaced: true,
		},
		{name: "its size is not known", master: sized(0, newAOF), replicas: large},
		{name: "both have little data", master: sized(50<<10, newAOF), replicas: func(i *detector.Info) {
			i.Size = 900 << 10
		}},
		{name: "a large key has expired", master: func(i *detector.Info) {
			i.Keys, i.Expired, i.AOF, i.Size = 999, 1, true, 2<<20
		}, replicas: func(i *detector.Info) { i.Size, i.Expiring = 10<<20, 1 }},
		{name: "its file is complete", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 1000, replID, 1001
		}},
		{name: "its RDB file predates the replicas' history", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 400, foreignID, 9000
		}, replaced: true},
		{name: "its RDB file is from before it had replicas", master: func(i *detector.Info) {
			i.Keys, i.Version = 400, "7.0.0"
		}, replaced: true},
		{name: "its RDB file has another history, and as many keys", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 1000, foreignID, 9000
		}, replaced: true},
		{
			name: "its RDB file has another history, and the replicas were disconnected", replicas: disconnected,
			master: func(i *detector.Info) { i.Keys, i.ReplID2, i.SecondOffset = 400, foreignID, 9000 },
		},
		{
			name: "its RDB file is behind replicas that were disconnected", replicas: disconnected, replaced: true,
			master: func(i *detector.Info) { i.Keys, i.ReplID2, i.SecondOffset = 1000, replID, 1000 },
		},
		{name: "an old Redis does not report the history of its RDB file", master: func(i *detector.Info) {
			i.Keys, i.Version = 400, "6.2.0"
		}, replaced: true},
		{name: "the history of its AOF is not reported either", master: func(i *detector.Info) {
			i.Keys, i.Version, i.AOF = 400, "7.0.0", true
		}, replaced: true},
		{name: "its AOF is missing 100 keys, which is 10%", master: func(i *detector.Info) {
			i.Keys, i.AOF = 900, true
		}, replaced: true},
		{name: "its AOF is missing 99 keys", master: func(i *detector.Info) { i.Keys, i.AOF = 901, true }},
		{name: "its AOF is missing one large key", master: func(i *detector.Info) {
			i.Keys, i.AOF, i.Size = 999, true, 1<<20
		}, replicas: large, replaced: true},
		{name: "its append-only file has less than replicas that were disconnected", master: func(i *detector.Info) {
			i.Keys, i.AOF = 400, true
		}, replicas: disconnected},
		{name: "its RDB file is slightly outdated", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 900, replID, 500
		}, replaced: true},
		{name: "its RDB file has all keys, but is missing updates", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 1000, replID, 500
		}, replaced: true},
		{name: "its RDB file is missing two PINGs", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 1000, replID, 973
		}, replaced: true},
		{name: "its RDB file is missing a key of the size of two PINGs", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset = 999, replID, 973
		}, replaced: true},
		{name: "its AOF has an older RDB preamble", master: func(i *detector.Info) {
			i.Keys, i.ReplID2, i.SecondOffset, i.AOF = 1000, replID, 500, true
		}},
		{
			name: "its keys have expired meanwhile", master: func(i *detector.Info) {
				i.Keys, i.ReplID2, i.SecondOffset = 0, replID, 1001
			},
			replicas: func(i *detector.Info) { i.Expiring = 1000 },
		},
		{
			name: "its append-only file is empty", master: func(i *detector.Info) { i.AOF, i.AOFEmpty = true, true },
			replicas: func(i *detector.Info) { i.Expiring = 1000 }, replaced: true,
		},
		{
			name: "the keys of its AOF have expired", master: func(i *detector.Info) { i.AOF, i.Expired = true, 1000 },
			replicas: func(i *detector.Info) { i.Expiring = 1000 }, replaced: true,
		},
		{
			name:     "half of the keys of its AOF have expired",
			master:   func(i *detector.Info) { i.AOF, i.Keys, i.Expiring, i.Expired = true, 500, 500, 500 },
			replicas: func(i *detector.Info) { i.Expiring = 1000 },
		},
		{
			name: "Redis 6 does not show whether the missing keys have expired", replaced: true,
			master: func(i *detector.Info) { i.Keys = 100 }, replicas: func(i *detector.Info) { i.Expiring = 900 },
		},
		{name: "the replicas were restarted, too", replicas: func(i *detector.Info) {
			i.MasterLinkDown = -1
		}, replaced: true},
		{name: "the replicas had lost the master long before", replicas: disconnected, replaced: true},
		{name: "a minute has passed", later: time.Minute},
		{name: "it loads its data", master: func(i *detector.Info) { i.Loading = true }},
		{name: "the replicas were emptied, too", replicas: func(i *detector.Info) { i.Keys = 0 }},
		{name: "a full resync is in progress", replicas: func(i *detector.Info) {
			i.SyncInProgress, i.Offset = true, 0
		}, replaced: true},
		{name: "the replicas are loading a full resync", replicas: func(i *detector.Info) {
			i.SyncInProgress, i.Loading = true, true
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 2)
			for n := 1; n <= 3; n++ {
				s.see(addr(n), func(o *detector.Observation) { o.Info.Keys, o.Info.Uptime = 1000, time.Hour })
			}
			restarted := &detector.Info{
				RunID: "run-9", Role: raftfsm.RoleMaster, ReplID: own, SecondOffset: -1, Untouched: true,
			}
			if c.master != nil {
				c.master(restarted)
			}
			s.see(addr(1), func(o *detector.Observation) { o.Info.AOF = restarted.AOF })
			s.next()
			s.pass(time.Second)
			if c.newNode {
				s.newLeader()
				for a, o := range s.obs {
					o.Start = nil
					if a == addr(1) {
						o.Info = nil
					}
					s.obs[a] = o
				}
			}
			s.now = s.now.Add(time.Millisecond)
			s.see(addr(1), func(o *detector.Observation) { o.Info = restarted })
			for n := 2; n <= 3; n++ {
				s.see(addr(n), func(o *detector.Observation) {
					o.Info.MasterLinkUp = false
					if c.replicas != nil {
						c.replicas(o.Info)
					}
				})
			}
			if c.later > 0 { // as if the group had not been evaluated before
				s.view()
				s.pass(c.later)
			}
			step := s.next()
			b, begins := step.(steps.Begin)
			if begins != c.replaced || begins && (b.LostRunID != "run-9" || b.Kind != raftfsm.KindAutomatic) {
				t.Fatalf("%#v, want a failover: %t", step, c.replaced)
			}
			if !begins {
				return
			}
			i := s.obs[addr(1)].Info // its facts are committed in the meantime
			s.factOf(&raftlogv1.InstanceFacts{
				Address: addr(1).Proto(), RunId: i.RunID, Role: i.Role, ReplId: i.ReplID, ReplId2: i.ReplID2,
				SecondOffset: i.SecondOffset,
			})
			if again, begins := s.next().(steps.Begin); !begins || again.To != b.To {
				t.Errorf("once the new ids are committed: %#v, want a failover to %s", s.next(), b.To)
			}
		})
	}
}

// A node that is short of CPU time delays routine probes. The last reading of a replica may then predate
// the writes that the master has lost, although the replica would respond immediately.
func TestRestartGuardReadsAReplicaWhoseProbeWasDelayed(t *testing.T) {
	for _, c := range []struct {
		name    string
		replica func(o *detector.Observation, now time.Time)
		isRead  bool
	}{
		{name: "no probe was sent", replica: func(*detector.Observation, time.Time) {}, isRead: true},
		{name: "a reply is overdue", replica: func(o *detector.Observation, now time.Time) {
			o.LastPingSent = now.Add(-time.Second)
		}},
		{name: "the last probe got an error", replica: func(o *detector.Observation, now time.Time) {
			o.LastAnyReply = now
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 1, "down-after-milliseconds", "30000")
			for n := 1; n <= 2; n++ {
				s.see(addr(n), func(o *detector.Observation) { o.Info.Keys, o.Info.Uptime = 0, time.Hour })
			}
			s.next()
			s.now = s.now.Add(9 * time.Second)
			s.see(addr(1), func(o *detector.Observation) {
				o.Info = &detector.Info{
					RunID:        "run-9",
					Role:         raftfsm.RoleMaster,
					ReplID:       "c" + replID[1:],
					SecondOffset: -1,
					Untouched:    true,
				}
			})
			replica := s.obs[addr(2)]
			c.replica(&replica, s.now)
			s.obs[addr(2)] = replica

			step := s.next()
			measure, _ := step.(steps.Measure)
			if got := measure.Urgent && slices.Contains(measure.Instances, addr(2)); got != c.isRead {
				t.Errorf("got %#v; want an urgent reading of the replica: %t", step, c.isRead)
			}
		})
	}
}
