package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// These give an RDB file of 1 GB.
const (
	backupKeys      = 1_000_000
	backupValueSize = 1000
)

// backup downloads an RDB file from a master without replicas, with sentinelctl and then with redis-cli.
func backup(ctx context.Context, o Options, of subject) (out sample, err error) {
	w, err := newSetup(ctx, o, of, size{nodes: 3})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	g, err := w.startLargeMaster(ctx)
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(g.master)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(w.lab.Dir(), "backups")
	cli := []string{"-h", host, "-p", port, "--rdb", filepath.Join(dir, "dump.rdb")}
	// The first download is not counted, because a virtual machine may have to get the memory for it from its host.
	if _, err := timeDownload(ctx, dir, "redis-cli", cli...); err != nil {
		return nil, err
	}
	ours, err := timeDownload(ctx, dir,
		o.program(of, "sentinelctl"), "--endpoints", w.grpcEndpoints(), "data", "backup", g.name, dir)
	if err != nil {
		return nil, err
	}
	theirs, err := timeDownload(ctx, dir, "redis-cli", cli...)
	if err != nil {
		return nil, err
	}
	return sample{"backup": ours, "backup-cli": theirs, "backup-ratio": ours / theirs}, nil
}

// startLargeMaster starts a real master, fills it, and makes the cluster monitor it.
func (w *setup) startLargeMaster(ctx context.Context) (*group, error) {
	master, err := w.lab.NewGroup("large").Add(launcher.RedisOptions{
		Config: []string{"rdbcompression no", "enable-debug-command local"},
	})
	if err != nil {
		return nil, err
	}
	if err := master.Launch(); err != nil {
		return nil, err
	}
	if err := master.Ready(ctx); err != nil {
		return nil, err
	}
	options := lab.Plain(master.Addr())
	options.ReadTimeout = limit
	client := w.lab.Connect(options)
	if err := client.Do(ctx, "DEBUG", "POPULATE", backupKeys, "key", backupValueSize).Err(); err != nil {
		return nil, err
	}
	groups := []*group{{name: "large", master: master.Addr()}}
	if err := w.monitor(ctx, groups); err != nil {
		return nil, err
	}
	return groups[0], w.waitUntilKnown(ctx, groups)
}

// timeDownload returns the seconds that a program needs to download into dir. It creates dir and removes it again.
func timeDownload(ctx context.Context, dir, program string, args ...string) (float64, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return 0, err
	}
	begun := time.Now()
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", program, err, out)
	}
	took := time.Since(begun)
	return took.Seconds(), os.RemoveAll(dir)
}
