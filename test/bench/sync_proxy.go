package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	// synchronous is the value of -only that measures just synchronous mode.
	synchronous = "synchronous"
	// syncReplicas is the number of replicas of each group.
	syncReplicas = 2
	// writesPerRun is the number of writes in one run of the clients that may send WAIT.
	writesPerRun = 50_000
)

// syncRoutes holds the addresses of one node's proxies for two equal groups, of which one is in
// synchronous mode. direct is the master of the other group.
type syncRoutes struct{ async, sync, direct string }

// benchSyncProxy compares the proxy in synchronous mode with the asynchronous proxy and with clients
// that send WAIT, and returns Markdown tables.
func benchSyncProxy(ctx context.Context, binary string, rounds int, progress *progressLog) (string, error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	routes, err := newSyncRoutes(ctx, s, binary)
	if err != nil {
		return "", withLogs(s, err)
	}
	cost, err := routes.costTable(ctx, rounds, progress)
	if err != nil {
		return "", withLogs(s, err)
	}
	waits, err := routes.waitTable(ctx, rounds, progress)
	if err != nil {
		return "", withLogs(s, err)
	}
	return cost + "\n" + waits, nil
}

// newSyncRoutes starts a cluster and both groups, and waits until the in-sync set is complete.
func newSyncRoutes(ctx context.Context, s *lab.Lab, binary string) (r syncRoutes, err error) {
	const syncName = "synchronous"
	d, err := s.NewSentineld(binary)
	if err != nil {
		return r, err
	}
	node := d.Nodes[0]
	for name, addr := range map[string]*string{lab.MasterName: &r.async, syncName: &r.sync} {
		port, err := s.Port()
		if err != nil {
			return r, err
		}
		*addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		if err := node.AppendConfig(fmt.Sprintf("proxy %s %d", name, port)); err != nil {
			return r, err
		}
	}
	site, err := s.StartSite(ctx, d)
	if err != nil {
		return r, err
	}
	if err := settle(ctx, site); err != nil {
		return r, err
	}
	r.direct = site.Master.Addr()
	group, err := s.StartGroup(ctx, syncName, syncReplicas)
	if err != nil {
		return r, err
	}
	options := &sentinelv1.MasterOptions{Quorum: new(int32(2)), SyncReplication: new("on")}
	if err := node.Monitor(ctx, group, options); err != nil {
		return r, err
	}
	return r, lab.Poll.Until(ctx, func(ctx context.Context) error { return checkAllMembers(ctx, node, syncName) })
}

// checkAllMembers returns an error unless every replica is a member of the in-sync set.
func checkAllMembers(ctx context.Context, node *lab.Node, name string) error {
	m, err := node.Master(ctx, name)
	if err != nil {
		return err
	}
	replicas := m.GetSyncSet().GetReplicas()
	if len(replicas) != syncReplicas || slices.ContainsFunc(replicas, (*sentinelv1.SyncReplica).GetJoining) {
		return fmt.Errorf("the in-sync set is %v", replicas)
	}
	return nil
}

// costTable runs redis-benchmark through both proxies.
func (r syncRoutes) costTable(ctx context.Context, rounds int, progress *progressLog) (string, error) {
	var b strings.Builder
	b.WriteString("| `redis-benchmark -t set`, two replicas | Asynchronous proxy | Synchronous proxy | " +
		"Synchronous ÷ asynchronous |\n|---|---|---|---|\n")
	for _, row := range []struct {
		name string
		load benchmarkLoad
		// limit is the lowest ratio of the rates, or the highest ratio of the latencies with one client.
		limit float64
	}{
		{"50 clients: requests per second", benchmarkLoad{clients: 50, pipeline: 1, requests: 50_000}, 0.8},
		{"50 clients, `-P 16`: requests per second", benchmarkLoad{clients: 50, pipeline: 16, requests: 800_000}, 0.7},
		{"1 client: median latency (ms)", benchmarkLoad{clients: 1, pipeline: 1, requests: 10_000}, 2.2},
	} {
		latency := row.load.clients == 1
		values, err := alternate(rounds, 2, func(route int) (float64, error) {
			result, err := benchmark(ctx, []string{r.async, r.sync}[route], row.load)
			if latency {
				return result.p50, err
			}
			return result.rate, err
		})
		if err != nil {
			return "", err
		}
		fmt.Fprintf(progress, "%s  asynchronous %v, synchronous %v\n", row.name, values[0], values[1])
		async, sync := median(values[0]), median(values[1])
		if latency {
			progress.checkTarget(row.name, fmt.Sprintf("ratio ≤ %.1f", row.limit), sync/async <= row.limit)
			fmt.Fprintf(&b, "| %s | %.3f | %.3f | **%.2f** |\n", row.name, async, sync, sync/async)
		} else {
			progress.checkTarget(row.name, fmt.Sprintf("ratio ≥ %.1f", row.limit), sync/async >= row.limit)
			fmt.Fprintf(&b, "| %s | %s | %s | **%.2f** |\n", row.name, thousands(values[0]), thousands(values[1]),
				sync/async)
		}
	}
	return b.String(), nil
}

