package failover

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// verifyUptime is how long an instance must have been up before it shows whether Sentinels
	// monitor it. They try to connect once a second.
	verifyUptime = 2 * time.Second
	// verifyInterval is the time between two unsuccessful searches.
	verifyInterval = 2 * time.Second
	// appointEmptyAfter is how long the search must have found no master before an empty instance
	// is appointed. appointWithDataAfter applies to an instance with data: its own master may have
	// more data, and so take longer to start.
	appointEmptyAfter, appointWithDataAfter = 4 * time.Second, 10 * time.Second
)

// findMaster is the rule for an unverified group. It returns a Verify when a search for the master
// is due, a step that appoints a master if searches find none, and otherwise a step that waits. If
// the master is appointed by key count, a Guess records that first. It returns nil for a verified,
// paused or held group.
func findMaster(v observed.View) steps.Step {
	if !v.Master.Unverified || v.Master.PausedOrHeld() {
		return nil
	}
	step := appointFirstMaster(v)
	switch step := step.(type) {
	case steps.Reappoint:
		return firstOf(recordGuess(v, v.Master.Address), step)
	case steps.Begin:
		return firstOf(recordGuess(v, step.To), step)
	}
	var wait time.Duration
	asked := false
	for _, in := range v.Master.Instances {
		if i, _ := v.Info(in.Addr); i != nil && !asked {
			o, _ := v.Observe(in.Addr)
			wait, asked = max(verifyUptime-i.Uptime-v.Now.Sub(o.InfoAt),
				v.Memory.Search.At.Add(verifyInterval).Sub(v.Now)), true
		}
	}
	switch {
	case !asked:
		return steps.Rest{Reason: unverifiedReason(v)}
	case wait <= 0:
		return steps.Verify{}
	case step != nil:
		return step
	}
	return steps.Rest{For: wait}
}

// firstOf returns step a, or b if a is nil.
func firstOf(a, b steps.Step) steps.Step {
	if a != nil {
		return a
	}
	return b
}

// appointFirstMaster returns the next step toward choosing the first master of an unverified group.
// It returns nil while the master that the instances are configured with may still be starting, or
// if there is no instance to appoint.
func appointFirstMaster(v observed.View) steps.Step {
	since, wait := v.Memory.Search.NoMasterSince, appointWithDataAfter
	i, _ := v.Info(v.Master.Address)
	if i != nil && i.Keys == 0 {
		wait = appointEmptyAfter
	}
	switch {
	case since.IsZero() || v.Now.Sub(since) < wait:
		return nil
	case v.MasterIsReplica():
		return appointMaster(v, since, v.Memory.Search.NotFoundReason)
	case v.Master.IsODown() && confirmedVotes(v) >= v.Master.Options.Quorum && len(v.Master.Instances) > 1:
		return planFailover(v, since, v.Memory.Search.NotFoundReason, "")
	}
	return nil
}

// needsManualAppointment reports whether the search has found no master, and the monitored instance
// responds but may not be promoted automatically.
func needsManualAppointment(v observed.View) bool {
	o, _ := v.Observe(v.Master.Address)
	i, _ := v.Info(v.Master.Address)
	return i != nil && !o.Down && !o.AuthRejected && !v.Memory.Search.NoMasterSince.IsZero() &&
		candidates.ReappointObstacle(v, i) != ""
}

// unverifiedReason explains what an unverified group is waiting for.
func unverifiedReason(v observed.View) string {
	a := v.Master.Address
	o, _ := v.Observe(a)
	i, _ := v.Info(a)
	prefix := "no instance is reconfigured until the group's master is found: "
	switch {
	case o.AuthRejected:
		return prefix + fmt.Sprintf("%s %s", a, o.RejectionReason())
	case o.Down:
		return prefix + fmt.Sprintf("%s does not respond: %s", a, o.DownReason())
	case i == nil:
		return prefix + fmt.Sprintf("%s has not responded yet", a)
	case needsManualAppointment(v):
		return prefix + fmt.Sprintf(
			"%s; if the missing master is permanently gone, run %s on %s",
			v.Memory.Search.NotFoundReason, text.PromotionCommands(v.Master.Options.ConfigRewrite), a)
	case v.Memory.Search.NotFoundReason != "":
		return prefix + v.Memory.Search.NotFoundReason
	case i.Role == raftfsm.RoleReplica:
		return prefix + fmt.Sprintf("%s is a replica of %s:%d", a, i.MasterHost, i.MasterPort)
	}
	return prefix + fmt.Sprintf("%s is being checked", a)
}

// unverifiedBlocker returns [unverifiedReason] as a blocker, or nil if the group is verified or
// paused.
func unverifiedBlocker(v observed.View) []Blocker {
	i, _ := v.Info(v.Master.Address)
	switch {
	case !v.Master.Unverified || v.Master.Pause != nil:
		return nil
	case i != nil && i.Role == raftfsm.RoleMaster && v.Memory.Search.NotFoundReason == "":
		return []Blocker{{BlockWaiting, unverifiedReason(v)}}
	}
	return []Blocker{{BlockUnverified, unverifiedReason(v)}}
}
