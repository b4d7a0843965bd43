package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCommandWithAStalePreconditionIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		command func(value string) *raftlogv1.Command
		// encoded is the logged form of the record after command("b"). It must never change.
		encoded string
	}{
		"user": {func(line string) *raftlogv1.Command {
			return &raftlogv1.Command{
				Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: "ada", Line: line}},
			}
		}, "b"},
		"pause": {func(reason string) *raftlogv1.Command {
			return &raftlogv1.Command{
				Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: reason, UntilMs: 77}},
			}
		}, "77 b"},
		"maintenance": {func(reason string) *raftlogv1.Command { return maintain(902, reason) }, "0 b"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			l.ok(monitor("m", 901))
			l.ok(l.facts("m", 902))
			derive := func(value string) *raftlogv1.Command {
				command := c.command(value)
				command.Precondition = l.state.PreconditionFor(command, "m", 0)
				return command
			}
			stale := derive("a")
			l.ok(derive("b"))
			l.refused(raftfsm.StaleRevision, stale)

			fresh := derive("a")
			if got := fresh.GetPrecondition().GetReplaces(); got != c.encoded {
				t.Errorf("got %q; want %q", got, c.encoded)
			}
			l.ok(l.down("a", "m", 901, raftfsm.CauseTimeout)) // an unrelated change is no conflict
			l.ok(fresh)
		})
	}
}