// waitTable compares the synchronous proxy with clients that send WAIT after each write.
// redis-benchmark cannot send two commands in turn, so all rows use the clients of writeRate.
func (r syncRoutes) waitTable(ctx context.Context, rounds int, progress *progressLog) (string, error) {
	rows := []struct {
		name, addr string
		wait       bool
	}{
		{"`SET` through the asynchronous proxy", r.async, false},
		{"`SET` through the synchronous proxy", r.sync, false},
		{"`SET`, then `WAIT 2 0`, through the asynchronous proxy", r.async, true},
		{"`SET`, then `WAIT 2 0`, directly", r.direct, true},
	}
	rates, err := alternate(rounds, len(rows), func(i int) (float64, error) {
		return writeRate(ctx, rows[i].addr, rows[i].wait)
	})
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("| 50 Go clients, two replicas | Writes per second | Relative to the first row |\n|---|---|---|\n")
	for i, row := range rows {
		fmt.Fprintf(progress, "%s  %.0f\n", row.name, rates[i])
		fmt.Fprintf(&b, "| %s | %s | %.2f |\n", row.name, thousands(rates[i]), median(rates[i])/median(rates[0]))
	}
	return b.String(), nil
}

// alternate measures each route once per round, and rotates which route goes first.
func alternate(rounds, routes int, measure func(route int) (float64, error)) ([][]float64, error) {
	values := make([][]float64, routes)
	for round := range rounds {
		for i := range routes {
			route := (round + i) % routes
			value, err := measure(route)
			if err != nil {
				return nil, err
			}
			values[route] = append(values[route], value)
		}
	}
	return values, nil
}

// writeRate returns the writes per second of 50 clients. If wait is set, each client sends WAIT
// after the reply to each write.
func writeRate(ctx context.Context, addr string, wait bool) (float64, error) {
	type exchange struct{ command, reply string }
	exchanges := []exchange{{"SET key xxx\r\n", "+OK\r\n"}}
	if wait {
		exchanges = append(exchanges,
			exchange{fmt.Sprintf("WAIT %d 0\r\n", syncReplicas), fmt.Sprintf(":%d\r\n", syncReplicas)})
	}
	conns := make([]net.Conn, 50)
	for i := range conns {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return 0, err
		}
		defer func() { _ = conn.Close() }()
		conns[i] = conn
	}
	began := time.Now()
	err := lab.Each(conns, func(conn net.Conn) error {
		if err := conn.SetDeadline(began.Add(lab.Limit)); err != nil {
			return err
		}
		in := bufio.NewReader(conn)
		for i := range writesPerRun / len(conns) * len(exchanges) {
			e := exchanges[i%len(exchanges)]
			if _, err := io.WriteString(conn, e.command); err != nil {
				return err
			}
			reply, err := in.ReadSlice('\n')
			if err != nil {
				return err
			}
			if string(reply) != e.reply {
				return fmt.Errorf("%s replied %q to %q", addr, reply, e.command)
			}
		}
		return nil
	})
	return writesPerRun / time.Since(began).Seconds(), err
}
