package roll

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// checkGroup says why no instance of a group may be restarted now.
func (p *planner) checkGroup(g *group) error {
	if err := CheckMaster(g.Master); err != nil {
		return err
	}
	for _, in := range g.instances {
		o, at := in.GetObservation(), in.Member.Address
		switch {
		case in.GetQuarantine() != nil && (in.Restarts || in.unitIndex != noUnit):
			return CheckQuarantine(g.GetName(), in.Instance)
		case p.isExcluded(in.Instance) && in.Restarts:
			return fmt.Errorf("instance %s of %s is in maintenance mode (%s), which this rolling restart did not start. "+
				"Wait until that maintenance ends, or use --host to restart other hosts. "+
				"Ending it may undo another operator's change, and allows the instance to be restarted and promoted. "+
				"If that operator agrees, run: sentinelctl maintenance end %s",
				at, g.GetName(), in.GetMaintenance().GetReason(), text.Args(at))
		case p.isExcluded(in.Instance):
		case !o.GetConnected() || o.GetDown() || o.GetAuthRejected() || o.GetInfoAgeMs() < 0:
			return fmt.Errorf("instance %s of %s does not respond; start it, or if it is permanently gone, run: sentinelctl forget %s", at, g.GetName(), text.Args(at))
		case o.GetRunId() == "":
			return fmt.Errorf("the queried node does not report the run ID of %s; upgrade the nodes to v0.12.0 or later", at)
		}
	}
	return nil
}

// CheckMaster says why the cluster would not take care of a group while one of its instances is restarted.
func CheckMaster(m *sentinelv1.Master) error {
	state := ""
	switch {
	case m.GetHold() != nil:
		state = "is held"
	case m.GetPause() != nil:
		state = "is paused"
	case m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_OK:
		state = "does not respond to one or more nodes"
	default:
		return nil
	}
	return fmt.Errorf("master %s %s; see sentinelctl explain %s", m.GetName(), state, text.Args(m.GetName()))
}

// CheckQuarantine refuses to restart a quarantined instance, because its data may exist only in memory.
func CheckQuarantine(name string, in *sentinelv1.Instance) error {
	if in.GetQuarantine() == nil {
		return nil
	}
	return fmt.Errorf("instance %s of %s is quarantined, and a restart could delete its data. End the quarantine first; see sentinelctl explain %s",
		address(in), name, text.Args(name))
}

// isExcluded reports whether an instance is quarantined, or in a maintenance that this roll did not start.
func (p *planner) isExcluded(in *sentinelv1.Instance) bool {
	return in.GetQuarantine() != nil || in.GetMaintenance() != nil && in.GetMaintenance().GetReason() != p.Reason
}

// mayBeMaster reports whether nothing lasting keeps an instance from being promoted. A master does not tell its priority.
func (p *planner) mayBeMaster(in *instance) bool {
	return !p.isExcluded(in.Instance) && (in.GetObservation().GetFollows() == nil || in.GetObservation().GetPriority() > 0)
}

// CheckVersions says which replica would be older than a master at an address, and so could load no full copy of it. The members that are about to
// be restarted do not count.
func CheckVersions(m *sentinelv1.Master, master string, restarted []Member) error {
	at := slices.IndexFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool { return address(in) == master })
	if at < 0 {
		return fmt.Errorf("%s is no longer an instance of %s", master, m.GetName())
	}
	return checkVersions(m.GetName(), m.GetInstances()[at], slices.DeleteFunc(slices.Clone(m.GetInstances()), func(in *sentinelv1.Instance) bool {
		return slices.Contains(restarted, Member{m.GetName(), address(in), true})
	}))
}

func checkVersions(name string, master *sentinelv1.Instance, replicas []*sentinelv1.Instance) error {
	for _, in := range replicas {
		if IsOlder(in, master) {
			return fmt.Errorf("instance %s of %s runs %s, which is too old for a full resync from %s (%s); upgrade the older instance first",
				address(in), name, Version(in), address(master), Version(master))
		}
	}
	return nil
}

// IsOlder reports whether a runs an older release than b. The last number of a version changes no format.
func IsOlder(a, b *sentinelv1.Instance) bool {
	release := func(in *sentinelv1.Instance) []int {
		n := make([]int, 4) // what is not there stays 0
		_, _ = fmt.Sscanf(in.GetObservation().GetVersion(), "%d.%d", &n[0], &n[1])
		_, _ = fmt.Sscanf(in.GetObservation().GetValkeyVersion(), "%d.%d", &n[2], &n[3])
		return n
	}
	return a.GetObservation().GetVersion() != "" && slices.Compare(release(a), release(b)) < 0
}

// Version names the program of an instance.
func Version(in *sentinelv1.Instance) string {
	if v := in.GetObservation().GetValkeyVersion(); v != "" {
		return "Valkey " + v
	}
	return "Redis " + in.GetObservation().GetVersion()
}

// startedSince reports whether a process started at a time or later. It goes by ages, so that no other clock counts.
func startedSince(o *sentinelv1.Observation, since, now time.Time) bool {
	age := time.Duration(o.GetUptimeMs()+o.GetInfoAgeMs()) * time.Millisecond
	return !since.IsZero() && o.GetRunId() != "" && o.GetConnected() && !now.Add(-age).Before(since)
}

// Host is the machine of an instance: its IP address where that is known.
func Host(in *sentinelv1.Instance) string {
	return strings.ToLower(cmp.Or(in.GetResolvedIp(), in.GetAddress().GetHost()))
}

// IsOn reports whether an instance is on the host with these names and addresses.
func IsOn(in *sentinelv1.Instance, host ...string) bool {
	return slices.ContainsFunc(host, func(h string) bool {
		return strings.EqualFold(h, Host(in)) || strings.EqualFold(h, in.GetAddress().GetHost())
	})
}

func address(in *sentinelv1.Instance) string {
	return net.JoinHostPort(in.GetAddress().GetHost(), fmt.Sprint(in.GetAddress().GetPort()))
}
