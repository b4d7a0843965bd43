package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// switchover requests a switchover to the given replica, or to the best one if to is nil. It
// retries with the same ID until a node responds, and does not wait for the switchover to finish.
func (s *group) switchover(id string, to *sentinelv1.Address) {
	s.t.Helper()
	s.eventually("the switchover "+id+" is requested", waitLimit, func(ctx context.Context) error {
		var errs []error
		for _, n := range s.Cluster.Running() {
			once, cancel := context.WithTimeout(ctx, time.Second)
			stream, err := n.Admin.SwitchoverMaster(once,
				&sentinelv1.SwitchoverMasterRequest{Name: s.Name, To: to, RequestId: id})
			if err == nil {
				_, err = stream.Recv()
			}
			cancel()
			if err == nil {
				return nil
			}
			errs = append(errs, fmt.Errorf("%s: %w", n.Name(), err))
		}
		return errors.Join(errs...)
	})
}

// waitSwitchoverEnd waits until the switchover with the ID has finished, and returns its record. It
// fails the test if the ID has more than one record.
func (s *group) waitSwitchoverEnd(id string) *sentinelv1.Failover {
	s.t.Helper()
	var found []*sentinelv1.Failover
	s.eventually("the end of the switchover "+id, waitLimit, func(context.Context) error {
		found = nil
		for _, f := range s.failovers() {
			if f.GetOperationId() == id {
				found = append(found, f)
			}
		}
		if len(found) == 0 || found[0].GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED {
			return fmt.Errorf("the switchover is still open: %v", found)
		}
		return nil
	})
	if len(found) != 1 {
		s.t.Errorf("%s has %d records: %v; want 1", id, len(found), found)
	}
	return found[0]
}

// waitAgreedMaster waits until all running nodes report the same master with no switch pending, and
// that server has the master role. It returns that server, which is never the victim.
func (s *group) waitAgreedMaster(victim *server) *server {
	s.t.Helper()
	var master *server
	s.eventually(s.Name+" has a master", waitLimit, func(ctx context.Context) error {
		names := map[string]bool{}
		for _, n := range s.Cluster.Running() {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			if f := m.GetFailover(); f != nil && !f.GetSwitched() {
				return fmt.Errorf("%s: failover %d is open", n.Name(), f.GetEpoch())
			}
			names[client.HostPort(m.GetAddress())] = true
		}
		for _, v := range s.Servers {
			if !names[v.At] || len(names) != 1 || v == victim {
				continue
			}
			master = v
			if role, err := v.Role(ctx); err != nil || role != "master" {
				return fmt.Errorf("%s has the role %q, %w", v.Name(), role, err)
			}
			return nil
		}
		return fmt.Errorf("the nodes report the masters %v", names)
	})
	return master
}

// waitFrozen waits until a node's process is stopped by a signal.
func (l *testLab) waitFrozen(n *node) {
	l.t.Helper()
	// The interval is short because the test's next step must happen while the writes of clients
	// are paused.
	wait.Poller{
		Limit: waitLimit, Interval: 200 * time.Microsecond,
	}.True(l.t, n.Name()+" reaches its failpoint", func() bool { return isStopped(n.PID()) })
}

// waitFailpoint waits until a node has frozen or exited at its failpoint.
func (l *testLab) waitFailpoint(n *node, freeze bool) {
	l.t.Helper()
	if freeze {
		l.waitFrozen(n)
	} else {
		l.waitExit(n)
	}
}

// thawIfFrozen thaws the node if freeze is true, and gives it time to do what it was about to do.
func (l *testLab) thawIfFrozen(n *node, freeze bool) {
	l.t.Helper()
	if freeze {
		l.must(n.Thaw())
		l.waitFormed()
		l.sleep(downAfter / 2)
	}
}

func isStopped(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return strings.HasPrefix(rest, "T")
}

