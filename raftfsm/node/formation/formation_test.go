package formation

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestFormationSucceedsInAnyStartOrder(t *testing.T) {
	orders := [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}
	for _, expect := range []int{2, 3} {
		for _, order := range orders {
			for _, gap := range []time.Duration{
				0, 10 * time.Millisecond, time.Second, tier.Pick(time.Minute, 5*time.Minute),
			} {
				t.Run(fmt.Sprint(expect, order, gap), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						_, all := newHarness(t, 3, expect)
						for _, i := range order {
							all[i].start()
							time.Sleep(gap)
						}
						time.Sleep(5 * time.Second)
						synctest.Wait()
						wantOneCluster(t, all)
					})
				})
			}
		}
	}
}

// A node whose secret or cluster name is wrong reports why the others refuse it.
func TestFormationReportsWhyItIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHarness(t, 3, 3)
		n := all[2]
		h.cut = func(from, to *testNode) bool { return from == n || to == n }
		n.refusal = func(address string) string {
			return map[string]string{"10.0.0.2:1": "the cluster secrets differ"}[address]
		}
		n.start()
		if n.formation.waiting.Load() != nil {
			t.Error("the node reports a reason to wait before its first attempt")
		}
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		const why = "node at 10.0.0.2:1: the cluster secrets differ"
		wantNoCluster(t, n, why, 1)
		const unreachable = "; 10.0.0.1:1: connection refused: is sentineld running there with this grpc-port?"
		if got := n.formation.Waiting(); got != why+unreachable || !strings.Contains(n.log.String(), "level=WARN") {
			t.Errorf("waiting: got %q, want %q", got, why+unreachable)
		}
		if !strings.Contains(n.log.String(), "peer=10.0.0.1:1") {
			t.Errorf("want a line about the peer 10.0.0.1:1, which does not respond:\n%s", n.log.String())
		}
	})
}

// A node whose disk is full during formation waits and reports it. It continues automatically once
// there is space.
func TestFormationWaitsForDiskSpace(t *testing.T) {
	for i := range 3 {
		t.Run(fmt.Sprint("n", i+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, all := newHarness(t, 3, 3)
				n := all[i]
				release := fillDisk(t, n.dir)
				for _, n := range all {
					n.start()
				}
				time.Sleep(5 * time.Minute)
				synctest.Wait()
				h.mu.Lock() // the nodes are still running
				if n.cluster != "" || n.err != nil {
					t.Errorf("cluster %q, error %v; want neither", n.cluster, n.err)
				}
				h.mu.Unlock()
				release()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				wantOneCluster(t, all)
				if logged := strings.Count(n.log.String(), "no space left on device"); i == 0 && logged != 1 {
					t.Errorf("the reason was logged %d times, want once:\n%s", logged, n.log.String())
				}
			})
		})
	}
	t.Run("joins", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, all := newHarness(t, 3, 2)
			all[0].start()
			all[1].start()
			time.Sleep(5 * time.Second)
			n := all[2]
			release := fillDisk(t, n.dir)
			n.start()
			time.Sleep(5 * time.Minute)
			synctest.Wait()
			h.mu.Lock()
			wantNoCluster(t, n, "no space left on device", 1)
			h.mu.Unlock()
			if why := n.formation.waiting.Load(); why == nil ||
				!strings.Contains(*why, "this node cannot write to its data directory: ") {
				t.Errorf("waiting: got %v, want that it cannot write", why)
			}
			release()
			time.Sleep(5 * time.Second)
			synctest.Wait()
			wantOneCluster(t, all)
		})
	})
}

// fillDisk makes writes of the identity in dir fail until release is called.
func fillDisk(t *testing.T, dir string) (release func()) {
	t.Helper()
	tmp := filepath.Join(dir, identity.File+".tmp")
	if err := os.Symlink("/dev/full", tmp); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(tmp); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSingleNodeBootstrapsImmediately(t *testing.T) {
	for name, peers := range map[string][]string{
		"no peers": nil, "itself": {"10.0.0.1:1"}, "itself by name and address": {"10.0.0.1:1", "10.0.0.1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, all := newHarness(t, 1, 1)
				all[0].peers = peers
				begun := time.Now()
				all[0].start()
				<-all[0].done
				wantOneCluster(t, all)
				if took := time.Since(begun); took > 10*time.Millisecond {
					t.Errorf("took %v; want at most %v", took, 10*time.Millisecond)
				}
			})
		})
	}
}

