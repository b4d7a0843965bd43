package scale

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// downEvents records the +sdown and +odown events of all nodes. Read its results after stop.
type downEvents struct {
	subscriptions []*redis.PubSub
	receiving     sync.WaitGroup

	mu    sync.Mutex
	count int
	// detected has, by group, the time of the first event about its master.
	detected map[string]time.Time
}

// recordDownEvents subscribes to the down events of every node.
func (w *setup) recordDownEvents(ctx context.Context) (*downEvents, error) {
	d := &downEvents{detected: map[string]time.Time{}}
	for _, node := range w.nodes {
		sub := node.Subscribe(ctx, "+sdown", "+odown")
		d.subscriptions = append(d.subscriptions, sub)
		if _, err := sub.Receive(ctx); err != nil {
			d.stop()
			return nil, fmt.Errorf("subscribe: %w", err)
		}
		messages := sub.Channel()
		d.receiving.Go(func() {
			for m := range messages {
				d.record(m.Payload, time.Now())
			}
		})
	}
	return d, nil
}

// record counts an event. Its payload starts with the role and the name of the instance.
func (d *downEvents) record(payload string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.count++
	role, rest, _ := strings.Cut(payload, " ")
	name, _, _ := strings.Cut(rest, " ")
	if _, known := d.detected[name]; role == "master" && !known {
		d.detected[name] = now
	}
}

// stop closes the subscriptions. It may be called more than once.
func (d *downEvents) stop() {
	for _, sub := range d.subscriptions {
		_ = sub.Close()
	}
	d.receiving.Wait()
}
