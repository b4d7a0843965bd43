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
	// statusCheckInterval bounds how often the service manager gets the node's status; statusAnyway is how often it is looked at where the state
	// has not changed.
	statusCheckInterval   = time.Second
	statusRefreshInterval = 5 * time.Second
	// checksPerWatchdogInterval is how often the node checks its parts in each interval of the watchdog. It is ended only if every check fails.
	checksPerWatchdogInterval = 10
)

// reportStatus keeps the status that the service manager shows current until ctx ends, and reports when the node is up: when its ports are
// open and its last state is loaded, or when a person has to make room on its disk first. That needs no leader and no other node: see
// docs/guides/systemd.md.
func (d *Daemon) reportStatus(ctx context.Context) error {
	if d.notifier.Notify == nil {
		return nil
	}
	tick := time.NewTicker(statusCheckInterval)
	defer tick.Stop()
	recalled := d.node.Loaded()
	var sent time.Time
	var before string
	for {
		// The problems are counted anew only where the state may have changed.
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
		case <-recalled:
			recalled = nil
			d.notifier.Ready()
		case <-tick.C:
		}
	}
}

// statusKey changes whenever the status may have changed.
func (d *Daemon) statusKey() string {
	s := d.Status()
	return fmt.Sprint(s.Role, s.LeaderID, s.AppliedIndex, s.Loading, s.Waiting)
}

// statusLine is what `systemctl status` shows.
func (d *Daemon) statusLine(ctx context.Context) string {
	s := d.Status()
	switch {
	case s.Role == "removed":
		return "removed from the cluster; to rejoin, empty the data directory"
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
	case web.HearsLeader(s) == nil:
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

// runWatchdog sends the watchdog signs of life until ctx ends. The checks are those of /livez.
func (d *Daemon) runWatchdog(ctx context.Context) error {
	if d.notifier.Notify == nil || d.notifier.Watchdog <= 0 {
		return nil
	}
	tick := time.NewTicker(max(d.notifier.Watchdog/checksPerWatchdogInterval, time.Millisecond))
	defer tick.Stop()
	well := true
	for {
		err := d.web.Alive()
		if err == nil {
			d.notifier.KeepAlive()
		}
		if well != (err == nil) {
			well = err == nil
			d.logLiveness(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (d *Daemon) logLiveness(err error) {
	if err == nil {
		d.log.Info("all components are responding again")
		return
	}
	d.log.Error("a component is unresponsive; the service manager will kill this process unless it recovers", "error", err,
		"watchdog_ms", d.notifier.Watchdog.Milliseconds())
}
