package redisconn

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// slowTLSDialer returns a dialer whose server takes the given time to connect, for its TLS handshake, and for each
// of so many replies. It then hangs.
func slowTLSDialer(t *testing.T, delay time.Duration, replies int) *Dialer {
	t.Helper()
	cert, pool := certificate(t, "redis.example")
	serve := func(c net.Conn) {
		defer func() { _ = c.Close() }()
		time.Sleep(delay)
		s := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true})
		for n := 0; ; n++ {
			if _, err := s.Read(make([]byte, 100)); err != nil {
				return
			}
			if n < replies {
				time.Sleep(delay)
				_, _ = s.Write([]byte("+OK\r\n"))
			}
		}
	}
	return &Dialer{
		TLSDefault: true,
		TLS:        func(host string) *tls.Config { return &tls.Config{RootCAs: pool, ServerName: host} },
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(delay):
			}
			client, server := net.Pipe()
			go serve(server)
			return client, nil
		},
	}
}

func TestExchangeTimeoutCancelsOnlyWorkWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		target := Target{Addr: raftfsm.Addr{Host: "redis.example", Port: 1}, ExchangeTimeout: limit}
		c, err := slowTLSDialer(t, limit*9/10, 2).Dial(t.Context(), target, "name")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := c.Do(t.Context(), "PING"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := c.Do(t.Context(), "PING"); CauseOf(err) != raftfsm.CauseTimeout || time.Since(began) != limit {
			t.Errorf("got %v after %v; want a timeout after %v", err, time.Since(began), limit)
		}
	})
}
