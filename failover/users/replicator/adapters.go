package replicator

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/users/round"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// termLog implements [round.Log] for one term of a Raft node.
type termLog struct {
	cluster Cluster
	term    uint64
}

func (l termLog) State() *raftfsm.State { return l.cluster.State() }

func (l termLog) Verify(ctx context.Context) error { return l.cluster.Verify(ctx, l.term) }

func (l termLog) Commit(ctx context.Context, c *raftlogv1.Command) error {
	res, err := l.cluster.ProposeIn(ctx, l.term, c)
	return cmp.Or(err, res.Err())
}

// network implements [round.Instances] with this node's probes and real connections.
type network struct {
	observe func(raftfsm.Addr) (detector.Observation, bool)
	dialer  *redisconn.Dialer
}

func (n network) Observe(a raftfsm.Addr) (detector.Observation, bool) { return n.observe(a) }

func (n network) Dial(ctx context.Context, t redisconn.Target, clientName string) (round.Conn, error) {
	conn, err := n.dialer.Dial(ctx, t, clientName)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// realScheduler implements [round.Scheduler] with the system clock and one goroutine per task.
type realScheduler struct{}

func (realScheduler) Now() time.Time { return time.Now() }

func (realScheduler) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

func (realScheduler) RunAll(tasks []func()) {
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(task)
	}
	running.Wait()
}
