package resp

import (
	"runtime/metrics"
	"testing"
)

// TestRepliesStartNoGoroutines uses a connection that is not a plain socket, as with TLS.
func TestRepliesStartNoGoroutines(t *testing.T) {
	const requests = 1000
	c := newHarness(t, nil).client(t)
	before := goroutinesCreated()
	for range requests {
		if got := c.do("PING"); got != "+PONG" {
			t.Fatalf("got %v; want +PONG", got)
		}
	}
	// The count covers the whole process, which starts a few goroutines of its own.
	if n := goroutinesCreated() - before; n > requests/10 {
		t.Errorf("%d replies started %d goroutines; want at most %d", requests, n, requests/10)
	}
}

func goroutinesCreated() uint64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
