package saferestart

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Recorder is the part of the cluster's API that stores the evidence of safe restarts.
type Recorder interface {
	RecordSafeRestart(context.Context, *sentinelv1.RecordSafeRestartRequest,
		...grpc.CallOption) (*sentinelv1.RecordSafeRestartResponse, error)
}

// Command enables or disables safe restarts on one host.
type Command struct {
	Host    Host
	Cluster Recorder
	// Masters are the masters that the cluster monitors, by name.
	Masters map[string]*sentinelv1.Master
	// Redis connects to the instances that the cluster does not monitor.
	Redis   *redislogin.Dialer
	Console *console.Console
	// Units are the units that the operator has named. If there are none, the command chooses them.
	Units  []string
	DryRun bool
}

// target is a service that the command may change.
type target struct {
	service
	conf redisConf
	// instances are the service's addresses in the cluster. It usually has one, or none if it is not monitored.
	instances []monitored
	// unsuitable is the reason why the service is not a Redis instance that can have safe restarts.
	unsuitable error
}

// result is the outcome for one unit, or for a monitored instance without a unit. It is also the JSON output.
type result struct {
	Unit     string `json:"unit,omitempty"`
	Instance string `json:"instance,omitempty"`
	Changed  bool   `json:"changed"`
	// Skipped is the reason why the unit was not changed, or why its change is incomplete.
	Skipped string `json:"skipped,omitempty"`
}

// Enable adds the argument to the named units, or else to the running units of the monitored instances.
func (c *Command) Enable(ctx context.Context) error {
	instances := c.Host.monitoredInstances(ctx, c.Masters)
	targets, err := c.targets(ctx, instances, func(t target) bool {
		// A stopped unit may only have the same port, as after a change from Redis to Valkey.
		return t.unsuitable == nil && len(t.instances) > 0 && (t.running || t.hasDropIn())
	})
	if err != nil {
		return err
	}
	results := c.changeEach(ctx, targets, c.enable)
	for _, in := range instances {
		hasUnit := slices.ContainsFunc(targets, func(t target) bool { return slices.Contains(t.instances, in) })
		if len(c.Units) == 0 && in.local && !hasUnit {
			results = append(results, result{
				Instance: in.String(),
				Skipped:  "no running unit starts redis-server or valkey-server at this address; name its unit",
			})
		}
	}
	if len(results) == 0 {
		return exit.With(exit.Refused, errors.New("the cluster monitors no instance on this host; nothing was "+
			"changed. Run the command on each Redis host, or name the units"))
	}
	return c.report(results, "enabled")
}

// Disable removes the argument from the named units, or else from all units to which Enable has added it.
func (c *Command) Disable(ctx context.Context) error {
	targets, err := c.targets(ctx, c.Host.monitoredInstances(ctx, c.Masters), target.hasDropIn)
	if err != nil {
		return err
	}
	return c.report(c.changeEach(ctx, targets, c.disable), "disabled")
}

// targets returns the named services, or else those for which choose returns true.
func (c *Command) targets(ctx context.Context, instances []monitored, choose func(target) bool) ([]target, error) {
	// systemd reports the files that it has loaded, which may be outdated.
	if err := c.reload(ctx); err != nil {
		return nil, err
	}
	services, err := c.Host.services(ctx, c.Units)
	if err != nil {
		return nil, err
	}
	var targets []target
	for _, s := range services {
		if t := newTarget(s, instances); len(c.Units) > 0 || choose(t) {
			targets = append(targets, t)
		}
	}
	return targets, nil
}

func newTarget(s service, instances []monitored) target {
	t := target{service: s}
	switch {
	case !s.loaded:
		t.unsuitable = errors.New("systemd has no such unit, or the unit is masked or invalid")
	case !s.runsServer():
		t.unsuitable = errors.New("its ExecStart does not run redis-server or valkey-server directly")
	default:
		if t.conf, t.unsuitable = readRedisConf(s); t.unsuitable == nil {
			t.unsuitable = t.conf.checkKind()
		}
	}
	for _, in := range instances {
		if t.unsuitable == nil && in.isConfiguredBy(t.conf) {
			t.instances = append(t.instances, in)
		}
	}
	return t
}

