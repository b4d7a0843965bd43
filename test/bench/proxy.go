package main

import (
	"bufio"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	// haproxyProgram is provided by "make clients".
	haproxyProgram = "bin/clients/haproxy"
	// idleClients is the number of idle connections during the memory measurement.
	idleClients = 8000
	// wrongMasterTarget is how long writes may still reach the old master after a failover.
	wrongMasterTarget = 10 * time.Millisecond
)

// haproxyConfig is the HAProxy configuration that guides commonly recommend for Redis.
const haproxyConfig = `global
	maxconn 9000
defaults
	mode tcp
	timeout connect 1s
	timeout client 1h
	timeout server 1h
	timeout check 1s
listen redis
	bind 127.0.0.1:%d
	option tcp-check
	tcp-check send PING\r\n
	tcp-check expect string +PONG
	tcp-check send info\ replication\r\n
	tcp-check expect string role:master
	tcp-check send QUIT\r\n
	tcp-check expect string +OK
	default-server check inter 1s on-marked-down shutdown-sessions
`

// routes contains the ways to reach the master: directly, through HAProxy, through a node's proxy,
// and through a standalone proxy.
type routes struct {
	group                      *lab.Site
	haproxy, proxy, standalone string
	haproxyPID, standalonePID  int
}

// benchProxy measures the asynchronous and the synchronous proxy, and returns Markdown tables.
func benchProxy(ctx context.Context, binary, only string, rounds int, progress *progressLog) (string, error) {
	if only == synchronous {
		return benchSyncProxy(ctx, binary, rounds, progress)
	}
	tables, err := compareWithHAProxy(ctx, binary, only, rounds, progress)
	if err != nil || only == unpipelined {
		return tables, err
	}
	syncTables, err := benchSyncProxy(ctx, binary, rounds, progress)
	return tables + "\n" + syncTables, err
}

// compareWithHAProxy compares the sentineld proxy with HAProxy, and returns Markdown tables.
func compareWithHAProxy(ctx context.Context, binary, only string, rounds int, progress *progressLog) (string, error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	w, err := newRoutes(ctx, s, binary)
	if err != nil {
		return "", withLogs(s, err)
	}
	var b strings.Builder
	b.WriteString(
		"| `redis-benchmark -t set -c 50` | Direct | HAProxy | sentineld proxy | sentineld proxy ÷ HAProxy |\n|---|---|---|---|---|\n",
	)
	for _, load := range []struct{ pipeline, requests int }{{1, 50_000}, {16, 800_000}} {
		text, err := w.load(ctx, load.pipeline, load.requests, rounds, progress)
		if err != nil {
			return "", withLogs(s, err)
		}
		b.WriteString(text)
		if only == unpipelined {
			return b.String(), nil
		}
	}
	memory, err := w.memory(ctx, progress)
	if err != nil {
		return "", withLogs(s, err)
	}
	b.WriteString(memory)
	wrong, err := w.wrongMaster(ctx, rounds, progress)
	if err != nil {
		return "", withLogs(s, err)
	}
	return b.String() + wrong, nil
}

func newRoutes(ctx context.Context, s *lab.Lab, binary string) (*routes, error) {
	program, err := filepath.Abs(haproxyProgram)
	if err != nil {
		return nil, err
	}
	var ports [3]int
	for i := range ports {
		if ports[i], err = s.Port(); err != nil {
			return nil, err
		}
	}
	at := func(i int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[i])) }
	w := &routes{haproxy: at(0), proxy: at(1), standalone: at(2)}
	d, err := s.NewSentineld(binary)
	if err != nil {
		return nil, err
	}
	// Only one node runs a proxy, because all nodes share a host.
	if err := d.Nodes[0].AppendConfig(fmt.Sprintf("proxy %s %d", lab.MasterName, ports[1])); err != nil {
		return nil, err
	}
	if w.group, err = s.StartSite(ctx, d); err != nil {
		return nil, err
	}
	var config strings.Builder
	fmt.Fprintf(&config, haproxyConfig, ports[0])
	for i, server := range w.group.Group.Addrs() {
		fmt.Fprintf(&config, "\tserver r%d %s\n", i+1, server)
	}
	file := filepath.Join(s.Dir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config.String()), 0o600); err != nil {
		return nil, err
	}
	for _, o := range []struct {
		launcher.ProgramOptions
		pid *int
	}{
		{launcher.ProgramOptions{Name: "haproxy", Path: program, Args: []string{"-db", "-f", file}}, &w.haproxyPID},
		{launcher.ProgramOptions{
			Name: "alone", Path: binary,
			Args: append([]string{"proxy", "--proxy", lab.MasterName, strconv.Itoa(ports[2]), "--endpoints"},
				d.GRPCAddrs()...),
		}, &w.standalonePID},
	} {
		p, err := s.Program(o.ProgramOptions)
		if err == nil {
			err = p.Launch()
		}
		if err != nil {
			return nil, fmt.Errorf("%w; to install HAProxy, run: make clients", err)
		}
		*o.pid = p.PID()
	}
	return w, w.settle(ctx)
}

