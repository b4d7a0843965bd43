package ports

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
)

// failingListener is a listener of a process without free descriptors.
type failingListener struct{ net.Listener }

func (failingListener) Accept() (net.Conn, error) { return nil, syscall.EMFILE }
func (failingListener) Close() error              { return nil }

// recoveringListener fails a number of times for lack of resources, and then reports that it is
// closed.
type recoveringListener struct {
	net.Listener
	times int
}

func (l *recoveringListener) Accept() (net.Conn, error) {
	if l.times > 0 {
		l.times--
		return nil, syscall.ENOBUFS
	}
	return nil, net.ErrClosed
}

// Running out of resources neither closes a port nor floods the log.
func TestAcceptIsRetriedWhenOutOfResources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		began := time.Now()
		l := &retryListener{
			Listener: &recoveringListener{times: 2400}, directive: "grpc-port",
			log: slog.New(slog.NewTextHandler(&log, nil)),
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) || time.Since(began) != 2*time.Minute {
			t.Errorf("got %v after %v; want net.ErrClosed after two minutes", err, time.Since(began))
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("got %d lines in two minutes, want 2", n)
		}
	})
}

// Accept returns errors so that its caller can back off. Nothing spins, before or after Close.
func TestListenersReturnErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fanIn{
			listeners: []net.Listener{failingListener{}, failingListener{}}, conns: make(chan acceptResult),
			closed: make(chan struct{}),
		}
		for range 5 {
			if c, err := f.Accept(); c != nil || !errors.Is(err, syscall.EMFILE) {
				t.Errorf("got %v, %v; want no connection", c, err)
			}
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		synctest.Wait() // The bubble finishes only after the accepting goroutines have exited.
	})
}

// An optional address is skipped if the machine lacks it. It is not skipped if another process has
// its port, because clients would reach that process.
func TestOptionalBindAddressIsSkippedOnlyIfUnavailable(t *testing.T) {
	for _, c := range []struct {
		bind []config.Bind
		err  error
		want error
	}{
		{[]config.Bind{{Host: "127.0.0.1"}, {Host: "10.0.0.4", Optional: true}}, syscall.EADDRNOTAVAIL, nil},
		{[]config.Bind{{Host: "127.0.0.1"}, {Host: "::1", Optional: true}}, syscall.EAFNOSUPPORT, nil},
		{[]config.Bind{{Host: "127.0.0.1"}, {Host: "a.example", Optional: true}}, &net.DNSError{}, nil},
		{[]config.Bind{{Host: "127.0.0.1"}, {Host: "10.0.0.4", Optional: true}}, syscall.EADDRINUSE, syscall.EADDRINUSE},
		{[]config.Bind{{Host: "*"}, {Host: "::1", Optional: true}}, syscall.EADDRINUSE, nil}, // The wildcard covers it.
		{[]config.Bind{{Host: "127.0.0.1"}, {Host: "10.0.0.4"}}, syscall.EADDRNOTAVAIL, syscall.EADDRNOTAVAIL},
	} {
		calls := 0
		open := func(_ context.Context, network, address string) (net.Listener, error) {
			if calls++; calls > 1 {
				return nil, &net.OpError{Op: "listen", Err: c.err}
			}
			return net.Listen(network, address)
		}
		l, err := Listen(t.Context(), open, &config.Config{Bind: c.bind}, "port", 0)
		if !errors.Is(err, c.want) {
			t.Errorf("%v, the second fails with %v: got %v, want %v", c.bind, c.err, err, c.want)
		}
		if err == nil {
			_ = l.Close()
		}
	}
}

func TestSingleFamilyWildcardListensOnThatFamily(t *testing.T) {
	for bind, want := range map[string]string{config.AllIPv4: "tcp4", config.AllIPv6: "tcp6", "0.0.0.0": "tcp"} {
		c, err := config.ParseOnly(config.Input{Args: []string{"--bind", bind}}, "bind")
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		_, _ = Listen(t.Context(), func(_ context.Context, network, _ string) (net.Listener, error) {
			got = network
			return nil, syscall.EMFILE
		}, c, "port", 0)
		if got != want {
			t.Errorf("bind %s listens on %q; want %q", bind, got, want)
		}
	}
}
