package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// clientRows returns the measurements of how Sentinel protocol clients experience a crash.
func clientRows() []row {
	return []row{
		{
			name: "event", what: "Master crash (SIGKILL) + down-after",
			until: "A subscriber on every node receives `+switch-master`", median: 25 * time.Millisecond,
			timing: "default", sentinel: true, round: measureSwitchEvent,
		},
		{
			name: "outage", what: "Last acknowledged write of a go-redis `FailoverClient` before a master crash",
			until:  "Next acknowledged write (includes down-after)",
			median: 1150 * time.Millisecond, timing: "default", sentinel: true,
			round: func(ctx context.Context, l *lab.Site) (time.Duration, error) { return measureOutage(ctx, l, 0) },
		},
	}
}

// measureSwitchEvent kills the master and returns the time until every node has published
// +switch-master, minus down-after.
func measureSwitchEvent(ctx context.Context, l *lab.Site) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Limit)
	defer cancel()
	nodes := l.Addrs()
	heard, errs := make([]time.Time, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		conn, in, err := subscribe(ctx, node, "+switch-master")
		if err != nil {
			return 0, err
		}
		defer func() { _ = conn.Close() }()
		wg.Go(func() { errs[i] = untilLine(in, lab.MasterName+" "); heard[i] = time.Now() })
	}
	begun := time.Now()
	if err := l.Master.Kill(); err != nil {
		return 0, err
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	last := begun
	for _, at := range heard {
		if at.After(last) {
			last = at
		}
	}
	return last.Sub(begun) - lab.DownAfter, nil
}

// subscribe returns a connection with a confirmed subscription to the channel.
func subscribe(ctx context.Context, node, channel string) (net.Conn, *bufio.Reader, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", node)
	if err != nil {
		return nil, nil, err
	}
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	// Messages are short, and a small buffer saves memory with 10,000 subscribers.
	in := bufio.NewReaderSize(conn, 512)
	if _, err := fmt.Fprintf(conn, "SUBSCRIBE %s\r\n", channel); err != nil {
		return nil, nil, err
	}
	return conn, in, untilLine(in, ":1")
}

// untilLine reads up to and including the first line that starts with begin.
func untilLine(in *bufio.Reader, begin string) error {
	for {
		line, err := in.ReadString('\n')
		if err != nil || strings.HasPrefix(line, begin) {
			return err
		}
	}
}

// measureOutage kills the master while a FailoverClient writes every millisecond, and returns the
// gap between acknowledged writes. The client waits for redial between connection attempts; zero
// selects the go-redis default.
func measureOutage(ctx context.Context, l *lab.Site, redial time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Limit)
	defer cancel()
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: lab.MasterName, SentinelAddrs: l.Addrs(), DialerRetryTimeout: redial,
	})
	defer func() { _ = client.Close() }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	last, killed := time.Time{}, false
	for n := 0; ; n++ {
		err := client.Set(ctx, "outage", n, 0).Err()
		now := time.Now()
		switch {
		case ctx.Err() != nil:
			return 0, fmt.Errorf("no write was acknowledged again: %w", err)
		case err != nil && !killed:
			return 0, err
		case err == nil && killed:
			return now.Sub(last), nil
		case err == nil:
			last = now
		}
		if n == 200 {
			if err := l.Master.Kill(); err != nil {
				return 0, err
			}
			killed = true
		}
		<-tick.C
	}
}
