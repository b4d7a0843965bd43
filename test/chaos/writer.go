package main

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/network"
)

// The pauses of a writer between two writes.
const (
	calmPause = 150 * time.Millisecond
	busyPause = 10 * time.Millisecond
)

// route is how a writer finds the master.
type route int

const (
	bySentinel route = iota
	byProxy
	routes
)

func (r route) String() string { return [...]string{"by Sentinel", "through a proxy"}[r] }

// writer is an application that sets one new key after the other, and never sends a write twice.
type writer struct {
	name  string
	group *group
	route route
	// node is the one whose proxy it uses. The writer runs on that node's app host.
	node *node

	mu    sync.Mutex
	last  write // the last one that was acknowledged
	acked int
	err   error // of the last write
}

func (w *world) addWriters(g *group, r route) {
	for i, n := range w.nodes {
		g.writers = append(g.writers, &writer{name: fmt.Sprintf("%c%d", "sp"[r], i+1), group: g, route: r, node: n})
	}
}

func (w *writer) String() string { return fmt.Sprintf("writer %s (%s)", w.name, w.route) }

func (w *writer) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
	defer cancel()
	return network.Dial(ctx, w.node.app, addr)
}

func (w *writer) connect(nodes []*node) *redis.Client {
	if w.route == byProxy {
		o := direct(fmt.Sprint(w.node.host, ":", w.group.proxyPort))
		o.Dialer, o.ReadTimeout, o.PoolSize, o.PipelinePoolSize = w.dial, 2*downAfter, 1, -1
		return redis.NewClient(o)
	}
	// DialTimeout includes the look-up. It is long enough for go-redis to give a silent node up and to ask the others.
	o := &redis.FailoverOptions{
		MasterName: w.group.name, Dialer: w.dial, Protocol: 2, DisableIdentity: true, MaxRetries: -1, DialerRetries: 1,
		PoolSize: neverFull, PipelinePoolSize: -1, DialTimeout: 3 * time.Second, ReadTimeout: 500 * time.Millisecond,
	}
	for _, n := range nodes {
		o.SentinelAddrs = append(o.SentinelAddrs, n.addr)
	}
	return redis.NewFailoverClient(o)
}

// run writes until the context ends. A writer by Sentinel keeps its client; one through a proxy connects anew after an error and after 50 writes.
func (w *writer) run(ctx context.Context, in *world) {
	named := &w.group.named
	epoch, c := named.epochAt(w.node), w.connect(in.nodes)
	for n := 1; ctx.Err() == nil; n++ {
		if w.route == bySentinel {
			epoch = named.epochAtRest()
		}
		server, err := w.write(ctx, c, fmt.Sprint(w.name, ":", n))
		if server != "" {
			named.led(arrival{w.String(), epoch, server})
		}
		if in.busy.Load() && err == nil {
			pause(ctx, busyPause)
		} else {
			pause(ctx, calmPause)
		}
		if w.route == byProxy && (err != nil || n%50 == 0) {
			_ = c.Close()
			epoch, c = named.epochAt(w.node), w.connect(in.nodes)
		}
	}
	_ = c.Close()
}

// write sets a key and returns who has answered, also with an error; "" where that is not known.
func (w *writer) write(ctx context.Context, c *redis.Client, key string) (server string, err error) {
	sent := time.Now()
	p := c.Pipeline()
	set, port := p.Set(ctx, key, value, 0), p.ConfigGet(ctx, "port")
	_, err = p.Exec(ctx)
	if port.Val()["port"] != "" {
		server = w.group.addrOf(port.Val()["port"])
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if set.Val() != "OK" {
		w.err = err
		return server, err
	}
	w.last, w.err = write{key: key, route: w.route, server: server, sent: sent, acked: time.Now()}, nil
	w.acked++
	w.group.ledger.add(w.last)
	return server, err
}

// served returns an error unless the last acknowledged write was sent since then, and went to a server that is wanted.
func (w *writer) served(since time.Time, wanted func(server string) bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last.sent.After(since) && w.last.server != "" && wanted(w.last.server) {
		return nil
	}
	return fmt.Errorf("%s had its last write acknowledged at %s by %s; error: %v", w, clock(w.last.acked), w.last.server, w.err) //nolint:errorlint // it may be nil
}

func (w *writer) acknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acked
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }
