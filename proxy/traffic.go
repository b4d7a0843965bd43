package proxy

import (
	"math"
	"sync/atomic"
	"time"
)

// largeRead is the size from which a read may be part of a reply that the instance is still sending.
const largeRead = 4 << 10

// processStart is the origin of the times in [traffic], which must be monotonic and atomic.
var processStart = time.Now()

// traffic is what a relay can tell about outstanding replies without parsing the bytes. It is exact
// for a client that waits for each reply before it sends the next command, and an estimate for a
// pipeline.
type traffic struct {
	// sending is set while bytes of the client may be on their way into the server's socket.
	sending atomic.Bool
	// unanswered is set if the client has sent bytes since the server last did.
	unanswered atomic.Bool
	// largeReplyUntil is when the last large read was forwarded, as the time since processStart. It is
	// 0 before the first one, and the maximum while one is being forwarded.
	largeReplyUntil atomic.Int64
	// lastInput is when the client last sent bytes, as the time since processStart.
	lastInput atomic.Int64
}

// inputRead records that the client has sent bytes, whether they are forwarded or not.
func (t *traffic) inputRead() { t.lastInput.Store(int64(time.Since(processStart))) }

// sinceInput returns for how long the client has sent nothing.
func (t *traffic) sinceInput() time.Duration {
	return time.Since(processStart) - time.Duration(t.lastInput.Load())
}

// replyRead records that size bytes were read from the server. replyForwarded must follow.
func (t *traffic) replyRead(size int) {
	if size >= largeRead {
		t.largeReplyUntil.Store(math.MaxInt64)
	}
	t.unanswered.Store(false)
}

// replyForwarded records that the client's socket has accepted the size bytes of the last read.
func (t *traffic) replyForwarded(size int) {
	if size >= largeRead {
		t.largeReplyUntil.Store(int64(time.Since(processStart)))
	}
}

// isInLargeReply reports whether the server may still be sending a large reply, given the longest
// pause between two of its parts.
func (t *traffic) isInLargeReply(gap time.Duration) bool {
	until := t.largeReplyUntil.Load()
	return until != 0 && int64(time.Since(processStart)-gap) < until
}
