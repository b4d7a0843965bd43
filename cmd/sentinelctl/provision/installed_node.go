package provision

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// bindingDirectives tie a node to its cluster, its host and its state.
var bindingDirectives = []string{
	"dir", "node-id", "cluster-name", "announce-ip", "cluster-secret-file", "secondary-cluster-secret-file",
	"tls-cluster", "tls-cert-file", "tls-ca-cert-file",
}

// installedNode is a node on the machine that is running or has a cluster.
type installedNode struct {
	m *Machine
	// dir is the data directory, and id is the node ID that is stored there, if any.
	dir, id string
	// conf has the bindingDirectives of the installed configuration.
	conf *config.Config
}

// findNode returns the node of the machine, or nil if there is none. It checks the data directory of the present
// configuration, that of the new one, and the default.
func (m *Machine) findNode(newDataDir string) (*installedNode, error) {
	conf := m.installedConfig()
	for _, dir := range []string{conf.Dir, newDataDir, dataDir} {
		switch err := identity.CheckUnused(m.path(dir)); {
		case errors.Is(err, identity.ErrInUse), errors.Is(err, identity.ErrHasCluster):
			return &installedNode{m: m, dir: dir, id: identity.StoredNodeID(m.path(dir)), conf: conf}, nil
		case err != nil:
			return nil, fmt.Errorf("cannot tell whether this node belongs to a cluster: %w; nothing was changed; "+
				"if the node's state is not needed, move the contents of %s away", err, dir)
		}
	}
	return nil, nil
}

// installedConfig returns the bindingDirectives of the installed configuration. An installation may be meant to
// repair it, so missing files are skipped, and the default paths stand in for an invalid configuration.
func (m *Machine) installedConfig() *config.Config {
	conf, err := config.ParseOnly(nodeInput(func(name string) (string, error) {
		content, _ := m.read(name)
		return content, nil
	}), bindingDirectives...)
	if err != nil {
		conf = &config.Config{Dir: dataDir}
	}
	conf.ClusterSecretFile = cmp.Or(conf.ClusterSecretFile, path.Join(configDir, secretFile))
	return conf
}

// checkAccepts returns an error unless the node stays the same member of the same cluster with the files. A nil node
// accepts all files.
func (n *installedNode) checkAccepts(set fileSet) error {
	if n == nil {
		return nil
	}
	next, err := config.ParseOnly(set.input(), bindingDirectives...)
	if err != nil {
		return fmt.Errorf("invalid configuration: %w", err)
	}
	if directiveValues(set[nodeConf], "node-id") == nil {
		next.NodeID = n.id // Without the directive, a member keeps its ID.
	}
	return cmp.Or(n.checkSecrets(set, next), n.checkIdentity(next), n.checkTLS(set, next))
}

// contents returns the text of an installed file, and of the file nextPath after the installation of set.
func (n *installedNode) contents(set fileSet, presentPath, nextPath string) (present, next string) {
	present, _ = n.m.read(presentPath)
	next, _ = n.m.read(nextPath)
	for _, f := range hostFiles {
		if f.installedPath() == nextPath && set.has(f.name) {
			next = set[f.name]
		}
	}
	return userfile.TrimSecret(present), userfile.TrimSecret(next)
}

