package scale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// enableProfiling makes every node serve pprof, if Options.Profiles is set.
func (w *setup) enableProfiling() {
	if d, ours := w.Watcher.(*lab.Sentineld); ours && w.o.Profiles != "" {
		for _, n := range d.Nodes {
			n.SetEnv("SENTINELD_PPROF=" + filepath.Join(n.Dir(), "pprof"))
		}
	}
}

// profile starts a CPU profile of every node for the duration d, followed by a heap profile, and
// saves them in Options.Profiles. The returned function waits until they are saved. If
// Options.Profiles is empty, profile does nothing.
func (w *setup) profile(ctx context.Context, name string, d time.Duration) (wait func() error) {
	ours, is := w.Watcher.(*lab.Sentineld)
	if !is || w.o.Profiles == "" {
		return func() error { return nil }
	}
	var wg sync.WaitGroup
	errs := make([]error, len(ours.Nodes))
	for i, n := range ours.Nodes {
		client := http.Client{
			Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(n.Dir(), "pprof"))
			}},
		}
		wg.Go(func() {
			for _, ask := range []string{fmt.Sprintf("profile?seconds=%d", int(d.Seconds())), "heap"} {
				kind, _, _ := strings.Cut(ask, "?")
				path := filepath.Join(w.o.Profiles, fmt.Sprintf("%s-%s-%s.pprof", name, n.Name(), kind))
				errs[i] = errors.Join(errs[i], save(ctx, &client, "http://node/debug/pprof/"+ask, path))
			}
		})
	}
	return func() error {
		wg.Wait()
		return errors.Join(errs...)
	}
}

func save(ctx context.Context, client *http.Client, url, path string) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r, err := client.Do(q)
	if err != nil {
		return err
	}
	defer func() { _ = r.Body.Close() }()
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r.Body)
	return errors.Join(err, f.Close())
}
