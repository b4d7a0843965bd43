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
	logRounds = 20 // of failovers of all groups: 10,000
	// downAfter is long: with a shorter one so many servers on one machine are asked more often than it can answer.
	downAfter = 10 * time.Second
)

// longLog has every master fail over again and again, and then looks at what that has left on the disk of each node, and at how
// soon one that was killed is back.
func longLog(ctx context.Context, o Options, _ bool) (out sample, err error) {
	w, err := newSetup(ctx, o, false, logGroups, 0, "sentinel failover-brake 0")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	_, err = w.importAll(ctx, w.groups, fmt.Sprintf("down-after-milliseconds %d", downAfter.Milliseconds()), "failover-cooldown 0")
	if err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}
	out = sample{}
	for round := range logRounds {
		begun := time.Now()
		took, err := w.measureFailovers(ctx, w.groups)
		if err != nil {
			return nil, err
		}
		_, most := medianAndMax(took, downAfter)
		if err := w.restartOldMasters(ctx); err != nil {
			return nil, err
		}
		used, err := w.maxDiskUsage()
		if err != nil {
			return nil, err
		}
		out["log-disk"] = max(out["log-disk"], used)
		o.logf("round %d: the last of %d switches took %.0f ms, the round %v; %.1f MiB on disk",
			round+1, len(took), most, time.Since(begun).Round(time.Second), used)
	}
	nodes := w.Watcher.(*lab.Sentineld).Nodes
	out["log-restart"], err = w.restart(ctx, nodes[len(nodes)-1])
	return out, err
}

// maxDiskUsage is how much the largest node's data directory takes on disk, in MiB.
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

// restartOldMasters starts the dead masters again, waits until every node has seen them follow their former replicas, and until that is
// committed: who dies before is not known to have a replica with its data.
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
			if err := poll.Until(ctx, func(ctx context.Context) error { return checkReplicating(ctx, n, s) }); err != nil {
				return err
			}
		}
	}
	return sleep(ctx, 2*time.Second)
}

// checkReplicating says why a node does not yet see the replica of a group in step with its master, and the failover as over.
func checkReplicating(ctx context.Context, n *redis.Client, s *group) error {
	replicas, err := n.Do(ctx, "SENTINEL", "REPLICAS", s.name).Slice()
	if err != nil || len(replicas) != 1 {
		return fmt.Errorf("%s: %d replicas: %w", s.name, len(replicas), err)
	}
	r := fields(replicas[0])
	if at := net.JoinHostPort(r["ip"], r["port"]); at != s.replica || r["flags"] != "slave" || r["master-link-status"] != "ok" {
		return fmt.Errorf("%s: replica %s: flags %s, link %s", s.name, at, r["flags"], r["master-link-status"])
	}
	m, err := n.Do(ctx, "SENTINEL", "MASTER", s.name).Result()
	if err != nil || strings.Contains(fields(m)["flags"], "failover") {
		return fmt.Errorf("%s: %v: %w", s.name, m, err)
	}
	return nil
}

// diskOf is how many bytes of its disk a directory takes.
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

// restart kills a node and starts it again, and reports for how long it was not ready: it answers on the Sentinel port, knows a
// master, and says of itself that it is behind with nothing.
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