// checkSecrets allows at most one step of a secret rotation, so that the node stays connected to the nodes that still
// have the previous files. A secret file that the configuration no longer names proves nothing.
func (n *installedNode) checkSecrets(set fileSet, c *config.Config) error {
	primary, nextPrimary := n.contents(set, n.conf.ClusterSecretFile, c.ClusterSecretFile)
	secondary, nextSecondary := n.contents(set, n.conf.SecondarySecretFile, c.SecondarySecretFile)
	isOwn := nextPrimary != "" && (nextPrimary == primary || nextPrimary == secondary)
	// The last step of a rotation drops the secret that the host's directory used to have.
	isLastStep := n.conf.SecondarySecretFile == path.Join(configDir, secretFile)
	isKept := func(secret string) bool { return secret == "" || secret == nextPrimary || secret == nextSecondary }
	switch {
	case !isOwn && n.id == "":
		return errors.New("a node with another cluster secret is running on this host, although it has no cluster " +
			"yet; nothing was changed; stop it first: sudo systemctl stop sentineld")
	case !isOwn:
		return fmt.Errorf("this node already belongs to a cluster, and the files have another secret than %s; nothing "+
			"was changed. If you have rotated the secret, update it in the files. To move the node to another "+
			"cluster, remove it with sentinelctl node remove, stop it, and empty %s, which deletes its copy of the "+
			"cluster state", n.conf.ClusterSecretFile, n.dir)
	case !isKept(primary) || !isKept(secondary) && !isLastStep:
		return errors.New("this node has a secondary-cluster-secret-file, and the files would drop a secret that " +
			"other nodes may use; nothing was changed; finish the rotation first, as described in " +
			"docs/guides/security.md")
	}
	return nil
}

func (n *installedNode) checkIdentity(next *config.Config) error {
	was := n.conf.AnnounceIP
	if was != "" && next.AnnounceIP != "" && was != next.AnnounceIP && !n.m.hasAddress(next.AnnounceIP) {
		return fmt.Errorf("the files are for %s, but this node is %s; nothing was changed; install its own "+
			"directory, or change announce-ip in %s first", next.AnnounceIP, was, path.Join(configDir, nodeConf))
	}
	if n.id == "" {
		return nil
	}
	for _, d := range []struct{ name, present, next string }{
		{"dir", n.dir, next.Dir},
		{"node-id", n.id, next.NodeID},
		{"cluster-name", n.conf.ClusterName, next.ClusterName},
	} {
		if d.present != "" && d.present != d.next {
			return fmt.Errorf("the files have %s %s, but this node has %s, and could not start as the same member; "+
				"nothing was changed; set \"%[1]s %[3]s\" in the new %s", d.name, d.next, d.present, nodeConf)
		}
	}
	return nil
}

// checkTLS returns an error if the other nodes would reject the node, or if the files undo a renewal.
func (n *installedNode) checkTLS(set fileSet, c *config.Config) error {
	was := n.conf.TLS
	if modes := []string{was.Cluster, c.TLS.Cluster}; n.conf.AnnounceIP != "" &&
		slices.Contains(modes, config.ClusterYes) && slices.Contains(modes, config.ClusterNo) {
		return fmt.Errorf("the files change tls-cluster from %s to %s, which would disconnect this node from the "+
			"others; nothing was changed; set it to optional on every node first", was.Cluster, c.TLS.Cluster)
	}
	certPEM, nextCertPEM := n.contents(set, was.Cert, c.TLS.Cert)
	cas, nextCAs := n.contents(set, was.CAFile, c.TLS.CAFile)
	cert, nextCert := parseCertificates(certPEM), parseCertificates(nextCertPEM)
	if len(cert) == 0 || len(nextCert) == 0 {
		return nil
	}
	switch {
	case isSignedBy(cert, cas) && (!isSignedBy(nextCert, cas) || !isSignedBy(cert, nextCAs)):
		return errors.New("the certificates are from another CA, so the nodes would reject each other; nothing was " +
			"changed; use the --dir that has the cluster's ca.key, or add the new CA to ca.crt on every node first")
	case slices.Equal(cert[0].RawSubjectPublicKeyInfo, nextCert[0].RawSubjectPublicKeyInfo) &&
		nextCert[0].NotAfter.Before(cert[0].NotAfter):
		return fmt.Errorf("%s has been renewed, and the files have the previous certificate; nothing was changed; "+
			"copy the host's directory again", was.Cert)
	}
	return nil
}

// isSignedBy reports whether a CA in the PEM bundle has signed a certificate of the chain. It ignores the dates, so
// that an expired certificate can be replaced.
func isSignedBy(chain []*x509.Certificate, bundle string) bool {
	return slices.ContainsFunc(parseCertificates(bundle), func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
	})
}

// parseCertificates returns the valid certificates in a PEM text.
func parseCertificates(text string) (all []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	return all
}
