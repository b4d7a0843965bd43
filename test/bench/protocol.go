package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// overTLS is the value of -only that measures just the lookup rates with TLS.
const overTLS = "over-tls"

const (
	// lookupTarget is the minimum lookup rate relative to redis-sentinel. pipelinedTarget applies
	// instead to pipelined lookups without TLS.
	lookupTarget    = 0.95
	pipelinedTarget = 0.9
	subscribers     = 10000
	// subscribersTarget is the limit, in MiB, of a node's resident memory with all subscribers.
	subscribersTarget = 300
)

// benchProtocol measures the lookup rate, alternating between sentineld and redis-sentinel, and the
// cost of idle subscribers. It returns Markdown tables.
func benchProtocol(ctx context.Context, binary, only string, rounds int, progress *progressLog) (string, error) {
	s, err := lab.New("")
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	mine, err := newSentineld(s, binary, "default")
	if err != nil {
		return "", withLogs(s, err)
	}
	others, err := s.NewRedisSentinel()
	if err != nil {
		return "", withLogs(s, err)
	}
	tls, err := enableTLS(s, [2]string{mine.Nodes[0].ConfigPath(), others.ConfigPath()})
	if err != nil {
		return "", err
	}
	for _, w := range []lab.Watcher{mine, others} {
		l, err := s.StartSite(ctx, w)
		if err != nil {
			return "", withLogs(s, err)
		}
		if err := settle(ctx, l); err != nil {
			return "", withLogs(s, err)
		}
	}
	var b strings.Builder
	b.WriteString(
		"| `SENTINEL GET-MASTER-ADDR-BY-NAME` load | sentineld (lookups/s) | redis-sentinel (lookups/s) | sentineld ÷ redis-sentinel |\n|---|---|---|---|\n",
	)
	for _, load := range []lookups{
		{pipeline: 1, requests: 200_000},
		{pipeline: 16, requests: 2_000_000},
		{pipeline: 1, requests: 200_000, tls: tls.args},
		{pipeline: 16, requests: 2_000_000, tls: tls.args},
	} {
		at := [2]string{mine.Addrs()[0], others.Addrs()[0]}
		if load.tls != nil {
			at = tls.addrs
		} else if only == overTLS {
			continue
		}
		if err := load.measure(ctx, rounds, at[0], at[1], progress); err != nil {
			return "", err
		}
		b.WriteString(load.String())
		if only == unpipelined {
			return b.String(), nil
		}
	}
	if only == overTLS {
		return b.String(), nil
	}
	idle, err := idleSubscribers(ctx, mine, rounds, progress)
	if err != nil {
		return "", err
	}
	return b.String() + idle, nil
}

// lookups is one redis-benchmark workload, with the requests per second of each round.
type lookups struct {
	pipeline, requests int
	tls                []string // TLS arguments; nil means plain TCP
	ours, theirs       []float64
}

func (l *lookups) measure(ctx context.Context, rounds int, mine, others string, progress *progressLog) error {
	for i := range rounds {
		a, err := l.run(ctx, mine)
		if err != nil {
			return err
		}
		b, err := l.run(ctx, others)
		if err != nil {
			return err
		}
		fmt.Fprintf(progress, "look-ups %-11s %2d/%d %10.0f/s %10.0f/s\n", l.label(), i+1, rounds, a, b)
		l.ours, l.theirs = append(l.ours, a), append(l.theirs, b)
	}
	target := lookupTarget
	if l.pipeline > 1 && l.tls == nil {
		target = pipelinedTarget
	}
	progress.checkTarget("lookups "+l.label(), fmt.Sprintf("ratio ≥ %g", target), l.ratio() >= target)
	return nil
}

// run runs redis-benchmark once and returns the requests per second.
func (l *lookups) run(ctx context.Context, node string) (float64, error) {
	host, port, err := net.SplitHostPort(node)
	if err != nil {
		return 0, err
	}
	args := append([]string{
		"-h", host, "-p", port, "-c", "50", "-n", strconv.Itoa(l.requests), "-P", strconv.Itoa(l.pipeline), "--csv",
	}, l.tls...)
	out, err := exec.CommandContext(ctx, "redis-benchmark",
		append(args, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", lab.MasterName)...).Output()
	if err != nil {
		return 0, fmt.Errorf("redis-benchmark against %s: %w", node, err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	fields := strings.Split(lines[len(lines)-1], ",")
	if len(fields) < 2 {
		return 0, fmt.Errorf("redis-benchmark printed %q", out)
	}
	return strconv.ParseFloat(strings.Trim(fields[len(fields)-7], `"`), 64)
}

// label returns the redis-benchmark flags that distinguish this workload.
func (l *lookups) label() string {
	if l.tls != nil {
		return fmt.Sprintf("-P %d --tls", l.pipeline)
	}
	return fmt.Sprintf("-P %d", l.pipeline)
}

// ratio is sentineld's median rate divided by redis-sentinel's.
func (l *lookups) ratio() float64 { return median(l.ours) / median(l.theirs) }

func (l *lookups) String() string {
	return fmt.Sprintf("| `redis-benchmark -c 50 -n %d %s` | %s | %s | **%.2f** |\n", l.requests, l.label(),
		thousands(l.ours), thousands(l.theirs), l.ratio())
}

// idleSubscribers measures the memory and lookup rate of one node, without and with subscribers.
func idleSubscribers(ctx context.Context, mine *lab.Sentineld, rounds int, progress *progressLog) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*lab.Limit)
	defer cancel()
	node, pid := mine.Addrs()[0], mine.Procs()[0].PID()
	before, err := residentMiB(pid)
	if err != nil {
		return "", err
	}
	alone, beside := lookups{pipeline: 1, requests: 100_000}, lookups{pipeline: 1, requests: 100_000}
	for range rounds {
		if err := alone.once(ctx, node); err != nil {
			return "", err
		}
	}
	for i := range subscribers {
		conn, _, err := subscribe(ctx, node, "+switch-master")
		if err != nil {
			return "", fmt.Errorf("subscriber %d: %w", i+1, err)
		}
		defer func() { _ = conn.Close() }()
	}
	for range rounds {
		if err := beside.once(ctx, node); err != nil {
			return "", err
		}
	}
	after, err := residentMiB(pid)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(progress, "%d subscribers: %d MiB before, %d MiB with them\n", subscribers, before, after)
	progress.checkTarget("idle subscribers", fmt.Sprintf("< %d MiB", subscribersTarget), after < subscribersTarget)
	return fmt.Sprintf("\n| %d idle subscribers on one node | Result |\n|---|---|\n"+
		"| Resident memory of the node, without and with the subscribers | %d MiB, **%d MiB** |\n"+
		"| Lookup rate (`-P 1`) with the subscribers ÷ without them | **%.2f** |\n", subscribers, before, after,
		median(beside.ours)/median(alone.ours)), nil
}

func (l *lookups) once(ctx context.Context, node string) error {
	n, err := l.run(ctx, node)
	l.ours = append(l.ours, n)
	return err
}

var errNoMemory = errors.New("no VmRSS in the process's status")

// residentMiB returns the resident memory of a process.
func residentMiB(pid int) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, err := strconv.Atoi(strings.Fields(rest)[0])
			return kib >> 10, err
		}
	}
	return 0, errNoMemory
}

func median(values []float64) float64 {
	s := slices.Sorted(slices.Values(values))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

func thousands(values []float64) string {
	return fmt.Sprintf("%.0fk / **%.0fk** / %.0fk", slices.Min(values)/1000, median(values)/1000,
		slices.Max(values)/1000)
}
