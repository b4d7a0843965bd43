package e2e

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestOptionsJobSetsTheOptionsInItsEnvironment runs the containers of the chart's options Job.
func TestOptionsJobSetsTheOptionsInItsEnvironment(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{})
	setOptions := func(options string) *runningCommand {
		return l.startProgram("env", "SENTINELD_POD_MASTER_OPTIONS="+options,
			paths.ctl, "--endpoints", strings.Join(l.GRPCAddrs(), ","), "pod", "set-options", "--", s.Name)
	}
	l.start("pod", "await-turn", "--", s.Name).expectExit(0)
	setOptions(`["parallel-syncs=3","failover-timeout=9000"]`).expectExit(0, "parallel-syncs: 3", "timeout: 9000")
	setOptions("").expectExit(0, "nothing was changed")
	setOptions("parallel-syncs=4").expectExit(2, "expected a JSON list")
	setOptions(`["parallel-syncs=4","notification-script=/bin/true"]`).expectExit(7, "cannot be changed at runtime")
	setOptions(`["parallel-syncs=3"]`).expectExit(0, "already has these options")
}
