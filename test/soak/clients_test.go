package soak

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnClients connects to every port and disconnects abruptly: after a request, or in the middle
// of a request, a reply or a watch.
func churnClients(ctx context.Context, l *fixture) (int, error) {
	visits := []func(ctx context.Context, n *node) error{
		sentinelPort("PING\r\n"),
		sentinelPort("*3\r\n$8\r\nSENTINEL\r\n$7\r\nmas"),
		sentinelPort("SUBSCRIBE +switch-master +sdown\r\n"),
		sentinelPort("PSUBSCRIBE *\r\nPING\r\n"),
		httpPort("GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n"),
		httpPort("GET /readyz HTTP/1.1\r\nHost: n\r\n\r\n"),
		httpPort("GET /dashboard/watch HTTP/1.1\r\nHost: n\r\n\r\n"),
		httpPort("GET /metr"),
		watchEvents,
		watchMasters,
	}
	const rounds = 10
	return rounds * len(visits), runConcurrently(rounds*len(visits), func(i int) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		return visits[i%len(visits)](ctx, l.nextNode())
	})
}

func sentinelPort(text string) func(context.Context, *node) error {
	return func(ctx context.Context, n *node) error { return sendAndReset(ctx, n.Addr(), text) }
}

func httpPort(text string) func(context.Context, *node) error {
	return func(ctx context.Context, n *node) error { return sendAndReset(ctx, n.HTTPAddr(), text) }
}

// sendAndReset sends text, reads a few bytes of the reply if there is one, and resets the
// connection.
func sendAndReset(ctx context.Context, addr, text string) error {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := c.(*net.TCPConn).SetLinger(0); err != nil {
		return err
	}
	if _, err := io.WriteString(c, text); err != nil {
		return err
	}
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, _ = c.Read(make([]byte, 10))
	return nil
}

func watchEvents(ctx context.Context, n *node) error {
	return watch(n, func(api lab.API) error {
		w, err := api.Masters.WatchEvents(ctx, &sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{}})
		if err == nil {
			_, err = w.Recv()
		}
		return err
	})
}

func watchMasters(ctx context.Context, n *node) error {
	return watch(n, func(api lab.API) error {
		w, err := api.Masters.WatchMasters(ctx, &sentinelv1.WatchMastersRequest{})
		if err == nil {
			_, err = w.Recv()
		}
		return err
	})
}

// watch starts a watch on a new connection and then closes the connection.
func watch(n *node, begin func(lab.API) error) error {
	api, err := lab.DialAddr(n.GRPCAddr())
	if err != nil {
		return err
	}
	if err := begin(api); err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	return api.Close()
}
