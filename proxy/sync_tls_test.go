package proxy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
)

// enableTLS replaces the master with one that also has a TLS port. It returns that port's address,
// and the configurations of a client and of another server with the same certificate.
func (s *syncSite) enableTLS() (addr string, client, server *tls.Config) {
	t := s.t
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"redis"},
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	file := filepath.Join(t.TempDir(), "redis.pem")
	must(t, os.WriteFile(file, both, 0o600))
	port, err := s.launcher.Port()
	must(t, err)
	s.master = s.startMaster("tls-port "+strconv.Itoa(port), "tls-auth-clients no", "tls-cert-file "+file,
		"tls-key-file "+file, "tls-ca-cert-file "+file)

	pair, err := tls.X509KeyPair(both, both)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	return "127.0.0.1:" + strconv.Itoa(port),
		&tls.Config{RootCAs: roots, ServerName: "redis", MinVersion: tls.VersionTLS12},
		&tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
}

// useTLS makes the proxy reach the master over TLS, and optionally terminate the TLS of its clients.
// It returns the master's TLS address and a configuration for clients, which the caller may change.
func (s *syncSite) useTLS(terminate bool) (string, *tls.Config) {
	addr, client, server := s.enableTLS()
	dialer := redisconn.Dialer{TLSDefault: true, TLS: func(string) *tls.Config { return client }}
	s.options.DialBarrier = func(ctx context.Context, _ string, _ Backend, v uint64) (BarrierConn, error) {
		return dialer.DialBarrier(ctx, targetAt(addr), v, "test")
	}
	s.options.DialInspector = func(ctx context.Context, _ string, _ Backend) (Inspector, error) {
		return dialer.Dial(ctx, targetAt(addr), "")
	}
	if terminate {
		s.settings.TLS = server
		s.options.Dial = func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
			return (&tls.Dialer{Config: client}).DialContext(ctx, "tcp", addr)
		}
	}
	return addr, client.Clone()
}

// Replies are held, gathered and drained both with end-to-end TLS and if the proxy terminates TLS.
func TestSyncHoldsAndDrainsRepliesOverTLS(t *testing.T) {
	for _, mode := range []string{"end-to-end", "terminated"} {
		t.Run(mode, func(t *testing.T) {
			s := newSyncSite(t)
			addr, clientTLS := s.useTLS(mode == "terminated")
			s.addReplicas("")
			g := s.syncGroup(1, s.replicas...)
			g.Master = Backend{Addr: addr, TLS: true}
			s.commit(g)
			s.start()
			c := s.wrap(tls.Client(dial(t, s.addr), clientTLS))
			const size = 8 << 20
			c.send("SETRANGE large " + strconv.Itoa(size-1) + " x").expect(":" + strconv.Itoa(size))
			before := s.proxy.Status()[0].Barriers
			c.send("GET large").expect("$"+strconv.Itoa(size), strings.Repeat("\x00", size-1)+"x")
			if n, most := s.proxy.Status()[0].Barriers-before, int64(size/len(buffer{})*3/4); n > most {
				t.Errorf("got %d barriers for one reply; want at most %d", n, most)
			}

			must(t, s.replicas[0].Freeze())
			c.send("SET k v").expectHeld()
			g.Leaving, g.Sync = true, s.syncGroup(1).Sync
			s.commit(g)
			c.expect("+OK")
			c.expectClosed()
		})
	}
}

// A drained TLS client gets EOF, instead of the alert with which Redis responds to a half-close.
func TestDrainClosesTLSCleanly(t *testing.T) {
	for _, mode := range []string{"TLS 1.2", "TLS 1.3", "terminated"} {
		t.Run(mode, func(t *testing.T) {
			forEvents(t, drainEvents, func(t *testing.T, s *drainSite) {
				addr, clientTLS := s.useTLS(mode == "terminated")
				s.group.Master = Backend{Addr: addr, TLS: true}
				s.serve()
				if mode == "TLS 1.2" {
					clientTLS.MaxVersion = tls.VersionTLS12
				}
				c := s.wrap(tls.Client(dial(t, s.addr), clientTLS))
				c.send("PING").expect("+PONG")
				s.drain()
				if got, err := c.in.Peek(1); !errors.Is(err, io.EOF) {
					t.Errorf("got %q, %v; want EOF", got, err)
				}
			})
		})
	}
}
