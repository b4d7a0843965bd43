package formation

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestFormationSurvivesFounderCrashBeforeBootstrap(t *testing.T) {
	for promises := 1; promises <= 2; promises++ {
		t.Run(fmt.Sprintf("after %d promises", promises), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, all := newHarness(t, 3, 3)
				given := 0
				crashed := make(chan struct{})
				h.after = func(from, _ *testNode, method string) error {
					if method != "promise" || from != all[0] {
						return nil
					}
					given++
					if given != promises {
						return nil
					}
					from.up = false
					from.stop()
					close(crashed)
					return errors.New("crashed")
				}
				for _, n := range all {
					n.start()
				}
				<-crashed
				<-all[0].done
				if err := all[0].id.Close(); err != nil {
					t.Fatal(err)
				}
				// The nodes that promised wait, however long, and log once what an operator can do.
				time.Sleep(time.Hour)
				synctest.Wait()
				wantNoCluster(t, all[1], "has agreed to join the cluster that n1-", 1)
				// They do so after a restart too.
				all[1].crash()
				all[1].start()
				time.Sleep(time.Minute)
				synctest.Wait()
				wantNoCluster(t, all[1], "has agreed to join the cluster that n1-", 2)
				h.mu.Lock()
				h.after = nil
				h.mu.Unlock()
				all[0].start()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				wantOneCluster(t, all)
			})
		})
	}
}

func TestFormationSurvivesFounderCrashAfterBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, all := newHarness(t, 3, 2)
		h.cut = func(_, to *testNode) bool { return to == all[0] && to.cluster != "" } // no node can join
		for _, n := range all {
			n.start()
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if all[0].founded != 1 || all[1].cluster != "" || all[2].cluster != "" {
			t.Fatalf("want a cluster of the founder alone: %+v", all[0])
		}
		// Nodes that promised are missing until they join, and for a while at most.
		founder := all[0].formation
		if got := founder.Missing(); !slices.Equal(got, []string{"n2"}) {
			t.Errorf("missing: got %v, want n2", got)
		}
		if got := all[1].formation.Missing(); got != nil {
			t.Errorf("missing on a node that is not the founder: %v; want none", got)
		}
		if !founder.IsForming() || all[1].formation.IsForming() {
			t.Error("only the founder must report that the cluster is forming")
		}
		time.Sleep(arrivalTimeout)
		synctest.Wait()
		if got := founder.Missing(); got != nil || founder.IsForming() {
			t.Errorf("missing after that: got %v, want none", got)
		}
		founder.awaitDeadline = founder.o.Now().Add(time.Minute)
		founder.Arrived(all[1].id.Get().RaftID)
		if got := founder.Missing(); got != nil {
			t.Errorf("missing after its admission: got %v, want none", got)
		}
		if !founder.IsForming() {
			t.Error("the cluster has formed without the third node in cluster-peers")
		}
		if founder.Arrived(all[2].id.Get().RaftID); founder.IsForming() {
			t.Error("the cluster is still forming after all nodes were admitted")
		}
		// The two others are as many as bootstrap-expect asks for, but one of them is bound to the
		// founder.
		all[0].crash()
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		if all[1].cluster != "" || all[2].cluster != "" {
			t.Fatal("a second cluster was bootstrapped while the founder was down")
		}
		h.mu.Lock()
		h.cut = nil
		h.mu.Unlock()
		all[0].start()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all)
	})
}

func TestRacingFoundersBootstrapOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// n1 and n2 do not reach each other, and n3 reaches both: either may found with it.
		h, all := newHarness(t, 3, 2)
		h.cut = func(from, to *testNode) bool { return from.name != "n3" && to.name != "n3" }
		for _, n := range all {
			n.start()
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if all[0].founded+all[1].founded+all[2].founded != 1 {
			t.Errorf("bootstraps per node: %d, %d, %d; want one in total",
				all[0].founded, all[1].founded, all[2].founded)
		}
		h.mu.Lock()
		h.cut = nil
		h.mu.Unlock()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		wantOneCluster(t, all)
	})
}

