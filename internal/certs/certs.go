// Package certs manages a node's TLS server certificate, client certificate and CAs, all of which
// can be reloaded without closing connections. It also issues and renews certificates.
package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/youmark/pkcs8"

	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// Pair names the PEM files of a certificate and its key. Password decrypts an encrypted key.
type Pair struct{ Cert, Key, Password string }

// Files holds the paths of the certificates and the TLS settings.
type Files struct {
	// Server is presented to clients, and Client to servers. Client defaults to Server.
	Server, Client Pair
	// CAFile and CADir contain the CAs that verify peers. If both are empty, the system CAs are
	// used.
	CAFile, CADir string
	// ClientAuth is the policy for client certificates.
	ClientAuth tls.ClientAuthType
	// VerifyHostname requires a server's certificate to match the dialed host. Otherwise, as in
	// Redis, any certificate from the configured CAs is accepted. With the system CAs, the name is
	// always verified.
	VerifyHostname bool
	// MinVersion and MaxVersion are the minimum and maximum TLS version, and Ciphers are the TLS
	// 1.2 cipher suites. Zero values select the defaults.
	MinVersion, MaxVersion uint16
	Ciphers                []uint16
	// Groups are the allowed key exchange groups. Nil selects the defaults.
	Groups []tls.CurveID
	// Uses determines which certificates [Store.CheckUses] and reloads accept.
	Uses Uses
}

var errNoCertificate = errors.New("no certificate is configured")

// Store provides TLS configurations that use the most recently loaded certificates.
type Store struct {
	current atomic.Pointer[material]
	// loadMu serializes loads. Without it, [Store.Refresh] could bring back files that [Store.Use]
	// has just replaced.
	loadMu sync.Mutex
	// refreshErr is the error of the last refresh, if no load has succeeded since. loadMu guards it.
	refreshErr error
}

// material is the loaded content of the files.
type material struct {
	files          Files
	server, client *tls.Certificate // Nil if not configured.
	cas            *x509.CertPool   // Nil for the system CAs.
	stamps         []stamp
}

// New returns a store with the given files loaded. It accepts certificates that are expired or
// fail [Store.CheckUses]. After an error, the store must not be used.
func New(f Files) (*Store, error) {
	s := &Store{}
	return s, s.Use(f)
}

// Use loads the given files for all future connections. On error, the previous certificates stay in
// use. It is an error to replace a working certificate with one that is expired or fails
// [Store.CheckUses].
func (s *Store) Use(f Files) error {
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	return s.load(f)
}

// load implements [Store.Use]. The caller must hold loadMu.
func (s *Store) load(f Files) error {
	m, err := loadMaterial(f)
	if err != nil {
		return err
	}
	now := time.Now()
	old := s.current.Load()
	if old != nil && m.isExpired(now) && !old.isExpired(now) {
		return fmt.Errorf("a certificate in the new files expired on %s UTC",
			m.earliestExpiry().UTC().Format(time.DateTime))
	}
	if old != nil {
		if err := m.checkReplacement(old); err != nil {
			return err
		}
	}
	s.current.Store(m)
	s.refreshErr = nil
	return nil
}

// Refresh reloads the files if the size or modification time of any of them has changed. If the
// reload fails, changed is true, the previous certificates stay in use, and the next call tries
// again.
func (s *Store) Refresh() (changed bool, err error) {
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	m := s.current.Load()
	s.refreshErr = nil
	if changed = !slices.Equal(m.stamps, stampsOf(m.files)); changed {
		s.refreshErr = s.load(m.files)
	}
	return changed, s.refreshErr
}

// RefreshError returns why the last [Store.Refresh] refused the files, or nil if they are in use.
func (s *Store) RefreshError() error {
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	return s.refreshErr
}

// Expiry returns the earliest expiry time of the node's own certificates and their CAs, or zero if
// the node has no certificate.
func (s *Store) Expiry() time.Time { return s.current.Load().earliestExpiry() }

func (m *material) isExpired(now time.Time) bool {
	end := m.earliestExpiry()
	return !end.IsZero() && now.After(end)
}

