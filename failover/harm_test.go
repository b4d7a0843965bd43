package failover_test

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// capacity simulates maxmemory. The server does not enforce the limit, because only the choice of a
// master is under test.
type capacity struct {
	maxKeys int64 // 0 is unlimited
	// fitAt is when the process fitRunID was last read while it was not too small to replace the master.
	fitAt    time.Time
	fitRunID string
}

const bytesPerKey = 1 << 10

// setMaxKeys plays the event "I gets a maxmemory of N keys".
func setMaxKeys(_ *cluster, w eventArgs) { w.redis(0).maxKeys = w.number(1) }

// restartWithMaxKeys plays the event "I restarts with a maxmemory of N keys".
func restartWithMaxKeys(c *cluster, w eventArgs) {
	setMaxKeys(c, w)
	w.redis(0).start(c.now)
}

// isTooSmall reports whether r has no room for its keys, and a lower limit than the master.
func (r *redis) isTooSmall(master *redis) bool {
	return r.maxKeys > 0 && r.keys >= r.maxKeys && (master == nil || master.maxKeys == 0 || r.maxKeys < master.maxKeys)
}

// readProfiles lets the leader read the profiles of the instances that it reaches.
func (c *cluster) readProfiles(all ...raftfsm.Addr) {
	for _, a := range all {
		r := c.server(a)
		o, probed := c.leader.obs[a]
		if r == nil || !probed || !c.reaches(c.leader, r) || r.rejects {
			continue
		}
		o.Profile = &detector.Profile{
			At: c.now, RunID: r.runID, MaxMemory: r.maxKeys * bytesPerKey, UsedMemory: r.keys * bytesPerKey,
			EvictionPolicy: "noeviction", Modules: r.modules, MinReplicas: int(r.limits.ToWrite),
		}
		for _, line := range r.info(c.servers, c.now).Replicas {
			if line.State == "online" {
				o.Profile.OnlineReplicas++
			}
		}
		c.leader.obs[a] = o
		if !r.isTooSmall(c.server(c.master().Address)) {
			r.fitAt, r.fitRunID = c.now, r.runID
		}
	}
}

// checkFailbackTarget fails if a step begins a failback to an instance that is too small, unless that
// process was large enough a moment ago.
func (c *cluster) checkFailbackTarget(step steps.Step) {
	b, begins := step.(steps.Begin)
	if !begins || !b.Failback {
		return
	}
	to := c.server(b.To)
	if to == nil || !to.isTooSmall(c.server(b.From)) || to.runID != c.leader.obs[b.To].Info.RunID {
		return // A switchover to a process that has exited is rolled back.
	}
	if to.fitRunID != to.runID || c.now.Sub(to.fitAt) > 3*time.Second {
		c.t.Fatalf("a failback to %s begins, although it has room for %d of its %d keys", b.To, to.maxKeys, to.keys)
	}
}

// failbackStatus describes why the failback waits, as the finding failback_pending does.
func (c *cluster) failbackStatus() string {
	v := c.view()
	v.AllowOldInfo = true
	why := failover.Ready(v).FailbackRejection
	if why == "" {
		return "no replica at home is rejected\n"
	}
	return why + "\n"
}
