package ctl

import (
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/drain"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/majority"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// hostCmd returns "host", the parent of "host drain" and "host undrain".
func hostCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "host",
		Short: "Drain a host for maintenance, or return it to service",
		Example: `  sentinelctl host drain 10.0.0.1 --for 1h --reason 'kernel update'
  sentinelctl host undrain 10.0.0.1 --wait`,
		Args: argsBetween(0, -1),
		RunE: requireSubcommand,
	}
	cmd.AddCommand(hostDrainCmd(a), hostUndrainCmd(a))
	return cmd
}

// hostDrainCmd returns "host drain", which switches all masters away from a Redis host and puts the
// host's instances into maintenance mode.
func hostDrainCmd(a *app) *cobra.Command {
	var s maintenanceFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "drain ADDR",
		Short: "Move all masters off a host and put its instances into maintenance mode",
		Long: `Prepare a host for maintenance. ADDR is an IP address or a host name. Every master on the host is
switched over to a replica on another host, without losing writes. Then every instance on the host
is put into maintenance mode.

The command skips any master that cannot be switched over. It also skips a replica that is its
master's only promotable replica. If the command skips an instance, it still drains the other
instances, and exits with code 4.

In synchronous mode, only the members of the in-sync set are promotable. If a master needs another
member for the drain, the command waits up to 10 seconds for a replica to join the set.

The command does not stop a sentineld node on the host. It warns if the cluster needs that node for
its majority.

If a drain is interrupted, run the command again.`,
		Example: `  # Show what would happen to each instance
  sentinelctl host drain 10.0.0.1 --dry-run

  sentinelctl host drain 10.0.0.1 --for 1h --reason 'kernel update'`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.host,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.validate(); err != nil {
				return err
			}
			if warning := majorityWarning(cmd.Context(), a, args[0]); warning != "" {
				defer a.console.Noticef("warning: %s", warning) // A long list of instances must not hide it.
			}
			return drain.Run(cmd.Context(), a.session.API, a.console, &sentinelv1.DrainHostRequest{
				Host: args[0], Reason: s.reason, DurationMs: s.duration.Milliseconds(), ValidateOnly: dryRun,
				RequestId: drain.NewHostRequestID(),
			})
		},
	}
	s.register(cmd, "until undrained")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan for each instance without changing anything")
	return cmd
}

// majorityWarning returns a warning if the cluster needs a node on the host for its majority, and otherwise "".
func majorityWarning(ctx context.Context, a *app, name string) string {
	// The drain reports an invalid name and an unreachable cluster.
	host, _ := hostmatch.Resolve(ctx, name, net.DefaultResolver.LookupHost)
	nodes, _ := a.session.Reader().Nodes(ctx)
	voters := majority.Of(ctx, nodes.GetNodes(), net.DefaultResolver.LookupHost)
	return voters.Warning(slices.Collect(maps.Keys(host))...)
}

// hostUndrainCmd returns "host undrain", which ends maintenance mode for a host's instances. It
// switches masters back only with --return.
func hostUndrainCmd(a *app) *cobra.Command {
	var wait, switchBack bool
	var limit time.Duration
	var why string
	cmd := &cobra.Command{
		Use:   "undrain ADDR",
		Short: "Take the instances on a host out of maintenance mode",
		Long: `End maintenance mode for every instance on the host ADDR. It does not matter whether the maintenance
was started by "sentinelctl host drain" or by "sentinelctl maintenance start". With --reason, the
command ends only maintenance that was started with exactly the same reason.

With --return, each master that "sentinelctl host drain" moved off the host is switched back when
its original instance is in sync, without losing writes. A master stays where it is if it has moved
again since the drain, or if it is paused or held. It also stays if the original instance is in
maintenance mode or quarantined, or if the master would leave its home zone. If a switchover is
refused or rolled back, the exit code is 4. It is safe to run the command again.`,
		Example: `  # Return a host to service, and wait until its instances replicate again
  sentinelctl host undrain 10.0.0.1 --wait

  # Also switch back the masters that the drain moved away
  sentinelctl host undrain 10.0.0.1 --return

  # End only the maintenance that was started with this reason
  sentinelctl host undrain 10.0.0.1 --reason 'kernel update'`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.host,
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit <= 0 {
				return exit.Usagef("--max-wait %v: must be greater than 0", limit)
			}
			q := &sentinelv1.UndrainHostRequest{Host: args[0]}
			given := ""
			if cmd.Flags().Changed("reason") {
				q.Reason, given = &why, " with that reason"
			}
			resp, err := a.session.API.UndrainHost(cmd.Context(), q)
			if err != nil {
				return err
			}
			var names []string
			for _, in := range resp.GetInstances() {
				names = append(names, client.HostPort(in))
			}
			unchanged := "no instance on " + args[0] + " is in maintenance mode" + given
			if !switchBack {
				unchanged += "; nothing was changed"
			}
			err = a.console.PrintChange(resp, args[0]+" is undrained: "+text.JoinFirstFew(names, ", "), unchanged)
			warnAboutDrainedZones(cmd.Context(), a, resp.GetInstances())
			if err != nil || !wait && !switchBack {
				return err
			}
			newReader := func() drain.Reader { return a.session.Reader() }
			err = drain.AwaitReplication(cmd.Context(), newReader, resp.GetInstances(), limit)
			if err != nil || !switchBack {
				return err
			}
			host, err := hostmatch.Resolve(cmd.Context(), args[0], net.DefaultResolver.LookupHost)
			if err != nil {
				return err
			}
			return drain.Return(cmd.Context(), a.tracker(true), host, limit)
		},
	}
	cmd.Flags().StringVar(&why, "reason", "", "end only maintenance that was started with this reason")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until each instance replicates from its master")
	cmd.Flags().BoolVar(&switchBack, "return", false,
		"switch back the masters that the drain moved off the host; implies --wait")
	cmd.Flags().DurationVar(&limit, "max-wait", 5*time.Minute, "time limit for --wait, and for each master of --return")
	return cmd
}

// warnAboutDrainedZones prints a warning if any of the instances, which have returned to service, is in a
// drained zone. It ignores errors, because the change has been made.
func warnAboutDrainedZones(ctx context.Context, a *app, instances []*sentinelv1.Address) {
	if len(instances) == 0 {
		return
	}
	r := a.session.Reader()
	zones, _ := r.Zones(ctx)
	drained := slices.DeleteFunc(zones.GetZones(), func(z *sentinelv1.Zone) bool { return z.GetDrain() == nil })
	if len(drained) == 0 {
		return
	}
	all, _ := r.Masters(ctx)
	for _, zone := range drained {
		var names []string
		for _, m := range all.GetMasters() {
			for _, at := range instances {
				if render.InstanceAt(m, at).GetZone() == zone.GetName() {
					names = append(names, client.HostPort(at))
				}
			}
		}
		if len(names) > 0 {
			a.console.Noticef("warning: zone %s is still drained, but has instances that are in service again: %s. "+
				"Before you stop the zone, run: sentinelctl zone drain %[1]s",
				zone.GetName(), text.JoinFirstFew(names, ", "))
		}
	}
}
