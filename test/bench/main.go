// Command bench measures failover times with real sentineld and Redis processes. It starts the
// clock before the kill, and polls every node each millisecond on a dedicated connection. It prints
// a table, and -write also inserts the table into a document.
//
// Flags select other benchmarks: -protocol measures the Sentinel protocol, -crash the write outage
// with fast crash detection, -switchover the effect of a switchover on writers, -proxy the proxy,
// and -scale clusters with many masters.
//
// The exit code is 1 if the benchmark could not run, 2 for invalid flags, and 3 if it ran but missed
// a target.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// unpipelined is the value of -only that measures just the rate at -P 1.
const unpipelined = "unpipelined"

type options struct {
	rounds       int
	write        string
	writeTargets string
	only         string
	sentinel     bool
	steady       time.Duration
	protocol     bool
	switchover   bool
	crash        bool
	proxy        bool
	scale        bool
	previous     string
	load         int
	nodes        int
	idle         time.Duration
	rest         time.Duration
	profiles     string
}

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) }

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	var o options
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.IntVar(&o.rounds, "rounds", 20, "rounds of each row")
	f.StringVar(&o.write, "write", "", "document to put the table into")
	f.StringVar(&o.writeTargets, "write-targets", "test/bench/README.md",
		"with -scale and -write, the document that gets the table with the previous release and the targets")
	f.StringVar(&o.only, "only", "",
		"only rows whose name contains this; with -protocol or -proxy, "+unpipelined+" selects the rate at -P 1; "+
			"with -protocol, "+overTLS+" selects the TLS rates; with -proxy, "+synchronous+" selects synchronous mode")
	f.BoolVar(&o.sentinel, "sentinel", true, "also measure redis-sentinel")
	f.BoolVar(&o.protocol, "protocol", false,
		"measure the Sentinel protocol: lookups, subscribers, and the client impact of a crash")
	f.BoolVar(&o.switchover, "switchover", false,
		"measure switchovers under writes: lost writes and the write pause")
	f.BoolVar(&o.crash, "crash", false,
		"measure a writer's outage with the shortest safe crash detection time")
	f.BoolVar(&o.proxy, "proxy", false, "measure plain clients through the proxy and through HAProxy")
	f.BoolVar(&o.scale, "scale", false, "compare clusters of many masters with redis-sentinel, in -rounds runs")
	f.StringVar(&o.previous, "previous", "",
		"with -scale, also measure the previous release, whose sentineld and sentinelctl are in this directory")
	f.IntVar(&o.load, "load", 2, "number of busy threads in the experiment mass-failure")
	f.DurationVar(&o.idle, "idle", 3*time.Minute,
		"how long the steady state of 500 masters is measured; the default covers one full cycle of health checks")
	f.IntVar(&o.nodes, "nodes", 3, "number of nodes that monitor the 9,000 masters")
	f.DurationVar(&o.rest, "rest", 10*time.Minute, "how long the idle cluster with 9,000 masters is measured")
	f.StringVar(&o.profiles, "profiles", "",
		"with -scale, save profiles of this build in this directory; profiling costs CPU and memory")
	f.DurationVar(&o.steady, "steady", 0, "count leader elections for this long, while two threads load the CPUs")
	if err := f.Parse(args); err != nil || f.NArg() > 0 {
		return exitUsage
	}
	progress := &progressLog{Writer: stderr}
	return progress.finish(bench(ctx, o, stdout, progress))
}

func bench(ctx context.Context, o options, stdout io.Writer, progress *progressLog) error {
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return fmt.Errorf("create the directory for profiles: %w", err)
		}
	}
	dir, err := os.MkdirTemp("", "sentineld-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if o.scale {
		return benchScale(ctx, o, dir, stdout, progress)
	}
	programs, err := build(ctx, dir)
	if err != nil {
		return err
	}
	sync, err := fsyncP50(dir)
	if err != nil {
		return err
	}
	r, table, name := report{rounds: o.rounds, fsync: sync}, rows(), "bench-failover"
	switch {
	case o.protocol:
		table, name = clientRows(), "bench-protocol"
		logging.Disable()
	case o.switchover:
		table, name = nil, "bench-switchover"
		logging.Disable()
	case o.proxy:
		table, name = nil, "bench-proxy"
		logging.Disable()
	case o.crash:
		name = "bench-crash"
		logging.Disable()
		if table, err = crashRows(ctx, o.sentinel, progress); err != nil {
			return err
		}
	}
	for _, row := range table {
		if !strings.Contains(row.name, o.only) {
			continue
		}
		if err := r.measure(ctx, row, programs, o, progress); err != nil {
			return err
		}
	}
	switch {
	case o.protocol:
		r.more, err = benchProtocol(ctx, programs.node, o.only, o.rounds, progress)
	case o.proxy:
		r.more, err = benchProxy(ctx, programs.node, o.only, o.rounds, progress)
	case o.switchover:
		r.more, err = benchSwitchovers(ctx, programs.node, o.rounds, progress)
	}
	if err != nil {
		return err
	}
	if o.steady > 0 {
		if r.steady, err = countIdleElections(ctx, programs.node, o.steady); err != nil {
			return err
		}
	}
	text := r.String()
	fmt.Fprint(stdout, text)
	if o.write == "" {
		return nil
	}
	return replaceIn(o.write, name, text)
}

