package lab

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

const (
	// MasterName is the name of a site's group.
	MasterName = "mymaster"
	// DownAfter is the down-after-milliseconds of a site's group.
	DownAfter = time.Second
)

// Watcher monitors a group. It is either [Sentineld] or [RedisSentinel], so that the two can be
// compared.
type Watcher interface {
	// Name returns the name of the program.
	Name() string
	// Start starts the processes that do not run.
	Start(ctx context.Context) error
	// Procs returns the processes.
	Procs() []*launcher.Process
	// Addrs returns the Sentinel port of each process, in the order of Procs.
	Addrs() []string
	// Monitor starts to monitor a group, with a quorum of 2 and [DownAfter].
	Monitor(ctx context.Context, g *Group) error
	// LeaderIndex returns the index in Procs of the process that would run a failover.
	LeaderIndex(ctx context.Context) (int, error)
	// Failover forces a failover of [MasterName] although the master is up.
	Failover(ctx context.Context) error
	// Settled checks that every process reports the given master, exactly the group's replicas, and
	// no open failover.
	Settled(ctx context.Context, g *Group, master *Server) error
}

// Site is a master with two replicas, and the watcher that monitors them.
type Site struct {
	Watcher
	Group *Group
	// Master is the server that was the master when the site last settled.
	Master *Server
}

// StartSite starts the watcher and a group named [MasterName], and makes the watcher monitor the
// group.
func (l *Lab) StartSite(ctx context.Context, w Watcher) (*Site, error) {
	if err := w.Start(ctx); err != nil {
		return nil, err
	}
	g, err := l.StartGroup(ctx, MasterName, 2)
	if err != nil {
		return nil, err
	}
	return &Site{Watcher: w, Group: g, Master: g.Servers[0]}, w.Monitor(ctx, g)
}

// SentinelFailover sends SENTINEL FAILOVER, which sentineld runs as a switchover.
func (s *Site) SentinelFailover(ctx context.Context) error {
	c := redis.NewSentinelClient(Plain(s.Addrs()[0]))
	return errors.Join(c.Failover(ctx, MasterName).Err(), c.Close())
}

// Settle restarts the processes that have exited, waits until the site is stable, and updates
// Master.
func (s *Site) Settle(ctx context.Context) error {
	if err := s.Start(ctx); err != nil {
		return err
	}
	if err := s.Group.Start(ctx); err != nil {
		return err
	}
	return Poll.Until(ctx, func(ctx context.Context) error {
		master, err := s.Group.Intact(ctx)
		if err != nil {
			return err
		}
		s.Master = master
		return s.Settled(ctx, s.Group, master)
	})
}

// Promoted waits until a server other than Master reports the master role, and returns that server.
func (s *Site) Promoted(ctx context.Context) (promoted *Server, err error) {
	steady := Poll
	steady.MaxInterval = 0 // no backoff, because a benchmark times the promotion
	err = steady.Until(ctx, func(ctx context.Context) (err error) {
		promoted, err = s.Group.Promoted(ctx, s.Master)
		return err
	})
	return promoted, err
}