// earliestExpiry returns the earlier [material.chainExpiry] of the server and client certificates,
// or zero if neither is configured.
func (m *material) earliestExpiry() time.Time {
	var first time.Time
	for _, c := range []*tls.Certificate{m.server, m.client} {
		if c == nil {
			continue
		}
		if end := m.chainExpiry(c); first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

// chainExpiry returns when peers with the same CAs stop accepting c: the expiry time of its
// longest-lived chain. If no chain to a configured CA is found, it returns c's own expiry time.
func (m *material) chainExpiry(c *tls.Certificate) time.Time {
	if m.cas == nil {
		return c.Leaf.NotAfter
	}
	chains, err := c.Leaf.Verify(x509.VerifyOptions{
		Roots: m.cas, Intermediates: intermediatesOf(c), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		CurrentTime: c.Leaf.NotBefore.Add(time.Second),
	})
	if err != nil { // The issuer is not among the configured CAs.
		return c.Leaf.NotAfter
	}
	var latest time.Time
	for _, chain := range chains {
		end := chain[0].NotAfter
		for _, ca := range chain[1:] {
			if ca.NotAfter.Before(end) {
				end = ca.NotAfter
			}
		}
		if end.After(latest) {
			latest = end
		}
	}
	return latest
}

// Server returns a server configuration with the configured client certificate policy. protocols
// are the ALPN protocols.
func (s *Store) Server(protocols ...string) *tls.Config {
	return s.server(func(f Files) tls.ClientAuthType { return f.ClientAuth }, protocols...)
}

// ServerWithoutClientAuth is like [Store.Server], but never requests a client certificate.
func (s *Store) ServerWithoutClientAuth(protocols ...string) *tls.Config {
	return s.server(func(Files) tls.ClientAuthType { return tls.NoClientCert }, protocols...)
}

// ServerForNodes is like [Store.Server], for ports that only nodes use. It requires a client
// certificate if [Uses.NodeClient] is set, and otherwise requests none.
func (s *Store) ServerForNodes() *tls.Config {
	return s.server(func(f Files) tls.ClientAuthType {
		if f.Uses.NodeClient {
			return tls.RequireAndVerifyClientCert
		}
		return tls.NoClientCert
	})
}

// server returns a configuration that picks up the current certificates at each handshake. The
// handshake fails if there is no server certificate. auth selects the client certificate policy.
func (s *Store) server(auth func(Files) tls.ClientAuthType, protocols ...string) *tls.Config {
	return &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { //nolint:gosec // the version stands in what it gives
			m := s.current.Load()
			if m.server == nil {
				return nil, errNoCertificate
			}
			return &tls.Config{
				Certificates: []tls.Certificate{*m.server}, ClientAuth: auth(m.files), ClientCAs: m.cas,
				NextProtos: protocols,
				MinVersion: m.minVersion(), MaxVersion: m.files.MaxVersion, CipherSuites: m.files.Ciphers,
				CurvePreferences: m.files.Groups,
			}, nil
		},
	}
}

// Client returns a client configuration for dialing host. Later reloads do not update it, so call
// Client for each connection. See [Files.VerifyHostname] for when the host name is verified.
func (s *Store) Client(host string) *tls.Config { return s.current.Load().clientConfig(host) }

// CheckedClient is like [Store.Client], but fails the handshake if the server requests a client
// certificate and would reject it. With TLS 1.3, that rejection would arrive only after the handshake.
func (s *Store) CheckedClient(host string) *tls.Config {
	m := s.current.Load()
	c := m.clientConfig(host)
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if err := m.checkClientCertificate(); err != nil {
			return nil, err
		}
		return m.client, request.SupportsCertificate(m.client)
	}
	return c
}

func (m *material) clientConfig(host string) *tls.Config {
	c := &tls.Config{
		ServerName: host, RootCAs: m.cas, MinVersion: m.minVersion(), MaxVersion: m.files.MaxVersion,
		CipherSuites:     m.files.Ciphers,
		CurvePreferences: m.files.Groups,
	}
	if m.client != nil {
		c.Certificates = []tls.Certificate{*m.client}
	}
	if !m.verifiesHostname() {
		// This skips only the name check. VerifyConnection still verifies the chain.
		c.InsecureSkipVerify = true
		c.VerifyConnection = m.verifyChain
	}
	return c
}

func (m *material) verifiesHostname() bool { return m.cas == nil || m.files.VerifyHostname }

func (m *material) minVersion() uint16 { return max(m.files.MinVersion, tls.VersionTLS12) }

