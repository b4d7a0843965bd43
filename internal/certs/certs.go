// Package certs keeps the certificates of a node: what it serves with, what it presents to others, and what it checks others by. All of them can be
// replaced while connections stand.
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
)

// Pair is a certificate and its key, both in PEM; Password opens a key that is encrypted.
type Pair struct{ Cert, Key, Password string }

// Files say where the certificates are, and how strict to be.
type Files struct {
	// Server is presented to clients; Client to servers, Server where it is empty.
	Server, Client Pair
	// CAFile and CADir hold the authorities that others are checked by; without both it is those of the system.
	CAFile, CADir string
	// ClientAuth is what clients have to present.
	ClientAuth tls.ClientAuthType
	// Names has a server's certificate be for the host that was dialled. Without it any certificate of the authorities will do, as with Redis; where
	// none are configured, the name is checked in any case.
	Names bool
	// Least and Most are versions of TLS; 0 is Go's choice. Ciphers are for TLS 1.2; nil is Go's choice.
	Least, Most uint16
	Ciphers     []uint16
}

// Store gives TLS configurations that always go by the certificates that were read last.
type Store struct {
	now atomic.Pointer[material]
	// reading is held while files are read and put to use. Else a refresh could bring back the files that Use has just replaced.
	reading sync.Mutex
}

// material is what the files held.
type material struct {
	files          Files
	server, client *tls.Certificate // nil for none
	authorities    *x509.CertPool   // nil for the system's
	stamps         []stamp
}

// New reads the files.
func New(f Files) (*Store, error) {
	s := &Store{}
	return s, s.Use(f)
}

// Use has other files count for all connections from now on. After an error those of before do, and so they do where the new certificate has ended and
// theirs has not.
func (s *Store) Use(f Files) error {
	s.reading.Lock()
	defer s.reading.Unlock()
	return s.use(f)
}

func (s *Store) use(f Files) error {
	m, err := read(f)
	if err != nil {
		return err
	}
	now := time.Now()
	if old := s.now.Load(); old != nil && m.ended(now) && !old.ended(now) {
		return fmt.Errorf("a certificate in the new files expired on %s UTC", m.ends().UTC().Format(time.DateTime))
	}
	s.now.Store(m)
	return nil
}

// Refresh reads the files anew where one of them has changed, and reports whether one has.
func (s *Store) Refresh() (changed bool, err error) {
	s.reading.Lock()
	defer s.reading.Unlock()
	m := s.now.Load()
	if slices.Equal(m.stamps, stampsOf(m.files)) {
		return false, nil
	}
	return true, s.use(m.files)
}

// Ends is when the first of the node's own certificates ends, or the authority that it is checked by; zero for none.
func (s *Store) Ends() time.Time { return s.now.Load().ends() }

func (m *material) ended(now time.Time) bool { end := m.ends(); return !end.IsZero() && now.After(end) }

