package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	downAfter       = 2 * time.Second
	failoverTimeout = 10 * time.Second
	// waitLimit limits every wait. It is not a guarantee of the product: anything slower is assumed
	// to be stuck.
	waitLimit = 90 * time.Second
)

// world holds everything that a run starts. Nodes, servers and writers are on separate hosts, so
// that a fault can affect any combination of them.
type world struct {
	out   io.Writer
	lab   *lab.Lab
	net   *network.Network
	hosts []string

	system monitorSystem
	nodes  []*node
	groups []*group
	// busy makes the writers write fast. It is set when a fault or switchover begins.
	busy atomic.Bool
	// idle stops all clients, so that the masters' offsets stand still.
	idle atomic.Bool
	// checksLinearizability is true if clients operate on the objects of every group.
	checksLinearizability bool
	// lastingPeriod is how long a lasting fault stays in place.
	lastingPeriod time.Duration

	tally *tally
}

// member is a process with its own host and disk.
type member struct {
	*launcher.Process
	site string
	host string
	addr string
	disk disk
	// beforeRestart, if not nil, runs before every start except the first.
	beforeRestart func() error
}

// Start starts the process and waits until it responds.
func (m *member) Start(ctx context.Context) error {
	if m.beforeRestart != nil && m.PID() != 0 {
		if err := m.beforeRestart(); err != nil {
			return err
		}
	}
	return m.Process.Start(ctx)
}

// node is a sentineld or redis-sentinel process.
type node struct {
	member
	client *redis.Client
	// app is the host of the writers that use this node's proxies.
	app string
}

// monitorSystem abstracts the differences between sentineld and redis-sentinel.
type monitorSystem interface {
	monitor(ctx context.Context, g *group) error
	// leader returns the leader, or otherwise if the system has no permanent leader.
	leader(ctx context.Context, otherwise *node) (*node, error)
	// switchover requests a switchover at a node and returns once it has begun.
	switchover(ctx context.Context, at *node, g *group) error
	// checkStable returns an error unless all nodes consider the group stable with this master.
	checkStable(ctx context.Context, g *group, master *server) error
	// history returns what the nodes report about the group for the time after since.
	history(ctx context.Context, g *group, since time.Time) (history, error)
}

// newWorld starts the nodes and servers, and makes the nodes monitor every group.
func newWorld(ctx context.Context, out io.Writer, dir string, o options) (*world, error) {
	w := &world{out: out, tally: newTally(), lastingPeriod: o.lastingPeriod(), checksLinearizability: o.sync}
	redises, valkeys, err := findPrograms(ctx, o.servers)
	if err != nil {
		return nil, err
	}
	if w.lab, err = lab.New(dir); err != nil {
		return nil, err
	}
	if w.net, err = network.New(); err != nil {
		return nil, fmt.Errorf("%s: %w", requirements, err)
	}
	nodeSites := []string{noSite, noSite, noSite}
	if o.sites != "" {
		if nodeSites, err = w.addSites(); err != nil {
			return nil, err
		}
	}
	for _, site := range nodeSites {
		n := &node{site: site}
		if n.host, err = w.newHost(site); err != nil {
			return nil, err
		}
		if n.app, err = w.newHost(site); err != nil {
			return nil, err
		}
		w.nodes = append(w.nodes, n)
	}
	var configs []groupConfig
	if r := rand.New(rand.NewPCG(o.seed, 0)); o.sites != "" {
		configs = siteGroupConfigs(r, redises, valkeys)
	} else if !o.sync {
		configs = groupConfigs(r, redises, valkeys)
	} else if configs, err = syncGroupConfigs(r, slices.Concat(redises, valkeys)); err != nil {
		return nil, err
	}
	for i, p := range configs {
		if o.redisSentinel {
			p.guards = noGuard
		}
		g, err := w.newGroup(ctx, i, p)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(out, "%s: %s\n", g.Name, p)
		w.groups = append(w.groups, g)
	}
	if o.redisSentinel {
		w.system, err = newRedisSentinel(ctx, w, redises[len(redises)-1])
	} else {
		w.system, err = newSentineld(ctx, w, o.node, o.ctl)
	}
	if err != nil {
		return nil, err
	}
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	err = w.forEachGroup(func(g *group) error {
		return until(ctx, "the master is monitored", func() error {
			if _, err := g.Intact(ctx); err != nil {
				return err
			}
			return w.system.monitor(ctx, g)
		})
	})
	if err != nil || o.sites == "" {
		return w, err
	}
	return w, errors.Join(w.checkDelay(ctx), w.configureZones(ctx))
}

// newHost adds a host to the network and returns its address, which is also its name.
func (w *world) newHost(site string) (string, error) {
	place := len(w.hosts) + 1
	host := fmt.Sprint(network.Subnet, place)
	w.hosts = append(w.hosts, host)
	if err := w.net.Join(host, place); err != nil || site == noSite {
		return host, err
	}
	return host, w.net.MoveToSite(host, site)
}

// attach binds a process to the member and mounts the member's disk at dir.
func (m *member) attach(ctx context.Context, p *launcher.Process, addr, dir string) (err error) {
	m.Process, m.addr = p, addr
	m.disk, err = newDisk(ctx, dir)
	return err
}

func (w *world) members() []*member {
	var all []*member
	for _, n := range w.nodes {
		all = append(all, &n.member)
	}
	for _, g := range w.groups {
		for _, s := range g.servers {
			all = append(all, &s.member)
		}
	}
	return all
}

// start starts every process that is not running.
func (w *world) start(ctx context.Context) error {
	return lab.Each(w.members(), func(m *member) error {
		if m.Running() {
			return nil
		}
		return m.Start(ctx)
	})
}

func (w *world) hostsExcept(hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h string) bool { return slices.Contains(hosts, h) })
}

// forEachGroup calls do for all groups concurrently.
func (w *world) forEachGroup(do func(*group) error) error { return forEach(w.groups, do) }

// forEach calls do for the given groups concurrently.
func forEach(groups []*group, do func(*group) error) error {
	return lab.Each(groups, func(g *group) error {
		if err := do(g); err != nil {
			return fmt.Errorf("%s: %w", g.Name, err)
		}
		return nil
	})
}

// until polls check for up to waitLimit. If the run is interrupted, it returns only the cause of
// the interruption.
func until(ctx context.Context, what string, check func() error) error {
	err := wait.Poller{
		Limit: waitLimit, Interval: 100 * time.Millisecond,
	}.Until(ctx, func(context.Context) error { return check() })
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("%s: %w", what, err)
}
