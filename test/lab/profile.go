package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// EnableProfiling makes the node serve pprof from its next start. The node must be built with the
// tag "profile".
func (n *Node) EnableProfiling() { n.SetEnv("SENTINELD_PPROF=" + n.profileSocket()) }

func (n *Node) profileSocket() string { return filepath.Join(n.Dir(), "pprof") }

// SaveProfiles records the node's CPU usage and allocations for the duration d, and then its heap.
// It saves them as PREFIX-profile.pprof, PREFIX-allocs.pprof and PREFIX-heap.pprof.
func (n *Node) SaveProfiles(ctx context.Context, prefix string, d time.Duration) error {
	during := fmt.Sprintf("?seconds=%d", max(1, int(d.Seconds())))
	err := Each([]string{"profile", "allocs"}, func(kind string) error {
		return n.saveProfile(ctx, kind+during, prefix+"-"+kind+".pprof")
	})
	return errors.Join(err, n.saveProfile(ctx, "heap", prefix+"-heap.pprof"))
}

func (n *Node) saveProfile(ctx context.Context, query, path string) error {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", n.profileSocket())
		},
	}}
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/debug/pprof/"+query, nil)
	if err != nil {
		return err
	}
	r, err := client.Do(q)
	if err != nil {
		return err
	}
	defer func() { _ = r.Body.Close() }()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", query, n.Name(), r.Status)
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r.Body)
	return errors.Join(err, f.Close())
}
