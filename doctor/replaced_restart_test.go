package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestReplacedRestartExplainsHowToRestore(t *testing.T) {
	for _, c := range []struct {
		name        string
		failover    raftfsm.Failover
		age         time.Duration
		older, hint bool
	}{
		{"the restart guard", raftfsm.Failover{LostRunID: "a"}, time.Minute, true, true},
		{"an hour later", raftfsm.Failover{LostRunID: "a"}, 61 * time.Minute, false, false},
		{"a crash", raftfsm.Failover{}, time.Minute, false, false},
		{
			"synchronous mode",
			raftfsm.Failover{LostRunID: "a", Durability: raftfsm.DurabilityGuaranteed},
			time.Minute, false, true,
		},
	} {
		f := c.failover
		f.Kind, f.Switched, f.SwitchedAtMs, f.From = raftfsm.KindAutomatic, true, ago(c.age), at("r2")
		var shown string
		for _, found := range masterFindings(func(s *scene) { s.History = []*raftfsm.Failover{&f} }) {
			if shown += found.Text; found.Severity != Warning || found.Unhealthy {
				t.Errorf("%s: got %+v, want a warning that leaves the cluster healthy", c.name, found)
			}
		}
		hint := strings.HasSuffix(shown, "sentinelctl data restore m FILE")
		if strings.Contains(shown, "older data") != c.older || hint != c.hint {
			t.Errorf("%s: got %q; want older data: %t, restore steps: %t", c.name, shown, c.older, c.hint)
		}
	}
}
