package kube

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// quiet drops what go-redis logs of each failed try.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func init() { redis.SetLogger(quiet{}) }

// writer writes one number after the other, and tries each again until it is acknowledged, as an application does whose clients have time-outs of a second.
type writer struct {
	name   string
	client redis.UniversalClient
	missed int // how many writes were found lost before

	mu    sync.Mutex
	acked []time.Time // when each number was acknowledged
	last  error       // why the last try failed
}

func write(t *testing.T, name string, client redis.UniversalClient) *writer {
	t.Helper()
	ctx := t.Context()
	w := &writer{name: name, client: client}
	var done sync.WaitGroup
	done.Go(func() {
		for n := 0; ctx.Err() == nil; {
			err := client.SAdd(ctx, name, n).Err()
			w.mu.Lock()
			if w.last = err; err == nil {
				w.acked = append(w.acked, time.Now())
				n++
			}
			w.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	t.Cleanup(func() { done.Wait(); _ = client.Close() })
	return w
}

// count is how many writes were acknowledged.
func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// resumed waits until a write is acknowledged that was begun after now.
func (w *writer) resumed(t *testing.T, limit time.Duration) {
	t.Helper()
	n, end := w.count(), time.Now().Add(limit)
	for w.count() < n+2 {
		if time.Now().After(end) {
			w.mu.Lock()
			defer w.mu.Unlock()
			t.Fatalf("%s: no write within %v: %v", w.name, limit, w.last)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// pause is the longest time without an acknowledged write since a moment.
func (w *writer) pause(since time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.acked {
		if at.After(since) {
			longest, since = max(longest, at.Sub(since)), at
		}
	}
	return longest
}

// lost counts the acknowledged writes that the master does not have, and had at the last call.
func (w *writer) lost(ctx context.Context) (int, error) {
	n := w.count()
	has, err := w.client.SMembersMap(ctx, w.name).Result()
	if err != nil {
		return 0, err
	}
	lost := 0
	for i := range n {
		if _, ok := has[fmt.Sprint(i)]; !ok {
			lost++
		}
	}
	lost, w.missed = lost-w.missed, lost
	return lost, nil
}
