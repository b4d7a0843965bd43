package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// redisSentinel is a monitorSystem of three Redis Sentinel processes. It has no proxy, guards or
// failover history.
type redisSentinel struct{ nodes []*node }

func newRedisSentinel(ctx context.Context, w *world, server program) (*redisSentinel, error) {
	fmt.Fprintln(w.out, "redis-sentinel of", server.version)
	for _, g := range w.groups {
		w.addWriters(g, bySentinel)
	}
	for i, n := range w.nodes {
		name := fmt.Sprint("n", i+1)
		data := filepath.Join(w.lab.Dir(), name, "data")
		conf := filepath.Join(data, "sentinel.conf")
		p, err := w.lab.Program(launcher.ProgramOptions{
			Name: name, Path: server.path, Args: []string{conf, "--sentinel"},
		})
		if err != nil {
			return nil, err
		}
		if err := n.attach(ctx, p, n.host+":26379", data); err != nil {
			return nil, err
		}
		if err := os.WriteFile(conf, fmt.Appendf(nil, "bind %s\nport 26379\nprotected-mode no\n", n.host),
			0o600); err != nil {
			return nil, err
		}
		if err := p.Via(network.On(n.host)...); err != nil {
			return nil, err
		}
		n.client = w.lab.Login(n.addr, "", "")
	}
	return &redisSentinel{w.nodes}, nil
}

func (r *redisSentinel) monitor(ctx context.Context, g *group) error {
	return lab.Each(r.nodes, func(n *node) error {
		err := n.client.Do(ctx, "SENTINEL", "MONITOR", g.Name, g.master.host, g.master.port, 2).Err()
		if err != nil && !strings.Contains(err.Error(), "Duplicate") {
			return err
		}
		return n.client.Do(ctx, "SENTINEL", "SET", g.Name, "down-after-milliseconds", downAfter.Milliseconds(),
			"failover-timeout", failoverTimeout.Milliseconds()).Err()
	})
}

func (r *redisSentinel) leader(_ context.Context, otherwise *node) (*node, error) {
	return otherwise, nil
}

func (r *redisSentinel) switchover(ctx context.Context, at *node, g *group) error {
	return at.client.Do(ctx, "SENTINEL", "FAILOVER", g.Name).Err()
}

func (r *redisSentinel) checkStable(ctx context.Context, g *group, master *server) error {
	for _, n := range r.nodes {
		m := fieldsByName(n.client.Do(ctx, "SENTINEL", "MASTERS"))[g.Name]
		if m["ip"] != master.host || m["flags"] != "master" || m["num-slaves"] != "2" ||
			m["num-other-sentinels"] != "2" {
			return fmt.Errorf("%s: %v", n.Name(), m)
		}
		for _, v := range fieldsByName(n.client.Do(ctx, "SENTINEL", "REPLICAS", g.Name)) {
			if v["flags"] != "slave" || v["master-link-status"] != "ok" || v["master-host"] != master.host {
				return fmt.Errorf("%s: %v", n.Name(), v)
			}
		}
		if err := n.client.Do(ctx, "SENTINEL", "CKQUORUM", g.Name).Err(); err != nil {
			return fmt.Errorf("%s: %w", n.Name(), err)
		}
	}
	return nil
}

// history reports a restarted master if a Sentinel has logged +reboot for it. A Sentinel notices a
// restart with its next INFO, which it sends every 10 s.
func (r *redisSentinel) history(ctx context.Context, g *group, since time.Time) (history, error) {
	if g.restart == nil {
		return history{}, nil
	}
	var h history
	// If the event never comes, the empty history makes the step report the loss.
	_ = wait.Poller{Limit: 12 * time.Second, Interval: time.Second}.Until(ctx, func(context.Context) error {
		if !slices.ContainsFunc(r.nodes, func(n *node) bool { return logsReboot(n, g.restart, since) }) {
			return errors.New("no Sentinel has logged +reboot")
		}
		h.restarted = []string{g.restart.addr}
		return nil
	})
	return h, nil
}

// logsReboot reports whether the Sentinel n has logged a restart of s after since.
func logsReboot(n *node, s *server, since time.Time) bool {
	for line := range strings.Lines(n.Log(1 << 20)) {
		// 7:X 02 Jan 2026 15:04:05.000 * +reboot master g1 10.77.0.7 7011
		if words := strings.Fields(line); len(words) >= 11 && words[6] == "+reboot" && words[9] == s.host {
			if at, err := time.ParseInLocation("02 Jan 2006 15:04:05.000", strings.Join(words[1:5], " "),
				time.Local); err == nil && at.After(since) {
				return true
			}
		}
	}
	return false
}