// settle waits until the group is stable and every proxy routes to its master.
func (w *routes) settle(ctx context.Context) error {
	if err := settle(ctx, w.group); err != nil {
		return err
	}
	return lab.Poll.Until(ctx, func(ctx context.Context) error {
		for _, addr := range []string{w.haproxy, w.proxy, w.standalone} {
			for range 6 { // HAProxy rotates among all servers that it considers masters.
				p := prober{addr: addr}
				port, err := p.probe(ctx)
				p.close()
				if err == nil && port != w.group.Master.Port() {
					err = fmt.Errorf("%s routes to port %d", addr, port)
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// load runs redis-benchmark directly, through HAProxy and through the node's proxy.
func (w *routes) load(ctx context.Context, pipeline, requests, rounds int, progress *progressLog) (string, error) {
	all := []string{w.group.Master.Addr(), w.haproxy, w.proxy}
	rates, tails := make([][]float64, len(all)), make([][]float64, len(all))
	for i := range rounds {
		for j := range all {
			j = (i + j) % len(all) // rotate which route goes first
			result, err := benchmark(ctx, all[j], benchmarkLoad{clients: 50, pipeline: pipeline, requests: requests})
			if err != nil {
				return "", err
			}
			rates[j], tails[j] = append(rates[j], result.rate), append(tails[j], result.p99)
		}
		fmt.Fprintf(progress, "-P %-2d %2d/%d  direct %.0f/s, HAProxy %.0f/s, proxy %.0f/s\n", pipeline, i+1, rounds,
			rates[0][i], rates[1][i], rates[2][i])
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| `-P %d`: requests per second |", pipeline)
	for _, r := range rates {
		fmt.Fprintf(&b, " %s |", thousands(r))
	}
	fmt.Fprintf(&b, " **%.2f** |\n| `-P %d`: p99 latency (ms) |", median(rates[2])/median(rates[1]), pipeline)
	for _, t := range tails {
		fmt.Fprintf(&b, " %.1f |", median(t))
	}
	fmt.Fprintf(&b, " %.2f |\n", median(tails[2])/median(tails[1]))
	return b.String(), nil
}

// benchmarkLoad describes one run of redis-benchmark.
type benchmarkLoad struct{ clients, pipeline, requests int }

// benchmarkResult has the requests per second, and the latencies in milliseconds.
type benchmarkResult struct{ rate, p50, p99 float64 }

// benchmark runs redis-benchmark with SET.
func benchmark(ctx context.Context, addr string, load benchmarkLoad) (r benchmarkResult, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return r, err
	}
	out, err := exec.CommandContext(ctx, "redis-benchmark", "-h", host, "-p", port, "-c", strconv.Itoa(load.clients),
		"-n", strconv.Itoa(load.requests), "-P", strconv.Itoa(load.pipeline), "-t", "set", "--csv").Output()
	if err != nil {
		return r, fmt.Errorf("redis-benchmark at %s: %w", addr, err)
	}
	rows, err := csv.NewReader(strings.NewReader(string(out))).ReadAll()
	if err != nil || len(rows) != 2 || len(rows[1]) != 8 {
		return r, fmt.Errorf("redis-benchmark at %s printed %q: %w", addr, out, err)
	}
	for column, value := range map[int]*float64{1: &r.rate, 4: &r.p50, 6: &r.p99} {
		if *value, err = strconv.ParseFloat(rows[1][column], 64); err != nil {
			return r, err
		}
	}
	return r, nil
}

// memory measures the resident memory per client, with clients that stay idle after one probe.
func (w *routes) memory(ctx context.Context, progress *progressLog) (string, error) {
	each := map[string]float64{}
	for addr, pid := range map[string]int{w.haproxy: w.haproxyPID, w.standalone: w.standalonePID} {
		before, err := residentMiB(pid)
		if err != nil {
			return "", err
		}
		all := make([]prober, idleClients)
		for i := range all {
			all[i].addr = addr
			if _, err := all[i].probe(ctx); err != nil {
				return "", fmt.Errorf("client %d at %s: %w", i+1, addr, err)
			}
		}
		after, err := residentMiB(pid)
		if err != nil {
			return "", err
		}
		for i := range all {
			all[i].close()
		}
		each[addr] = float64(after-before) * 1024 / idleClients
		fmt.Fprintf(progress, "%d idle clients at %s: %d MiB before, %d MiB with them\n", idleClients, addr,
			before, after)
		if err := ctx.Err(); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf(
		"| %d idle clients: resident memory per client (KiB) | | %.1f | %.1f (`sentineld proxy`) | %.2f |\n",
		idleClients,
		each[w.haproxy],
		each[w.standalone],
		each[w.standalone]/each[w.haproxy],
	), nil
}

// wrongMaster forces failovers while clients write, and measures how long writes still reach the
// old master after the promotion.
func (w *routes) wrongMaster(ctx context.Context, rounds int, progress *progressLog) (string, error) {
	took := map[string][]time.Duration{}
	for i := range rounds {
		if err := w.settle(ctx); err != nil {
			return "", err
		}
		old := w.group.Master.Port()
		watched, stop := context.WithCancel(ctx)
		last := map[string]*time.Time{w.haproxy: {}, w.proxy: {}}
		var writing sync.WaitGroup
		for addr, at := range last {
			writing.Go(func() { *at = lastWriteTo(watched, addr, old) })
		}
		promoted, err := w.failover(ctx)
		if err == nil {
			// Wait until HAProxy has found the new master and dropped the old one.
			err = w.settle(ctx)
		}
		stop()
		writing.Wait()
		if err != nil {
			return "", err
		}
		for addr, at := range last {
			took[addr] = append(took[addr], max(0, at.Sub(promoted)))
		}
		fmt.Fprintf(progress, "wrong master %2d/%d  HAProxy %v, proxy %v\n", i+1, rounds, took[w.haproxy][i],
			took[w.proxy][i])
	}
	_, _, most := quantiles(took[w.proxy])
	progress.checkTarget("wrong master", fmt.Sprintf("max ≤ %d", wrongMasterTarget.Milliseconds()),
		most <= wrongMasterTarget)
	return fmt.Sprintf("\n| After a failover | HAProxy | sentineld proxy |\n|---|---|---|\n"+
		"| Time that writes still reach the old master (ms) | %s | %s |\n",
		formatSpread(took[w.haproxy]), formatSpread(took[w.proxy])), nil
}

// failover forces a failover and returns the time at which the new master first reported its role.
func (w *routes) failover(ctx context.Context) (time.Time, error) {
	var promoted time.Time
	var looking sync.WaitGroup
	var lookErr error
	looking.Go(func() {
		_, lookErr = w.group.Promoted(ctx)
		promoted = time.Now()
	})
	err := w.group.Failover(ctx)
	looking.Wait()
	return promoted, errors.Join(err, lookErr)
}

// lastWriteTo writes through addr every millisecond until ctx is done. It returns the last time
// that a write reached the instance with the given port.
func lastWriteTo(ctx context.Context, addr string, port int) (last time.Time) {
	p := prober{addr: addr}
	defer p.close()
	for ctx.Err() == nil {
		if at, err := p.probe(ctx); err != nil {
			p.close()
		} else if at == port {
			last = time.Now()
		}
		time.Sleep(time.Millisecond)
	}
	return last
}

// prober writes over a dedicated connection, which it opens on demand.
type prober struct {
	addr string
	conn net.Conn
	in   *bufio.Reader
}

func (p *prober) close() {
	if p.conn != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
}

// probe writes a key and returns the port of the instance that it reached, even if that instance
// rejected the write.
func (p *prober) probe(ctx context.Context) (port int, err error) {
	if p.conn == nil {
		if p.conn, err = (&net.Dialer{Timeout: lab.Limit}).DialContext(ctx, "tcp", p.addr); err != nil {
			return 0, err
		}
		p.in = bufio.NewReaderSize(p.conn, 512)
	}
	if err := p.conn.SetDeadline(time.Now().Add(lab.Limit)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(p.conn, "SET probe x\r\nCONFIG GET port\r\n"); err != nil {
		return 0, err
	}
	var line string
	for range 6 { // +OK or an error, then *2 $4 port $5 PORT
		if line, err = p.in.ReadString('\n'); err != nil {
			return 0, err
		}
	}
	return strconv.Atoi(strings.TrimSpace(line))
}
