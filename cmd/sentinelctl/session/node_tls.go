package session

import (
	"crypto/tls"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// nodeTLSConfig returns the TLS configuration with which the node that has the configuration file at path connects
// to host.
func nodeTLSConfig(path, host string) (*tls.Config, error) {
	in, _ := files.Input(path) // Only relative paths need it.
	c, err := config.ParseOnly(in,
		"dir", "tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-client-cert-file", "tls-client-key-file",
		"tls-client-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir", "tls-verify-hostnames")
	var result *tls.Config
	if err == nil {
		result, err = ClientTLS(c.TLS, host)
	}
	if err != nil {
		return nil, exit.Usagef("--tls-from: %w; if you cannot read the node's files, use sudo, or use --cacert, "+
			"--cert and --key", err)
	}
	return result, nil
}

// ClientTLS returns the TLS configuration with which a node or a Sentinel with the settings t connects to host.
func ClientTLS(t config.TLS, host string) (*tls.Config, error) {
	store, err := certs.New(certs.Files{
		Server: certs.Pair{Cert: t.Cert, Key: t.Key, Password: t.KeyPass},
		Client: certs.Pair{Cert: t.ClientCert, Key: t.ClientKey, Password: t.ClientKeyPass},
		CAFile: t.CAFile, CADir: t.CADir, VerifyHostname: t.VerifyHostnames,
	})
	if err != nil {
		return nil, err
	}
	return store.Client(host), nil
}