func (m *material) ends() time.Time {
	var first time.Time
	for _, c := range []*tls.Certificate{m.server, m.client} {
		if c == nil {
			continue
		}
		if end := m.end(c); first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

// end is until when a certificate is accepted by those who have the same authorities.
func (m *material) end(c *tls.Certificate) time.Time {
	if m.authorities == nil {
		return c.Leaf.NotAfter
	}
	between := x509.NewCertPool()
	for _, der := range c.Certificate[1:] {
		if ca, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(ca)
		}
	}
	chains, err := c.Leaf.Verify(x509.VerifyOptions{
		Roots: m.authorities, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: c.Leaf.NotBefore.Add(time.Second),
	})
	if err != nil { // it is another authority's, whose certificate is not here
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

// Server is a configuration to serve clients by. protocols are those of ALPN.
func (s *Store) Server(protocols ...string) *tls.Config {
	return s.server(func(f Files) tls.ClientAuthType { return f.ClientAuth }, protocols...)
}

// ServerOfAll wants no certificate of anybody, whatever is configured.
func (s *Store) ServerOfAll(protocols ...string) *tls.Config {
	return s.server(func(Files) tls.ClientAuthType { return tls.NoClientCert }, protocols...)
}

// ServerOfNodes wants one of everybody, whatever is configured: only nodes come, and each has its own.
func (s *Store) ServerOfNodes() *tls.Config {
	return s.server(func(Files) tls.ClientAuthType { return tls.RequireAndVerifyClientCert })
}

func (s *Store) server(auth func(Files) tls.ClientAuthType, protocols ...string) *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { //nolint:gosec // the version stands in what it gives
		m := s.now.Load()
		if m.server == nil {
			return nil, errors.New("no certificate is configured")
		}
		return &tls.Config{
			Certificates: []tls.Certificate{*m.server}, ClientAuth: auth(m.files), ClientCAs: m.authorities, NextProtos: protocols,
			MinVersion: m.least(), MaxVersion: m.files.Most, CipherSuites: m.files.Ciphers,
		}, nil
	}}
}

// Client is a configuration to dial a host by.
func (s *Store) Client(host string) *tls.Config {
	m := s.now.Load()
	c := &tls.Config{
		ServerName: host, RootCAs: m.authorities, MinVersion: m.least(), MaxVersion: m.files.Most, CipherSuites: m.files.Ciphers,
	}
	if m.client != nil {
		c.Certificates = []tls.Certificate{*m.client}
	}
	if m.authorities != nil && !m.files.Names {
		c.InsecureSkipVerify = true // the chain is checked all the same, and the name alone is not
		c.VerifyConnection = m.verifyChain
	}
	return c
}

func (m *material) least() uint16 { return max(m.files.Least, tls.VersionTLS12) }

// verifyChain checks that a server's certificate is of one of the authorities.
func (m *material) verifyChain(seen tls.ConnectionState) error {
	if len(seen.PeerCertificates) == 0 {
		return errors.New("the server did not present a certificate")
	}
	others := x509.NewCertPool()
	for _, c := range seen.PeerCertificates[1:] {
		others.AddCert(c)
	}
	if _, err := seen.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: m.authorities, Intermediates: others}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: seen.PeerCertificates, Err: err}
	}
	return nil
}

func read(f Files) (*material, error) {
	m := &material{files: f, stamps: stampsOf(f)} // before the files: what changes meanwhile is read again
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
	m.authorities, err = authorities(f.CAFile, f.CADir)
	return m, err
}

func (p Pair) read() (*tls.Certificate, error) {
	if p.Cert == "" {
		return nil, nil //nolint:nilnil // there is none
	}
	chain, err := os.ReadFile(p.Cert)
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(p.Key)
	if err != nil {
		return nil, err
	}
	if key, err = opened(key, p.Password); err != nil {
		return nil, fmt.Errorf("%s: %w", p.Key, err)
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", p.Cert, p.Key, err)
	}
	return &c, nil
}

// opened is a key in PEM without its encryption.
func opened(key []byte, password string) ([]byte, error) {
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

// authorities are those of a file and of a directory; nil for those of the system.
func authorities(file, dir string) (*x509.CertPool, error) {
	if file == "" && dir == "" {
		return nil, nil //nolint:nilnil // there are none
	}
	pool, found := x509.NewCertPool(), false
	for _, name := range authorityFiles(file, dir) {
		text, err := os.ReadFile(name)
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

func authorityFiles(file, dir string) []string {
	var names []string
	if file != "" {
		names = append(names, file)
	}
	entries, _ := os.ReadDir(dir) // one that cannot be read holds no authority, which is an error elsewhere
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

// stamp reports whether a file is still what it was.
type stamp struct {
	name string
	size int64
	at   time.Time
}

func stampsOf(f Files) []stamp {
	var out []stamp
	for _, name := range append([]string{f.Server.Cert, f.Server.Key, f.Client.Cert, f.Client.Key}, authorityFiles(f.CAFile, f.CADir)...) {
		s := stamp{name: name}
		if i, err := os.Stat(name); name != "" && err == nil {
			s.size, s.at = i.Size(), i.ModTime()
		}
		out = append(out, s)
	}
	return out
}
