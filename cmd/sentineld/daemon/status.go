package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// statusCheckInterval is how often the node checks whether its status may have changed.
	// statusRefreshInterval is how often the status is recomputed even without such a change.
	statusCheckInterval   = time.Second
	statusRefreshInterval = 5 * time.Second
	// checksPerWatchdogInterval is how many liveness checks run per watchdog interval. The service
	// manager kills the process only if all of them fail.
	checksPerWatchdogInterval = 10
)

// reportStatus keeps the status line in the service manager up to date until ctx is done. It also
// reports readiness, as soon as the stored state is loaded or the node is waiting for something,
// such as a cluster to join or free disk space. Readiness needs no leader and no other node; see
// docs/guides/systemd.md.
func (d *Daemon) reportStatus(ctx context.Context) error {
	if d.notifier.Notify == nil {
		return nil
	}
	tick := time.NewTicker(statusCheckInterval)
	defer tick.Stop()
	loaded := d.node.Loaded()
	var sent time.Time
	var before string
	for {
		// Computing the line evaluates all problems, so skip it while nothing changes.
		key := d.statusKey()
		if key != before || time.Since(sent) >= statusRefreshInterval {
			d.notifier.SetStatus(d.statusLine(ctx))
			sent, before = time.Now(), key
		}
		if d.Status().Waiting != "" {
			d.notifier.Ready()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-loaded:
			loaded = nil
			d.notifier.Ready()
		case <-tick.C:
		}
	}
}

// statusKey returns a string that changes with the node's role, leader, applied index or startup
// phase.
func (d *Daemon) statusKey() string {
	s := d.Status()
	return fmt.Sprint(s.Role, s.LeaderID, s.AppliedIndex, s.Loading, s.Waiting)
}

// statusLine returns the text that `systemctl status` shows: the node's role, the size of the
// cluster and the first problem, or else the reason why the node is waiting.
func (d *Daemon) statusLine(ctx context.Context) string {
	s := d.Status()
	switch {
	case s.Role == "removed":
		return "removed from the cluster; to rejoin, empty the data directory"
	case s.Integrity.CloneOf != "":
		return "refused as a clone of the node at " + s.Integrity.CloneOf + "; serving nothing"
	case s.Integrity.IsDamaged():
		return s.Integrity.DamagedFile + " is damaged; serving nothing until this node is repaired"
	case s.Integrity.Diverged:
		return "the state differs from the majority's; serving nothing until this node is repaired"
	case s.Waiting != "":
		return "waiting for a cluster: " + s.Waiting
	}
	select {
	case <-d.node.Loaded():
	default:
		return "loading the Raft log"
	}
	answer, err := sentinelv1.NewClusterServiceClient(d.api.Direct()).GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return err.Error()
	}
	line, size := "leader", text.Count(answer.GetMembers(), "node")+", "+text.Count(answer.GetMasters(), "master")
	switch {
	case s.Role == api.RoleLeader:
	case web.CheckLeaderContact(s) == nil:
		line = "follower of " + answer.GetLeaderNodeId()
	case s.Loading:
		return "waiting for a leader, to catch up with the state from before the restart"
	default:
		return "waiting for a leader, serving the last known state; " + size
	}
	line += "; " + size
	if problems := answer.GetProblems(); len(problems) > 0 {
		line += fmt.Sprintf("; problems: %d, first: %s", len(problems), problems[0])
	}
	return line
}

// runWatchdog sends keep-alive messages to the service manager's watchdog while the /livez checks
// pass, until ctx is done.
func (d *Daemon) runWatchdog(ctx context.Context) error {
	if d.notifier.Notify == nil || d.notifier.Watchdog <= 0 {
		return nil
	}
	tick := time.NewTicker(max(d.notifier.Watchdog/checksPerWatchdogInterval, time.Millisecond))
	defer tick.Stop()
	alive := true
	for {
		err := d.web.Alive()
		if err == nil {
			d.notifier.KeepAlive()
		}
		if alive != (err == nil) {
			alive = err == nil
			d.logLiveness(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// logLiveness logs that the liveness checks have started to fail or, if err is nil, pass again.
func (d *Daemon) logLiveness(err error) {
	if err == nil {
		d.log.Info("all components are responding again")
		return
	}
	d.log.Error("a component is unresponsive; the service manager will kill this process unless it recovers", "error",
		err,
		"watchdog_ms", d.notifier.Watchdog.Milliseconds())
}