// changeEach changes each target. The failure of one does not stop the others.
func (c *Command) changeEach(
	ctx context.Context, targets []target, change func(context.Context, target) (changed bool, err error),
) []result {
	results := []result{}
	for _, t := range targets {
		r, err := result{Unit: t.name}, t.unsuitable
		if len(t.instances) > 0 {
			r.Instance = t.instances[0].String()
		}
		if err == nil {
			r.Changed, err = change(ctx, t)
		}
		if err != nil {
			r.Skipped = c.Console.Describe(err)
		}
		results = append(results, r)
	}
	return results
}

// enable adds the argument to one unit. It records the evidence last, so that the cluster never claims too much.
func (c *Command) enable(ctx context.Context, t target) (changed bool, err error) {
	content, err := dropInFor(t.service)
	if err != nil {
		return false, err
	}
	if len(t.instances) == 0 {
		err = c.checkNoSentinels(ctx, t)
	} else {
		err = c.record(ctx, t, true, true)
	}
	if err != nil {
		return false, err
	}
	changed = !hasContent(c.Host.dropInPath(t.service), content)
	if c.DryRun {
		return changed, nil
	}
	if changed {
		if err := c.Host.writeDropIn(t.service, content); err != nil {
			return false, err
		}
		err = c.reload(ctx)
	}
	if err == nil {
		err = c.record(ctx, t, true, false)
	}
	if err != nil {
		return changed, fmt.Errorf(
			"the drop-in is written, but the setup is incomplete; run the command again: %w",
			err,
		)
	}
	return changed, nil
}

// disable removes the argument from one unit. It deletes the evidence first.
func (c *Command) disable(ctx context.Context, t target) (changed bool, err error) {
	if !t.hasDropIn() {
		return false, nil
	}
	if len(t.instances) == 0 {
		err = c.checkOwnRoleIsSaved(ctx, t)
	} else {
		err = t.instances[0].checkRoleIsSaved(t.conf)
	}
	if err != nil {
		return false, err
	}
	if err := c.record(ctx, t, false, c.DryRun); err != nil || c.DryRun {
		return err == nil, err
	}
	if err := c.Host.removeDropIn(t.service); err != nil {
		return false, err
	}
	return true, c.reload(ctx)
}

// record stores the setup of a target's instances in the cluster.
func (c *Command) record(ctx context.Context, t target, enabled, validateOnly bool) error {
	for _, in := range t.instances {
		_, err := c.Cluster.RecordSafeRestart(ctx, &sentinelv1.RecordSafeRestartRequest{
			Instance: in.instance.GetAddress(), Enabled: enabled, ValidateOnly: validateOnly,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reload makes systemd read the unit files again, except in a dry run.
func (c *Command) reload(ctx context.Context) error {
	if c.DryRun {
		return nil
	}
	_, err := c.Host.Systemctl(ctx, "daemon-reload")
	return err
}

// report prints the results, and returns an error if any was skipped. state is "enabled" or "disabled".
func (c *Command) report(results []result, state string) error {
	var lines []string
	skipped := 0
	for _, r := range results {
		name := r.Unit + r.Instance
		if r.Unit != "" && r.Instance != "" {
			name = r.Unit + " (" + r.Instance + ")"
		}
		switch {
		case r.Skipped != "":
			skipped++
			lines = append(lines, name+": skipped: "+r.Skipped)
		case !r.Changed:
			lines = append(lines, name+": safe restarts are already "+state)
		case c.DryRun:
			lines = append(lines, name+": safe restarts would be "+state)
		default:
			lines = append(lines, name+": safe restarts are "+state+"; Redis needs no restart now")
		}
	}
	if len(results) == 0 {
		lines = []string{"no loaded unit has the drop-in for safe restarts; nothing was changed"}
	}
	if err := c.Console.PrintLines(map[string][]result{"units": results}, lines...); err != nil || skipped == 0 {
		return err
	}
	return exit.With(exit.Refused, fmt.Errorf("skipped %s", text.Count(skipped, "instance")))
}
