package daemon

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

var (
	serverOnly = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	clientOnly = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	bothUsages = slices.Concat(serverOnly, clientOnly)
)

// certificate writes a certificate and a cluster secret, and returns their directives. It creates the
// named CA if necessary, and replaces an earlier certificate with the same name.
func (w *harness) certificate(ca, name string, usages []x509.ExtKeyUsage) string {
	w.t.Helper()
	must := func(err error) {
		w.t.Helper()
		if err != nil {
			w.t.Fatal(err)
		}
	}
	dir, secret := filepath.Join(w.dir, ca), filepath.Join(w.dir, "secret")
	crt, key := filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key")
	must(errors.Join(os.MkdirAll(dir, 0o700), os.RemoveAll(crt), os.RemoveAll(key),
		os.WriteFile(secret, []byte("sixteen-characters"), 0o600)))
	authority, _, err := certs.OpenAuthority(dir, ca)
	must(err)
	must(authority.Issue(crt, key, name, name))
	issuer, err := tls.LoadX509KeyPair(dir+"/ca.crt", dir+"/ca.key")
	must(err)
	leaf, err := certs.ReadCertificate(crt)
	must(err)
	leaf.ExtKeyUsage = usages
	der, err := x509.CreateCertificate(rand.Reader, leaf, issuer.Leaf, leaf.PublicKey, issuer.PrivateKey)
	must(err)
	must(os.WriteFile(crt, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return fmt.Sprintf("tls-cert-file %s\ntls-key-file %s\ntls-ca-cert-file %s/ca.crt\ncluster-secret-file %s",
		crt, key, dir, secret)
}

func TestClusterFormsAndUsesTLSIfItCan(t *testing.T) {
	tier.Extended(t)
	const replication = "tls-replication yes\n"
	for _, c := range []struct {
		name string
		// first configures the first node, and others configures the other two.
		first, others string
		firstCA       string
		usages        []x509.ExtKeyUsage
		wantPlaintext bool
	}{
		{"default", replication, replication, "ca", bothUsages, false},
		{"default, server-only", replication, replication, "ca", serverOnly, false},
		{"default, client-only", replication, replication, "ca", clientOnly, true},
		{"default, different CAs", replication, replication, "other", bothUsages, true},
		{"default, peers without TLS", replication, "tls-cluster no", "ca", bothUsages, true},
		{"default, peers that require TLS", replication, "tls-cluster yes", "ca", bothUsages, false},
		{
			"required, server-only", "tls-cluster yes\ntls-auth-clients no", "tls-cluster yes\ntls-auth-clients no",
			"ca", serverOnly, false,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				nodes := []*runner{
					w.run(w.config(1, 3, c.first, w.certificate(c.firstCA, "n1", c.usages))),
					w.run(w.config(2, 3, c.others, w.certificate("ca", "n2", c.usages))),
					w.run(w.config(3, 3, c.others, w.certificate("ca", "n3", c.usages))),
				}
				for _, r := range nodes {
					w.waitUntil("the node has registered", func() bool {
						_, ok := r.State().Node(r.node.RaftID())
						return ok
					})
				}
				if nodes[0].config.TLS.Cluster == "no" {
					t.Error("got tls-cluster no; want TLS")
				}
				warnings := strings.Join(processInfo{nodes[0].Daemon}.Config().Warnings, "\n")
				if got := strings.Contains(warnings, "in plaintext"); got != c.wantPlaintext {
					t.Errorf("got the warnings %q; want one about plaintext: %t", warnings, c.wantPlaintext)
				}
				for _, r := range nodes {
					r.stopAndCheck()
				}
			})
		})
	}
}

func TestCertificatesThatCannotWorkAreRefused(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.certificate("other", "n", bothUsages)
		for _, c := range []struct {
			lines  string
			usages []x509.ExtKeyUsage
			want   string
		}{
			{"tls-cluster yes", bothUsages, ""},
			{"tls-cluster yes", nil, ""},
			{"tls-cluster yes", serverOnly, "not valid for clients"},
			{"tls-cluster optional\ntls-auth-clients optional", serverOnly, "not valid for clients"},
			{"tls-cluster yes\ntls-auth-clients no", serverOnly, ""},
			{"tls-port 26380", serverOnly, ""},
			{"tls-port 26380", clientOnly, "not valid for servers"},
			{"tls-cluster yes\ntls-ca-cert-file " + w.dir + "/other/ca.crt", bothUsages, "unknown authority"},
			{"tls-cluster yes\ntls-verify-hostnames yes", bothUsages, "no IP address"},
		} {
			err := setup.CheckCertificateUses(w.config(1, 3, w.certificate("ca", "n", c.usages), c.lines))
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%q with the usages %v: got %v; want %q", c.lines, c.usages, err, c.want)
			}
		}
	})
}

func TestReloadKeepsTheCertificateThatWorks(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		const required, reason = "tls-cluster yes", "not valid for clients"
		lines := w.certificate("ca", "n", bothUsages)
		r := w.reloadable(lines, required)
		check := func(when string, want []x509.ExtKeyUsage, wantFaults int) {
			t.Helper()
			got := r.certs.Client("").Certificates[0].Leaf.ExtKeyUsage
			if faults := (processInfo{r.Daemon}).Config().Faults; !slices.Equal(got, want) ||
				len(faults) != wantFaults {
				t.Errorf("%s: got the usages %v and the faults %q; want %v and %d", when, got, faults, want, wantFaults)
			}
		}
		w.certificate("ca", "n", serverOnly)
		time.Sleep(3 * certCheckInterval)
		if log := r.log.take(); strings.Count(log, reason) != 1 {
			t.Errorf("changed files: got the log %s; want the reason once", log)
		}
		check("changed files", bothUsages, 1)
		if log := r.with(lines, required); !strings.Contains(log, reason) {
			t.Errorf("signal: got the log %s; want the reason", log)
		}
		check("signal", bothUsages, 1)
		r.with(lines, required, "tls-auth-clients no")
		check("tls-auth-clients no", serverOnly, 0)
		r.stopAndCheck()
	})
}