func TestFormationLogsTheReasonOnce(t *testing.T) {
	for _, tc := range []struct {
		name  string
		size  int
		set   func(all []*testNode)
		why   string
		level string
	}{
		{"expect not above half", 4, func(all []*testNode) {
			for _, n := range all {
				n.expect = 2
			}
		}, "bootstrap-expect 2 is not more than half of the 4 nodes", "WARN"},
		{"bootstrap-expect differs", 3, func(all []*testNode) { all[1].expect = 2 }, "bootstrap-expect is", "WARN"},
		{"same node-id", 3, func(all []*testNode) { all[2].name = "n1" }, "have the same node-id", "WARN"},
		{"a clock hours off", 3, func(all []*testNode) {
			all[1].ahead = -3 * time.Hour
		}, "are too far apart: ", "WARN"},
		{"only joiners", 3, func(all []*testNode) {
			for _, n := range all {
				n.expect = 0
			}
		}, "bootstrap-expect is 0", "INFO"},
		{"too few", 3, func(all []*testNode) { all[2].dir = "" }, "2 of the 3 nodes", "INFO"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, all := newHarness(t, tc.size, 3)
				tc.set(all)
				for _, n := range all {
					if n.dir != "" {
						n.start()
					}
				}
				time.Sleep(10 * time.Minute)
				synctest.Wait()
				for _, n := range all {
					if n.dir == "" {
						continue
					}
					wantNoCluster(t, n, tc.why, 1)
					if line := "level=" + tc.level +
						` msg="no cluster yet" reason="`; !strings.Contains(n.log.String(), line) {
						t.Errorf("%s: want a line with %s:\n%s", n.name, line, n.log.String())
					}
				}
			})
		})
	}
}

func TestFormationJoinsExistingCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHarness(t, 5, 3)
		for _, n := range all[2:] {
			n.start()
		}
		time.Sleep(10 * time.Second)
		// Two nodes with lower names come later: one only joins, and one has another
		// bootstrap-expect. The second cannot reach the founder, only a member that names it.
		all[0].expect, all[1].expect = 0, 2
		founder := all[2]
		h.mu.Lock()
		h.cut = func(from, to *testNode) bool { return from == all[1] && to == founder }
		h.mu.Unlock()
		all[0].start()
		all[1].start()
		time.Sleep(10 * time.Second)
		h.mu.Lock()
		h.cut = nil
		h.mu.Unlock()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all)
	})
}

// A name in cluster-peers is looked up at each attempt, by founders and by nodes that join later.
func TestFormationResolvesPeerNamesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHarness(t, 3, 2)
		point := func(addresses ...string) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.names = map[string][]string{"sentinels": addresses}
		}
		for _, n := range all {
			n.peers = []string{"sentinels:1"}
		}
		all[0].start()
		all[1].start()
		for _, stale := range [][]string{nil, {"10.9.9.9"}, {"10.0.0.1", "10.9.9.8", "10.9.9.9"}} {
			point(stale...)
			time.Sleep(time.Minute)
			synctest.Wait()
			if all[0].cluster != "" || all[1].cluster != "" {
				t.Fatalf("a cluster was founded while the name resolves to %v", stale)
			}
		}
		point("10.0.0.1", "10.0.0.2")
		time.Sleep(5 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all[:2])
		point("10.9.9.9")
		all[2].start()
		time.Sleep(time.Minute)
		synctest.Wait()
		if all[2].cluster != "" {
			t.Fatalf("it joined cluster %s while the name resolves to no member", all[2].cluster)
		}
		point("10.0.0.2", "10.9.9.9") // a member that names the founder
		time.Sleep(5 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all)
	})
}

// A node that finds members of two clusters joins neither.
func TestNodeThatSeesTwoClustersJoinsNeither(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := newHarness(t, 5, 2)
		for i, n := range all[:4] {
			n.peers = [][]string{{"10.0.0.1:1", "10.0.0.2:1"}, {"10.0.0.3:1", "10.0.0.4:1"}}[i/2]
			n.start()
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		wantOneCluster(t, all[:2])
		wantOneCluster(t, all[2:4])
		n := all[4]
		n.start()
		time.Sleep(time.Hour)
		synctest.Wait()
		wantNoCluster(t, n, "belong to different clusters, "+all[0].cluster+" and "+all[2].cluster, 1)
		if !strings.Contains(n.log.String(), "level=WARN") || n.founded > 0 {
			t.Errorf("the node bootstrapped %d clusters; want none, and a warning:\n%s", n.founded, n.log.String())
		}
	})
}

