package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/client/goredis"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

const (
	// workers is the number of concurrent writes of one application. Each worker writes once per
	// millisecond.
	workers   = 2
	valueSize = 1 << 10
)

// applicationCount is the number of clients that write during a switchover.
const applicationCount = 3

// applications are the clients that write during a switchover. The first two use the watch stream: one has the
// defaults of goredis.New, and the other has go-redis's own backoff before it retries a command. The third is
// go-redis's Sentinel client with its default options.
type applications struct {
	clients [applicationCount]redis.UniversalClient
	writers [applicationCount]*writer.Writer
	// ended is when the writers were stopped.
	ended time.Time
}

// startApplications starts to write keys that no other round uses.
func startApplications(ctx context.Context, cluster *client.Client, sentinels []string, round int) *applications {
	a := &applications{clients: [...]redis.UniversalClient{
		goredis.New(cluster, lab.MasterName, &redis.Options{DialTimeout: 10 * time.Second}),
		goredis.New(cluster, lab.MasterName,
			&redis.Options{DialTimeout: 10 * time.Second, MinRetryBackoff: 8 * time.Millisecond, MaxRetries: 3}),
		redis.NewFailoverClient(&redis.FailoverOptions{MasterName: lab.MasterName, SentinelAddrs: sentinels}),
	}}
	for i, c := range a.clients {
		a.writers[i] = writer.Start(ctx, writer.Options{
			Prefix: fmt.Sprintf("written:%d:%d", round, i), Workers: workers, Period: time.Millisecond,
			ValueSize: valueSize,
		}, writer.To(c))
	}
	return a
}

// end stops the applications.
func (a *applications) end() error {
	a.ended = time.Now()
	for _, w := range a.writers {
		w.Stop()
	}
	var err error
	for _, c := range a.clients {
		err = errors.Join(err, c.Close())
	}
	return err
}

// writes returns the acknowledged writes of all applications, and the number of failed writes.
func (a *applications) writes() (acked []writer.Write, refused int) {
	for _, w := range a.writers {
		failures, _ := w.Failures()
		acked, refused = append(acked, w.Acknowledged()...), refused+failures
	}
	return acked, refused
}

// workerOutage returns the longest time between two acknowledgements of one worker, of which the
// later came after since. The end of the run counts as an acknowledgement, so a worker that never
// recovers has an outage until then.
func workerOutage(writes []writer.Write, since, ended time.Time) (longest time.Duration, err error) {
	var last [workers]time.Time
	var resumed [workers]bool
	for _, w := range writes {
		if before := last[w.Worker]; !before.IsZero() && w.Acked.After(since) {
			longest, resumed[w.Worker] = max(longest, w.Acked.Sub(before)), true
		}
		last[w.Worker] = w.Acked
	}
	for worker := range workers {
		if !resumed[worker] {
			return 0, fmt.Errorf("worker %d had no further write acknowledged", worker+1)
		}
		longest = max(longest, ended.Sub(last[worker]))
	}
	return longest, nil
}

var errLossUndetected = errors.New("the loss check did not detect a deleted key")

// verifyLossCheck deletes one key and verifies that [writer.Missing] detects the loss.
func verifyLossCheck(ctx context.Context, c *redis.Client, writes []writer.Write) error {
	if err := c.Del(ctx, writes[len(writes)/2].Key).Err(); err != nil {
		return err
	}
	missing, err := writer.Missing(ctx, c, writes)
	if err == nil && len(missing) != 1 {
		err = fmt.Errorf("%w: it reports %d missing keys", errLossUndetected, len(missing))
	}
	return err
}
