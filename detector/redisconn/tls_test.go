package redisconn

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func certificate(t *testing.T, host string) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{host}, NotAfter: time.Now().Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

func TestTLSDialVerifiesTheCertificateAndReportsExpiry(t *testing.T) {
	cert, pool := certificate(t, "redis.example")
	d := &Dialer{TLS: func(host string) *tls.Config {
		return &tls.Config{RootCAs: pool, ServerName: host}
	}, DialContext: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer func() { _ = server.Close() }()
			s := tls.Server(server, &tls.Config{Certificates: []tls.Certificate{cert}})
			if _, err := s.Read(make([]byte, 100)); err == nil {
				_, _ = s.Write([]byte("+PONG\r\n"))
			}
		}()
		return client, nil
	}}
	m := &raftfsm.Master{Options: raftfsm.Options{TLS: "yes"}}
	c, err := d.Dial(bounded(t), TargetOf(m, raftfsm.Addr{Host: "redis.example", Port: 1}), "")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if class, err := c.Ping(bounded(t)); class != detector.ReplyPong || err != nil {
		t.Errorf("got %v, %v; want %v and no error", class, err, detector.ReplyPong)
	}
	if left := time.Until(c.CertificateExpiry()); left <= 0 || left > time.Hour {
		t.Errorf("the certificate expires in %v; want between zero and an hour", left)
	}
	if _, err := d.Dial(bounded(t), TargetOf(m, raftfsm.Addr{Host: "other.example", Port: 1}),
		""); CauseOf(err) != raftfsm.CauseAuth {
		t.Errorf("a certificate for another name: %v; want %v", err, raftfsm.CauseAuth)
	}
}

// An instance without TLS, or one that rejects the client certificate, counts as alive.
func TestRefusedTLSHandshakeCountsAsAnAuthFailure(t *testing.T) {
	cert, pool := certificate(t, "redis.example")
	for name, serve := range map[string]func(net.Conn){
		"no TLS": func(c net.Conn) {
			_, _ = c.Read(make([]byte, 1000))
			_, _ = c.Write([]byte("-ERR Protocol error\r\n"))
		},
		"no client certificate": func(c net.Conn) {
			s := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert})
			_ = s.Handshake()
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
			go func() {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				serve(conn)
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}()
			d := &Dialer{TLSDefault: true, TLS: func(string) *tls.Config {
				return &tls.Config{RootCAs: pool, ServerName: "redis.example"}
			}}
			c, err := d.Dial(bounded(t), target(t, l.Addr().String()), "")
			if err == nil {
				_, err = c.Ping(bounded(t))
			}
			if class, refused := Refusal(err); !refused || class != detector.ReplyAuth ||
				CauseOf(err) != raftfsm.CauseAuth {
				t.Errorf("got %v with cause %v; want class %v and cause %v", err, CauseOf(err),
					detector.ReplyAuth, raftfsm.CauseAuth)
			}
			if DescribeTLSError(err) == "" {
				t.Errorf("DescribeTLSError does not describe %v as a failed handshake", err)
			}
		})
	}
}

// A real Redis on a plaintext port ignores the ClientHello. It counts as alive, but a stopped
// process does not.
func TestTLSDialOfAPlaintextPortCountsAsAnAuthFailure(t *testing.T) {
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	d := &Dialer{TLSDefault: true}
	dial := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := d.Dial(ctx, target(t, r.Addr()), "")
		return err
	}
	if err := dial(); CauseOf(err) != raftfsm.CauseAuth || !errors.Is(err, errNoTLS) {
		t.Errorf("got %v with cause %v; want cause %v and %v", err, CauseOf(err), raftfsm.CauseAuth, errNoTLS)
	}
	if err := r.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if _, refused := Refusal(dial()); refused {
		t.Error("a stopped instance counts as responsive")
	}
	if err := r.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}
