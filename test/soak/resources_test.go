package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// resources lists the resources that are measured on each node. slack is the growth that is allowed
// between two measurements.
var resources = []struct {
	name  string
	slack int
	read  func(ctx context.Context, n *node) (int, error)
}{
	// Probes and connections between nodes come and go even in an idle cluster.
	{"goroutines", 5, func(ctx context.Context, n *node) (int, error) {
		return readProfileNumber(ctx, n, "goroutine?debug=1", `^goroutine profile: total (\d+)`)
	}},
	{"descriptors", 5, func(_ context.Context, n *node) (int, error) {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
		return len(open), err
	}},
	// Retained events differ in size, and the first snapshot allocates tables that stay in memory.
	{"KiB of heap", 1024, func(ctx context.Context, n *node) (int, error) {
		size, err := readProfileNumber(ctx, n, "heap?gc=1&debug=1", `(?m)^# HeapAlloc = (\d+)`)
		return size >> 10, err
	}},
	// The first snapshot adds a few files.
	{"files", 6, func(_ context.Context, n *node) (int, error) {
		files, _, err := diskUsage(n)
		return files, err
	}},
	// The Raft log file keeps the largest size that it has reached between two snapshots.
	{"KiB of disk", 8192, func(_ context.Context, n *node) (int, error) {
		_, size, err := diskUsage(n)
		return size >> 10, err
	}},
}

// resourceUsage is one measurement of a node. values is indexed like resources.
type resourceUsage struct {
	values []int
	// profiles holds the pprof profiles by kind.
	profiles map[string][]byte
}

// profileSocket returns the path of the Unix socket on which a node serves its profiles.
func profileSocket(n *node) string { return filepath.Join(n.Dir(), "pprof") }

// readProfileNumber fetches a profile and returns the number that the regular expression captures.
func readProfileNumber(ctx context.Context, n *node, profile, number string) (int, error) {
	text, err := getProfile(ctx, n, profile)
	if err != nil {
		return 0, err
	}
	m := regexp.MustCompile(number).FindSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("%s: %s has no %s", n.Name(), profile, number)
	}
	return strconv.Atoi(string(m[1]))
}

func getProfile(ctx context.Context, n *node, profile string) ([]byte, error) {
	client := http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", profileSocket(n))
			},
		},
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/debug/pprof/"+profile, nil)
	if err != nil {
		return nil, err
	}
	r, err := client.Do(q)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Body.Close() }()
	return io.ReadAll(r.Body)
}

// diskUsage returns the number of entries in a node's directory and the bytes allocated to them,
// excluding the node's log file.
func diskUsage(n *node) (files, size int, err error) {
	err = filepath.WalkDir(n.Dir(), func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || path == n.LogPath() {
			return nil // A snapshot may be replaced during the walk.
		}
		if err != nil {
			return err
		}
		files++
		if info, err := d.Info(); err == nil {
			size += int(info.Sys().(*syscall.Stat_t).Blocks) * 512
		}
		return nil
	})
	return files, size, err
}

// checkResourceUsage waits up to 30 s until no node uses more resources than in the previous
// measurement, and stores the new measurement.
func (l *fixture) checkResourceUsage(t *testing.T, when string) {
	t.Helper()
	before, node := l.usage, 0
	err := wait.Poller{
		Limit: 30 * time.Second, Interval: 200 * time.Millisecond,
	}.Until(t.Context(), func(context.Context) error {
		// Connections between nodes close when idle. ListNodes opens them for every measurement.
		for _, n := range l.nodes {
			_, err := n.Cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
			must(t, err)
		}
		l.usage = nil
		for _, n := range l.nodes {
			h, err := measureUsage(t.Context(), n)
			must(t, err)
			l.usage = append(l.usage, h)
		}
		var more []string
		if more, node = l.findGrowth(before); len(more) > 0 {
			return errors.New(strings.Join(more, "; "))
		}
		return nil
	})
	if err != nil {
		t.Errorf("%s: %v", when, err)
		logProfileDiff(t, before[node], l.usage[node])
	}
}

func measureUsage(ctx context.Context, n *node) (resourceUsage, error) {
	h := resourceUsage{profiles: map[string][]byte{}}
	for _, f := range resources {
		v, err := f.read(ctx, n)
		if err != nil {
			return h, err
		}
		h.values = append(h.values, v)
	}
	for _, kind := range []string{"goroutine", "heap"} {
		p, err := getProfile(ctx, n, kind)
		if err != nil {
			return h, err
		}
		h.profiles[kind] = p
	}
	return h, nil
}

// findGrowth describes each resource that has grown by more than its slack. It also returns the
// index of the last node with such growth.
func (l *fixture) findGrowth(before []resourceUsage) (what []string, node int) {
	for i := range before {
		for k, f := range resources {
			if now, then := l.usage[i].values[k], before[i].values[k]; now > then+f.slack {
				what, node = append(what,
					fmt.Sprintf("%s has %d %s, %d more than before", l.nodes[i].Name(), now, f.name, now-then)), i
			}
		}
	}
	return what, node
}

// logProfileDiff logs the differences between the goroutine and heap profiles of two measurements.
func logProfileDiff(t *testing.T, before, after resourceUsage) {
	t.Helper()
	for kind, order := range map[string]string{"goroutine": "-cum", "heap": "-flat"} {
		dir := t.TempDir()
		must(t, os.WriteFile(dir+"/before", before.profiles[kind], 0o600))
		must(t, os.WriteFile(dir+"/after", after.profiles[kind], 0o600))
		t.Log(run(t, "go", "tool", "pprof", "-top", order, "-nodecount", "30", "-diff_base", dir+"/before",
			dir+"/after"))
	}
}
