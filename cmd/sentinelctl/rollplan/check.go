package rollplan

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/promotion"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// checkGroup returns an error if the group is not ready for a rolling restart: [CheckMaster] fails,
// an instance is unresponsive or has no run ID, a step affects a quarantined instance, or an
// instance to restart is in a maintenance that this roll did not start.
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
			return fmt.Errorf(
				"instance %s of %s is in maintenance mode (%s), which this rolling restart did not start. "+
					"Wait until that maintenance ends, or use --host to restart other hosts. "+
					"Ending it may undo another operator's change, and allows the instance to be restarted and promoted. "+
					"If that operator agrees, run: sentinelctl maintenance end %s",
				at,
				g.GetName(),
				in.GetMaintenance().GetReason(),
				text.Args(at),
			)
		case p.isExcluded(in.Instance):
		case !o.GetConnected() || o.GetDown() || o.GetAuthRejected() || o.GetInfoAgeMs() < 0:
			return fmt.Errorf(
				"instance %s of %s does not respond; start it, or if it is permanently gone, run: sentinelctl forget %s",
				at,
				g.GetName(),
				text.Args(at),
			)
		case o.GetRunId() == "":
			return fmt.Errorf("instance %s of %s reports no run ID, so its restart cannot be detected", at, g.GetName())
		}
	}
	return nil
}

// CheckMaster returns an error if a master is held, paused or unresponsive. The cluster could then
// not protect the group during a restart.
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

// CheckQuarantine refuses to restart a quarantined instance, because its data may exist only in
// memory.
func CheckQuarantine(name string, in *sentinelv1.Instance) error {
	if in.GetQuarantine() == nil {
		return nil
	}
	return fmt.Errorf(
		"instance %s of %s is quarantined, and a restart could delete its data. End the quarantine first; see sentinelctl explain %s",
		address(in),
		name,
		text.Args(name),
	)
}

// HarmError returns an error if harms, which is like [Options.Harms], has an entry for a replica of the
// named master.
func HarmError(name, replica string, harms map[string]string) error {
	if harms[replica] == "" {
		return nil
	}
	return fmt.Errorf("promoting replica %s of %s would harm clients: %s. "+
		"Fix the replica. To promote it anyway, run: sentinelctl switchover %s",
		replica, name, harms[replica], text.Args(name, "--to", replica))
}

// Target returns the replica to promote, given the current harms: To, or else the first harmless
// alternative. It fails if all of them would harm clients.
func (w Switchover) Target(harms map[string]string) (string, error) {
	for _, to := range append([]string{w.To}, w.Alternatives...) {
		if harms[to] == "" {
			return to, nil
		}
	}
	return "", HarmError(w.Master, w.To, harms)
}

// isExcluded reports whether an instance is quarantined, or in a maintenance that this roll did not
// start.
func (p *planner) isExcluded(in *sentinelv1.Instance) bool {
	return in.GetQuarantine() != nil || in.GetMaintenance() != nil && in.GetMaintenance().GetReason() != p.Reason
}

// mayBeMaster reports whether an instance is eligible for promotion, apart from transient
// conditions such as lag. An instance in the master role reports no priority, so it is assumed to
// be eligible.
func (p *planner) mayBeMaster(in *instance) bool {
	return !p.isExcluded(in.Instance) && promotion.IsEverPossible(in.group.Master, in.Instance)
}

// CheckVersions returns an error if an instance of m runs an older release than the instance at the
// address master, because it could not load a full resync. Members of restarted are ignored if
// their Restarts field is set. It also fails if m has no instance at the address master.
func CheckVersions(m *sentinelv1.Master, master string, restarted []Member) error {
	at := slices.IndexFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool { return address(in) == master })
	if at < 0 {
		return fmt.Errorf("%s is no longer an instance of %s", master, m.GetName())
	}
	return checkVersions(m.GetName(), m.GetInstances()[at],
		slices.DeleteFunc(slices.Clone(m.GetInstances()), func(in *sentinelv1.Instance) bool {
			return slices.Contains(restarted, Member{m.GetName(), address(in), true})
		}))
}

// checkVersions returns an error for the first replica that runs an older release than master.
func checkVersions(name string, master *sentinelv1.Instance, replicas []*sentinelv1.Instance) error {
	for _, in := range replicas {
		if err := CheckResync(in, master, address(master)); err != nil {
			return fmt.Errorf("instance %s of %s runs %w", address(in), name, err)
		}
	}
	return nil
}

// CheckResync returns an error if in runs an older release than master: see [release.Release.IsOlderThan].
// The error begins with the release of in, and refers to the master as source.
func CheckResync(in, master *sentinelv1.Instance, source string) error {
	switch own, masters := releaseOf(in), releaseOf(master); {
	case !own.IsOlderThan(masters):
		return nil
	case own.IsIncompatibleWith(masters):
		return fmt.Errorf("%s, but %s runs %s. Their RDB formats are incompatible, so a full resync can fail; "+
			"run the same product on both instances", own, source, masters)
	default:
		return fmt.Errorf("%s, which is too old for a full resync from %s (%s); upgrade the older instance first",
			own, source, masters)
	}
}

// Version returns the product and version of an instance, such as "Valkey 8.1.0".
func Version(in *sentinelv1.Instance) string { return releaseOf(in).String() }

func releaseOf(in *sentinelv1.Instance) release.Release {
	return release.Release{Redis: in.GetObservation().GetVersion(), Valkey: in.GetObservation().GetValkeyVersion()}
}

// startedSince reports whether a process started at or after since. It returns false if since is
// zero or the instance is not connected. It uses only ages, so it does not depend on the clocks of
// other hosts.
func startedSince(o *sentinelv1.Observation, since, now time.Time) bool {
	age := time.Duration(o.GetUptimeMs()+o.GetInfoAgeMs()) * time.Millisecond
	return !since.IsZero() && o.GetRunId() != "" && o.GetConnected() && !now.Add(-age).Before(since)
}

// Host identifies the machine of an instance: by its IP address if that is known, and otherwise by
// its host name.
func Host(in *sentinelv1.Instance) string {
	return strings.ToLower(cmp.Or(in.GetResolvedIp(), in.GetAddress().GetHost()))
}

// IsOn reports whether an instance is on the host with any of the given names or addresses.
func IsOn(in *sentinelv1.Instance, host ...string) bool {
	return slices.ContainsFunc(host, func(h string) bool {
		return strings.EqualFold(h, Host(in)) || strings.EqualFold(h, in.GetAddress().GetHost())
	})
}

func address(in *sentinelv1.Instance) string {
	return net.JoinHostPort(in.GetAddress().GetHost(), fmt.Sprint(in.GetAddress().GetPort()))
}
