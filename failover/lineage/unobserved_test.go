package lineage_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestMayHaveUnobservedWrites(t *testing.T) {
	const timeout, refused = raftfsm.CauseTimeout, raftfsm.CauseRefused
	for name, c := range map[string]struct {
		// silence is the time from the master's last reply to this node until ODOWN.
		silence     time.Duration
		own, others raftfsm.Cause
		want        bool
	}{
		"all nodes see a hang":                     {32 * time.Second, timeout, timeout, false},
		"all nodes see a crash":                    {3 * time.Second, refused, refused, false},
		"the master's host reboots":                {25 * time.Second, refused, refused, false},
		"a crash soon after this node's partition": {11 * time.Second, timeout, refused, false},
		"a crash long after this node's partition": {13 * time.Second, timeout, refused, true},
		"a hang long after this node's partition":  {41 * time.Second, timeout, timeout, true},
		"a firewall has long rejected this node":   {41 * time.Second, refused, refused, true},
	} {
		t.Run(name, func(t *testing.T) {
			master, odownAt := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}, time.Unix(1000, 0)
			v := observed.View{
				Now: odownAt.Add(time.Hour), // A delay of the failover makes no difference.
				Master: &raftfsm.Master{
					Address: master, ODown: 1, ODownAtMs: odownAt.UnixMilli(),
					Options: raftfsm.Options{DownAfter: 30 * time.Second, CrashAfter: 2 * time.Second},
					Votes:   []raftfsm.Vote{{Instance: master, Node: "other", Cause: c.others}},
				},
				Observe: func(raftfsm.Addr) (*detector.Observation, bool) {
					return &detector.Observation{Down: true, Cause: c.own, LastReply: odownAt.Add(-c.silence)}, true
				},
			}
			if got := lineage.MayHaveUnobservedWrites(v); got != c.want {
				t.Errorf("got %v; want %v", got, c.want)
			}
		})
	}
}
