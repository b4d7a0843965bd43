package scale

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	logGroups = 500
	logRounds = 20 // each round fails over all groups: 10,000 failovers in total
	// downAfter is long because a shorter value would probe this many servers more often than one
	// machine can respond.
	downAfter = 10 * time.Second
)

// longLog fails over every master repeatedly. It measures the disk usage of the nodes, and how
// quickly a killed node is ready again.
func longLog(ctx context.Context, o Options, _ subject) (out sample, err error) {
	w, err := newSetup(ctx, o, thisBuild, size{nodes: 3, groups: logGroups}, "sentinel failover-brake 0")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	_, err = w.importAll(ctx, w.groups, fmt.Sprintf("down-after-milliseconds %d", downAfter.Milliseconds()),
		"failover-cooldown 0")
	if err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	out = sample{}
	for round := range logRounds {
		begun := time.Now()
		f, err := w.measureFailovers(ctx, w.groups)
		if err != nil {
			return nil, err
		}
		took := f.sinceKill()
		_, most := medianAndMax(took, 0)
		if err := w.restartOldMasters(ctx); err != nil {
			return nil, err
		}
		used, err := w.maxDiskUsage()
		if err != nil {
			return nil, err
		}
		out["log-disk"] = max(out["log-disk"], used)
		o.logf("round %d: the last of %d switches came %.0f ms after the kill; the round took %v; %.1f MiB on disk",
			round+1, len(took), most, time.Since(begun).Round(time.Second), used)
	}
	nodes := w.Watcher.(*lab.Sentineld).Nodes
	out["log-restart"], err = w.restart(ctx, nodes[len(nodes)-1])
	return out, err
}

// maxDiskUsage returns the size of the largest data directory, in MiB.
func (w *setup) maxDiskUsage() (most float64, err error) {
	for _, n := range w.Watcher.(*lab.Sentineld).Nodes {
		used, err := diskOf(filepath.Join(n.Dir(), "data"))
		if err != nil {
			return 0, err
		}
		most = max(most, used/(1<<20))
	}
	return most, nil
}

// restartOldMasters restarts the killed masters, and waits until every node sees them replicate
// from their former replicas. It then allows time for that to be committed: a master that dies
// earlier has no replica that is known to have its data.
func (w *setup) restartOldMasters(ctx context.Context) error {
	for _, s := range w.groups {
		if _, err := s.farm.send("RESTART", fmt.Sprint(s.server)); err != nil {
			return err
		}
		s.master, s.replica = s.replica, s.master
		s.server ^= 1
	}
	for _, n := range w.nodes {
		for _, s := range w.groups {
			if err := poll.Until(ctx, func(ctx context.Context) error {
				return checkReplicating(ctx, n, s)
			}); err != nil {
				return err
			}
		}
	}
	return sleep(ctx, 2*time.Second)
}

// checkReplicating returns an error unless the node reports that the group's replica is connected
// to its master and that the failover has finished.
func checkReplicating(ctx context.Context, n *redis.Client, s *group) error {
	replicas, err := n.Do(ctx, "SENTINEL", "REPLICAS", s.name).Slice()
	if err != nil || len(replicas) != 1 {
		return fmt.Errorf("%s: %d replicas: %w", s.name, len(replicas), err)
	}
	r := fields(replicas[0])
	if at := net.JoinHostPort(r["ip"], r["port"]); at != s.replica || r["flags"] != "slave" ||
		r["master-link-status"] != "ok" {
		return fmt.Errorf("%s: replica %s: flags %s, link %s", s.name, at, r["flags"], r["master-link-status"])
	}
	m, err := n.Do(ctx, "SENTINEL", "MASTER", s.name).Result()
	if err != nil || strings.Contains(fields(m)["flags"], "failover") {
		return fmt.Errorf("%s: %v: %w", s.name, m, err)
	}
	return nil
}

// diskOf returns the disk space that a directory uses, in bytes.
func diskOf(dir string) (bytes float64, err error) {
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		bytes += float64(info.Sys().(*syscall.Stat_t).Blocks) * 512
		return nil
	})
	return bytes, err
}

// restart kills and restarts a node, and returns the time, in milliseconds, until it is ready. A
// node is ready when its Sentinel port returns the right master and /readyz succeeds.
func (w *setup) restart(ctx context.Context, node *lab.Node) (float64, error) {
	if err := node.Kill(); err != nil {
		return 0, err
	}
	client := w.lab.Login(node.Addr(), "", "")
	begun := time.Now()
	if err := node.Launch(); err != nil {
		return 0, err
	}
	err := poll.Until(ctx, func(ctx context.Context) error {
		if err := client.Ping(ctx).Err(); err != nil {
			return err
		}
		if a, err := w.masterAddr(ctx, client, w.groups[0].name); err != nil || a != w.groups[0].master {
			return fmt.Errorf("the master is %s: %w", a, err)
		}
		q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+node.HTTPAddr()+"/readyz", nil)
		if err != nil {
			return err
		}
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			return err
		}
		defer func() { _ = r.Body.Close() }()
		if r.StatusCode != http.StatusOK {
			return errors.New(r.Status)
		}
		return nil
	})
	return millisSince(begun), err
}
