package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The leader has not read the replica with the most data for many probe periods. It promotes the other replica only
// if the better one is at fault.
func TestOldInfoOfABusyLeaderDoesNotCountAgainstAReplica(t *testing.T) {
	const delay = time.Second
	cases := map[string]struct {
		change func(o *detector.Observation)
		waits  bool
	}{
		"no fault":                {func(*detector.Observation) {}, true},
		"its reply is overdue":    {func(o *detector.Observation) { o.LastPingSent = o.InfoAt }, false},
		"its last INFO failed":    {func(o *detector.Observation) { o.InfoFailed = true }, false},
		"its last probe failed":   {func(o *detector.Observation) { o.LatestCause = raftfsm.CauseTimeout }, false},
		"its last reply was slow": {func(o *detector.Observation) { o.PingTime = delay }, false},
		"it is disconnected":      {func(o *detector.Observation) { o.Connected = false }, false},
		"a stall delayed its last reply": {
			func(o *detector.Observation) { o.PingTime, o.PingStall = delay, delay }, true,
		},
		"a stall delays its reply": {
			func(o *detector.Observation) { o.LastPingSent, o.PendingStall = o.InfoAt, delay }, true,
		},
	}
	for phase, open := range map[string]bool{"before the failover": false, "in an open failover": true} {
		for name, c := range cases {
			t.Run(phase+"/"+name, func(t *testing.T) {
				s := newScene(t, 2)
				s.see(addr(3), func(o *detector.Observation) { o.Info.Offset-- })
				s.down(addr(1), "a", "b")
				if open {
					s.begin()
				}
				s.view()
				s.pass(delay)
				s.see(addr(2), func(o *detector.Observation) {
					o.InfoAt = s.now.Add(-delay)
					c.change(o)
				})
				if c.waits {
					if read := is[steps.Measure](t, s.next()).Instances; !slices.Contains(read, addr(2)) {
						t.Errorf("the leader reads %v; want it to read %s", read, addr(2))
					}
				} else if to := is[steps.Begin](t, s.next()).To; to != addr(3) {
					t.Errorf("the candidate is %s; want %s", to, addr(3))
				}
			})
		}
	}
}

// A master that responds may have lost its data, so its replacement does not wait for other failovers.
func TestOnlyTheReplacementOfAnAbsentMasterIsPaced(t *testing.T) {
	for name, c := range map[string]struct {
		seen func(o *detector.Observation)
		want failover.Urgency
	}{
		"the leader considers it down": {func(o *detector.Observation) { o.Down = true }, failover.Paced},
		"the leader is disconnected":   {func(o *detector.Observation) { o.Connected = false }, failover.Paced},
		"it responds to the leader":    {func(*detector.Observation) {}, failover.Immediate},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 1)
			s.down(addr(1), "b", "c")
			s.see(addr(1), c.seen)
			if got := failover.UrgencyOf(s.view(), is[steps.Begin](t, s.next())); got != c.want {
				t.Errorf("got the urgency %d; want %d", got, c.want)
			}
		})
	}
}

// While the old master accepts writes, the steps that precede its demotion do not wait for other failovers.
func TestFollowUpYieldsOnlyWithoutASecondMaster(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a", "b")
	s.begin()
	s.promoted(addr(2), 1001)
	s.switched()
	if got := failover.UrgencyOf(s.view(), steps.Save{}); got != failover.Deferrable {
		t.Errorf("while the old master is down: got the urgency %d; want %d", got, failover.Deferrable)
	}
	s.up(addr(1), "a", "b")
	if got := failover.UrgencyOf(s.view(), steps.Save{}); got != failover.Immediate {
		t.Errorf("after the old master has returned: got the urgency %d; want %d", got, failover.Immediate)
	}
}
