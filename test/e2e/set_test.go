package e2e

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestSetTakesDurationsAndPromptsForThePassword(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{replicas: 1})
	s.start("set", s.Name, "failover-timeout=90s").expectExit(exit.OK)
	s.start("set", s.Name, "failover-timeout=2m").expectExit(exit.OK, "failover-timeout: 120000 (was 90000)")

	s.runOnTerminal("\n", "set", s.Name, "auth-pass=-").expectExit(exit.Usage, "the password is empty")
	for _, v := range s.Servers {
		s.must(v.Client.Do(t.Context(), "ACL", "SETUSER", "nodes", "on", ">typed", "+@all").Err())
	}
	s.runOnTerminal("typed\n", "set", s.Name, "auth-user=nodes", "auth-pass=-").
		expectExit(exit.OK, "Redis password:", "auth-user: nodes (was unset)")
}
