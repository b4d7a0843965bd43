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

// resources are what a node holds, and how much more of it there may be at rest than before.
var resources = []struct {
	name  string
	slack int
	read  func(ctx context.Context, n *node) (int, error)
}{
	// Probes and connections between nodes come and go at rest, too.
	{"goroutines", 5, func(ctx context.Context, n *node) (int, error) {
		return readProfileNumber(ctx, n, "goroutine?debug=1", `^goroutine profile: total (\d+)`)
	}},
	{"descriptors", 5, func(_ context.Context, n *node) (int, error) {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
		return len(open), err
	}},
	// The events that are kept differ in length, and a first snapshot makes tables that stay.
	{"KiB of heap", 1024, func(ctx context.Context, n *node) (int, error) {
		size, err := readProfileNumber(ctx, n, "heap?gc=1&debug=1", `(?m)^# HeapAlloc = (\d+)`)
		return size >> 10, err
	}},
	// A first snapshot is a few.
	{"files", 6, func(_ context.Context, n *node) (int, error) {
		files, _, err := diskUsage(n)
		return files, err
	}},
	// The log's file has room for what was ever written between two snapshots.
	{"KiB of disk", 8192, func(_ context.Context, n *node) (int, error) {
		_, size, err := diskUsage(n)
		return size >> 10, err
	}},
}

// resourceUsage is what one node holds.
type resourceUsage struct {
	values []int
	// profiles are by kind.
	profiles map[string][]byte
}

// profileSocket is the socket where a node serves them.
func profileSocket(n *node) string { return filepath.Join(n.Dir(), "pprof") }

// readProfileNumber reads a number from a profile.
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
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", profileSocket(n))
	}}}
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

// diskUsage is what lies in a node's directory, its log aside.
func diskUsage(n *node) (files, size int, err error) {
	err = filepath.WalkDir(n.Dir(), func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || path == n.LogPath() {
			return nil // a snapshot that was replaced meanwhile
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

// checkResourceUsage waits until every node holds no more than before, for up to 30 s, and keeps what it holds then.
func (l *fixture) checkResourceUsage(t *testing.T, when string) {
	t.Helper()
	before, node := l.usage, 0
	err := wait.Poller{Limit: 30 * time.Second, Interval: 200 * time.Millisecond}.Until(t.Context(), func(context.Context) error {
		for _, n := range l.nodes { // so that connections between nodes, which end after a while, are there each time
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

// findGrowth says what nodes hold more of than before, and which of them does.
func (l *fixture) findGrowth(before []resourceUsage) (what []string, node int) {
	for i := range before {
		for k, f := range resources {
			if now, then := l.usage[i].values[k], before[i].values[k]; now > then+f.slack {
				what, node = append(what, fmt.Sprintf("%s has %d %s, %d more than before", l.nodes[i].Name(), now, f.name, now-then)), i
			}
		}
	}
	return what, node
}

// logProfileDiff shows where a node has more goroutines and memory than before.
func logProfileDiff(t *testing.T, before, after resourceUsage) {
	t.Helper()
	for kind, order := range map[string]string{"goroutine": "-cum", "heap": "-flat"} {
		dir := t.TempDir()
		must(t, os.WriteFile(dir+"/before", before.profiles[kind], 0o600))
		must(t, os.WriteFile(dir+"/after", after.profiles[kind], 0o600))
		t.Log(run(t, "go", "tool", "pprof", "-top", order, "-nodecount", "30", "-diff_base", dir+"/before", dir+"/after"))
	}
}
