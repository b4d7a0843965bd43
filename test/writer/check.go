package writer

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// readBatch is the number of keys in one MGET.
const readBatch = 1000

// Missing returns the writes whose value the server does not have.
func Missing(ctx context.Context, server redis.StringCmdable, writes []Write) ([]Write, error) {
	var missing []Write
	for batch := range slices.Chunk(writes, readBatch) {
		values, err := server.MGet(ctx, Keys(batch)...).Result()
		if err != nil {
			return nil, err
		}
		for i, value := range values {
			if value != batch[i].Value() {
				missing = append(missing, batch[i])
			}
		}
	}
	return missing, nil
}

// Keys returns the keys of writes.
func Keys(writes []Write) []string {
	keys := make([]string, len(writes))
	for i, w := range writes {
		keys[i] = w.Key
	}
	return keys
}

// LongestGap returns the longest time without an acknowledgement, from since to the last write. If
// since is zero, it counts from the first write.
func LongestGap(writes []Write, since time.Time) time.Duration {
	var times []time.Time
	if !since.IsZero() {
		times = append(times, since)
	}
	for _, w := range writes {
		if w.Acked.After(since) {
			times = append(times, w.Acked)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	var longest time.Duration
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}
