package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// fromFile measures the first start of a node with 9,000 masters in its configuration file. It uses
// a single node, as on a dedicated host, because three nodes would compete for the CPUs.
func fromFile(ctx context.Context, o Options, _ subject) (out sample, err error) {
	w, err := prepare(ctx, o, thisBuild, size{nodes: 1, groups: manyGroups}, "raft-timing wan")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := w.writeMasterConfig(w.Watcher.(*lab.Sentineld).Nodes[0]); err != nil {
		return nil, err
	}
	start := time.Now()
	if err := w.startNodes(ctx); err != nil {
		return nil, err
	}
	if _, _, err := w.leaderAndFollower(ctx); err != nil {
		return nil, err
	}
	err = slowPoll.Until(ctx, func(ctx context.Context) error {
		known, err := w.countMasters(ctx)
		if err == nil && known != len(w.groups) {
			err = fmt.Errorf("%d masters are monitored", known)
			o.logf("%v", err)
		}
		return err
	})
	return sample{"file": time.Since(start).Seconds()}, err
}

// writeMasterConfig adds all masters to the configuration file of a node.
func (w *setup) writeMasterConfig(n *lab.Node) error {
	var lines []string
	for _, s := range w.groups {
		host, port, err := net.SplitHostPort(s.master)
		if err != nil {
			return err
		}
		lines = append(lines, fmt.Sprintf("sentinel monitor %s %s %s 1", s.name, host, port))
	}
	return n.AppendConfig(lines...)
}

// countMasters returns the number of masters that the first node monitors.
func (w *setup) countMasters(ctx context.Context) (n int, err error) {
	text, err := w.nodes[0].Info(ctx, "sentinel").Result()
	if err != nil {
		return 0, err
	}
	_, after, found := strings.Cut(text, "sentinel_masters:")
	if !found {
		return 0, nil // the node has no state yet
	}
	if _, err := fmt.Sscan(after, &n); err != nil {
		return 0, fmt.Errorf("INFO sentinel: %w", err)
	}
	return n, nil
}
