package resp

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// newDownHarness monitors a master that has two replicas and is objectively down.
func newDownHarness(t *testing.T) *harness {
	t.Helper()
	r := newHarness(t, nil)
	for id, host := range map[string]string{"a": "10.1.0.1", "b": "10.1.0.2", "c": "10.1.0.3"} {
		r.node.register(t, id, host)
	}
	r.client(t).converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
	r.node.replica(t, "10.0.0.2")
	r.node.replica(t, "10.0.0.3")
	r.node.votesDown(t, "a")
	r.node.votesDown(t, "b")
	return r
}

// TestFailoverChecksArgumentsThenMasterThenReplicas checks the texts of the errors and the order of the checks.
func TestFailoverChecksArgumentsThenMasterThenReplicas(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	const noReplica = "-NOGOODSLAVE No suitable replica to promote: master m has no replica"
	c.converse(
		step{"SENTINEL FAILOVER", "-ERR wrong number of arguments for 'sentinel|failover' command"},
		step{"SENTINEL FAILOVER m x y", "-ERR wrong number of arguments for 'sentinel|failover' command"},
		step{"SENTINEL FAILOVER m x", "-ERR Unknown failover option specified"},
		step{"SENTINEL FAILOVER m", "-ERR No such master with that name"},
		step{"SENTINEL FAILOVER m COORDINATED", "-ERR No such master with that name"},
		step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"},
		step{"SENTINEL FAILOVER m coordinated", noReplica},
		step{"SENTINEL FAILOVER m", noReplica},
	)
	if r.node.State().Epoch() != 0 {
		t.Error("a failover was started; want none")
	}
}

// TestFailoverOfAHealthyMasterIsASwitchover checks that the command starts a switchover, and that
// no other starts until it is over.
func TestFailoverOfAHealthyMasterIsASwitchover(t *testing.T) {
	for _, command := range []string{"SENTINEL FAILOVER m", "SENTINEL FAILOVER m COORDINATED"} {
		t.Run(command, func(t *testing.T) {
			r := newHarness(t, nil)
			c := r.client(t)
			c.converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
			r.node.replica(t, "10.0.0.2")
			r.node.replica(t, "10.0.0.3")
			c.converse(step{command, "+OK"}, step{command, "-INPROG Failover already in progress"})
			m, _ := r.node.State().Master("m")
			if f := m.Failover; f.Kind != raftfsm.KindPlanned || f.MaxWaitMs != 5000 || f.Switched {
				t.Fatalf("got failover %+v, want a planned one", f)
			}
			c.converse(step{
				"SENTINEL MASTER m", "[…flags master,disconnected,failover_in_progress,coordinated_failover …]",
			})
			r.node.SwitchMaster(t, "m")
			c.converse(
				step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.0.0.2 6379]"},
				step{command, "-INPROG Failover already in progress"},
			)
			r.node.endFailover(t, raftfsm.OutcomeCompleted, "done")
			c.converse(step{command, "+OK"})
			if r.node.State().Epoch() != 2 {
				t.Errorf("epoch %d; want 2", r.node.State().Epoch())
			}
		})
	}
}

// TestSwitchoverThatCouldLoseWritesIsRejected checks that a switchover that could lose writes does
// not start.
func TestSwitchoverThatCouldLoseWritesIsRejected(t *testing.T) {
	r := newDownHarness(t)
	r.client(t).converse(
		step{
			"SENTINEL FAILOVER m COORDINATED",
			"-NOGOODPRIMARY master m at 10.0.0.1:6379 is objectively down, so …; nothing was changed",
		},
	)
	fleet := fakeFleet{"10.0.0.1:6379": {Down: true, Cause: raftfsm.CauseAuth, AuthRejected: true}}
	other := newHarness(t, fleet)
	c := other.client(t)
	c.converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
	other.node.replica(t, "10.0.0.2")
	c.converse(step{
		"SENTINEL FAILOVER m",
		"-NOGOODSLAVE master m at 10.0.0.1:6379 rejects sentineld (wrong credentials…; nothing was changed",
	})
	if r.node.begun+other.node.begun != 0 {
		t.Error("a failover was started; want none")
	}
}

func TestFailoverOfADownMaster(t *testing.T) {
	r := newDownHarness(t)
	c := r.client(t)
	c.converse(
		step{"SENTINEL FAILOVER m", "+OK"},
		step{"SENTINEL FAILOVER m", "-INPROG Failover already in progress"},
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.0.0.1 6379]"}, // the failover is open, the switch not committed
	)
	r.node.SwitchMaster(t, "m")
	c.converse(
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.0.0.2 6379]"},
		step{"SENTINEL FAILOVER m", "-INPROG Failover already in progress"},
	)
	if r.node.begun != 1 {
		t.Errorf("got %d started failovers; want 1", r.node.begun)
	}
}

