package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// LinkSlack is how much the times of one disconnection may differ between observers. INFO counts
// whole seconds, and a replica notices on its own timer.
const LinkSlack = 2 * time.Second

// deadLinkSilence is how long a replica must have received nothing before its link counts as broken. An idle
// master sends a PING every 10 s.
const deadLinkSilence = 12 * time.Second

// IsLinkSilent reports whether the link of a replica counts as broken, although Redis still reports it as up.
func (i *Info) IsLinkSilent() bool { return i.MasterLastIO > deadLinkSilence }

// Outage is the most recent period in which an instance did not serve, from the point of view of
// this node. It spans restarts and loading. It is zero if the node never saw the instance serve.
type Outage struct {
	// Since is when the instance stopped responding. Last is the latest evidence of the outage.
	Since, Last time.Time
	Ongoing     bool
	// Crash is set if the port refused connections from the start of the outage. The process then
	// took no writes that this node could not see.
	Crash bool
	// Closed is set if the outage began when the instance closed the connection. A firewall that rejects packets
	// also refuses connections, but it resets the open one.
	Closed bool
}

// HasExited reports whether this node saw the instance's last master process exit, and no process has had the master
// role since. It also returns the time of that exit.
func (o *Observation) HasExited() (at time.Time, ok bool) {
	out, s := o.Outage, o.Start
	restartedAsReplica := s != nil && s.Before.Master && !s.Loaded.Master && s.Exited.Equal(out.Since)
	return out.Since, out.Crash && out.Closed && (out.Ongoing || restartedAsReplica)
}

// InSyncUntil reports whether the instance is an in-sync replica of a master that exited at the
// given time: it was connected and responsive until then, and has not restarted since. If the time
// is zero, only a replica that is still connected is in sync.
func (o *Observation) InSyncUntil(exited time.Time) bool {
	i := o.Info
	switch {
	case i == nil || i.Role != raftfsm.RoleReplica || i.Loading:
		return false
	case exited.IsZero():
		return i.MasterLinkUp
	case o.Outage.Since.Before(exited.Add(-LinkSlack)) && o.Outage.Last.After(exited):
		return false
	}
	// After a restart, MasterLinkDown is negative until the replica has been connected again.
	disconnected := o.InfoAt.Add(-i.MasterLinkDown)
	return i.MasterLinkUp || i.MasterLinkDown >= 0 && !disconnected.Before(exited.Add(-LinkSlack))
}
