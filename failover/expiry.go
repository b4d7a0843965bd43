package failover

import (
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// endPause is the rule that resumes a paused group once the pause has expired. It does nothing
// while the group is held.
func endPause(v observed.View) steps.Step {
	if p := v.Master.Pause; p != nil && v.Master.Hold == nil && p.UntilMs != 0 && v.Now.UnixMilli() >= p.UntilMs {
		return steps.EndPause{UntilMs: p.UntilMs}
	}
	return nil
}

// endMaintenance is the rule that ends an expired maintenance.
func endMaintenance(v observed.View) steps.Step {
	for _, in := range v.Master.Instances {
		if p := in.Maintenance; p != nil && p.UntilMs != 0 && v.Now.UnixMilli() >= p.UntilMs {
			return steps.EndMaintenance{Instance: in.Addr, UntilMs: p.UntilMs}
		}
	}
	return nil
}

// timeToNextExpiry returns the time until the group's pause or the first maintenance expires, but
// at least 1 ms. It returns 0 if none has an expiry time.
func timeToNextExpiry(v observed.View) time.Duration {
	var first int64
	sooner := func(p *raftfsm.Pause) {
		if p != nil && p.UntilMs != 0 && (first == 0 || p.UntilMs < first) {
			first = p.UntilMs
		}
	}
	sooner(v.Master.Pause)
	for _, in := range v.Master.Instances {
		sooner(in.Maintenance)
	}
	if first == 0 {
		return 0
	}
	return max(time.UnixMilli(first).Sub(v.Now), time.Millisecond)
}