// Two of three nodes suffice: one whose clock is hours off takes no part in the founding. It joins
// once its clock is right.
func TestFormationExcludesWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHarness(t, 3, 2)
		off := all[0] // it would found the cluster
		off.ahead = 3 * time.Hour
		// It sees no cluster that it could join.
		h.cut = func(from, to *testNode) bool { return from == off && to.cluster != "" }
		for _, n := range all {
			n.start()
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all[1:])
		if off.cluster != "" || off.founded > 0 {
			t.Fatalf("a second cluster: %q; want none", off.cluster)
		}
		h.mu.Lock()
		off.ahead, h.cut = 0, nil
		h.mu.Unlock()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all)
	})
}

func TestSurveyCountsNodesNotAddresses(t *testing.T) {
	for _, tc := range []struct {
		name  string
		peers []string
		names map[string][]string
		up    []int
		seen  []string
		other int
	}{
		{"all respond", []string{"10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"}, nil, []int{2, 3}, []string{"n2", "n3"}, 0},
		{"one is unreachable", []string{"10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"}, nil, []int{2}, []string{"n2"}, 1},
		{
			"one unreachable node with two entries",
			[]string{"10.0.0.2:1", "b:1"},
			map[string][]string{"b": {"10.0.0.2"}},
			nil, nil, 1,
		},
		{
			"one name for all",
			[]string{"all:1"},
			map[string][]string{"all": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}},
			[]int{2},
			[]string{"n1", "n2"},
			1,
		},
		{
			"IPv4 and IPv6, one unreachable",
			[]string{"b:1"},
			map[string][]string{"b": {"10.0.0.2", "fd00::2"}},
			[]int{2},
			[]string{"n2"},
			0,
		},
		{
			"IPv4 and IPv6, both unreachable",
			[]string{"b:1"},
			map[string][]string{"b": {"10.0.0.2", "fd00::2"}},
			nil, nil, 1,
		},
		{"an unknown name", []string{"nowhere:1", "10.0.0.2:1"}, nil, []int{2}, []string{"n2"}, 1},
		{"an invalid address", []string{"10.0.0.2"}, nil, []int{2}, nil, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, all := newHarness(t, 3, 0)
				h.names = tc.names
				for _, i := range tc.up {
					all[i-1].start()
				}
				all[0].peers = tc.peers
				all[0].start()
				f := New(all[0].id, all[0].formation.o)
				peers, unknown := f.surveyPeers(t.Context())
				var seen []string
				for _, p := range peers {
					seen = append(seen, p.nodeID)
				}
				slices.Sort(seen)
				if !slices.Equal(seen, tc.seen) || unknown != tc.other {
					t.Errorf("got %v and %d others, want %v and %d", seen, unknown, tc.seen, tc.other)
				}
			})
		})
	}
}

// A reason is logged once, however long it persists. A reason that has not occurred for an hour is
// forgotten, because it may contain an address that is gone.
func TestWaitReasonsAreLoggedOnceAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		id, err := identity.Open("", "n1", "prod")
		if err != nil {
			t.Fatal(err)
		}
		f := New(id, Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
		for i := range 100 {
			for range 180 { // half an hour
				f.reportWait(waiting("no leader"))
				f.reportPeerError("peer", fmt.Sprintf("10.0.0.%d:1", i), errors.New("connection refused"))
				time.Sleep(10 * time.Second)
			}
		}
		if got := strings.Count(log.String(), "no leader"); got != 1 {
			t.Errorf("a persistent reason: %d lines; want 1", got)
		}
		if got := strings.Count(log.String(), "peer is unreachable"); got != 100 {
			t.Errorf("%d lines for 100 peers; want one each", got)
		}
		if len(f.reasons) > 4 {
			t.Errorf("%d reasons are kept; want those of the last hour", len(f.reasons))
		}
	})
}
