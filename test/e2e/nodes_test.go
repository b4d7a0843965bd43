package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestFrozenNodesCauseNoFalseFailover checks that nodes that were frozen do not mistake their own pause
// for an outage of the master. E2E_ROUNDS sets how often one, two and all nodes are frozen.
func TestFrozenNodesCauseNoFalseFailover(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("steady", groupOptions{})
	for i := range rounds(t, 1) * len(l.Nodes) {
		frozen := l.Nodes[:i%len(l.Nodes)+1]
		l.must(lab.Each(frozen, (*node).Freeze))
		l.sleep(3 * downAfter)
		l.must(lab.Each(frozen, (*node).Thaw))
		l.waitFormed()
		l.sleep(downAfter)
	}
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
}

// TestOnePartitionedNodeCausesOnlySDown checks that, with quorum 2, a single node that cannot reach the
// master causes only its own +sdown.
func TestOnePartitionedNodeCausesOnlySDown(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	var p *faultProxy
	s := l.newGroup("cut", groupOptions{proxied: func(addr string) string {
		p = newFaultProxy(t, addr)
		return p.addr()
	}})
	lonely := l.follower()
	p.block(clientsOfProcess(t, lonely.PID()))
	l.eventually("the partitioned node considers the master down", waitLimit, func(ctx context.Context) error {
		m, err := lonely.Master(ctx, s.Name)
		if err != nil || m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_SDOWN || m.GetDownVotes() != 1 {
			return fmt.Errorf("%v with %d votes, %w", m.GetStatus(), m.GetDownVotes(), err)
		}
		return nil
	})
	l.sleep(3 * downAfter)
	p.block(noClients)
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
	for _, e := range s.events(s.Name) {
		if e.GetKind() == "+sdown" &&
			(e.GetNodeId() != lonely.Name() || client.HostPort(e.GetInstance()) != s.Servers[0].At) {
			t.Errorf("+sdown of %s by %s", client.HostPort(e.GetInstance()), e.GetNodeId())
		}
	}
}

// TestFailoverWaitsForRaftMajority checks that a single survivor of three nodes does no failover, and
// that its local reads never go back in time, even after a restart. The failover happens when the other
// nodes return.
func TestFailoverWaitsForRaftMajority(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("frozen", groupOptions{})
	survivor, others := l.Nodes[0], l.Nodes[1:]
	for _, n := range others {
		l.must(n.Kill())
	}
	before, err := survivor.Masters.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{
		Name: s.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
	})
	l.must(err)
	master := s.Servers[0]
	l.must(master.Kill())
	l.sleep(3 * downAfter)
	l.checkLocalRead(survivor, s, master, before.GetRevision())
	l.must(survivor.Restart(t.Context()))
	l.checkLocalRead(survivor, s, master, before.GetRevision())
	for _, v := range s.Servers[1:] {
		if role, err := v.Role(t.Context()); err != nil || role == "master" {
			t.Fatalf("%s has the role %q, %v; want it to stay a replica", v.Name(), role, err)
		}
	}
	for _, n := range others {
		l.must(n.Restart(t.Context()))
	}
	to := s.waitNewMaster(master)
	l.must(master.Restart(t.Context()))
	s.waitSettled(to)
	s.checkSwitchCount(1)
}

// checkLocalRead waits until the node serves a local read, and checks that the result has the given
// master and at least the given revision.
func (l *testLab) checkLocalRead(n *node, s *group, master *server, revision uint64) {
	l.t.Helper()
	l.eventually(n.Name()+" serves local reads", waitLimit, func(ctx context.Context) error {
		r, err := n.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{
			Name: s.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
		})
		if err != nil {
			return err
		}
		if r.GetRevision() < revision || client.HostPort(r.GetMaster().GetAddress()) != master.At {
			l.t.Fatalf("%s reports %s at revision %d; it reported %s at %d before", n.Name(),
				client.HostPort(r.GetMaster().GetAddress()), r.GetRevision(),
				master.At, revision)
		}
		return nil
	})
}

// TestGracefulStopTransfersLeadership checks that a leader that is asked to stop hands over leadership
// and exits with status 0 within 3 s.
func TestGracefulStopTransfersLeadership(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	leader := l.leader()
	begun := time.Now()
	l.must(leader.Stop())
	if took := time.Since(begun); took > 3*time.Second {
		t.Errorf("it took %v to stop; want at most %v", took, 3*time.Second)
	}
	if next := l.leader(); next == leader {
		t.Error("the stopped node is still the leader")
	}
	s := l.newServers("after", groupOptions{})
	s.monitor(l.Running()[0], groupOptions{})
	l.must(leader.Start(t.Context()))
	l.waitFormed()
	s.waitSettled(s.Servers[0])

	// Stop a follower, and then the whole cluster.
	l.must(l.follower().Stop())
	l.must(lab.Each(l.Running(), (*node).Stop))
	for _, n := range l.Nodes {
		l.must(n.Start(t.Context()))
	}
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
}

// TestLeaderOnlyRequestsSucceedAfterLeaderStops stops the leader, and immediately sends the other
// nodes requests that only a leader can serve. The successor's election is then usually still in
// progress, and the nodes either know no leader or still name the stopped one.
func TestLeaderOnlyRequestsSucceedAfterLeaderStops(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("handover", groupOptions{})
	for range tier.Pick(3, 20) {
		leader := l.leader()
		l.must(leader.Stop())
		l.must(lab.Each(l.Running(), func(n *node) error {
			_, err := n.Admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: s.Name})
			return err
		}))
		l.must(leader.Start(t.Context()))
		l.waitFormed()
	}
}