// TestConcurrentRequestsStartOneSwitchover checks that one switchover results when a playbook asks
// every node, although the last node may not know of the switch yet.
func TestConcurrentRequestsStartOneSwitchover(t *testing.T) {
	r := newHarness(t, nil)
	first, second := r.client(t), r.client(t)
	first.converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
	r.node.replica(t, "10.0.0.2")
	r.node.beginning = func() {
		r.node.beginning = nil
		first.converse(step{"SENTINEL FAILOVER m", "+OK"})
		r.node.SwitchMaster(t, "m")
		r.node.endFailover(t, raftfsm.OutcomeCompleted, "done")
	}
	second.converse(step{"SENTINEL FAILOVER m", "+OK"})
	if m, _ := r.node.State().Master("m"); m.Address.Host != "10.0.0.2" || r.node.State().Epoch() != 1 {
		t.Errorf("master %v, epoch %d; want the master at 10.0.0.2, in epoch 1", m.Address, r.node.State().Epoch())
	}
}

// TestPartitionedLeaderDoesNotForceAFailover checks that no failover is forced while only the
// leader considers the master down, because clients may still write to it. Once the others agree,
// the failover is forced.
func TestPartitionedLeaderDoesNotForceAFailover(t *testing.T) {
	fleet := fakeFleet{"10.0.0.1:6379": {Down: true, Cause: raftfsm.CauseTimeout}}
	r := newHarness(t, fleet)
	c := r.client(t)
	c.converse(
		step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"},
	)
	r.node.register(t, "a", "10.1.0.1")
	r.node.register(t, "b", "10.1.0.2")
	r.node.replica(t, "10.0.0.2")
	r.node.votesDown(t, "a")
	const alone = "-NOGOODSLAVE master m at 10.0.0.1:6379 does not respond (timeout), so a switchover without data loss is not possible; nothing was changed"
	c.converse(step{"SENTINEL FAILOVER m", alone})
	if r.node.begun != 0 {
		t.Error("a failover was started; want none")
	}
	r.node.votesDown(t, "b")
	c.converse(step{"SENTINEL FAILOVER m", "+OK"})
	if m, _ := r.node.State().Master("m"); m.Failover == nil || m.Failover.Kind != raftfsm.KindForced {
		t.Errorf("got %+v; want one with kind %v", m.Failover, raftfsm.KindForced)
	}
}

// TestConcurrentRequestsStartOneFailover checks that two requests made in the same state start one
// failover, even if the second is processed after the first has switched the master.
func TestConcurrentRequestsStartOneFailover(t *testing.T) {
	r := newDownHarness(t)
	first, second := r.client(t), r.client(t)
	r.node.beginning = func() {
		r.node.beginning = nil
		first.converse(step{"SENTINEL FAILOVER m", "+OK"})
		r.node.SwitchMaster(t, "m")
	}
	second.converse(step{"SENTINEL FAILOVER m", "+OK"})
	m, _ := r.node.State().Master("m")
	if m.Address.Host != "10.0.0.2" || m.Epoch != 1 || r.node.State().Epoch() != 1 || m.Failover.EndedIndex != 0 {
		t.Errorf("master %v, epoch %d of %d; want the master at 10.0.0.2 in epoch 1, and a failover that has not ended",
			m.Address, m.Epoch, r.node.State().Epoch())
	}
}

// TestRequestAfterAnAbortedFailoverStartsANewOne checks that a request after a failed failover
// starts a new one. A node that has not seen the first one end returns its outcome instead.
func TestRequestAfterAnAbortedFailoverStartsANewOne(t *testing.T) {
	r := newDownHarness(t)
	c, other := r.client(t), r.client(t)
	r.node.beginning = func() {
		r.node.beginning = nil
		c.converse(step{"SENTINEL FAILOVER m", "+OK"})
		r.node.endFailover(t, raftfsm.OutcomeAborted, "the candidate is gone")
	}
	other.converse(
		step{"SENTINEL FAILOVER m", "-NOGOODSLAVE the failover was aborted: the candidate is gone"},
		step{"SENTINEL FAILOVER m", "+OK"},
	)
	if r.node.State().Epoch() != 2 {
		t.Errorf("epoch %d; want 2", r.node.State().Epoch())
	}
}

func TestFailoverWithoutAMajority(t *testing.T) {
	r := newDownHarness(t)
	r.node.Set(func(b *fakenode.Behavior) { b.ProposeErr = errUnknown })
	r.client(t).converse(step{"SENTINEL FAILOVER m", "-UNKNOWN outcome, ask again…"})
}

