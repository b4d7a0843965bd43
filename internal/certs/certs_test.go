package certs

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/youmark/pkcs8"
)

// issue writes a certificate for hosts, signed by the CA in dir, and returns its files.
func issue(t *testing.T, dir, name string, hosts ...string) Files {
	t.Helper()
	a, _, err := OpenAuthority(dir, "test")
	if err != nil {
		t.Fatal(err)
	}
	p := Pair{Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key")}
	if err := a.Issue(p.Cert, p.Key, name, hosts...); err != nil {
		t.Fatal(err)
	}
	return Files{Server: p, CAFile: filepath.Join(dir, "ca.crt"), ClientAuth: tls.RequireAndVerifyClientCert}
}

func open(t *testing.T, f Files) *Store {
	t.Helper()
	s, err := New(f)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// serve starts a TLS echo server, which also accepts plaintext if plain is true.
func serve(t *testing.T, s *Store, plain bool) (address string) {
	t.Helper()
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	l := &Listener{Listener: raw, Config: s.Server(), Plain: func() bool { return plain }}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close() }()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	return raw.Addr().String()
}

// echo sends a line and returns an error if it is not echoed.
func echo(conn net.Conn, err error) error {
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := fmt.Fprintln(conn, "hello"); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && line != "hello\n" {
		err = fmt.Errorf("got %q", line)
	}
	return err
}

func never() bool  { return false }
func always() bool { return true }

// Both sides verify each other against the CA, and verify the host name if configured.
func TestMutualTLSVerifiesCAAndHostName(t *testing.T) {
	ours, theirs := t.TempDir(), t.TempDir()
	server := issue(t, ours, "node", "127.0.0.1")
	elsewhere := issue(t, ours, "elsewhere", "10.9.9.9")
	client := issue(t, ours, "client")
	foreign := issue(t, theirs, "client")
	strict := client
	strict.VerifyHostname = true
	half := foreign
	half.CAFile = client.CAFile // This client trusts the server, but the server does not trust it.
	for _, c := range []struct {
		name           string
		server, client Files
		plain          bool // at the server
		fallBack       bool
		want           string // in the error; "" for none
	}{
		{"same CA", server, client, false, false, ""},
		{"matching host name", server, strict, false, false, ""},
		{"another host's certificate", elsewhere, client, false, false, ""},
		{"wrong host name, with verification", elsewhere, strict, false, false, "10.9.9.9"},
		{"untrusted server", server, foreign, false, false, "unknown authority"},
		{"untrusted server causes no plaintext fallback", server, foreign, true, true, "unknown authority"},
		{"untrusted client", server, half, false, false, "tls"},
	} {
		t.Run(c.name, func(t *testing.T) {
			address := serve(t, open(t, c.server), c.plain)
			dial := Dialer(new(net.Dialer).DialContext, open(t, c.client).Client, func() bool { return c.fallBack })
			err := echo(dial(t.Context(), "tcp", address))
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

// While a cluster migrates to TLS it accepts both protocols. Afterwards it rejects plaintext.
func TestPlaintextIsAcceptedOnlyIfTLSIsOptional(t *testing.T) {
	dir := t.TempDir()
	node := open(t, issue(t, dir, "node", "127.0.0.1"))
	plaintext := new(net.Dialer).DialContext
	optional, strict := Dialer(plaintext, node.Client, always), Dialer(plaintext, node.Client, never)
	both, secure := serve(t, node, true), serve(t, node, false)
	for name, c := range map[string]struct {
		dial DialFunc
		to   string
		want bool
	}{
		"TLS to both": {strict, both, true}, "plain to both": {plaintext, both, true},
		"TLS to TLS": {optional, secure, true}, "plain to TLS": {plaintext, secure, false},
	} {
		if err := echo(c.dial(t.Context(), "tcp", c.to)); (err == nil) != c.want {
			t.Errorf("%s: got %v; want it accepted: %t", name, err, c.want)
		}
	}
	// This server has no TLS and closes connections that it does not understand.
	old, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = old.Close() })
	go func() {
		for {
			c, err := old.Accept()
			if err != nil {
				return
			}
			line, _ := bufio.NewReader(c).ReadString('\n')
			if line == "hello\n" {
				_, _ = io.WriteString(c, line)
			}
			_ = c.Close()
		}
	}()
	if err := echo(optional(t.Context(), "tcp", old.Addr().String())); err != nil {
		t.Errorf("connecting to a node without TLS: got %v; want no error", err)
	}
	if err := echo(strict(t.Context(), "tcp", old.Addr().String())); err == nil {
		t.Error("a node that requires TLS fell back to plaintext")
	}
}

// New files apply to new connections, invalid files change nothing, and open connections continue.
func TestRenewedCertificateAppliesToNewConnections(t *testing.T) {
	dir := t.TempDir()
	files := issue(t, dir, "node", "127.0.0.1")
	s := open(t, files)
	address := serve(t, s, false)
	dial := func() net.Conn {
		t.Helper()
		conn, err := Dialer(new(net.Dialer).DialContext, s.Client, never)(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	serial := func(c net.Conn) string {
		return c.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	established := dial()
	first := serial(established)
	if changed, err := s.Refresh(); changed || err != nil {
		t.Errorf("nothing has changed: got %v, %v; want no error", changed, err)
	}
	if err := os.WriteFile(files.Server.Cert, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Refresh(); err == nil {
		t.Error("a file without a certificate was accepted")
	}
	if got := dial(); serial(got) != first {
		t.Error("invalid files replaced the certificate")
	}
	if err := errors.Join(os.Remove(files.Server.Cert), os.Remove(files.Server.Key)); err != nil {
		t.Fatal(err)
	}
	issue(t, dir, "node", "127.0.0.1")
	if changed, err := s.Refresh(); !changed || err != nil {
		t.Errorf("the files have changed: got %v, %v; want no error", changed, err)
	}
	if got := dial(); serial(got) == first {
		t.Error("the old certificate is still served")
	}
	if err := echo(established, nil); err != nil {
		t.Errorf("an established connection was closed: got %v; want no error", err)
	}
	if left := time.Until(s.Expiry()); left < leafLifetime-2*time.Hour || left > leafLifetime {
		t.Errorf("the certificate expires in %v; want at least %v and at most %v",
			left, leafLifetime-2*time.Hour, leafLifetime)
	}
}

// An expired certificate never replaces a valid one, but a node can start with it.
func TestExpiredCertificateDoesNotReplaceValidOne(t *testing.T) {
	dir := t.TempDir()
	files := issue(t, dir, "node", "127.0.0.1")
	s := open(t, files)
	good := s.Expiry()
	authority, _, err := OpenAuthority(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := sign(newTemplate("old", -time.Minute), authority)
	if err := errors.Join(err, os.Remove(files.Server.Cert), os.Remove(files.Server.Key),
		createPair(files.Server.Cert, files.Server.Key, cert, key)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Refresh(); err == nil || !strings.Contains(err.Error(), "expired on") || !s.Expiry().Equal(good) {
		t.Errorf("got %v, and the certificate expires on %v; want an error with %q", err, s.Expiry(), "expired on")
	}
	if _, err := New(files); err != nil {
		t.Errorf("a node with no other certificate: got %v; want no error", err)
	}
}

// An encrypted key is decrypted with its password.
func TestEncryptedKeyNeedsItsPassword(t *testing.T) {
	files := issue(t, t.TempDir(), "node", "127.0.0.1")
	text, err := os.ReadFile(files.Server.Key)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	der, err := pkcs8.MarshalPrivateKey(key, []byte("sesame"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(files.Server.Key, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}),
		0o600); err != nil {
		t.Fatal(err)
	}
	for password, want := range map[string]string{
		"sesame": "", "": "no password is configured", "guess": "does not decrypt the key",
	} {
		files.Server.Password = password
		if _, err := New(files); want == "" && err != nil ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("password %q: %v; want %q", password, err, want)
		}
	}
}

// A client that sends nothing does not block other clients.
func TestIdleClientDoesNotBlockOthers(t *testing.T) {
	s := open(t, issue(t, t.TempDir(), "node", "127.0.0.1"))
	address := serve(t, s, false)
	silent, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := echo(Dialer(new(net.Dialer).DialContext, s.Client, never)(ctx, "tcp", address)); err != nil {
		t.Error(err)
	}
}

// A host may have the same name as the CA. OpenSSL rejects a certificate whose subject equals its
// issuer.
func TestHostMayHaveTheSameNameAsTheCA(t *testing.T) {
	dir := t.TempDir()
	a, _, err := OpenAuthority(dir, "sentineld")
	if err != nil {
		t.Fatal(err)
	}
	pair := Pair{Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key")}
	if err := a.Issue(pair.Cert, pair.Key, "sentineld", "sentineld"); err != nil {
		t.Fatal(err)
	}
	cert, err := pair.read()
	if err != nil || bytes.Equal(cert.Leaf.RawSubject, cert.Leaf.RawIssuer) {
		t.Errorf("%v: issued by %v, %v; want another issuer, and no error", cert.Leaf.Subject, cert.Leaf.Issuer, err)
	}
}

// A certificate is unusable once its CA has expired.
func TestExpiryIsLimitedByTheCA(t *testing.T) {
	dir := t.TempDir()
	template := newTemplate("ca", 5*24*time.Hour)
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	cert, key, err := sign(template, nil)
	if err := errors.Join(err,
		createPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"), cert, key)); err != nil {
		t.Fatal(err)
	}
	if got := time.Until(open(t, issue(t, dir, "node", "127.0.0.1")).Expiry()); got > 5*24*time.Hour {
		t.Errorf("the certificate expires in %v; want it to expire with the CA, in 5 days", got)
	}
}

// If a reload switches to new files while a refresh reads the rotated old ones, the new files win.
func TestConcurrentRefreshDoesNotUndoReload(t *testing.T) {
	old, next := issue(t, t.TempDir(), "old"), issue(t, t.TempDir(), "new")
	for round := range 200 {
		s := open(t, old)
		if err := os.Chtimes(old.Server.Cert, time.Time{}, time.Unix(int64(round+1), 0)); err != nil {
			t.Fatal(err)
		}
		refreshed := make(chan error)
		go func() { _, err := s.Refresh(); refreshed <- err }()
		if err := errors.Join(s.Use(next), <-refreshed); err != nil {
			t.Fatal(err)
		}
		if got := s.current.Load().files.Server; got != next.Server {
			t.Fatalf("round %d: %s is in use; want %s", round, got.Cert, next.Server.Cert)
		}
	}
}

func TestGroupsRestrictOutgoingConnections(t *testing.T) {
	f := issue(t, t.TempDir(), "node", "127.0.0.1")
	address := serve(t, open(t, f), false)
	f.Groups = []tls.CurveID{tls.CurveP384}
	conn, err := tls.Dial("tcp", address, open(t, f).Client("127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.ConnectionState().CurveID; got != tls.CurveP384 {
		t.Errorf("got the group %v; want %v", got, tls.CurveP384)
	}
}
