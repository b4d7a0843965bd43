package e2e

import (
	"io"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestConfirmedFailoverSparesANewMaster confirms a forced failover after an automatic one has replaced the master.
func TestConfirmedFailoverSparesANewMaster(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("confirm", groupOptions{})
	former := s.Servers[0]
	command, terminal := l.startOnTerminal("failover", s.Name, "--force")
	expectPrompt := func(master *server) {
		t.Helper()
		var printed strings.Builder
		for !strings.HasSuffix(printed.String(), "[y/N]") {
			if _, err := io.CopyN(&printed, terminal, 1); err != nil {
				t.Fatalf("got %v; want a prompt after\n%s", err, &printed)
			}
		}
		if !strings.Contains(printed.String(), "replacing "+master.At) {
			t.Fatalf("want a prompt that replaces %s:\n%s", master.At, &printed)
		}
	}
	expectPrompt(former)
	l.must(s.KillAfterReplication(t.Context(), former))
	promoted := s.waitNewMaster(former)
	l.must(former.Start(t.Context()))
	s.waitSettled(promoted)

	_, err := io.WriteString(terminal, "y\n")
	l.must(err)
	expectPrompt(promoted)
	s.waitSettled(promoted)

	_, err = io.WriteString(terminal, "y\n")
	l.must(err)
	_, _ = io.Copy(&command.stdout, terminal) // On Linux, the end of the output is an error.
	command.expectExit(0)
	s.waitNewMaster(promoted)
}
