package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/saferestart"
)

// safeRestartCmd returns "safe-restart", the parent of "safe-restart enable" and "safe-restart disable".
func safeRestartCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "safe-restart",
		Short: "Enable or disable safe restarts of Redis on this host",
		Example: `  sentinelctl safe-restart enable
  sentinelctl safe-restart disable`,
		Args: argsBetween(0, -1),
		RunE: requireSubcommand,
	}
	cmd.AddCommand(changeUnitsCmd(a, (*saferestart.Command).Enable, &cobra.Command{
		Use:   "enable [UNIT...]",
		Short: "Make the Redis instances on this host restart safely",
		Long: `Add the argument --replicaof 127.0.0.1 1 to the systemd units of the monitored instances on this
host, or to each UNIT. A restarted instance then waits until the cluster assigns its role, so a
master that has lost its data cannot erase its replicas. The command needs root.

The argument is in a drop-in file, which also sets a umask that keeps a rewritten redis.conf
private. The command changes no other argument, does not edit redis.conf, and restarts nothing.
If you change a unit's ExecStart later, run the command again.

It skips a Sentinel, a member of a Redis Cluster, and a group that Redis Sentinel still monitors,
and then exits with code 4. The --redis flags are needed only for an instance that the cluster does
not monitor.`,
		Example: `  sentinelctl safe-restart enable

  # Prepare an instance that the cluster does not monitor yet
  sentinelctl safe-restart enable redis-server@orders`,
	}), changeUnitsCmd(a, (*saferestart.Command).Disable, &cobra.Command{
		Use:   "disable [UNIT...]",
		Short: "Remove safe restarts from the Redis instances on this host",
		Long: `Remove the drop-in file of "sentinelctl safe-restart enable" from all loaded units on this host, or
from each UNIT. The command needs root, and restarts nothing.

Without the file, an instance starts in the role that its redis.conf has. The command therefore
skips an instance whose file may have an outdated role, and then exits with code 4. That applies
if the file differs from the present role, with config-rewrite no, during a failover or a hold,
and to a quarantined instance.`,
		Example: "  sentinelctl safe-restart disable --dry-run",
	}))
	return cmd
}

// changeUnitsCmd completes a subcommand of "safe-restart", whose work is done by run.
func changeUnitsCmd(a *app, run func(*saferestart.Command, context.Context) error, cmd *cobra.Command) *cobra.Command {
	var login redislogin.Flags
	var dryRun bool
	cmd.Args, cmd.Annotations, cmd.ValidArgsFunction = argsBetween(0, -1), changesState, cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, units []string) error {
		masters, err := a.session.CommittedMasters(cmd.Context())
		if err != nil {
			return err
		}
		return run(&saferestart.Command{
			Host:    saferestart.ThisHost(),
			Cluster: a.session.API, Masters: masters, Redis: a.redisDialer(login), Console: a.console,
			Units: units, DryRun: dryRun,
		}, cmd.Context())
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the result for each unit without changing anything")
	addRedisFlags(cmd, &login)
	return cmd
}
