package setup

import (
	"crypto/tls"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// CertFiles converts the TLS directives to the input of a certificate store. It reads no files, and
// skips cipher names that Go does not know or considers insecure.
func CertFiles(t config.TLS) certs.Files {
	f := certs.Files{
		Server: certs.Pair{Cert: t.Cert, Key: t.Key, Password: t.KeyPass},
		Client: certs.Pair{Cert: t.ClientCert, Key: t.ClientKey, Password: t.ClientKeyPass},
		CAFile: t.CAFile, CADir: t.CADir, VerifyHostname: t.VerifyHostnames,
		ClientAuth: map[string]tls.ClientAuthType{
			config.AuthYes: tls.RequireAndVerifyClientCert, config.AuthNo: tls.NoClientCert,
			config.AuthOptional: tls.VerifyClientCertIfGiven,
		}[t.AuthClients],
	}
	versions := map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}
	for _, v := range t.Versions {
		n := versions[v]
		if f.MinVersion == 0 || n < f.MinVersion {
			f.MinVersion = n
		}
		f.MaxVersion = max(f.MaxVersion, n)
	}
	for _, c := range tls.CipherSuites() {
		for _, name := range t.Ciphers {
			if c.Name == name {
				f.Ciphers = append(f.Ciphers, c.ID)
			}
		}
	}
	for _, name := range t.Groups {
		f.Groups = append(f.Groups, groupIDs[name])
	}
	return f
}

// groupIDs has an entry for each name that [config.TLS.Groups] may contain.
var groupIDs = map[string]tls.CurveID{
	"X25519": tls.X25519, "P-256": tls.CurveP256, "P-384": tls.CurveP384, "P-521": tls.CurveP521,
	"X25519MLKEM768": tls.X25519MLKEM768, "SecP256r1MLKEM768": tls.SecP256r1MLKEM768,
	"SecP384r1MLKEM1024": tls.SecP384r1MLKEM1024,
}

// CheckCertificates returns an error if the configured certificates cannot be loaded.
func CheckCertificates(t config.TLS) error {
	_, err := certs.New(CertFiles(t))
	return err
}

// NodeCertFiles is like [CertFiles], and adds the purposes for which a node needs its certificates.
func NodeCertFiles(c *config.Config) certs.Files {
	f := CertFiles(c.TLS)
	betweenNodes := c.TLS.Cluster != config.ClusterNo
	secretSuffices := c.TLS.AuthClients == config.AuthNo && c.ClusterSecretFile != ""
	f.Uses = certs.Uses{
		Server: c.TLS.Serves(), NodeServer: betweenNodes && len(c.Peers) > 0,
		NodeClient: betweenNodes && !secretSuffices, Host: c.AnnounceIP,
	}
	return f
}

// CheckCertificateUses returns an error if clients or other nodes would reject the certificates of a node.
func CheckCertificateUses(c *config.Config) error {
	f := NodeCertFiles(c)
	// The node presents no client certificate to other nodes if it has none to dial, or if none requests it.
	f.Uses.NodeClient = f.Uses.NodeClient && len(c.Peers) > 0 && !c.PrefersClusterTLS()
	store, err := certs.New(f)
	if err != nil {
		return err
	}
	return store.CheckUses()
}