// withoutNode returns the group as the nodes other than n see it.
func (s *group) withoutNode(n *node) *group {
	return &group{&testLab{Cluster: s.Without(n), t: s.t, stage: s.stage}, s.Group}
}

// TestSwitchoverLosesNoAcknowledgedWrite checks that a switchover changes the master and loses no acknowledged
// write. Only a master that cannot pause writes may stay the master, and the record must then give
// that reason.
func TestSwitchoverLosesNoAcknowledgedWrite(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("planned", groupOptions{})
	w := s.newWatchingApp()
	for n := range 3 {
		from, id := s.waitAgreedMaster(nil), fmt.Sprint("planned-", n)
		s.switchover(id, nil)
		row := s.waitSwitchoverEnd(id)
		to := s.waitAgreedMaster(nil)
		if row.GetSwitched() != (to != from) ||
			!row.GetSwitched() && !strings.Contains(row.GetEndReason(), "Redis before 6.2") {
			t.Errorf("%v, %s; the master was %s and is %s", row.GetOutcome(), row.GetEndReason(),
				from.Name(), to.Name())
		}
		t.Logf("%s: switched %v %s", id, row.GetSwitched(), row.GetEndReason())
		w.waitProgress()
		s.waitSettled(to)
		w.checkNoLoss(to)
	}
}

// TestSwitchoverSurvivesLeaderFailure kills or freezes the leader between each two effects of a switchover
// while clients write. The next leader must finish it, with one master, one switch and no loss of
// acknowledged writes.
func TestSwitchoverSurvivesLeaderFailure(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for name, points := range map[string][]procedure.Point{
		"early": {
			procedure.BeforePause, procedure.AfterPause, procedure.BeforeStepDown, procedure.AfterStepDown,
			procedure.AfterCheck, procedure.BeforePromote,
		},
		"late": {
			procedure.AfterPromote, procedure.BeforeSwitch, procedure.AfterSwitch, procedure.BeforeMove, procedure.AfterMove,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup(name, groupOptions{})
			w := s.newWatchingApp()
			for _, p := range points {
				for _, how := range []string{"", ":freeze"} {
					s.switchOverAndFailLeader(w, l.Nodes[0], string(p)+how)
					if t.Failed() {
						t.Fatalf("failed at failpoint %s%s", p, how)
					}
				}
			}
			s.checkSwitchCount(2 * len(points))
		})
	}
}

func (s *group) switchOverAndFailLeader(w *app, n *node, point string) {
	s.t.Helper()
	began := time.Now()
	s.arm(n, point)
	awake := s.withoutNode(n)
	freeze := strings.HasSuffix(point, ":freeze")
	ordered := make(chan struct{})
	go func() {
		defer close(ordered)
		awake.switchover(point, nil)
	}()
	s.waitFailpoint(n, freeze)
	<-ordered
	row := awake.waitSwitchoverEnd(point)
	to := awake.waitAgreedMaster(nil)
	if !row.GetSwitched() || to.At != client.HostPort(row.GetTo()) {
		s.t.Errorf("%s: %v, %s; the master is %s", point, row.GetOutcome(), row.GetEndReason(), to.Name())
	}
	w.waitProgress()
	s.thawIfFrozen(n, freeze)
	awake.waitSettled(to)
	w.checkNoLoss(to)
	s.t.Logf("%s: %v to %s in %v", point, row.GetOutcome(), to.Name(), time.Since(began).Truncate(time.Millisecond))
}

