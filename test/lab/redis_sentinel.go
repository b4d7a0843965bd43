package lab

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// RedisSentinel is three Redis Sentinel processes in the role of a [Watcher].
type RedisSentinel struct {
	sentinels []*launcher.Sentinel
	clients   []*redis.SentinelClient
}

// NewRedisSentinel creates three Sentinels that do not run yet.
func (l *Lab) NewRedisSentinel() (*RedisSentinel, error) {
	r := &RedisSentinel{}
	for range 3 {
		p, err := l.Sentinel(launcher.SentinelOptions{})
		if err != nil {
			return nil, err
		}
		c := redis.NewSentinelClient(Plain(p.Addr()))
		l.Own(c)
		r.sentinels, r.clients = append(r.sentinels, p), append(r.clients, c)
	}
	return r, nil
}

// Start implements [Watcher].
func (r *RedisSentinel) Start(ctx context.Context) error {
	for _, p := range r.sentinels {
		if p.Running() {
			continue
		}
		if err := p.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Name implements [Watcher].
func (r *RedisSentinel) Name() string { return "redis-sentinel" }

// Procs implements [Watcher].
func (r *RedisSentinel) Procs() []*launcher.Process {
	var out []*launcher.Process
	for _, s := range r.sentinels {
		out = append(out, s.Process)
	}
	return out
}

// Addrs implements [Watcher].
func (r *RedisSentinel) Addrs() []string {
	var out []string
	for _, s := range r.sentinels {
		out = append(out, s.Addr())
	}
	return out
}

// ConfigPath returns the configuration file of the first Sentinel.
func (r *RedisSentinel) ConfigPath() string { return r.sentinels[0].ConfigPath() }

// Monitor implements [Watcher].
func (r *RedisSentinel) Monitor(ctx context.Context, g *Group) error {
	host, port, err := net.SplitHostPort(g.Servers[0].At)
	if err != nil {
		return err
	}
	for _, c := range r.clients {
		if err := c.Monitor(ctx, g.Name, host, port, "2").Err(); err != nil {
			return err
		}
		if err := c.Set(ctx, g.Name, "down-after-milliseconds",
			fmt.Sprint(DownAfter.Milliseconds())).Err(); err != nil {
			return err
		}
	}
	return nil
}

// LeaderIndex implements [Watcher]. Any Sentinel will do, because they elect a leader for each
// failover.
func (r *RedisSentinel) LeaderIndex(context.Context) (int, error) { return 0, nil }

// Failover implements [Watcher].
func (r *RedisSentinel) Failover(ctx context.Context) error {
	return r.clients[0].Failover(ctx, MasterName).Err()
}

// Settled implements [Watcher].
func (r *RedisSentinel) Settled(ctx context.Context, g *Group, master *Server) error {
	for i, c := range r.clients {
		m, err := c.Master(ctx, g.Name).Result()
		if err != nil {
			return err
		}
		if net.JoinHostPort(m["ip"], m["port"]) != master.At || m["flags"] != "master" ||
			m["num-slaves"] != strconv.Itoa(len(g.Servers)-1) ||
			m["num-other-sentinels"] != "2" {
			return fmt.Errorf("sentinel %d: %v", i+1, m)
		}
		replicas, err := c.Replicas(ctx, g.Name).Result()
		if err != nil {
			return err
		}
		for _, v := range replicas {
			if v["flags"] != "slave" || v["master-link-status"] != "ok" ||
				net.JoinHostPort(v["master-host"], v["master-port"]) != master.At {
				return fmt.Errorf("sentinel %d: %v", i+1, v)
			}
		}
	}
	return nil
}
