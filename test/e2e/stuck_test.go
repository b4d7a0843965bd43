package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRejectedPromotionIsReportedAndCanBeFixed checks that every node reports the reason if the only
// candidate rejects its promotion, and that the failover succeeds after the printed command.
func TestRejectedPromotionIsReportedAndCanBeFixed(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{replicas: 1})
	master, replica := s.Servers[0], s.Servers[1]
	l.must(master.Kill())
	l.must(replica.Client.Do(t.Context(), "ACL", "SETUSER", "default", "-replicaof", "-slaveof").Err())
	l.eventually("every node reports the reason", waitLimit, func(ctx context.Context) error {
		for _, n := range l.Nodes {
			st, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
			if err != nil {
				return err
			}
			reported := false
			for _, p := range st.GetProblemDetails() {
				reported = reported || p.GetCode() == "failover_stuck" && !p.GetSettling() &&
					strings.Contains(p.GetText(), replica.At) && strings.Contains(p.GetText(), "NOPERM")
			}
			if !reported {
				return fmt.Errorf("%s: %v", n.Name(), st.GetProblemDetails())
			}
		}
		return nil
	})
	s.paste(s.printedCommand("redis-cli"))
	s.checkWritable(s.waitNewMaster(master))
}
