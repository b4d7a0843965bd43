package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/lost"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
)

// lostWritesCmd returns "lost-writes" with its subcommands list, show, done, replay and copy.
func lostWritesCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lost-writes",
		Short: "Inspect and replay writes lost in a failover",
		Example: `  sentinelctl lost-writes list
  sentinelctl lost-writes replay /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args: cobra.ArbitraryArgs,
		RunE: requireSubcommand,
	}
	var dir string
	list := &cobra.Command{
		Use:   "list",
		Short: "List the unresolved lost-writes files on this host",
		Example: `  sentinelctl lost-writes list

  # On a node that uses another data directory
  sentinelctl lost-writes list --dir /data/sentineld`,
		Args: argsBetween(0, 0),
		RunE: func(*cobra.Command, []string) error { return lost.List(a.console, dir) },
	}
	list.Flags().StringVar(&dir, "dir", "/var/lib/sentineld", "look for the files in the node's data directory `DIR`")
	cmd.AddCommand(list, replayCmd(a), copyCmd(a), &cobra.Command{
		Use:   "show FILE",
		Short: "Print the writes in a lost-writes file; use -o json to see long values in full",
		Long: `Print the writes in a lost-writes file. The table shortens long keys and values. With -o json, the
field command has them in full, and quotes an argument that is not UTF-8. The field command_base64
has the exact bytes of each argument.`,
		Example: `  sentinelctl lost-writes show /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args:    argsBetween(1, 1),
		RunE:    func(_ *cobra.Command, args []string) error { return lost.Show(a.console, args[0]) },
	}, &cobra.Command{
		Use:     "done FILE",
		Short:   "Mark a lost-writes file as resolved by renaming it to FILE.done",
		Example: `  sentinelctl lost-writes done /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args:    argsBetween(1, 1),
		RunE:    func(_ *cobra.Command, args []string) error { return lost.MarkDone(a.console, args[0]) },
	})
	return cmd
}

// copyCmd returns "lost-writes copy", which copies the keys that exist only on a replica to its
// master. By default, it also ends the replica's quarantine if the master then has all its data.
func copyCmd(a *app) *cobra.Command {
	var login redislogin.Flags
	var yes, keep bool
	cmd := &cobra.Command{
		Use:   "copy NAME HOST:PORT",
		Short: "Copy keys that exist only on a writable or quarantined replica to its master",
		Long: `Copy the keys that exist only on the replica at HOST:PORT to the master. Keys are copied from all
databases, with their TTLs. No key on the master is overwritten. A lagging replica can still have
keys that the master has just deleted. The command does not copy those keys. After the copy, the
command lists the keys whose values differ between the two instances.

Copying from a quarantined replica can bring back keys that were deleted on the master, so the
command asks for confirmation. If the master then has all of the replica's data, the quarantine ends
and the replica resyncs. To postpone the resync, use --keep-quarantine.

The replica stays quarantined if a key differs or cannot be compared, or if the replica has a
function library that the master does not have. The command then lists those keys with their sizes
on both instances, and prints the commands to run next. The exit code is still 0. In a script, check
the field quarantine_ended of the JSON output.`,
		Example: `  sentinelctl lost-writes copy mymaster 10.0.0.2:6379

  # Copy from a quarantined replica, and keep it quarantined
  sentinelctl lost-writes copy mymaster 10.0.0.2:6379 --keep-quarantine`,
		Args:              argsBetween(2, 2),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := session.ParseAddress(args[1])
			if err != nil {
				return err
			}
			copier := &lost.Copier{
				Cluster: a.session, API: a.session.API, Redis: a.redisDialer(login), Console: a.console,
				Timeout: a.session.Settings.Timeout, Yes: yes, KeepQuarantine: keep,
			}
			return copier.Run(cmd.Context(), args[0], at)
		},
	}
	addRedisFlags(cmd, &login)
	cmd.Flags().BoolVar(&keep, "keep-quarantine", false, "leave a quarantined replica quarantined after the copy")
	addYesFlag(cmd, &yes)
	return cmd
}

// replayCmd returns "lost-writes replay", which replays a lost-writes file on the current master.
func replayCmd(a *app) *cobra.Command {
	var p lost.ReplayOptions
	var login redislogin.Flags
	cmd := &cobra.Command{
		Use:     "replay FILE [KEY...]",
		Aliases: []string{"play"},
		Short:   "Replay the lost writes in a file on the current master",
		Long: `Replay the writes in FILE on the current master. The command first shows each key's current value
and its value after the replay. It then names the existing keys that it would overwrite, and asks
for confirmation.

To replay only some keys, list them after FILE or use --match. To avoid overwriting keys that exist
on the master, use --only-missing. Skipped writes stay in the file for a later run.

A key in FILE may not exist on the current master. Either the write that created the key was lost,
or the key was deleted after the failover. A replay could bring back a deleted key, so the command
asks about missing keys separately. In a script, pass --yes to confirm the replay. Also pass
--missing play to replay the missing keys, or --missing skip to skip them.

No write is replayed twice from the same file, so you can safely run the command again with other
keys. If several nodes have a file with the same name, replay only the largest copy. Commands
without a key, such as FLUSHALL, are never replayed. When all writes have been replayed, the file is
renamed to FILE.done.`,
		Example: `  cd /var/lib/sentineld/lost-writes

  # Preview the changes
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp --dry-run

  # Restore the missing jobs, and keep the existing ones
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp --only-missing --match 'job:*'

  # Replay one key without prompting, even if it is missing on the master
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp cart:42 --yes --missing play`,
		Args: argsBetween(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.Missing = strings.ToLower(p.Missing)
			if !slices.Contains([]string{"ask", "play", "skip"}, p.Missing) {
				return exit.Usagef("--missing %q: must be ask, play or skip", p.Missing)
			}
			if p.OnlyMissing {
				if cmd.Flags().Changed("missing") && p.Missing != "play" {
					return exit.Usagef(
						"--only-missing replays the missing keys, so it cannot be used with --missing %s", p.Missing,
					)
				}
				p.Missing = "play"
			}
			if p.Limit < 0 || p.Database < -1 {
				return exit.Usagef("--limit and --database must be 0 or greater")
			}
			p.Path = args[0]
			replayer := &lost.Replayer{
				ReplayOptions: p, Cluster: a.session, History: a.session.LeaderReader(), Redis: a.redisDialer(login),
				Console: a.console,
			}
			return replayer.Run(cmd.Context(), args[1:])
		},
	}
	f := cmd.Flags()
	f.StringVar(&p.Missing, "missing", "ask",
		"`ACTION` for keys that are missing on the master: ask, play (replay them) or skip")
	f.BoolVar(&p.OnlyMissing, "only-missing", false, "replay only the keys that are missing on the master")
	f.StringArrayVar(&p.Patterns, "match", nil,
		"replay only the keys that match a glob `PATTERN`, as in SCAN; repeatable")
	f.StringVar(&p.Master, "master", "",
		"replay on the master `NAME`; needed only if the file name does not identify the master")
	f.IntVar(&p.Limit, "limit", 100,
		"preview up to `N` existing and N missing keys; 0 = list all keys, also in warnings")
	f.IntVar(
		&p.Database,
		"database",
		-1,
		"replay the first writes of the file in database `N`; needed if \"sentinelctl history\" reports their database as unknown (-1 = use the number in the file)",
	)
	f.BoolVar(&p.DryRun, "dry-run", false, "preview the keys without replaying anything")
	addYesFlag(cmd, &p.Yes)
	addRedisFlags(cmd, &login)
	return cmd
}