// TestSwitchoverSurvivesInstanceFailure kills or freezes the candidate or the old master at each step of a
// switchover while clients write. The result must be one master with all acknowledged writes.
// Losing an instance before writes are paused is an ordinary crash, and is not tested here.
func TestSwitchoverSurvivesInstanceFailure(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	points := []procedure.Point{
		procedure.AfterPause, procedure.BeforeStepDown, procedure.AfterStepDown, procedure.AfterCheck,
		procedure.BeforePromote, procedure.AfterPromote, procedure.BeforeSwitch,
	}
	for _, name := range []string{"candidate", "master"} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup(name, groupOptions{})
			w := s.newWatchingApp()
			master := s.Servers[0]
			for _, p := range points {
				for _, freeze := range []bool{false, true} {
					master = s.switchOverAndFailInstance(w, l.Nodes[0], p, master, name == "master", freeze)
					if t.Failed() {
						t.Fatalf("failed at failpoint %s, frozen %v", p, freeze)
					}
				}
			}
		})
	}
}

// switchOverAndFailInstance freezes the leader at a point, kills or freezes an instance, and thaws the leader
// before it can lose leadership. The instance is the old master if old is true, and otherwise the
// candidate. It returns the resulting master.
func (s *group) switchOverAndFailInstance(
	w *app,
	n *node,
	p procedure.Point,
	master *server,
	old, freeze bool,
) *server {
	s.t.Helper()
	began := time.Now()
	s.arm(n, string(p)+":freeze")
	candidate := s.Servers[1]
	if candidate == master {
		candidate = s.Servers[2]
	}
	victim := candidate
	if old {
		victim = master
	}
	id := fmt.Sprintf("%s of %s, %v", p, victim.Name(), freeze)
	follower := s.withoutNode(n)
	ordered := make(chan struct{})
	go func() {
		defer close(ordered)
		follower.switchover(id, lab.Address(candidate.At))
	}()
	s.waitFrozen(n)
	if old && p == procedure.AfterPause {
		s.waitCaughtUp(master, candidate)
	}
	if freeze {
		s.must(victim.Freeze())
	} else {
		s.must(victim.Kill())
	}
	s.must(n.Thaw())
	<-ordered
	row := s.waitSwitchoverEnd(id)
	if !old && !freeze && !row.GetSwitched() && !strings.Contains(row.GetEndReason(), "crashed") {
		s.t.Errorf("%s: the rollback does not report that the candidate has died: %s", id, row.GetEndReason())
	}
	to := s.waitAgreedMaster(victim)
	w.waitProgress()
	if freeze {
		s.must(victim.Thaw())
	} else {
		s.must(victim.Restart(s.t.Context()))
	}
	s.waitSettled(to)
	w.checkNoLoss(to)
	s.t.Logf("%s: %v (%s), the master is %s, in %v", id, row.GetOutcome(), row.GetEndReason(), to.Name(),
		time.Since(began).Truncate(time.Millisecond))
	return to
}

// waitCaughtUp waits until a replica has reached the offset of its paused master. Redis
// acknowledges a write before it replicates it, so a crash between the two loses the write with or
// without a switchover.
func (s *group) waitCaughtUp(master, replica *server) {
	s.t.Helper()
	s.eventually(replica.Name()+" has caught up with "+master.Name(), waitLimit, func(ctx context.Context) error {
		return replica.CaughtUp(ctx, master)
	})
}

// TestSwitchoverRollbackSurvivesLeaderFailure freezes the candidate after the old master has stepped
// down, and kills or freezes the leader during the rollback. The next leader must restore the old
// master with all acknowledged writes.
func TestSwitchoverRollbackSurvivesLeaderFailure(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("rollback", groupOptions{})
	w := s.newWatchingApp()
	for _, p := range []procedure.Point{procedure.BeforeRollback, procedure.AfterRollback} {
		for _, how := range []string{"", ":freeze"} {
			s.failLeaderDuringRollback(w, l.Nodes[0], string(p)+how)
			if t.Failed() {
				t.Fatalf("failed at failpoint %s%s", p, how)
			}
		}
	}
}

