package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// distance is a round trip between all nodes, and the raft-timing with which they run.
type distance struct {
	raftTiming string
	roundTrip  time.Duration
}

func (d distance) String() string { return fmt.Sprint(d.raftTiming, " ", d.roundTrip) }

// longestDistances are the longest supported round trips.
var longestDistances = []distance{
	{config.TimingDefault, 200 * time.Millisecond}, {config.TimingWAN, 400 * time.Millisecond},
}

// distances returns the round trips to sweep.
func distances() (all []distance) {
	const steps = 8
	for _, longest := range longestDistances {
		for step := 1; step <= steps; step++ {
			roundTrip := longest.roundTrip * time.Duration(step) / time.Duration(steps)
			all = append(all, distance{longest.raftTiming, roundTrip})
		}
	}
	return all
}

// failoverLimit returns how long a master that has crashed may stay without a successor.
func (d distance) failoverLimit() time.Duration { return downAfter + time.Second + 10*d.roundTrip }

// electionLimit returns how much longer that may take if the leader is lost too. It allows for a few failed rounds.
func (d distance) electionLimit() time.Duration {
	if d.raftTiming == config.TimingWAN {
		return 8*time.Second + 20*d.roundTrip
	}
	return 4*time.Second + 20*d.roundTrip
}

// allNodeLinks returns the links between all hosts that can run a node.
func (w *harness) allNodeLinks() map[direction]bool {
	var hosts []string
	for i := range w.size + spareHosts {
		hosts = append(hosts, nodeHost(i+1))
	}
	return directionsBetween(hosts, hosts)
}

// wantNoElection passes some time, and fails if any node's term changes.
func (w *harness) wantNoElection(d time.Duration) {
	w.t.Helper()
	leader := w.leader()
	term := leader.Status().Term
	w.advanceCoarsely(d)
	for _, n := range w.alive() {
		if s := n.Status(); s.Term != term || s.LeaderID != leader.Status().RaftID {
			w.t.Fatalf("%v has the leader %q in term %d; want %v in term %d", n, s.LeaderID, s.Term, leader, term)
		}
	}
}

// timeFailover crashes the first master of a group, and returns the time until it has a successor.
func (w *harness) timeFailover(g *group, limit time.Duration) time.Duration {
	w.t.Helper()
	began := time.Now()
	g.instances[0].Crash()
	w.awaitNewMaster(g, g.instances[0], 1, limit)
	return time.Since(began)
}

// loseHost drops all packets from and to a node, and crashes it.
func (w *harness) loseHost(n *simNode) {
	w.t.Helper()
	w.breakLinks(&linkFault{directions: directionsBetween([]string{n.host}, w.allHosts()), cut: true})
	n.crash()
}

// wantServed fails unless the status and the diagnosis of a node call the clients of all groups served, and every
// node responds to the diagnosis. It returns the codes of the findings in the status.
func (w *harness) wantServed(n *simNode) (codes []string) {
	w.t.Helper()
	// Both must work without open connections, which are closed after 15 s.
	w.advanceCoarsely(17 * time.Second)
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	status, err := sentinelv1.NewClusterServiceClient(n.API()).GetStatus(ctx, &sentinelv1.GetStatusRequest{})
	if v := status.GetVerdict(); err != nil || len(v.GetServedMasters()) != len(w.groups) {
		w.t.Errorf("the status of %v is %v, %v; want all masters served", n, v, err)
	}
	for _, f := range status.GetVerdict().GetFindings() {
		codes = append(codes, f.GetCode())
	}
	w.advanceCoarsely(17 * time.Second)
	if s := w.diagnose(n); len(s.GetServedMasters()) != len(w.groups) || int(s.GetNodesAnswered()) != len(w.nodes) {
		w.t.Errorf("the diagnosis of %v is %v; want all masters served, and a response from every node", n, s)
	}
	return codes
}

// diagnose returns the summary of a diagnosis that has the default timeout of sentinelctl.
func (w *harness) diagnose(n *simNode) *sentinelv1.DiagnosisSummary {
	w.t.Helper()
	conn, err := w.connect(n.host)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	stream, err := sentinelv1.NewDiagnoseServiceClient(conn).Diagnose(ctx, &sentinelv1.DiagnoseRequest{})
	for err == nil {
		var part *sentinelv1.DiagnoseResponse
		if part, err = stream.Recv(); part.GetSummary() != nil {
			return part.GetSummary()
		}
	}
	w.t.Fatalf("the diagnosis of %v: %v", n, err)
	return nil
}

// Distant nodes form a cluster, keep their leader, fail over, replace a node, and survive the loss of the leader's
// host.
func TestDistantNodes(t *testing.T) {
	tier.LongOnly(t)
	for _, d := range distances() {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			simulate(t, 3, func(t *testing.T, w *harness) {
				w.raftTiming = d.raftTiming
				w.breakLinks(&linkFault{directions: w.allNodeLinks(), latency: d.roundTrip / 2})
				w.start()
				w.addRedis(2)
				w.monitor(w.addGroup("second", 2), 2)
				w.monitorDefaultGroup(2)
				follower, term := w.others(w.leader())[0], w.leader().Status().Term
				if codes := w.wantServed(follower); slices.Contains(codes, "node_too_far") {
					t.Errorf("got the findings %v for a supported round trip", codes)
				}
				w.mustSendCommand(follower, "SENTINEL", "SET", "m", "parallel-syncs", "2")
				alone := w.timeFailover(w.groups[0], d.failoverLimit())

				replaceNode(w, target{node: follower})()
				w.until("the new node votes", time.Minute, func() bool { return w.membershipProblem() == "" })
				w.advanceCoarsely(5 * time.Minute)
				if now := w.leader().Status().Term; now != term {
					t.Errorf("the term went from %d to %d; want no election", term, now)
				}

				w.loseHost(w.leader())
				withElection := w.timeFailover(w.groups[1], d.failoverLimit()+d.electionLimit())
				t.Logf("a failover took %v, and %v with the loss of the leader's host", alone, withElection)
			})
		})
	}
}

// A route that suddenly becomes longer must not be taken for packet loss. After a crash of the leader, the other nodes
// must then be able to connect to each other.
func TestRoundTripRises(t *testing.T) {
	tier.LongOnly(t)
	for _, d := range longestDistances {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			simulate(t, 3, func(_ *testing.T, w *harness) {
				w.raftTiming = d.raftTiming
				w.start()
				w.addRedis(2)
				w.monitorDefaultGroup(2)
				for range 50 {
					shorten := w.breakLinks(&linkFault{directions: w.allNodeLinks(), latency: d.roundTrip / 2})
					w.wantNoElection(3 * time.Second)
					shorten()
					w.wantNoElection(3 * time.Second)
				}
				w.breakLinks(&linkFault{directions: w.allNodeLinks(), latency: d.roundTrip / 2})
				w.wantNoElection(20 * time.Second)
				w.leader().crash()
				w.timeFailover(w.groups[0], d.failoverLimit()+d.electionLimit())
			})
		})
	}
}

// A single node that is further away than raft-timing supports gets a warning, but every node can still judge clients.
func TestOneDistantNode(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		followers := w.others(w.leader())
		w.breakLinks(&linkFault{
			directions: directionsBetween([]string{followers[0].host}, w.nodeHosts()), latency: 200 * time.Millisecond,
		})
		for _, n := range followers {
			if codes := w.wantServed(n); !slices.Contains(codes, "node_too_far") {
				t.Errorf("%v has the findings %v; want node_too_far", n, codes)
			}
		}
	})
}
