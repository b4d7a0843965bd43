package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
)

// Uses lists the purposes for which a node needs its certificates. The checks assume that the other
// nodes have the same CAs and settings.
type Uses struct {
	// Server is set if a port presents the server certificate.
	Server bool
	// NodeServer is set if other nodes verify the server certificate, and NodeClient if they verify
	// the client certificate.
	NodeServer, NodeClient bool
	// Host is the address that the node announces. It is empty if it is not configured.
	Host string
}

// CheckUses returns an error if the certificates cannot work for [Files.Uses].
func (s *Store) CheckUses() error {
	m := s.current.Load()
	return cmp.Or(m.checkServerUse(), m.checkClientUse())
}

// checkReplacement returns an error if m cannot work as a server or as a client, although old does.
// Certificates that do not work may be replaced with any others.
func (m *material) checkReplacement(old *material) error {
	for _, check := range []func(*material) error{(*material).checkServerUse, (*material).checkClientUse} {
		if err := check(m); err != nil && check(old) == nil {
			return err
		}
	}
	return nil
}

// checkServerUse returns an error if clients or other nodes would reject the server certificate.
func (m *material) checkServerUse() error {
	uses, file := m.files.Uses, m.files.Server.Cert
	switch {
	case !uses.Server && !uses.NodeServer:
		return nil
	case m.server == nil:
		return errNoCertificate
	case !allowsUsage(m.server.Leaf, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("%s is not valid for servers; use a certificate with the extended key usage serverAuth", file)
	case !uses.NodeServer:
		return nil
	}
	if err := m.verifyOwn(m.server, file, x509.ExtKeyUsageServerAuth); err != nil || !m.verifiesHostname() {
		return err
	}
	if err := checkNames(m.server.Leaf, uses.Host); err != nil {
		return fmt.Errorf("other nodes would reject %s: %w; add the address to the certificate, "+
			"or set tls-ca-cert-file and tls-verify-hostnames no", file, err)
	}
	return nil
}

// checkNames returns an error if a certificate cannot match the addresses at which a node is dialed.
// host is as [Uses.Host].
func checkNames(leaf *x509.Certificate, host string) error {
	if net.ParseIP(host) == nil && len(leaf.IPAddresses) == 0 {
		return errors.New("it has no IP address, and nodes discover each other by IP address")
	}
	if host == "" {
		return nil
	}
	return leaf.VerifyHostname(host)
}

// checkClientUse returns an error if other nodes need the client certificate, and would reject it.
func (m *material) checkClientUse() error {
	if !m.files.Uses.NodeClient {
		return nil
	}
	return m.checkClientCertificate()
}

// checkClientCertificate returns an error if a node that requests the client certificate would reject it.
func (m *material) checkClientCertificate() error {
	file := cmp.Or(m.files.Client.Cert, m.files.Server.Cert)
	switch {
	case m.client == nil:
		return errNoCertificate
	case !allowsUsage(m.client.Leaf, x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%s is not valid for clients (extended key usage clientAuth), so peers that require a "+
			"client certificate would reject it; set tls-auth-clients no and cluster-secret-file on every node, "+
			"or name a client certificate in tls-client-cert-file", file)
	}
	return m.verifyOwn(m.client, file, x509.ExtKeyUsageClientAuth)
}

// verifyOwn verifies one of the node's own certificates as another node would, except for the host name.
func (m *material) verifyOwn(c *tls.Certificate, file string, usage x509.ExtKeyUsage) error {
	_, err := c.Leaf.Verify(x509.VerifyOptions{
		Roots: m.cas, Intermediates: intermediatesOf(c), KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err == nil {
		return nil
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		// The text of err has the current time, so it would be logged again at every check.
		return fmt.Errorf("other nodes would reject %s because it has expired or is not valid yet; "+
			"renew it, or correct the clock", file)
	}
	return fmt.Errorf("other nodes would reject %s; use a certificate whose CA is in tls-ca-cert-file, "+
		"and append any intermediate CAs to it: %w", file, err)
}

// allowsUsage reports whether a certificate has an extended key usage. Without any, it has all.
func allowsUsage(leaf *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 ||
		slices.Contains(leaf.ExtKeyUsage, usage) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// intermediatesOf returns the certificates that follow the first one in a chain.
func intermediatesOf(c *tls.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range c.Certificate[1:] {
		if ca, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(ca)
		}
	}
	return pool
}