// TestSentinelResetKeepsReplicasAndNodes checks that RESET counts the matching masters, and keeps
// their nodes and replicas.
func TestSentinelResetKeepsReplicasAndNodes(t *testing.T) {
	r := newDownHarness(t)
	c := r.client(t)
	c.converse(
		step{"SENTINEL MONITOR n 10.0.9.1 6379 2", "+OK"},
		step{"SENTINEL RESET", "-ERR wrong number of arguments for 'sentinel|reset' command"},
		step{"SENTINEL RESET x*", ":0"},
		step{"SENTINEL RESET M", ":0"},
		step{"SENTINEL RESET ?", ":2"},
		step{"SENTINEL RESET *", ":2"},
		step{"SENTINEL REPLICAS m", "[[name 10.0.0.2:6379 …] [name 10.0.0.3:6379 …]]"},
		step{"SENTINEL SENTINELS m", "[[name … ip 10.1.0.2 …] [name … ip 10.1.0.3 …]]"},
		step{"SENTINEL MASTER m", "[name m ip 10.0.0.1 …num-slaves 2 num-other-sentinels 2 …]"},
	)
	if got := c.do("SENTINEL", "RESET", ""); got != ":0" {
		t.Errorf("the empty pattern: got %s; want :0", got)
	}
}

// TestIsMasterDownReportsSDownAndNeverVotes checks that the command reports this node's own SDOWN
// state, and never grants a vote.
func TestIsMasterDownReportsSDownAndNeverVotes(t *testing.T) {
	fleet := fakeFleet{
		"10.0.0.1:6379": {Down: true, Cause: raftfsm.CauseTimeout},
		"10.0.0.2:6379": {Down: true, Cause: raftfsm.CauseTimeout},
		"10.0.9.1:6379": {Down: true, Cause: raftfsm.CauseAuth},
	}
	r := newHarness(t, fleet)
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
	c.do("SENTINEL", "MONITOR", "n", "10.0.9.1", "6379", "2")
	r.node.replica(t, "10.0.0.2")
	c.converse(
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 0 *", "[:1 * :0]"},
		step{"SENTINEL IS-PRIMARY-DOWN-BY-ADDR 10.0.0.1 6379 7 74c89451e19405c589888b009cf6131843757502", "[:1 * :0]"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.2 6379 0 *", "[:0 * :0]"}, // a replica
		// The master is up, but rejects our credentials.
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.9.1 6379 0 *", "[:0 * :0]"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.7 6379 0 *", "[:0 * :0]"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 70000 0 *", "[:0 * :0]"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 -1 -1 *", "[:0 * :0]"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 x 0 *", "-ERR value is not an integer or out of range"},
		step{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 x *", "-ERR value is not an integer or out of range"},
		step{
			"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 0",
			"-ERR wrong number of arguments for 'sentinel|is-master-down-by-addr' command",
		},
	)
}

// TestFlagsOfAFailover checks the flags of the candidate, the old master and the other replicas,
// before and after the switch.
func TestFlagsOfAFailover(t *testing.T) {
	fleet := fakeFleet{}
	r := newHarness(t, fleet)
	for _, h := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		fleet[h+":6379"] = api.Observation{Connected: true}
	}
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
	r.node.replica(t, "10.0.0.2")
	r.node.replica(t, "10.0.0.3")
	down := fleet["10.0.0.1:6379"]
	down.Down, down.Cause = true, raftfsm.CauseTimeout
	fleet["10.0.0.1:6379"] = down
	for _, id := range []string{"a", "b"} {
		r.node.register(t, id, "10.1.0.1")
		r.node.votesDown(t, id)
	}
	flags := func(what, want string) {
		t.Helper()
		var got []string
		for _, command := range []string{"MASTER", "REPLICAS"} {
			for part := range strings.SplitSeq(c.do("SENTINEL", command, "m"), " flags ") {
				if word, _, _ := strings.Cut(part, " "); strings.Contains(word, "master") ||
					strings.Contains(word, "slave") {
					got = append(got, word)
				}
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	flags("before", "s_down,o_down,master slave slave")
	c.converse(step{"SENTINEL FAILOVER m", "+OK"})
	flags("begun", "s_down,o_down,master,failover_in_progress,force_failover slave,promoted slave")
	r.node.SwitchMaster(t, "m")
	flags("switched", "master s_down,slave slave")
	r.node.recordStep(t, raftfsm.StepRepoint, "10.0.0.3")
	flags("repointed", "master s_down,slave slave,reconf_done")
	r.node.endFailover(t, raftfsm.OutcomeCompleted, "done")
	flags("ended", "master s_down,slave slave")
}
