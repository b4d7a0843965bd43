package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestCooldownDelaysFailoverOfFlappingMaster crashes a master five times. The first two failovers start
// immediately, the third and fourth wait for the cooldown, and the fifth starts immediately because it
// is manual.
func TestCooldownDelaysFailoverOfFlappingMaster(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("flapping", groupOptions{})
	defer s.remove()
	const cooldown = 12 * time.Second
	// Retry until the feature level allows the option.
	s.eventually("the cooldown is set", waitLimit, func(ctx context.Context) error {
		ms := cooldown.Milliseconds()
		_, err := s.Nodes[0].Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
			Name: s.Name, Options: &sentinelv1.MasterOptions{FailoverCooldownMs: &ms},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"failover_cooldown_ms"}},
		})
		return err
	})
	master := s.Servers[0]
	for n := range 5 {
		switch n {
		case 2, 3:
			master = s.crashAndRestart(master, func() { s.waitCooldownBlocks() })
		case 4:
			s.crashAndRestart(master, func() {
				s.waitCooldownBlocks()
				_, err := l.leader().Admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: s.Name})
				l.must(err)
			})
		default:
			master = s.crashAndRestart(master, func() {})
		}
	}
	for i, at := range s.failoverStartTimes() {
		if i == 0 {
			continue
		}
		if gap := at.Sub(s.failoverStartTimes()[i-1]); (gap >= cooldown) != (i == 2 || i == 3) {
			t.Errorf("failover %d began %v after the one before; the cooldown is %v", i+1, gap, cooldown)
		}
	}
}

// crashAndRestart kills the master, calls meanwhile, waits for the failover and restarts the former
// master. It returns the new master.
func (s *group) crashAndRestart(master *server, meanwhile func()) *server {
	s.t.Helper()
	s.must(master.Kill())
	meanwhile()
	to := s.waitNewMaster(master)
	s.must(master.Restart(s.t.Context()))
	s.waitSettled(to)
	return to
}

// waitCooldownBlocks waits until the cooldown is the only failover blocker.
func (s *group) waitCooldownBlocks() {
	s.t.Helper()
	s.waitODown()
	s.eventually("the cooldown is reported", waitLimit, func(ctx context.Context) error {
		x, err := s.leader().Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
		if err != nil {
			return err
		}
		if b := x.GetFailoverBlockers(); len(b) != 1 || b[0].GetCode() != "cooldown" {
			return fmt.Errorf("the failover blockers are %v", b)
		}
		return nil
	})
}

// failoverStartTimes returns the start times of the group's failovers, oldest first.
func (s *group) failoverStartTimes() []time.Time {
	s.t.Helper()
	var out []time.Time
	for _, f := range slices.Backward(s.failovers()) {
		out = append(out, f.GetBegunAt().AsTime())
	}
	return out
}

// TestFailoverBrakeEngagesIfAllInstancesAreUnresponsive checks the failover brake. If all instances of
// all masters stop responding at the same time, none is reported down, and explain gives the reason. As
// soon as one instance responds, the others count as down.
func TestFailoverBrakeEngagesIfAllInstancesAreUnresponsive(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	var groups []*group
	for n := range 10 { // The brake needs at least this many masters.
		s := l.newGroup(fmt.Sprintf("silent-%d", n), groupOptions{replicas: 1})
		defer s.remove()
		groups = append(groups, s)
	}
	l.must(lab.Each(groups, func(s *group) error { return lab.Each(s.Servers, (*server).Freeze) }))
	for _, s := range groups {
		s.eventually("the failover brake is reported", waitLimit, func(ctx context.Context) error {
			x, err := s.leader().Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(x.GetFailoverBlockers(), func(b *sentinelv1.Blocker) bool {
				return b.GetCode() == "brake"
			}) {
				return fmt.Errorf("the failover blockers are %v", x.GetFailoverBlockers())
			}
			return nil
		})
	}
	l.sleep(4 * downAfter)
	for _, s := range groups {
		if n := countEvents(l.events(s.Name), "+sdown"); n > 0 {
			t.Errorf("%s was reported down %d times; want none", s.Name, n)
		}
	}
	one := groups[3]
	l.must(one.Servers[1].Thaw())
	if to := one.waitNewMaster(one.Servers[0]); to != one.Servers[1] {
		t.Errorf("%s is the master; want %s", to.Name(), one.Servers[1].Name())
	}
	for _, s := range groups {
		if s != one {
			s.waitODown()
		}
	}
}
