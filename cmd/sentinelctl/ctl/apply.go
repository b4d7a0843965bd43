package ctl

import (
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/apply"
)

// applyCmd returns "apply", which updates the masters and cluster-wide settings to match a
// sentinel.conf file. It removes masters only with --prune.
func applyCmd(a *app) *cobra.Command {
	var dryRun, prune, yes bool
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Create and update masters to match a sentinel.conf file",
		Long: `Update the cluster to match the masters in a file that uses sentinel.conf syntax. Masters that are
in the file but not in the cluster are added. The options of existing masters are set to the values
in the file. With --prune, masters that are not in the file are removed, unless the file has no
master at all. Use - as FILE to read from stdin.

Options that the file does not mention keep their current values. The address of an existing master
is never changed. Cluster-wide settings in the file are applied. Per-node directives, such as bind
and port, are ignored.

Lines such as "sentinel zone ZONE PATTERN..." replace the patterns of a zone, as "zone set" does.
They are applied before the masters. Zones that are not in the file are kept, even with --prune.

If the file exceeds a limit, such as 1,024 zone patterns, nothing is changed.
After the first 1,000 changes, the command makes 50 changes per second, so that the nodes keep up.
If the cluster loses its leader between changes to masters, the command waits up to 30 seconds.

With --dry-run, the command only prints the differences, and exits with code 5 if there are any.
Without --dry-run, code 5 means that a difference remains which the command may not change. After
code 1, some of the changes may have been made.`,
		Example: `  # Preview the changes
  sentinelctl apply /etc/redis/sentinel.conf --dry-run

  # Apply the file, and remove the masters that are not in it
  sentinelctl apply /etc/redis/sentinel.conf --prune`,
		Args:        argsBetween(1, 1),
		Annotations: changesState,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applier().Apply(cmd.Context(), args[0], dryRun, prune, yes)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the differences without applying them")
	cmd.Flags().BoolVar(&prune, "prune", false, "remove masters that are not in the file")
	addYesFlag(cmd, &yes)
	return cmd
}

// applier returns the workflow behind apply and import.
func (a *app) applier() *apply.Applier {
	return &apply.Applier{
		API: a.session.API, Cluster: a.session, Console: a.console, Timeout: a.session.Settings.Timeout,
	}
}