// Nodes crash, restart and lose requests and responses at random, until the faults stop.
//
// To rerun one seed: TEST_LONG=1 go test -run 'TestFormationUnderFaultsProducesOneCluster/seed=7$'.
func TestFormationUnderFaultsProducesOneCluster(t *testing.T) {
	for seed := range tier.Pick[uint64](15, 60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, wire := mathrand.New(mathrand.NewPCG(seed, 1)), mathrand.New(mathrand.NewPCG(seed, 2))
				size := 2 + r.IntN(4)
				expect := size/2 + 1 + r.IntN(size-size/2)
				h, all := newHarness(t, size, expect)
				lossy := true
				h.cut = func(_, _ *testNode) bool { return lossy && wire.IntN(4) == 0 }
				h.after = func(_, _ *testNode, _ string) error {
					if lossy && wire.IntN(6) == 0 {
						return errors.New("answer lost")
					}
					return nil
				}
				for range 30 {
					n := all[r.IntN(size)]
					if n.up {
						n.crash()
					} else {
						n.start()
					}
					time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				}
				h.mu.Lock()
				lossy = false
				h.mu.Unlock()
				for _, n := range all {
					if !n.up {
						n.start()
					}
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				wantOneCluster(t, all)
			})
		})
	}
}

func TestPromiseIsGivenOnlyToACompatibleFounder(t *testing.T) {
	good := func() *peerv1.PromiseRequest {
		return &peerv1.PromiseRequest{
			ClusterName: "prod", FounderNodeId: "n1", FounderRaftId: "n1-x", BootstrapExpect: 3,
		}
	}
	for _, tc := range []struct {
		name   string
		expect int
		before func(*identity.Identity) error
		change func(*peerv1.PromiseRequest)
		want   string
	}{
		{"given", 3, nil, nil, ""},
		{"given again", 3, func(i *identity.Identity) error { _, err := i.Promise("n1-x"); return err }, nil, ""},
		{"given to another", 3, func(i *identity.Identity) error {
			_, err := i.Promise("n9-x")
			return err
		}, nil, "has agreed to join the cluster that n9-x is bootstrapping"},
		{"has state", 3, func(i *identity.Identity) error { return i.Join("c1") }, nil, "belongs to cluster c1"},
		{"removed", 3, func(i *identity.Identity) error { return i.Remove() }, nil, "removed"},
		{"other expect", 3, nil, func(r *peerv1.PromiseRequest) {
			r.BootstrapExpect = 2
		}, "bootstrap-expect is 3 here and 2 there"},
		{"joiner", 0, nil, nil, "can only join an existing cluster"},
		{"other cluster", 3, nil, func(r *peerv1.PromiseRequest) { r.ClusterName = "staging" }, "cluster-name"},
		{"same node-id", 3, nil, func(r *peerv1.PromiseRequest) { r.FounderNodeId = "n2" }, "node-id"},
		{"a clock hours off", 3, nil, func(r *peerv1.PromiseRequest) {
			r.NowMs = time.Now().Add(3 * time.Hour).UnixMilli()
		}, "the clocks of n2 and n1 are too far apart: "},
		{"a clock minutes off", 3, nil, func(r *peerv1.PromiseRequest) {
			r.NowMs = time.Now().Add(-3 * time.Minute).UnixMilli()
		}, ""},
		{"a founder without a raft id", 3, nil, func(r *peerv1.PromiseRequest) {
			r.FounderRaftId = ""
		}, "the bootstrap request has no Raft ID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			id, err := identity.Open("", "n2", "prod")
			if err != nil {
				t.Fatal(err)
			}
			if tc.before != nil {
				if err := tc.before(id); err != nil {
					t.Fatal(err)
				}
			}
			req := good()
			if tc.change != nil {
				tc.change(req)
			}
			var log bytes.Buffer
			f := New(id, Options{
				NodeID: "n2", ClusterName: "prod", Expect: tc.expect, Now: time.Now,
				Log: slog.New(slog.NewTextHandler(&log, nil)),
			})
			resp, err := f.Promise(req)
			if err != nil || resp.GetGiven() != (tc.want == "") || !strings.Contains(resp.GetReason(), tc.want) {
				t.Errorf("got %v, %v, want %q", resp, err, tc.want)
			}
			if logged := strings.Contains(log.String(),
				`level=WARN msg="refused a bootstrap request"`); logged == resp.GetGiven() {
				t.Errorf("promise given: %v, log: %s; want a warning if and only if the promise was refused",
					resp.GetGiven(), log.String())
			}
			if resp.GetGiven() && id.Get().PromisedTo != "n1-x" {
				t.Errorf("given to n1-x, but the identity has %q", id.Get().PromisedTo)
			}
		})
	}
}