// binaries contains the paths of sentineld as it is released, and with failpoints.
type binaries struct{ node, failpoints string }

func build(ctx context.Context, dir string) (binaries, error) {
	b := binaries{filepath.Join(dir, "sentineld"), filepath.Join(dir, "sentineld-failpoints")}
	if err := goBuild(ctx, "", "-o", b.node, "./cmd/sentineld"); err != nil {
		return b, err
	}
	return b, goBuild(ctx, "failpoints", "-o", b.failpoints, "./cmd/sentineld")
}

// releaseTags are the build tags of released programs. They must match the Makefile.
const releaseTags = "grpcnotrace"

// goBuild builds static programs as for a release, with additional build tags.
func goBuild(ctx context.Context, tags string, args ...string) error {
	c := exec.CommandContext(ctx, "go", append([]string{"build", "-tags", releaseTags + "," + tags}, args...)...)
	c.Env = append(c.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("go build %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// measure runs all rounds of one row, first with sentineld and then with redis-sentinel.
func (r *report) measure(ctx context.Context, row row, programs binaries, o options, progress *progressLog) error {
	res := result{row: row}
	binary := programs.node
	if row.failpoints {
		binary = programs.failpoints
	}
	var err error
	res.ours, err = rounds(ctx, o.rounds, row, progress, func(s *lab.Lab) (lab.Watcher, error) {
		return newSentineld(s, binary, row.timing)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", row.name, err)
	}
	if o.sentinel && row.sentinel {
		res.theirs, err = rounds(ctx, o.rounds, row, progress, func(s *lab.Lab) (lab.Watcher, error) {
			return s.NewRedisSentinel()
		})
		if err != nil {
			return fmt.Errorf("%s with redis-sentinel: %w", row.name, err)
		}
	}
	progress.checkTarget(row.name, res.targetText(), res.meetsTarget())
	r.results = append(r.results, res)
	return nil
}

// rounds runs n rounds of one row on the same cluster and group, and returns their times.
func rounds(
	ctx context.Context,
	n int,
	row row,
	progress *progressLog,
	begin func(*lab.Lab) (lab.Watcher, error),
) ([]time.Duration, error) {
	s, err := lab.New("")
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close() }()
	w, err := begin(s)
	if err != nil {
		return nil, withLogs(s, err)
	}
	l, err := s.StartSite(ctx, w)
	if err != nil {
		return nil, withLogs(s, err)
	}
	took := make([]time.Duration, 0, n)
	for i := range n {
		if err := settle(ctx, l); err != nil {
			return nil, withLogs(s, fmt.Errorf("before round %d: %w", i+1, err))
		}
		d, err := row.round(ctx, l)
		if err != nil {
			return nil, withLogs(s, fmt.Errorf("round %d: %w", i+1, err))
		}
		fmt.Fprintf(progress, "%-22s %-14s %2d/%d %8.1f ms\n", row.name, w.Name(), i+1, n,
			float64(d.Microseconds())/1000)
		took = append(took, d)
	}
	return took, nil
}

// settle waits until the group is stable, and then for a random 0.5 to 1 s, so that the phases of
// probes and timers differ between rounds.
func settle(ctx context.Context, l *lab.Site) error {
	if err := l.Settle(ctx); err != nil {
		return err
	}
	wait.Sleep(ctx, time.Duration(500+time.Now().UnixNano()%500)*time.Millisecond)
	return ctx.Err()
}

// addrsExcept returns the Sentinel addresses of all nodes except the one at index not.
func addrsExcept(l *lab.Site, not int) []string {
	return slices.Delete(l.Addrs(), not, not+1)
}

func withLogs(s *lab.Lab, err error) error {
	var b strings.Builder
	_ = s.WriteLogs(&b, 8<<10)
	return fmt.Errorf("%w\n%s", err, b.String())
}

// fsyncP50 returns the median time to write and fsync 4 KiB in dir, which is on the same file
// system as the nodes' logs.
func fsyncP50(dir string) (time.Duration, error) {
	f, err := os.Create(filepath.Join(dir, "fsync"))
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	took := make([]time.Duration, 0, 200)
	for range cap(took) {
		begun := time.Now()
		if _, err := f.WriteAt(make([]byte, 4096), 0); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(begun))
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}
