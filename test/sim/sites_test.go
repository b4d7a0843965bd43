package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// siteLatency is the one-way latency between two sites.
const siteLatency = 40 * time.Millisecond

// sites is a cluster with two voters and two instances in each of two sites, and a drained voter in
// a third site. The first site has the leader.
type sites struct {
	first, second site
	witness       *simNode
}

type site struct {
	nodes []*simNode
	// hosts holds the hosts of the site's nodes and instances.
	hosts []string
}

// twoSites runs a test with two sites and a witness, and a quorum of 3. If masterWithLeader is
// true, the master is in the first site, and otherwise in the second.
func twoSites(t *testing.T, masterWithLeader bool, test func(t *testing.T, w *harness, s sites)) {
	t.Helper()
	simulate(t, 5, func(t *testing.T, w *harness) {
		w.start()
		w.addRedis(3)
		nodes := w.nodesLeaderFirst()
		near, far := []string{address(1).Host, address(2).Host}, []string{address(3).Host, address(4).Host}
		if !masterWithLeader {
			near, far = far, near
		}
		s := sites{
			first:   site{nodes[:2], append(near, nodes[0].host, nodes[1].host)},
			second:  site{nodes[2:4], append(far, nodes[2].host, nodes[3].host)},
			witness: nodes[4],
		}
		w.breakLinks(&linkFault{directions: directionsBetween(s.first.hosts, s.second.hosts), latency: siteLatency})
		w.breakLinks(&linkFault{
			directions: directionsBetween([]string{s.witness.host}, w.allHosts()), latency: siteLatency,
		})
		w.monitorDefaultGroup(3)
		witnessID := s.witness.Status().RaftID
		w.submit(drain(witnessID), nodes[0])
		w.until("the witness is drained", time.Second, func() bool { return s.witness.State().Drained(witnessID) })
		w.advance(time.Second)
		test(t, w, s)
	})
}

// After the loss of the site with the leader and the master, the other site has both within
// down-after plus 3 s, even if only the witness can win the election.
func TestSurvivingSiteTakesOverAfterSiteLoss(t *testing.T) {
	tier.Extended(t)
	for name, witnessIsAhead := range map[string]bool{"equal logs": false, "witness has the longest log": true} {
		t.Run(name, func(t *testing.T) {
			twoSites(t, true, func(t *testing.T, w *harness, s sites) {
				if witnessIsAhead {
					w.separate(s.first.nodes, s.second.nodes)
					w.mustSendCommand(s.first.nodes[0], "SENTINEL", "SET", "m", "parallel-syncs", "2")
				}
				began, term := time.Now(), s.witness.Status().Term
				w.logf("the first site is lost")
				w.cut(directionsBetween(s.first.hosts, w.allHosts()))
				w.awaitNewMaster(w.groups[0], w.instances[0], 1, downAfter+3*time.Second)
				t.Logf("%v without a master, %d elections", time.Since(began), s.witness.Status().Term-term)
				w.advance(time.Second)
				if leader := w.leader(); !slices.Contains(s.second.nodes, leader) {
					t.Errorf("the leader is %v; want one of %v", leader, s.second.nodes)
				}
			})
		})
	}
}

// If only the link between the sites fails, there is no failover and no election.
func TestBrokenLinkBetweenSitesCausesNoFailover(t *testing.T) {
	tier.LongOnly(t)
	for name, masterWithLeader := range map[string]bool{"master with the leader": true, "remote master": false} {
		t.Run(name, func(t *testing.T) {
			twoSites(t, masterWithLeader, func(t *testing.T, w *harness, s sites) {
				term, epoch := s.witness.Status().Term, w.master(s.witness).Epoch
				for _, lasts := range []time.Duration{time.Minute, time.Second, 3 * time.Second} {
					heal := w.cut(directionsBetween(s.first.hosts, s.second.hosts))
					w.advanceCoarsely(lasts)
					heal()
					w.advanceCoarsely(5 * time.Second)
				}
				w.converge(healLimit)
				if got := s.witness.Status().Term; got != term {
					t.Errorf("the term is %d; want %d", got, term)
				}
				if got := w.master(s.witness).Epoch; got != epoch {
					t.Errorf("the epoch is %d; want %d", got, epoch)
				}
			})
		})
	}
}
