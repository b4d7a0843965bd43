package sim

import (
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// inZones runs a test with a node in each of nodeZones, and an instance in each of instanceZones. The
// first instance is the master, and the quorum is a majority. hosts has the hosts of each zone.
func inZones(t *testing.T, nodeZones, instanceZones []string, test func(w *harness, hosts map[string][]string)) {
	t.Helper()
	simulate(t, len(nodeZones), func(t *testing.T, w *harness) {
		hosts := map[string][]string{}
		for i, zone := range nodeZones {
			w.nodes[i].zone, hosts[zone] = zone, append(hosts[zone], w.nodes[i].host)
		}
		w.start()
		w.addRedis(len(instanceZones) - 1)
		w.monitorDefaultGroup(len(nodeZones)/2 + 1)
		conn, err := w.connect(w.leader().host)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for i, zone := range instanceZones {
			hosts[zone] = append(hosts[zone], address(i+1).Host)
			q := &sentinelv1.SetZoneRequest{Name: zone, Patterns: hosts[zone]}
			if _, err := sentinelv1.NewZoneServiceClient(conn).SetZone(t.Context(), q); err != nil {
				t.Fatal(err)
			}
		}
		test(w, hosts)
	})
}

// makeLeader transfers leadership to a node.
func (w *harness) makeLeader(n *simNode) {
	w.t.Helper()
	conn, err := w.connect(n.host)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	if w.leader() != n {
		q := &sentinelv1.TransferLeadershipRequest{Node: n.String()}
		if _, err := sentinelv1.NewClusterServiceClient(conn).TransferLeadership(w.t.Context(), q); err != nil {
			w.t.Fatal(err)
		}
	}
	w.leader(n)
}

// A drained leader in a zone without instances is not needed as a witness if another voter reaches
// the same instances. A replica that no node reaches makes no difference.
func TestDrainedLeaderHandsOverDespiteABrokenLink(t *testing.T) {
	inZones(t, []string{"a", "b", "c"}, []string{"a", "b", "b"}, func(w *harness, _ map[string][]string) {
		partitioned, healthy, drained := w.nodes[0], w.nodes[1], w.nodes[2]
		w.makeLeader(drained)
		w.instances[2].Crash()
		w.cut(directionsBetween([]string{partitioned.host}, []string{address(2).Host}))
		w.advanceCoarsely(5 * time.Second)
		w.submit(drain(drained.Status().RaftID), drained)
		w.until("the node that reaches both zones leads", time.Second, func() bool { return w.leader() == healthy })
	})
}

// If the link between two sites fails while the leader is not in the master's site, the drained
// witness leads until the link returns.
func TestWitnessLeadsWhileTheLinkIsBroken(t *testing.T) {
	tier.Extended(t)
	zones := []string{"east", "east", "west", "west", "witness"}
	inZones(t, zones, zones[:4], func(w *harness, hosts map[string][]string) {
		west, witness := w.nodes[2], w.nodes[4]
		w.makeLeader(west)
		w.submit(drain(witness.Status().RaftID), west)
		w.breakLinks(&linkFault{
			directions: directionsBetween(hosts["witness"], w.allHosts()), latency: siteLatency,
		})
		w.advance(time.Second)
		epoch := w.master(witness).Epoch

		heal := w.cut(directionsBetween(hosts["east"], hosts["west"]))
		w.until("the witness leads", downAfter+5*time.Second, func() bool { return w.leader() == witness })
		term := witness.Status().Term
		w.advanceCoarsely(15 * time.Second)
		if got := witness.Status().Term; got != term {
			w.t.Errorf("the term is %d; want the witness to keep leading in term %d", got, term)
		}

		heal()
		w.until("the witness hands over", 5*time.Second, func() bool { return w.leader() != witness })
		if got := w.master(witness).Epoch; got != epoch {
			w.t.Errorf("the epoch is %d; want %d", got, epoch)
		}
	})
}

// crashMasterBehindBrokenLink lets the master in east accept writes for 20 s that do not reach west, and
// then crashes it while a node in west leads. That node has handed over to the witness less than 30 s
// ago. The function returns the resulting failover.
func (w *harness) crashMasterBehindBrokenLink(hosts map[string][]string) *raftfsm.Failover {
	w.t.Helper()
	west, witness := w.nodes[2], w.nodes[4]
	w.makeLeader(west)
	w.submit(drain(witness.Status().RaftID), west)
	w.cut(directionsBetween(hosts["east"], hosts["west"]))
	w.instances[0].SetWriteRate(1000)
	w.advanceCoarsely(20 * time.Second)
	w.makeLeader(west)
	w.instances[0].Crash()
	w.until("the master is replaced", downAfter+3*time.Second, func() bool {
		return w.master(witness).Address != address(1)
	})
	return w.master(witness).LatestFailover()
}

func TestLeaderBehindBrokenLinkHandsOverInsteadOfPromotingStaleReplica(t *testing.T) {
	zones := []string{"east", "east", "west", "west", "witness"}
	inZones(t, zones, zones[:4], func(w *harness, hosts map[string][]string) {
		if f := w.crashMasterBehindBrokenLink(hosts); f.To != address(2) || !f.Dropped.None() {
			w.t.Errorf("promoted %s and dropped %+v; want %s, which is in sync", f.To, f.Dropped, address(2))
		}
	})
}

// If the failover were recorded as dropping nothing, a resync could overwrite the only copy of the writes.
func TestLeaderBehindBrokenLinkRecordsDroppedWritesAsUnknown(t *testing.T) {
	tier.Extended(t)
	zones := []string{"east", "east", "west", "west", "witness"}
	inZones(t, zones, []string{"east", "west"}, func(w *harness, hosts map[string][]string) {
		if f := w.crashMasterBehindBrokenLink(hosts); f.Dropped.Known {
			w.t.Errorf("the failover dropped %v of writes; want an unknown period", f.Dropped.Period)
		}
	})
}
