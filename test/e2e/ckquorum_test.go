package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// waitCkquorum waits until the node's reply to SENTINEL CKQUORUM, or its error, begins with want.
func (s *group) waitCkquorum(n *node, want string) {
	s.t.Helper()
	c := s.client(n.Addr(), "")
	s.eventually("CKQUORUM returns "+want, waitLimit, func(ctx context.Context) error {
		got, err := c.Do(ctx, "SENTINEL", "CKQUORUM", s.Name).Text()
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func TestCkquorumCanCheckOnlyTheNodes(t *testing.T) {
	tier.Extended(t)
	const (
		ok      = "OK 3 usable Sentinels. Quorum and failover authorization can be reached"
		blocked = "NOQUORUM 3 usable Sentinels. No failover could succeed now"
	)
	s := newLab(t).newGroup("m", groupOptions{replicas: 1, downAfter: time.Second, quorum: 3})
	leader, follower := s.leader(), s.follower()
	s.must(s.Servers[1].Stop())
	s.waitCkquorum(follower, blocked)

	s.reloadWith(follower, "ckquorum-nodes-only yes")
	s.waitCkquorum(follower, ok)
	s.waitCkquorum(leader, blocked)

	s.must(leader.Stop())
	s.waitCkquorum(follower,
		"NOQUORUM 2 usable Sentinels. Not enough available Sentinels to reach the specified quorum")
}
