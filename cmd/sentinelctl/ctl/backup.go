package ctl

import (
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/backup"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// backupCmd returns "backup", which saves the cluster state, including passwords in plain text, to
// a file. The backup contains no Redis data.
func backupCmd(a *app) *cobra.Command {
	var force, dismiss bool
	cmd := &cobra.Command{
		Use:   "backup FILE | --dismiss",
		Short: "Back up the cluster state to a file",
		Long: `Back up the cluster state: the masters with their options and passwords, replicas, epochs, failover
history and settings. Use - as FILE to write to stdout. The backup does not include Redis data; for
that, use "sentinelctl data backup".

The backup contains passwords in plain text, so the file is created with mode 0600. The backup is
verified first and then written atomically. An existing file is replaced only if you use --force.

Any node can provide a backup. If no leader responds, the backup contains the contacted node's local
copy of the cluster state, which may be stale. The command reports when it has used a local copy.

The cluster records each backup, and warns if the next one is overdue. --dismiss deletes the record.`,
		Example:           "  sentinelctl backup sentineld-$(date +%F).backup",
		Args:              argsBetween(0, 1),
		ValidArgsFunction: completeFile,
		PreRun:            a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if dismiss != (len(args) == 0) {
				return exit.Usagef("usage: %s", usageLine(cmd))
			}
			if dismiss {
				return backup.Dismiss(cmd.Context(), a.session.API, a.console, "")
			}
			if err := backup.Save(cmd.Context(), a.session.Reader(), a.console, args[0], force); err != nil {
				return err
			}
			a.session.RecordBackup(cmd.Context(), "")
			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "overwrite FILE if it exists")
	cmd.Flags().BoolVar(&dismiss, "dismiss", false, "stop expecting this backup, instead of making one")
	return cmd
}

// inspectCmd returns "inspect", which prints a backup without contacting the cluster.
func inspectCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "Show the contents of a backup",
		Long: `Show which cluster a backup came from, when it was taken, and every master with its address,
replicas and options. Passwords are not shown. The command does not contact the cluster. Use - as
FILE to read from stdin. To check a backup of Redis data, use "sentinelctl data verify".

Exits with code 5 if the file is corrupt, truncated or not a backup.`,
		Example:           "  sentinelctl inspect sentineld.backup",
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completeFile,
		RunE: func(_ *cobra.Command, args []string) error {
			return backup.Inspect(a.console, args[0])
		},
	}
}

// restoreCmd returns "restore", which loads a backup into the cluster with all masters paused.
func restoreCmd(a *app) *cobra.Command {
	var replace, dryRun, yes bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore the cluster state from a backup",
		Long: `Restore the masters with their options, replicas, epochs, failover history and settings in one
atomic step. The command then adds any proxies and users from the backup that the cluster does not
have yet. Existing proxies and users are not changed, and cluster membership is never restored.
If the backup has a zone map, it replaces the cluster's map in the atomic step.
Use - as FILE to read from stdin. To restore Redis data, use "sentinelctl data restore".

All restored masters start paused. Before sentineld reconfigures any instance, it checks whether
each instance still has the role (master or replica) recorded in the backup. An outdated backup
therefore cannot demote the current master. Check the masters, then run "sentinelctl resume".

If the cluster already monitors masters, you must use --replace to replace them with the masters in
the backup. The restore is refused if the backup comes from a cluster with a different name. It is
also refused if the backup has a higher feature level (Raft log format version) than this cluster.`,
		Example: `  # Preview the restore
  sentinelctl restore sentineld.backup --dry-run

  # Restore, check the masters, and enable failovers again
  sentinelctl restore sentineld.backup
  sentinelctl masters
  sentinelctl resume --all`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completeFile,
		PreRun:            a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			restorer := &backup.Restorer{
				API: a.session.API, Console: a.console, Timeout: a.session.Settings.Timeout, Replace: replace,
				DryRun: dryRun, Yes: yes,
			}
			return restorer.Run(cmd.Context(), args[0])
		},
	}
	cmd.Flags().BoolVar(&replace, "replace", false,
		"replace the cluster's current masters with the masters in the backup")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the planned changes without applying them")
	addYesFlag(cmd, &yes)
	return cmd
}
