package link

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// serveWith returns the address of a server that passes each connection to handle.
func serveWith(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				handle(conn)
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}()
		}
	}()
	return l.Addr().String()
}

func TestPoolKeepsTheCauseOfAFailedConnection(t *testing.T) {
	secure := httptest.NewUnstartedServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	secure.StartTLS()
	defer secure.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(secure.Certificate())
	withTLS := func(roots *x509.CertPool) DialFunc {
		config := func(host string) *tls.Config { return &tls.Config{ServerName: host, RootCAs: roots} }
		return certs.Dialer(new(net.Dialer).DialContext, config, func() bool { return false })
	}
	node := func(secret string) string {
		return serveWith(t, func(conn net.Conn) { _, _, _ = credsOf("n2-b", secret).ServerHandshake(conn) })
	}
	stopped := httptest.NewServer(nil)
	stopped.Close()
	for want, c := range map[connfault.Kind]struct {
		address string
		dial    DialFunc
	}{
		connfault.Refused:            {address: stopped.Listener.Addr().String()},
		connfault.Hung:               {address: serveWith(t, func(net.Conn) {})},
		connfault.OtherProgram:       {address: serveWith(t, func(c net.Conn) { _, _ = io.WriteString(c, "-ERR\r\n") })},
		connfault.SecretsDiffer:      {address: node("other")},
		connfault.Rejected:           {address: node("")},
		connfault.CertificateInvalid: {secure.Listener.Addr().String(), withTLS(x509.NewCertPool())},
		connfault.TLSRejected:        {secure.Listener.Addr().String(), withTLS(trusted)},
	} {
		pool := NewPool(credsOf("n1-a", "s3cret"), c.dial, timing.Dev)
		conn, err := pool.Conn(c.address)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		conn.Connect()
		for s := conn.GetState(); s != connectivity.TransientFailure && conn.WaitForStateChange(ctx, s); {
			s = conn.GetState()
		}
		if got, _ := errors.AsType[connfault.Fault](pool.Fault(c.address)); got.Kind != want {
			t.Errorf("got the cause %d (%s), want %d", got.Kind, got.Text, want)
		}
		cancel()
		_ = pool.Close()
	}
}