func (s *group) failLeaderDuringRollback(w *app, n *node, point string) {
	s.t.Helper()
	began := time.Now()
	master, candidate := s.Servers[0], s.Servers[1]
	s.arm(n, string(procedure.AfterStepDown)+":freeze,"+point)
	awake := s.withoutNode(n)
	ordered := make(chan struct{})
	go func() {
		defer close(ordered)
		awake.switchover(point, lab.Address(candidate.At))
	}()
	s.waitFrozen(n)
	s.must(candidate.Freeze())
	s.must(n.Thaw())
	<-ordered
	freeze := strings.HasSuffix(point, ":freeze")
	s.waitFailpoint(n, freeze)
	row := awake.waitSwitchoverEnd(point)
	if to := awake.waitAgreedMaster(candidate); row.GetSwitched() || to != master {
		s.t.Errorf("%s: %v, %s; the master is %s", point, row.GetOutcome(), row.GetEndReason(), to.Name())
	}
	w.waitProgress()
	s.must(candidate.Thaw())
	s.thawIfFrozen(n, freeze)
	awake.waitSettled(master)
	w.checkNoLoss(master)
	s.t.Logf("%s: %v (%s), in %v", point, row.GetOutcome(), row.GetEndReason(),
		time.Since(began).Truncate(time.Millisecond))
}

// TestLateCommandAfterSwitchoverRollbackIsCorrected freezes an instance so that it executes a command
// only after the switchover was rolled back: the old master steps down, or the candidate becomes a
// master. The cluster must correct that immediately, long before the next regular reading or down-after.
//
// The test has a real time limit, so it is not parallel: only its two subtests run together.
func TestLateCommandAfterSwitchoverRollbackIsCorrected(t *testing.T) {
	tier.LongOnly(t)
	for _, point := range []procedure.Point{procedure.BeforeStepDown, procedure.BeforePromote} {
		t.Run(string(point), func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("late", groupOptions{downAfter: 20 * time.Second})
			w := s.newWatchingApp()
			master := s.Servers[0]
			for _, still := range []time.Duration{
				600 * time.Millisecond, 1600 * time.Millisecond, 2500 * time.Millisecond,
			} {
				master = s.freezeDuringSwitchover(w, l.Nodes[0], point, master, still)
				if t.Failed() {
					t.Fatalf("failed with a freeze of %s", still)
				}
			}
		})
	}
}

// freezeDuringSwitchover freezes an instance for a duration, just before a switchover sends it a
// command. It returns the resulting master.
func (s *group) freezeDuringSwitchover(
	w *app,
	n *node,
	p procedure.Point,
	master *server,
	still time.Duration,
) *server {
	s.t.Helper()
	candidate := s.Servers[1]
	if candidate == master {
		candidate = s.Servers[0]
	}
	v := master
	if p == procedure.BeforePromote {
		v = candidate
	}
	s.arm(n, string(p)+":freeze")
	s.waitSettled(master)
	id := fmt.Sprintf("%s, %s", p, still)
	ordered := make(chan struct{})
	go func() {
		defer close(ordered)
		s.withoutNode(n).switchover(id, lab.Address(candidate.At))
	}()
	s.waitFrozen(n)
	s.must(v.Freeze())
	s.must(n.Thaw())
	s.sleep(still)
	s.must(v.Thaw())
	began := time.Now()
	<-ordered
	row := s.waitSwitchoverEnd(id)
	if row.GetSwitched() { // The instance was thawed in time.
		master = candidate
	}
	s.eventually("there is one master, and every node reports it", 3*time.Second, func(ctx context.Context) error {
		for _, v := range s.Servers {
			role, err := v.Role(ctx)
			if err != nil || (role == "master") != (v == master) {
				return fmt.Errorf("%s has the role %q, %w", v.Name(), role, err)
			}
		}
		return nil
	})
	took := time.Since(began)
	s.waitSettled(master)
	w.waitProgress()
	w.checkNoLoss(master)
	s.t.Logf("%s: %v (%s), corrected after %v", id, row.GetOutcome(), row.GetEndReason(),
		took.Truncate(time.Millisecond))
	return master
}
