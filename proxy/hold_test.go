package proxy

import (
	"errors"
	"testing"
)

// If the only held reply is dropped, the barrier begins no round. The next reply must wake it again.
func TestHoldWakesBarrierAfterDroppedReply(t *testing.T) {
	q := newHoldQueue()
	var closed link
	closed.closed.Store(true)
	for reply := range 2 {
		if err := q.hold(&closed, limit); !errors.Is(err, errNotReleased) {
			t.Fatalf("got %v for a closed link; want %v", err, errNotReleased)
		}
		select {
		case <-q.work:
		default:
			t.Fatalf("reply %d did not wake the barrier", reply)
		}
	}
}
