package ctl

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/apply"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// importCmd returns "import", which creates paused masters from running Redis Sentinels.
func importCmd(a *app) *cobra.Command {
	var from []string
	var with, passFile string
	var login apply.SentinelLogin
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import --from-sentinel HOST:PORT,...",
		Short: "Import masters from running Redis Sentinels",
		Long: `Import masters, with their replicas and options, from running Redis Sentinels. The imported masters
are paused, so the Sentinels remain responsible for failovers. After you stop the Sentinels, run
"sentinelctl resume NAME".

The command queries every listed Sentinel and prints any disagreements. If the Sentinels disagree on
the address of a master, that master is not imported. If they disagree on an option, the import uses
the highest quorum, down-after-milliseconds and failover-timeout, and the lowest parallel-syncs.

A notification-script or client-reconfig-script is imported if any Sentinel runs it. If the nodes do
not allow or cannot find the script, its master is not imported. To use another path or no script,
override the option with --with, as in: sentinel notification-script mymaster ""

Redis Sentinel does not report its auth-user, auth-pass and rename-command options. To import these
options, put them in a file in sentinel.conf syntax and pass --with FILE. Values in the file
override values from the Sentinels. If FILE is a Sentinel's own configuration, the command connects
to the Sentinels with the credentials in it, unless you pass --sentinel-password-file. For addresses
with the file's tls-port, it uses TLS and the file's certificates.

The import updates a master that already exists in sentineld only if that master is paused. If the
master is not paused, the command only reports how the imported configuration differs from the
current one, and exits with code 5. With --dry-run, nothing is changed, and the command exits with
code 5 if there are changes to make. After code 1, some of the changes may have been made.

After the first 1,000 changes, the command makes 50 changes per second. If the cluster loses its
leader between two changes, the command waits up to 30 seconds.`,
		Example: `  # Preview the import
  sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379 --dry-run

  # Import the masters, and read their passwords from the Sentinel configuration
  sentinelctl import --from-sentinel 10.0.0.1:26379,10.0.0.2:26379,10.0.0.3:26379 \
    --with /etc/redis/sentinel.conf`,
		Args: argsBetween(0, 0), Annotations: changesState,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(from) == 0 {
				return exit.Usagef("--from-sentinel is required; usage: %s", usageLine(cmd))
			}
			for i, at := range from {
				if _, err := raftfsm.ParseAddr(at); err != nil {
					return exit.Usagef("--from-sentinel: %w", err)
				}
				if slices.Contains(from[:i], at) {
					return exit.Usagef("--from-sentinel: %s is listed twice", at)
				}
			}
			if passFile != "" {
				var err error
				if login.Password, err = a.console.ReadPasswordFile(passFile); err != nil {
					return exit.Usagef("--sentinel-password-file: %w", err)
				}
			}
			return a.applier().Import(cmd.Context(), from, login, with, dryRun)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&from, "from-sentinel", nil, "addresses of the running Sentinels, as `HOST:PORT,...`")
	f.StringVar(&with, "with", "",
		"`FILE` in sentinel.conf syntax with the options that Sentinels do not report, such as auth-pass")
	f.StringVar(&login.User, "sentinel-user", "", "authenticate to the Sentinels as the ACL user `NAME`")
	f.StringVar(&passFile, "sentinel-password-file", "", "read the password for the Sentinels from `FILE`")
	f.BoolVar(&dryRun, "dry-run", false, "show the planned changes without applying them")
	return cmd
}
