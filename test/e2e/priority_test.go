package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestPriorityZeroReplicaIsNotAdoptedAfterRestart(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{replicas: 1, config: []string{"replica-priority 0"}})
	master, replica := s.Servers[0], s.Servers[1]
	s.save(replica)
	s.must(master.Kill())
	s.restartAsMaster(replica)
	s.eventually("explain reports why it is not adopted", waitLimit, func(context.Context) error {
		_, out, _ := execute(t, paths.ctl, "--endpoints", s.Nodes[0].GRPCAddr(), "explain", s.Name)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), "replica-priority was 0") {
			return fmt.Errorf("explain prints %q", out)
		}
		return nil
	})
	s.waitFinding("master_down", "--force --to")
	s.must(s.masterIs(t.Context(), master))
	s.start("failover", s.Name, "--force", "--to", replica.Addr(), "--yes").expectExit(exit.OK)
	s.waitReplacedBy(replica)
}

// restartAsMaster restarts a server without its replicaof directive.
func (s *group) restartAsMaster(v *server) {
	s.t.Helper()
	s.must(v.Kill()) // Otherwise a CONFIG REWRITE by the leader could undo the edit.
	s.editRedisConf(v, func(text string) string {
		return regexp.MustCompile(`(?m)^replicaof.*`).ReplaceAllString(text, "")
	})
	s.must(v.Start(s.t.Context()))
}
