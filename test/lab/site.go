package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/harness"
)

const (
	// MasterName is the group's.
	MasterName = "mymaster"
	// DownAfter is the group's down-after.
	DownAfter = time.Second
	// PollEvery is the pause between two questions.
	PollEvery = 20 * time.Millisecond
)

// Watcher is what watches the group: sentineld or redis-sentinel.
type Watcher interface {
	Name() string
	Start(ctx context.Context) error
	// Procs are its processes, Addrs where each answers as a Sentinel, in the same order.
	Procs() []*harness.Process
	Addrs() []string
	// Monitor puts the master under watch.
	Monitor(ctx context.Context, master string) error
	// Leader is the place in Procs of the node that carries out a failover.
	Leader(ctx context.Context) (int, error)
	// Failover orders a failover although the master is up.
	Failover(ctx context.Context) error
	// Rested says why it is not yet at rest with the given master and two replicas.
	Rested(ctx context.Context, master string) error
	Close() error
}

// Site is a master with two replicas under watch.
type Site struct {
	Watcher
	// Master is who it was when the group was last at rest.
	Master  *harness.Redis
	servers []*harness.Redis
	clients map[*harness.Redis]*redis.Client
}

// NewSite starts a watcher, which is the group's from now on, and the servers, and has it watch them.
func NewSite(ctx context.Context, s *harness.Harness, w Watcher) (*Site, error) {
	l := &Site{Watcher: w, clients: map[*harness.Redis]*redis.Client{}}
	if err := l.begin(ctx, s); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (l *Site) begin(ctx context.Context, s *harness.Harness) error {
	if err := l.Start(ctx); err != nil {
		return err
	}
	for i := range 3 {
		o := harness.RedisOptions{}
		if i > 0 {
			o.ReplicaOf = l.servers[0].Addr()
		}
		r, err := s.Redis(o)
		if err != nil {
			return err
		}
		if err := r.Start(ctx); err != nil {
			return err
		}
		l.servers = append(l.servers, r)
		l.clients[r] = redis.NewClient(Plain(r.Addr()))
	}
	l.Master = l.servers[0]
	if err := Until(ctx, l.following); err != nil {
		return err
	}
	return l.Monitor(ctx, l.Master.Addr())
}

// Close closes the connections; the processes are the stage's.
func (l *Site) Close() error {
	errs := []error{l.Watcher.Close()}
	for _, c := range l.clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// SentinelFailover orders a failover by the Sentinel protocol. sentineld makes that a switchover.
func (l *Site) SentinelFailover(ctx context.Context) error {
	c := redis.NewSentinelClient(Plain(l.Addrs()[0]))
	err := c.Failover(ctx, MasterName).Err()
	return errors.Join(err, c.Close())
}

// Client speaks to the server itself and does not try again.
func (l *Site) Client(r *harness.Redis) *redis.Client { return l.clients[r] }

// Servers are HOST:PORT of the master and its replicas.
func (l *Site) Servers() []string {
	var out []string
	for _, r := range l.servers {
		out = append(out, r.Addr())
	}
	return out
}

// FullSyncs is how many full copies the servers have given to replicas since each was started.
func (l *Site) FullSyncs(ctx context.Context) (int, error) {
	total := 0
	for _, r := range l.servers {
		info, err := l.clients[r].InfoMap(ctx, "stats").Result()
		if err != nil {
			return 0, fmt.Errorf("%s: %w", r.Addr(), err)
		}
		n, err := strconv.Atoi(info["Stats"]["sync_full"])
		if err != nil {
			return 0, fmt.Errorf("%s: sync_full: %w", r.Addr(), err)
		}
		total += n
	}
	return total, nil
}

// following says why Redis itself is not one master with two replicas in sync, and finds that master.
func (l *Site) following(ctx context.Context) error {
	var master *harness.Redis
	follows := map[string]int{}
	for _, r := range l.servers {
		role, err := l.clients[r].Do(ctx, "ROLE").Slice()
		switch {
		case err != nil:
			return err
		case role[0] == "master" && master != nil:
			return errors.New("two masters")
		case role[0] == "master":
			master = r
		case len(role) < 4 || role[3] != "connected":
			return fmt.Errorf("%s: %v", r.Addr(), role)
		default:
			follows[net.JoinHostPort(fmt.Sprint(role[1]), fmt.Sprint(role[2]))]++
		}
	}
	if master == nil || follows[master.Addr()] != 2 {
		return fmt.Errorf("master %v, followed %v", master, follows)
	}
	l.Master = master
	return nil
}

// Settle revives what has ended, and waits until everything is at rest.
func (l *Site) Settle(ctx context.Context) error {
	for _, p := range l.Procs() {
		if !p.Running() {
			if err := p.Start(ctx); err != nil {
				return err
			}
		}
	}
	for _, r := range l.servers {
		if !r.Running() {
			if err := r.Start(ctx); err != nil {
				return err
			}
		}
	}
	return Until(ctx, func(ctx context.Context) error {
		if err := l.following(ctx); err != nil {
			return err
		}
		return l.Rested(ctx, l.Master.Addr())
	})
}

// Promoted waits until another server than Master says that it is the master, and gives it.
func (l *Site) Promoted(ctx context.Context) (*harness.Redis, error) {
	var promoted *harness.Redis
	err := Until(ctx, func(ctx context.Context) error {
		for _, r := range l.servers {
			if r == l.Master || !r.Running() {
				continue
			}
			role, err := l.clients[r].Do(ctx, "ROLE").Slice()
			if err == nil && role[0] == "master" {
				promoted = r
				return nil
			}
		}
		return errors.New("no replica is promoted")
	})
	return promoted, err
}
