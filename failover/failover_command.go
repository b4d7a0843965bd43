package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
)

// abortFailoverCommand is the rule for a master that runs Redis's own FAILOVER command. That command blocks all
// writes for as long as its target hangs, so it is aborted after failover-timeout.
func abortFailoverCommand(v observed.View) steps.Step {
	m, since := v.Master, v.Memory.Master.FailoverCommandSince
	if since.IsZero() || !runsFailoverCommand(v) || m.PausedOrHeld() || v.MasterInDoubt() {
		return nil
	}
	if v.Now.Sub(since) < observed.FailoverTimeout(m.Options) || v.Memory.Follow.InBackoff(m.Address, v.Now) {
		return steps.Measure{
			Instances: v.AllAddrs(), Reason: "the master is running a FAILOVER command", For: v.ProbePeriod(),
		}
	}
	return steps.AbortFailoverCommand{}
}

// runsFailoverCommand reports whether the committed master is waiting for the target of a FAILOVER command.
func runsFailoverCommand(v observed.View) bool {
	i, _ := v.Info(v.Master.Address)
	return i != nil && i.AwaitsFailover()
}
