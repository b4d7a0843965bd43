package proxy

import (
	"errors"
	"sync"
	"time"
)

var errNotReleased = errors.New("the reply was not acknowledged by the in-sync replicas")

// holdQueue blocks the goroutines that hold replies until a round of the barrier covers them. Rounds
// are numbered, and a reply is covered by every round that begins after the reply was read.
type holdQueue struct {
	// work wakes the barrier. Its capacity is 1.
	work chan struct{}

	mu sync.Mutex
	// woken has one condition for even rounds and one for odd rounds, so that a round that passes
	// does not wake the goroutines that wait for the next round.
	woken [2]sync.Cond
	// begun and passed are the last round that began and passed. wanted is the last round that a
	// reply has waited for.
	begun, passed, wanted uint64
	held                  int64
	// After the barrier has ended, all replies are either released or dropped.
	released, dropped bool
}

func newHoldQueue() *holdQueue {
	q := &holdQueue{work: make(chan struct{}, 1)}
	q.woken[0].L, q.woken[1].L = &q.mu, &q.mu
	return q
}

// hold blocks until the bytes that were read from l before the call may be sent to the client. It
// fails if they must be dropped. It notices an expired limit or a closed link at the next wakeAll.
func (q *holdQueue) hold(l *link, limit time.Duration) error {
	since := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	round := q.begun + 1
	q.wanted = round
	q.wakeBarrier()
	q.held++
	defer func() { q.held-- }()
	for q.passed < round && !q.released {
		if q.dropped || l.closed.Load() || time.Since(since) > limit {
			return errNotReleased
		}
		q.woken[round%2].Wait()
	}
	return nil
}

// wakeBarrier makes an idle barrier check for work.
func (q *holdQueue) wakeBarrier() {
	select {
	case q.work <- struct{}{}:
	default:
	}
}

// needsRound reports whether a held reply is not covered by a round that has passed.
func (q *holdQueue) needsRound() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.held > 0 && q.wanted > q.passed
}

// begin returns the number of a new round. It must be called before the round's first command is sent.
func (q *holdQueue) begin() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.begun++
	return q.begun
}

// pass releases the replies that were read before the round began.
func (q *holdQueue) pass(round uint64) {
	q.mu.Lock()
	skipped := q.passed+1 < round
	q.passed = round
	q.mu.Unlock()
	if skipped {
		q.wakeAll()
	} else {
		q.woken[round%2].Broadcast()
	}
}

// end releases or drops all replies that are held now or later.
func (q *holdQueue) end(release bool) {
	q.mu.Lock()
	q.released, q.dropped = release, !release
	q.mu.Unlock()
	q.wakeAll()
}

// wakeAll makes every waiting goroutine check its reply again.
func (q *holdQueue) wakeAll() {
	q.woken[0].Broadcast()
	q.woken[1].Broadcast()
}

// length returns the number of connections whose replies are held.
func (q *holdQueue) length() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.held
}