// verifyChain verifies a server's certificate against the CAs, without checking the host name.
func (m *material) verifyChain(seen tls.ConnectionState) error {
	if len(seen.PeerCertificates) == 0 {
		return errors.New("the server did not present a certificate")
	}
	others := x509.NewCertPool()
	for _, c := range seen.PeerCertificates[1:] {
		others.AddCert(c)
	}
	if _, err := seen.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: m.cas, Intermediates: others}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: seen.PeerCertificates, Err: err}
	}
	return nil
}

// loadMaterial reads and parses the certificates, keys and CAs. If no client certificate is
// configured, the server certificate serves as both. It does not check expiry.
func loadMaterial(f Files) (*material, error) {
	// Take the stamps first, so that a change during the read triggers another reload.
	m := &material{files: f, stamps: stampsOf(f)}
	var err error
	if m.server, err = f.Server.read(); err != nil {
		return nil, err
	}
	if m.client, err = f.Client.read(); err != nil {
		return nil, err
	}
	if m.client == nil {
		m.client = m.server
	}
	m.cas, err = loadCAs(f.CAFile, f.CADir)
	return m, err
}

// read loads the certificate and its key. It returns nil and no error if p.Cert is empty.
func (p Pair) read() (*tls.Certificate, error) {
	if p.Cert == "" {
		return nil, nil //nolint:nilnil // there is none
	}
	chain, err := readPEM(p.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readPEM(p.Key)
	if err != nil {
		return nil, err
	}
	if key, err = decryptKey(key, p.Password); err != nil {
		return nil, fmt.Errorf("%s: %w", p.Key, err)
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", p.Cert, p.Key, err)
	}
	return &c, nil
}

func readPEM(path string) ([]byte, error) {
	text, err := userfile.Read(path)
	return []byte(text), err
}

// decryptKey returns a PEM key in decrypted form. An unencrypted key is returned unchanged.
func decryptKey(key []byte, password string) ([]byte, error) {
	block, _ := pem.Decode(key)
	switch {
	case block == nil:
		return nil, errors.New("the file contains no PEM key")
	case block.Type == "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errors.New("the key is encrypted, but no password is configured")
		}
		plain, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
		if err != nil {
			return nil, fmt.Errorf("the configured password does not decrypt the key: %w", err)
		}
		der, err := x509.MarshalPKCS8PrivateKey(plain)
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	case x509.IsEncryptedPEMBlock(block): //nolint:staticcheck // Redis takes such keys
		der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // the same
		return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), err
	}
	return key, nil
}

// loadCAs loads the CAs from a file and a directory. If both names are empty, it returns nil, which
// selects the system CAs. Files in dir that contain no certificate are skipped, but finding no CA
// at all is an error.
func loadCAs(file, dir string) (*x509.CertPool, error) {
	if file == "" && dir == "" {
		return nil, nil //nolint:nilnil // there are none
	}
	pool, found := x509.NewCertPool(), false
	for _, name := range caFiles(file, dir) {
		text, err := readPEM(name)
		if err != nil {
			return nil, err
		}
		ok := pool.AppendCertsFromPEM(text)
		if !ok && name == file {
			return nil, fmt.Errorf("%s contains no PEM certificate", file)
		}
		found = found || ok
	}
	if !found {
		return nil, fmt.Errorf("no file in %s contains a PEM certificate", dir)
	}
	return pool, nil
}

// caFiles returns file, unless it is empty, followed by the paths of the regular files in dir.
func caFiles(file, dir string) []string {
	var names []string
	if file != "" {
		names = append(names, file)
	}
	// An unreadable directory yields no CAs. Having no CA at all is reported by the caller.
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if name := filepath.Join(dir, e.Name()); isFile(name) {
			names = append(names, name)
		}
	}
	return names
}

func isFile(name string) bool {
	i, err := os.Stat(name)
	return err == nil && i.Mode().IsRegular()
}

// stamp is the size and modification time of a file, which are used to detect changes.
type stamp struct {
	name string
	size int64
	at   time.Time
}

// stampsOf returns a stamp for each certificate, key and CA file. The stamp of a missing file has
// only a name.
func stampsOf(f Files) []stamp {
	var out []stamp
	for _, name := range append([]string{f.Server.Cert, f.Server.Key, f.Client.Cert, f.Client.Key},
		caFiles(f.CAFile, f.CADir)...) {
		s := stamp{name: name}
		if i, err := os.Stat(name); name != "" && err == nil {
			s.size, s.at = i.Size(), i.ModTime()
		}
		out = append(out, s)
	}
	return out
}
