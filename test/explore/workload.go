package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// workload is the kind of data in a group. Every value is the ID of its write, so no marker key is needed.
type workload string

const (
	growingKeys    workload = "growing keys"
	fixedKeys      workload = "updates of fixed keys"
	queue          workload = "a queue that is usually empty"
	expiringKeys   workload = "keys that expire"
	expiringFields workload = "hash fields that expire"
)

const (
	// initialWrites is also the number of fixed keys.
	initialWrites = 300
	timeToLive    = 40 * time.Second
	// The consumer of the queue falls behind during the last backlogLength of every backlogPeriod writes.
	backlogPeriod, backlogLength = 300, 100
)

// largeValue is the size of a value in a story with a small backlog. The backlog then has 4 to 8 s of writes.
const largeValue = 1000

// value returns the value that the write with the given ID stores.
func (s *story) value(id int) string {
	if s.smallBacklog {
		return fmt.Sprintf("%0*d", largeValue, id)
	}
	return strconv.Itoa(id)
}

// isRefusal reports whether a command has certainly not run.
func isRefusal(err error) bool {
	_, replied := errors.AsType[redis.Error](err)
	return replied && !errors.Is(err, redis.Nil)
}

// write sends the workload's next write to a server, records it in the ledger, and returns it if it was
// acknowledged.
func (s *story) write(ctx context.Context, c *redis.Client, l *ledger) (*write, error) {
	w := l.newWrite()
	value := s.value(w.id)
	var err error
	switch s.workload {
	case growingKeys:
		err = c.Set(ctx, fmt.Sprint("key:", w.id), value, 0).Err()
	case fixedKeys:
		err = s.update(ctx, c, l, w.id)
	case queue:
		if err = c.RPush(ctx, "queue", value).Err(); err == nil && (w.id+backlogLength)%backlogPeriod >= backlogLength {
			w.consumed = s.consume(ctx, c, l)
		}
	case expiringKeys:
		w.expires = time.Now().Add(timeToLive)
		err = c.Do(ctx, "SET", fmt.Sprint("key:", w.id), value, "PX", timeToLive.Milliseconds()).Err()
	case expiringFields:
		w.expires = time.Now().Add(timeToLive)
		err = c.Do(ctx, "HSETEX", "hash", "PX", timeToLive.Milliseconds(), "FIELDS", 1, w.id, value).Err()
	}
	if err != nil {
		return nil, err
	}
	w.ackedAt = time.Now()
	return w, nil
}

// update overwrites a fixed key, and retires only the value that this server had.
func (s *story) update(ctx context.Context, c *redis.Client, l *ledger, id int) error {
	key := fmt.Sprint("key:", id%initialWrites)
	replaced, err := c.Do(ctx, "GETSET", key, s.value(id)).Int() // Redis 6.0 has no SET GET.
	switch {
	case errors.Is(err, redis.Nil):
		return nil
	case err == nil:
		l.retire(replaced)
	case !isRefusal(err):
		for earlier := id - initialWrites; earlier >= 0; earlier -= initialWrites {
			l.retire(earlier)
		}
	}
	return err
}

// consume empties the queue. It removes each job by its ID, so that the job is known even if the reply is lost. It
// returns the number of removed jobs.
func (s *story) consume(ctx context.Context, c *redis.Client, l *ledger) (consumed int) {
	jobs, _ := queue.read(ctx, c) // After an error, the jobs wait for the next attempt.
	for id := range jobs {
		err := c.LRem(ctx, "queue", 1, s.value(id)).Err()
		if !isRefusal(err) {
			l.retire(id)
		}
		if err != nil {
			break
		}
		consumed++
	}
	return consumed
}

// read returns the writes that a server has.
func (kind workload) read(ctx context.Context, c *redis.Client) (contents, error) {
	command := []any{"MGET", "none"}
	switch kind {
	case queue:
		command = []any{"LRANGE", "queue", 0, -1}
	case expiringFields:
		command = []any{"HVALS", "hash"}
	case growingKeys, fixedKeys, expiringKeys:
		keys, err := c.Do(ctx, "KEYS", "*").Slice()
		if err != nil {
			return nil, err
		}
		command = append(command, keys...)
	}
	values, err := c.Do(ctx, command...).Slice()
	if err != nil {
		return nil, err
	}
	found := make(contents, len(values))
	for _, value := range values {
		if text, exists := value.(string); exists {
			id, err := strconv.Atoi(text)
			if err != nil {
				return nil, err
			}
			found[id] = true
		}
	}
	return found, nil
}
