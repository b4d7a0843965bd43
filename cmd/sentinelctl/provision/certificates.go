package provision

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// The names next to the hosts' directories.
const (
	caKey     = "ca.key"
	clientDir = "client"
)

// loopbackNames are added to every node certificate, for clients on the node's own host.
var loopbackNames = []string{"localhost", "127.0.0.1", "::1"}

// IssueCertificates creates the CA, a certificate for each host and a client certificate in dir, and reports each file
// with logf. Each element of hosts is a comma-separated list of one node's names. Existing certificates are kept, even
// if they have expired or have other names.
func IssueCertificates(dir string, hosts []string, logf func(format string, args ...any)) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	authority, made, err := certs.OpenAuthority(dir, "sentineld")
	if err != nil {
		return err
	}
	if made {
		logf("created %s; this key signs certificates, so keep it on a host that does not run a node",
			filepath.Join(dir, caKey))
	}
	issue := func(name, file string, hosts []string) error {
		to := filepath.Join(dir, name)
		if err := os.MkdirAll(to, 0o700); err != nil {
			return err
		}
		certFile := filepath.Join(to, file+".crt")
		if exists(certFile) {
			logf("%s already exists and was not changed", certFile)
			return nil
		}
		if err := authority.Issue(certFile, filepath.Join(to, file+".key"), name, hosts...); err != nil {
			return err
		}
		logf("created %s", certFile)
		return os.WriteFile(filepath.Join(to, caCert), authority.PEM, 0o644) //nolint:gosec // a public certificate
	}
	for _, h := range hosts {
		names := strings.Split(h, ",")
		if err := issue(names[0], "node", append(names, loopbackNames...)); err != nil {
			return err
		}
	}
	return issue(clientDir, "client", nil)
}
