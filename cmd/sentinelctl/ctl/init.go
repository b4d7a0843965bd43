package ctl

import (
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/provision"
)

// initCmd returns "init", which writes the files for a cluster's hosts, or installs those of one host.
func initCmd(a *app) *cobra.Command {
	var request provision.Request
	var install string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "init HOST... | --install DIR",
		Short: "Create the configuration and secrets of a new cluster, or install them",
		Long: `Create a directory for each HOST in --dir, and print the ports to open and the next steps. HOST is
the IP address or host name at which the other hosts reach a node. A cluster needs at least three.
The command connects to nothing, prints no secret, and changes a file only with --replace.

  sentineld.conf     The node's configuration. It contains no secret.
  access.conf        The passwords and users of clients.
  secret             The cluster secret.
  password           The password of the administrator, the user sentinelctl.
  app-password       The password of the default user, which may only look up and subscribe.
  sentinelctl.conf   The nodes' addresses and the credentials for sentinelctl.

With --tls, the command also creates the files of "sentinelctl tls init". Every port then needs TLS,
and Sentinel clients connect to port 26380. To renew the certificates, pass the same --dir to
"sentinelctl tls init --renew".

With --secrets, the files secret, password and app-password come from DIR, and the same arguments
always give the same files, except for certificates. A migration needs no app-password.

With --from-sentinel-conf, the nodes take over the password, users, TLS settings and ports of a
Redis Sentinel, and admit no client that it refused. Its users keep their SENTINEL commands, but
cannot get the Redis passwords. The nodes read the certificates from the Sentinel's paths, so the
user sentineld needs read access there. The ports stay disabled until you copy ports.conf.next over
ports.conf. As in Redis 6, a user without a channel rule may subscribe to all channels, unless the
file has "acl-pubsub-default resetchannels".

To add a host later, run the command again with that host and the same --dir. The host gets the
secrets and settings in --dir, so first update any secret that you have rotated. If the new host
replaces one, --replace also removes the old host from all directories.

With --install, the command copies the files of one host to /etc/sentineld. It sets the owners and
modes, and keeps each replaced file as FILE.bak.N. If the configuration is invalid, it restores the
previous files. It needs root, starts no service, and does not change redis.conf.

If the node is running or has a cluster, --install accepts only files with its cluster secret, CA
and identity. It warns about each line that it replaces, keeps the ports of a finished migration,
and reports whether the node needs a restart (restart_needed in JSON). A change of cluster-peers
needs none. --dry-run does not check the files that the configuration names, such as certificates.`,
		Example: `  sentinelctl init 10.0.0.1 10.0.0.2 10.0.0.3

  # On each host, install the directory that you have copied there
  sentinelctl init --install 10.0.0.1

  # Prepare the migration from Redis Sentinel
  sentinelctl init --from-sentinel-conf /etc/redis/sentinel.conf 10.0.0.1 10.0.0.2 10.0.0.3

  # Add two hosts
  sentinelctl init 10.0.0.4 10.0.0.5`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			given := cmd.Flags().Changed
			switch {
			case (install != "") == (len(hosts) > 0) || request.Dir == "":
				return exit.Usagef("usage: %s", usageLine(cmd))
			case given("from-sentinel-conf") && request.SentinelConf == "":
				return exit.Usagef("--from-sentinel-conf needs the path of a sentinel.conf")
			case request.TLS && request.SentinelConf != "":
				return exit.Usagef("--tls cannot be combined with --from-sentinel-conf, which takes over the " +
					"Sentinel's TLS settings; enable TLS after the migration, as described in docs/guides/security.md")
			case given("secrets") && request.SecretsDir == "":
				return exit.Usagef("--secrets needs the path of a directory")
			case given("replace") && (request.Replace == "" || install != ""):
				return exit.Usagef("--replace needs the old host, and cannot be combined with --install")
			case install == "" && dryRun:
				return exit.Usagef("--dry-run needs --install")
			case install == "":
				request.Hosts = hosts
				return provision.Generate(a.console, request)
			case given("dir") || request.TLS || request.SentinelConf != "" || request.SecretsDir != "":
				return exit.Usagef("--install cannot be combined with --dir, --tls, --secrets or --from-sentinel-conf")
			}
			machine, err := provision.ThisMachine()
			if err != nil {
				return err
			}
			machine.CheckCtlConfig = checkConfigFile
			return provision.Install(cmd.Context(), a.console, machine, install, dryRun)
		},
	}
	f := cmd.Flags()
	f.StringVar(&request.Dir, "dir", "sentineld-cluster", "write the hosts' directories to `DIR`")
	// This flag hides the global one, so that "tls yes" in a configuration file of sentinelctl does not set it.
	f.BoolVar(&request.TLS, "tls", false, "create a CA and certificates, and require TLS on all ports")
	f.StringVar(&request.SentinelConf, "from-sentinel-conf", "",
		"take over the password, users, TLS settings and ports from the sentinel.conf `FILE`")
	f.StringVar(&install, "install", "", "install the files in `DIR` on this host")
	f.StringVar(&request.SecretsDir, "secrets", "", "take the cluster secret and the passwords from the files in `DIR`")
	f.StringVar(&request.Replace, "replace", "", "remove the old `HOST` from the cluster's files")
	f.BoolVar(&dryRun, "dry-run", false, "with --install, show the changes without applying them")
	return cmd
}
