package ctl

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/provision"
)

// tlsCmd returns "tls" with its only subcommand, init, which creates or renews certificates.
func tlsCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "tls",
		Short:   "Create and renew TLS certificates for a cluster",
		Example: "  sentinelctl tls init 10.0.0.1 10.0.0.2 10.0.0.3",
		Args:    cobra.ArbitraryArgs,
		RunE:    requireSubcommand,
	}
	var dir string
	var renew bool
	begin := &cobra.Command{
		Use:   "init HOST... | --renew",
		Short: "Create a CA and a certificate for each node, or renew them",
		Long: `Create a private CA, a certificate for each HOST, and a client certificate. The command only writes
local files and does not change the cluster. It creates these files in --dir:

  ca.crt, ca.key   The CA. Keep ca.key on a host that does not run sentineld.
  HOST/            node.crt, node.key and ca.crt. Copy them to /etc/sentineld/tls on that host.
  client/          client.crt, client.key and ca.crt, for sentinelctl and applications.

HOST is an IP address or a host name. If a host has several names or addresses, separate them with
commas. Each host's certificate is written to a directory named after the host's first name or
address. If you run the command again, it creates only the missing certificates and signs them with
the same CA.

With --renew, the command renews the certificates in --dir that have expired or will expire within
30 days, including the CA certificate. It then lists the files to copy to each host. The renewed
certificates keep their names and private keys. The command asks each node for the paths of its
certificate files. If a node is unreachable, the command names the node's settings instead.`,
		Example: `  sentinelctl tls init 10.0.0.1 10.0.0.2 10.0.0.3

  # Add a node that has both a host name and an IP address
  sentinelctl tls init n4.example.com,10.0.0.4

  # Renew the certificates that expire soon
  sentinelctl tls init --renew`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			if renew == (len(hosts) > 0) {
				return exit.Usagef("usage: %s", usageLine(cmd))
			}
			if renew {
				return renewCertificates(cmd.Context(), a, dir)
			}
			return makeCertificates(a.console, dir, hosts)
		},
	}
	begin.Flags().StringVar(&dir, "dir", "sentineld-tls", "write the CA and the certificates to `DIR`")
	begin.Flags().BoolVar(&renew, "renew", false, "renew certificates that have expired or will expire within 30 days")
	cmd.AddCommand(begin)
	return cmd
}

// makeCertificates calls [provision.IssueCertificates], and prints how to install the files.
func makeCertificates(out *console.Console, dir string, hosts []string) error {
	for _, h := range hosts {
		if h == "" || strings.ContainsAny(h, "/\\ ") || strings.HasPrefix(h, ".") || strings.HasPrefix(h, ",") {
			return exit.Usagef("%q: expected an IP address or a host name", h)
		}
	}
	if err := provision.IssueCertificates(dir, hosts, out.Linef); err != nil {
		return err
	}
	out.Linef(`
Copy each host's directory to /etc/sentineld/tls on that host, and run
  chown -R sentineld: /etc/sentineld/tls
Then add these lines to the node's configuration file:
  tls-cert-file /etc/sentineld/tls/node.crt
  tls-key-file /etc/sentineld/tls/node.key
  tls-ca-cert-file /etc/sentineld/tls/ca.crt
  tls-cluster optional
Restart the nodes one at a time. Then set tls-cluster to yes, and restart them one at a time again.

On each host that runs sentinelctl, copy client/ to /etc/sentineld/client.
Then add these lines to /etc/sentineld/sentinelctl.conf:
  cacert /etc/sentineld/client/ca.crt
  cert /etc/sentineld/client/client.crt
  key /etc/sentineld/client/client.key`)
	return nil
}
