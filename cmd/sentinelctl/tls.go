package main

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// secure is how the nodes are dialled; nil for plainly.
func (a *app) secure() ([]grpc.DialOption, error) {
	config, err := a.tlsConfig("")
	if config == nil {
		return nil, err
	}
	return []grpc.DialOption{client.WithTLS(config)}, nil
}

// tlsConfig is what the flags say of TLS with a host, "" for the one that is dialled; nil for none.
func (a *app) tlsConfig(host string) (*tls.Config, error) {
	s := a.set
	if !s.tls && s.caFile == "" && s.certFile == "" && s.keyFile == "" {
		return nil, nil
	}
	if (s.certFile == "") != (s.keyFile == "") {
		return nil, usagef("--cert and --key belong together")
	}
	store, err := certs.New(certs.Files{Server: certs.Pair{Cert: s.certFile, Key: s.keyFile}, CAFile: s.caFile, Names: true})
	if err != nil {
		return nil, usagef("%w", err)
	}
	return store.Client(host), nil
}

func (a *app) tlsCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "tls", Short: "Certificates for a cluster", Args: cobra.ArbitraryArgs, RunE: group}
	var dir string
	var renew bool
	begin := &cobra.Command{
		Use:   "init HOST... | --renew",
		Short: "Make an authority and a certificate for each node",
		Long: `Make a small authority and a certificate for each HOST, an address or a name, and one for clients. Nothing is sent anywhere. In --dir are then

  ca.crt, ca.key      the authority; keep its key where no node is
  HOST/               node.crt, node.key and ca.crt, to copy to /etc/sentineld/tls on that host
  client/             client.crt, client.key and ca.crt, for sentinelctl and applications

Called again, it makes what is missing by the same authority. A HOST with several names or addresses is written with commas between them: the first names
the directory.

--renew replaces the certificates in --dir that have ended or end within 30 days, the authority's too, and says what to copy where. Names and keys stay.`,
		Example: "  sentinelctl tls init 10.0.0.1 10.0.0.2 10.0.0.3",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			if renew == (len(hosts) > 0) {
				return usagef("usage: %s", usage(cmd))
			}
			if renew {
				return a.renewCertificates(dir)
			}
			return a.makeCertificates(dir, hosts)
		},
	}
	begin.Flags().StringVar(&dir, "dir", "sentineld-tls", "where to write, a `DIR`")
	begin.Flags().BoolVar(&renew, "renew", false, "replace the certificates that have ended or end within 30 days")
	cmd.AddCommand(begin)
	return cmd
}

// local are the names by which programs on a node's own host reach it.
var local = []string{"localhost", "127.0.0.1", "::1"}

func (a *app) makeCertificates(dir string, hosts []string) error {
	for _, h := range hosts {
		if h == "" || strings.ContainsAny(h, "/\\ ") || strings.HasPrefix(h, ".") || strings.HasPrefix(h, ",") {
			return usagef("%q: want an address or a name", h)
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	authority, made, err := certs.OpenAuthority(dir, "sentineld")
	if err != nil {
		return err
	}
	if made {
		a.line("%s made: it signs certificates, keep it where no node is", filepath.Join(dir, "ca.key"))
	}
	issue := func(name, file string, hosts []string) error {
		to := filepath.Join(dir, name)
		if err := os.MkdirAll(to, 0o700); err != nil {
			return err
		}
		certFile := filepath.Join(to, file+".crt")
		if _, err := os.Lstat(certFile); err == nil {
			a.line("%s is there already, and left as it is", certFile)
			return nil
		}
		if err := authority.Issue(certFile, filepath.Join(to, file+".key"), name, hosts...); err != nil {
			return err
		}
		a.line("%s made", certFile)
		return os.WriteFile(filepath.Join(to, "ca.crt"), authority.PEM, 0o644) //nolint:gosec // everybody may know it
	}
	for _, h := range hosts {
		names := strings.Split(h, ",")
		if err := issue(names[0], "node", append(names, local...)); err != nil {
			return err
		}
	}
	if err := issue("client", "client", nil); err != nil {
		return err
	}
	a.line(`
On each host, copy its directory to /etc/sentineld/tls, run chown -R sentineld: /etc/sentineld/tls, and add to the configuration:
  tls-cert-file /etc/sentineld/tls/node.crt
  tls-key-file /etc/sentineld/tls/node.key
  tls-ca-cert-file /etc/sentineld/tls/ca.crt
  tls-cluster optional
Restart one node after the other; then write tls-cluster yes and do it once more.

Where sentinelctl runs, copy client/ to /etc/sentineld/client, and add to /etc/sentineld/sentinelctl.conf:
  cacert /etc/sentineld/client/ca.crt
  cert /etc/sentineld/client/client.crt
  key /etc/sentineld/client/client.key`)
	return nil
}

func (a *app) line(format string, args ...any) { _, _ = fmt.Fprintf(a.stdout, format+"\n", args...) }