// TestRejectedPasswordIsReportedAndCausesNoFailover checks that a rejected password causes no failover,
// and that every node reports it.
func TestRejectedPasswordIsReportedAndCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	const former, right, wrong = "opensesame", "swordfish", "tiddlywinks"
	l := newLab(t)
	s := l.newGroup("locked", groupOptions{password: former})
	for _, v := range s.Servers {
		l.must(v.Client.ConfigSet(t.Context(), "requirepass", right).Err())
		l.must(v.Client.ConfigSet(t.Context(), "masterauth", right).Err())
		// Existing connections would stay authenticated.
		l.must(v.Client.Do(t.Context(), "CLIENT", "KILL", "TYPE", "normal").Err())
		v.Client = l.client(v.Addr(), right)
	}
	l.eventually("every node reports that the password is rejected", waitLimit, func(ctx context.Context) error {
		for _, n := range l.Nodes {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			rejected := false
			for _, in := range m.GetInstances() {
				rejected = rejected ||
					client.HostPort(in.GetAddress()) == s.Servers[0].At && in.GetObservation().GetAuthRejected()
			}
			if !rejected {
				return fmt.Errorf("%s: %v", n.Name(), m.GetInstances())
			}
		}
		return nil
	})
	l.sleep(3 * downAfter)
	s.checkNoFailover()
	if err := s.Replicating(t.Context(), s.Servers[0]); err != nil {
		t.Error(err)
	}
	if countEvents(s.events(s.Name), "+auth-rejected") == 0 {
		t.Errorf("no event reports the rejected password:%s", formatEvents(s.events(s.Name)))
	}
	// A wrong new password is refused, and the right one fixes the problem.
	for _, tt := range []struct {
		password string
		ok       bool
	}{{wrong, false}, {right, true}} {
		_, err := l.Nodes[1].Admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: s.Name, Options: &sentinelv1.MasterOptions{AuthPass: &tt.password},
		})
		if (err == nil) != tt.ok {
			t.Fatalf("set auth-pass: want success %v; got %v", tt.ok, err)
		}
	}
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
	for _, n := range l.Nodes {
		if log := n.Log(1 << 20); containsAny(log, former, right, wrong) {
			t.Errorf("%s logs a password", n.Name())
		}
	}
}

// TestChangesThroughAnyNodeReachAllNodes checks that monitor, set and remove on any node take effect on all
// nodes, and that changes survive a restart of all nodes.
func TestChangesThroughAnyNodeReachAllNodes(t *testing.T) {
	l := newLab(t)
	s := l.newServers("shared", groupOptions{})
	s.monitor(l.Nodes[1], groupOptions{})
	s.waitSettled(s.Servers[0])
	after := int64(7777)
	_, err := l.Nodes[2].Admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
		Name: s.Name, Options: &sentinelv1.MasterOptions{DownAfterMs: &after},
	})
	l.must(err)
	for _, n := range l.Nodes {
		l.must(n.Kill())
	}
	for _, n := range l.Nodes {
		l.must(n.Launch())
	}
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	for _, n := range l.Nodes {
		m, err := n.Master(t.Context(), s.Name)
		if err != nil || m.GetOptions().GetDownAfterMs() != after {
			t.Errorf("%s: down-after %d, %v", n.Name(), m.GetOptions().GetDownAfterMs(), err)
		}
		// The Sentinel protocol returns the same master.
		addr, err := l.client(n.Addr(), "").Do(t.Context(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.Name).StringSlice()
		if err != nil || len(addr) != 2 || addr[0]+":"+addr[1] != s.Servers[0].At {
			t.Errorf("%s: GET-MASTER-ADDR-BY-NAME: %v, %v", n.Name(), addr, err)
		}
	}
	_, err = l.Nodes[0].Admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: s.Name})
	l.must(err)
	l.eventually("no node monitors the master", waitLimit, func(ctx context.Context) error {
		for _, n := range l.Nodes {
			if m, err := n.Master(ctx, s.Name); err == nil {
				return fmt.Errorf("%s still monitors %s", n.Name(), m.GetName())
			}
		}
		return nil
	})
}

// waitODown waits until every running node considers the master objectively down.
func (s *group) waitODown() {
	s.t.Helper()
	s.eventually(s.Name+" is objectively down", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			if m, err := n.Master(ctx, s.Name); err != nil ||
				m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_ODOWN {
				return fmt.Errorf("%s: %v, %w", n.Name(), m.GetStatus(), err)
			}
		}
		return nil
	})
}

// waitReplicaRejected waits until explain on every running node reports that no failover is
// possible and does not accept the replica as a candidate.
func (s *group) waitReplicaRejected(replica *server) {
	s.t.Helper()
	s.eventually("explain", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			r, err := n.Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
			if err != nil {
				return err
			}
			if r.GetCanFailover() || len(r.GetObstacles()) == 0 {
				return fmt.Errorf("%s: can fail over %v, obstacles %v", n.Name(), r.GetCanFailover(), r.GetObstacles())
			}
			for _, c := range r.GetCandidates() {
				if client.HostPort(c.GetAddress()) == replica.At && c.GetRejection() == "" {
					return errors.New("the replica is not rejected")
				}
			}
		}
		return nil
	})
}
