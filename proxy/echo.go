package proxy

import (
	"errors"
	"os"
	"time"
)

const (
	// echoStreak is the number of rounds for which a link is first ignored, and then watched, before it
	// is tested. It keeps the cost for ordinary links negligible.
	echoStreak = 32
	// echoTests is the number of consecutive tests that a link must pass to count as an echo.
	echoTests = 6
	// minEchoTest is the minimum duration of the first test. Each further test takes twice as long.
	minEchoTest = time.Millisecond
	// echoInterval is the time between two rounds for an echo.
	echoInterval = 500 * time.Millisecond
	// echoDrainCheck is how often a delayed link checks whether it is being drained.
	echoDrainCheck = 2 * time.Millisecond
)

// echoLimiter limits the rounds for one link if they are caused by the barrier's own output. A MONITOR
// client or a replica gets output from every round, and that output needs the next round.
//
// The bytes may be encrypted, so an echo is recognized by its timing: output arrives during every round,
// but none arrives while the next round is put off. A busy pipeline or subscriber also gets output
// during every round, but its next bytes end the test immediately.
//
// The limiter only delays the start of a round, so it cannot affect which replies are released.
type echoLimiter struct {
	// rounds counts the link's rounds since the last one that is known to have brought no output.
	rounds int
	// passed counts the consecutive tests during which no output has arrived.
	passed int
	// roundBegan and roundTook describe the last round in which the link was watched.
	roundBegan time.Time
	roundTook  time.Duration
}

// beforeRound may delay the round for the bytes in r, and adds the bytes that arrive in the meantime.
// It returns early if r has a full buffer, or if draining returns true.
func (e *echoLimiter) beforeRound(r *reader, draining func() bool) {
	switch {
	case e.rounds < echoStreak:
		return
	case e.passed == echoTests:
		for end := time.Now().Add(echoInterval); r.awaitMore(end, draining) == outputArrived; {
		}
	case e.rounds >= 2*echoStreak:
		e.test(r, draining)
	}
	e.roundBegan = time.Now()
}

// test puts off a round until more output arrives. The limit is a multiple of the last round's
// duration, so that a slow master or a distant replica does not make ordinary output look like an echo.
func (e *echoLimiter) test(r *reader, draining func() bool) {
	r.gatherArrived()
	limit := min(max(e.roundTook, minEchoTest)<<e.passed, echoInterval)
	if r.awaitMore(time.Now().Add(limit), draining) == noOutput {
		e.passed++
	} else {
		e.rounds, e.passed = echoStreak, 0
	}
}

// afterRound records whether more output has arrived during the round that released the bytes in r.
func (e *echoLimiter) afterRound(r *reader) {
	switch {
	case e.rounds < echoStreak:
		e.rounds++
	case isReadable(r.from):
		e.rounds, e.roundTook = min(e.rounds+1, 2*echoStreak), time.Since(e.roundBegan)
	default:
		*e = echoLimiter{}
	}
}

// waitResult is the outcome of awaitMore.
type waitResult int

const (
	outputArrived waitResult = iota
	noOutput
	// waitRefused means that the link must not wait: it has a full buffer or unread bytes, is being
	// drained, or has closed.
	waitRefused
)

// awaitMore waits until more bytes arrive or end has passed, and adds the bytes to r.data. The next
// read reports a closed connection again.
func (r *reader) awaitMore(end time.Time, draining func() bool) waitResult {
	defer func() { _ = r.from.SetReadDeadline(time.Time{}) }()
	for len(r.data) < len(buffer{}) && !draining() {
		left := time.Until(end)
		if left <= 0 {
			if isReadable(r.from) { // A read with an expired deadline does not check the socket.
				return waitRefused
			}
			return noOutput
		}
		r.enlarge()
		_ = r.from.SetReadDeadline(time.Now().Add(min(left, echoDrainCheck)))
		n, err := r.from.Read(r.large[len(r.data):])
		r.data = r.large[:len(r.data)+n]
		if n > 0 {
			return outputArrived
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return waitRefused
}
