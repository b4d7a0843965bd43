package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestResumeOfDeadMasterReportsFailoverTarget checks that resuming a master that is down reports the
// target of the failover, or why there is none.
func TestResumeOfDeadMasterReportsFailoverTarget(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	for name, priority := range map[string]string{"dead": "100", "-dead*": "0"} {
		s := l.newGroup(name, groupOptions{replicas: 1, config: []string{"replica-priority " + priority}})
		n, old := l.follower(), s.Servers[0]
		l.ctl(n, 0, "pause", "--", s.Name)
		l.must(old.Kill())
		s.eventually("the master is objectively down", waitLimit, func(ctx context.Context) error {
			if m, err := n.Master(ctx, s.Name); m.GetOdownAt() == nil {
				return fmt.Errorf("its status is %v, %w", m.GetStatus(), err)
			}
			return nil
		})
		got, want := l.ctl(n, 0, "resume", "--", s.Name),
			"its master is down, and it cannot fail over now: no replica can be promoted"
		if priority != "0" {
			want = "it is failing over to " + s.waitNewMaster(old).At + " now"
		} else if !strings.Contains(got, "sentinelctl explain -- '-dead*'") {
			t.Errorf("got %q; want a command that can be pasted", got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q; want %q", got, want)
		}
	}
}

// TestResumeDoesNotCallReplicaTheMaster swaps the roles during a pause, as a failover by Redis Sentinel does.
func TestResumeDoesNotCallReplicaTheMaster(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("swapped", groupOptions{replicas: 1})
	n, old, promoted := l.follower(), s.Servers[0], s.Servers[1]
	l.ctl(n, 0, "pause", s.Name)
	l.must(promoted.Client.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
	l.must(old.Client.Do(t.Context(), "REPLICAOF", "127.0.0.1", promoted.Port()).Err())
	if got, want := l.ctl(n, 0, "resume", s.Name), old.At+" has become a replica"; !strings.Contains(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
	s.waitNewMaster(old)
}
