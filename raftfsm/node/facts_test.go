package node

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func masterFacts(group *raftfsm.Master, runID string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: group.Name, Generation: group.Generation, Instances: []*raftlogv1.InstanceFacts{
			{Address: group.Address.Proto(), RunId: runID, Role: raftfsm.RoleMaster},
		},
	}}}
}

func TestEqualFactsFromAllNodesTakeOneLogEntry(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		leader := h.leader()
		h.mustPropose(leader, monitor("m", 100))
		group, _ := leader.State().Master("m")

		// proposeEverywhere returns the number of new log entries.
		proposeEverywhere := func(runID string) uint64 {
			before := leader.State().Index()
			var proposals sync.WaitGroup
			for _, m := range h.members {
				proposals.Go(func() {
					res, err := m.Propose(t.Context(), masterFacts(group, runID))
					now, _ := m.State().Master("m")
					if got := now.InstanceRef(group.Address).RunID; err != nil || res.Err() != nil || got != runID {
						t.Errorf("n%d: got %+v, error %v and run ID %q; want %q", m.number, res, err, got, runID)
					}
				})
			}
			proposals.Wait()
			return leader.State().Index() - before
		}

		for _, step := range []struct {
			what, runID string
			want        uint64
		}{
			{"new facts", "a", 1},
			{"recorded facts", "a", 0},
			{"changed facts", "b", 1},
			{"earlier facts that apply again", "a", 1},
		} {
			if got := proposeEverywhere(step.runID); got != step.want {
				t.Errorf("%s: got %d log entries; want %d", step.what, got, step.want)
			}
		}
	})
}

func TestRetryOfFactsSharesTheEntryOfTheCallThatTimedOut(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		leader := h.leader()
		h.mustPropose(leader, monitor("m", 100))
		group, _ := leader.State().Master("m")
		before := leader.State().Index()

		h.isolate(leader, true)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			if _, err := leader.Propose(ctx, masterFacts(group, "a")); !errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("got error %v without a majority; want ErrUnknownOutcome", err)
			}
			cancel()
		}
		h.isolate(leader, false)
		h.mustPropose(leader, masterFacts(group, "a"))
		h.converge()
		if got := leader.State().Index() - before; got != 1 {
			t.Errorf("got %d log entries; want 1", got)
		}
	})
}
