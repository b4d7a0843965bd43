package e2e

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// jobQueue has a producer, and workers that are blocked in BRPOP most of the time.
type jobQueue struct {
	*testLab
	stopProducing context.CancelFunc
	producing     sync.WaitGroup
	// acknowledged and delivered are sets of jobs.
	acknowledged, delivered sync.Map
	deliveries              atomic.Int64
}

// startJobQueue pushes jobs through one proxy, and pops them through the others.
func (l *testLab) startJobQueue(producer *proxyClient, workers ...*proxyClient) *jobQueue {
	q := &jobQueue{testLab: l}
	var ctx context.Context
	ctx, q.stopProducing = context.WithCancel(l.t.Context())
	q.producing.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if job := strconv.Itoa(n); producer.LPush(ctx, "jobs", job).Err() == nil {
				q.acknowledged.Store(job, true)
			}
			l.sleep(time.Millisecond)
		}
	})
	var working sync.WaitGroup
	l.t.Cleanup(working.Wait)
	for _, p := range workers {
		for range 8 {
			working.Go(func() { q.work(p.at) })
		}
	}
	return q
}

// work pops jobs until the test ends.
func (q *jobQueue) work(addr string) {
	ctx := q.t.Context()
	c := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, DialerRetries: 1})
	context.AfterFunc(ctx, func() { _ = c.Close() })
	for ctx.Err() == nil {
		popped, err := c.BRPop(ctx, 0, "jobs").Result()
		switch {
		case err == nil:
			q.delivered.Store(popped[1], true)
			q.deliveries.Add(1)
		case !errors.Is(err, redis.Nil):
			q.sleep(20 * time.Millisecond)
		}
	}
}

// waitProgress waits until the workers have received more jobs.
func (q *jobQueue) waitProgress() {
	q.t.Helper()
	goal := q.deliveries.Load() + 100
	q.eventually("jobs are delivered", waitLimit, func(context.Context) error {
		if missing := goal - q.deliveries.Load(); missing > 0 {
			return fmt.Errorf("%d more are needed", missing)
		}
		return nil
	})
}

// finish stops the producer, and checks that every acknowledged job is delivered.
func (q *jobQueue) finish() {
	q.t.Helper()
	q.stopProducing()
	q.producing.Wait()
	q.eventually("every acknowledged job is delivered", waitLimit, func(context.Context) error {
		var missing []any
		for job := range q.acknowledged.Range {
			if _, ok := q.delivered.Load(job); !ok {
				missing = append(missing, job)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("%d are missing, such as job %v", len(missing), missing[0])
		}
		return nil
	})
}

// TestPlannedOperationsLoseNoJob runs a switchover, and stops a standalone proxy and a node, while
// their clients are blocked in pops and jobs keep arriving.
func TestPlannedOperationsLoseNoJob(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for _, mode := range []string{"off", "on"} {
		t.Run("sync-replication "+mode, func(t *testing.T) {
			l := newLab(t, "proxy-grace 0")
			s := l.newGroup("m", groupOptions{})
			producer, onNode := l.newProxyClient(), l.newProxyClient()
			l.reloadWith(l.Nodes[0], "proxy m "+producer.port())
			l.reloadWith(l.Nodes[1], "proxy m "+onNode.port())
			standalone := l.startStandaloneProxy("standalone", "", "--redis-no-password", "--proxy-grace", "0")
			for _, p := range []*proxyClient{producer, onNode, standalone.proxyClient} {
				p.waitRoutesTo(s.Servers[0])
			}
			if mode == "on" {
				l.ctl(l.Nodes[0], 0, "set", "m", "sync-replication", mode)
				s.waitMembers(s.Servers[1:]...)
			}
			q := l.startJobQueue(producer, onNode, standalone.proxyClient)
			q.waitProgress()
			l.ctl(l.Nodes[0], 0, "switchover", "m")
			q.waitProgress()
			l.must(l.Nodes[1].Stop())
			q.waitProgress()
			l.must(l.Nodes[1].Start(t.Context()))
			l.must(standalone.process.Stop())
			q.waitProgress()
			q.finish()
		})
	}
}
