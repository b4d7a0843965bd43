package ctl

import (
	"context"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/backup"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/data"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// dataCmd returns "data", the parent of the commands that back up and restore Redis data.
func dataCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "data",
		Short: "Back up and restore the Redis data",
		Long: `Back up and restore the keys and functions in Redis. These commands connect directly to Redis with
your credentials, so no data passes through the nodes. To back up the cluster's own state, use
"sentinelctl backup".`,
		Example: `  sentinelctl data backup mymaster /srv/backups --keep 14
  sentinelctl data list /srv/backups`,
		Args: argsBetween(0, -1),
		RunE: requireSubcommand,
	}
	cmd.AddCommand(dataBackupCmd(a), dataListCmd(a), dataVerifyCmd(a), dataRestoreCmd(a))
	return cmd
}

// optionalAddress parses the value of a flag, and returns nil if it is empty.
func optionalAddress(value string) (at *sentinelv1.Address, err error) {
	if value != "" {
		at, err = session.ParseAddress(value)
	}
	return at, err
}

func dataBackupCmd(a *app) *cobra.Command {
	var login redislogin.Flags
	var from string
	var dismiss bool
	b := &data.Backup{Session: a.session, Console: a.console}
	cmd := &cobra.Command{
		Use:   "backup NAME DIR | --dismiss NAME",
		Short: "Download an RDB file from a replica",
		Long: `Download an RDB file from an in-sync replica, verify its checksum, and save it in DIR with a JSON
manifest. The master is used only if it has no replica, or with --allow-master or --from. The Redis
user needs the ACL permissions +info +psync +replconf.

Use - as DIR to write the RDB file to stdout. The file is first downloaded to $TMPDIR and verified.

With --keep, a successful backup deletes older backups of the same master. It keeps the last backup
that has more than twice as many keys as the newest one.

The cluster records each backup, and warns if the next one is overdue. --dismiss deletes the record.`,
		Example: `  sentinelctl data backup mymaster /srv/backups --keep 14

  # Encrypt the backup
  sentinelctl data backup mymaster - | age -R recipients.txt >mymaster.rdb.age`,
		Args:              argsBetween(1, 2),
		ValidArgsFunction: completer{a}.masterThenFile,
		PreRun:            a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if dismiss != (len(args) == 1) || dismiss && args[0] == "" {
				return exit.Usagef("usage: %s", usageLine(cmd))
			}
			if dismiss {
				return backup.Dismiss(cmd.Context(), a.session.API, a.console, args[0])
			}
			if b.Keep < 0 || b.Keep == 0 && cmd.Flags().Changed("keep") {
				return exit.Usagef("--keep %d: must be at least 1", b.Keep)
			}
			if b.From, err = optionalAddress(from); err != nil {
				return err
			}
			b.Redis = a.redisDialer(login)
			return b.Run(cmd.Context(), args[0], args[1])
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "download from the instance at `HOST:PORT`")
	cmd.Flags().BoolVar(&b.AllowMaster, "allow-master", false, "download from the master if no replica is in sync")
	cmd.Flags().IntVar(&b.Keep, "keep", 0, "keep only the newest `N` backups of this master (default: keep all)")
	cmd.Flags().BoolVar(&dismiss, "dismiss", false, "stop expecting this backup, instead of making one")
	addRedisFlags(cmd, &login)
	return cmd
}

func dataListCmd(a *app) *cobra.Command {
	var maxAge time.Duration
	cmd := &cobra.Command{
		Use:   "list DIR",
		Short: "List the backups in a directory",
		Long: `List the backups that "sentinelctl data backup" saved in DIR, newest first. The command does not
contact the cluster. RDB files without a manifest are listed separately.

With --max-age, it exits with code 5 if there is no backup, or if any master with files in DIR has
no recent backup.`,
		Example:           "  sentinelctl data list /srv/backups --max-age 26h",
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completeFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			if maxAge <= 0 && cmd.Flags().Changed("max-age") {
				return exit.Usagef("--max-age %v: must be greater than 0", maxAge)
			}
			return data.List(a.console, args[0], maxAge)
		},
	}
	cmd.Flags().DurationVar(&maxAge, "max-age", 0,
		"exit with code 5 if the newest backup is older than this, such as 26h or 7d")
	return cmd
}

func dataVerifyCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "verify FILE",
		Short: "Check an RDB file",
		Long: `Verify the checksum of an RDB file, and compare the file with its manifest if it has one. The
command does not contact the cluster.

Exits with code 5 if the file is corrupt, truncated or not an RDB file.`,
		Example:           "  sentinelctl data verify /srv/backups/mymaster-20261229T023000.000Z.rdb",
		Args:              argsBetween(1, 1),
		ValidArgsFunction: completeFile,
		RunE:              func(_ *cobra.Command, args []string) error { return data.Verify(a.console, args[0]) },
	}
}

func dataRestoreCmd(a *app) *cobra.Command {
	var login redislogin.Flags
	var to, announce, allowFrom string
	var cancel bool
	r := &data.Restore{Session: a.session, Console: a.console}
	cmd := &cobra.Command{
		Use:   "restore NAME FILE | --cancel NAME",
		Short: "Replace the data of a master and its replicas",
		Long: `Replace all data of a master and its replicas with an RDB file. The command checks the file against
every instance, asks for confirmation, and backs up the present data. It then serves the file to one
replica and makes that replica the master. The replica must be able to connect to this host.

The master serves clients until the last step, but automatic failover is paused. If the master has
no replica, it loads the file itself, and clients get errors meanwhile.

If the command fails or is interrupted, it undoes its changes. If it is killed, use --cancel.

After the switch, the command waits until a replica has the restored data. A timeout or an
interruption of that wait undoes nothing, and causes only a warning.`,
		Example: `  # Check the file and show what it would replace
  sentinelctl data restore mymaster dump.rdb --dry-run

  sentinelctl data restore mymaster dump.rdb`,
		Args:              argsBetween(1, 2),
		ValidArgsFunction: completer{a}.masterThenFile,
		PreRun:            a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cancel != (len(args) == 1) || cancel && r.DryRun {
				return exit.Usagef("usage: %s", usageLine(cmd))
			}
			r.Redis = a.redisDialer(login)
			if cancel {
				return r.Cancel(cmd.Context(), args[0])
			}
			if r.To, err = optionalAddress(to); err != nil {
				return err
			}
			if r.Announce, err = optionalAddress(announce); err != nil {
				return err
			}
			if raftfsm.IsWildcardHost(r.Announce.GetHost()) {
				return exit.Usagef("--announce %s: the replica cannot connect to a wildcard address; "+
					"specify an address of this host", announce)
			}
			if r.AllowFrom, err = netip.ParseAddr(allowFrom); err != nil && allowFrom != "" {
				return exit.Usagef("--allow-from %s: must be an IP address", allowFrom)
			}
			// A closed pipe, as to tee after Ctrl-C, must not kill the process before it can undo its changes.
			brokenPipe := make(chan os.Signal, 1)
			signal.Notify(brokenPipe, syscall.SIGPIPE)
			defer signal.Stop(brokenPipe)
			ctx := cmd.Context()
			if !signal.Ignored(syscall.SIGHUP) { // A lost SSH session must not leave the group paused.
				var stop context.CancelFunc
				ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
				defer stop()
			}
			return r.Run(ctx, args[0], args[1])
		},
	}
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "make the replica at `HOST:PORT` the new master (default: as for a switchover)")
	f.StringVar(&r.Listen, "listen", "", "serve the file at the local address `HOST:PORT` (default: a free port)")
	f.StringVar(&announce, "announce", "", "`HOST:PORT` at which the replica reaches --listen, if it differs")
	f.StringVar(&allowFrom, "allow-from", "", "`IP` address from which the replica connects, if NAT changes it")
	f.StringVar(&r.BackupDir, "backup-dir", "", "save the present data in `DIR` (default: the directory of FILE)")
	f.BoolVar(&r.SkipBackup, "skip-backup", false, "do not back up the present data; it is lost")
	f.BoolVar(&r.DryRun, "dry-run", false, "run the checks without changing anything")
	f.BoolVar(&r.NoWait, "no-wait", false, "do not wait until a replica has the restored data")
	f.BoolVar(&cancel, "cancel", false, "undo a restore whose command was killed")
	addYesFlag(cmd, &r.Yes)
	addRedisFlags(cmd, &login)
	return cmd
}
