// Package writer is the test client that writes continuously and tracks which writes were
// acknowledged.
//
// Every write has a key of its own and is sent once. Afterwards, [Missing] finds the acknowledged
// writes that a server has lost, and [LongestGap] measures the outage that the client saw.
package writer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// Write is one SET command.
type Write struct {
	Key string
	// Worker and Seq identify the write: it is number Seq of that worker, counted from 0.
	Worker, Seq int
	// Server may be set by a [Send] function to record the server that responded.
	Server      string
	Sent, Acked time.Time

	size int
}

// Value returns the value to write: the key, padded to [Options.ValueSize].
func (w Write) Value() string { return w.Key + strings.Repeat("x", max(0, w.size-len(w.Key))) }

// Bytes returns the size of the write in the replication stream.
func (w Write) Bytes() int64 {
	value := w.Value()
	return int64(
		len(fmt.Sprintf("*3\r\n$3\r\nset\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(w.Key), w.Key, len(value), value)),
	)
}

// Send sends one write, and returns nil if it was acknowledged. The context is cancelled when the
// writer stops.
type Send func(ctx context.Context, w *Write) error

// To sends writes through a client. A write in progress completes even if the writer stops, so its
// outcome is known.
func To(c redis.StringCmdable) Send {
	return func(ctx context.Context, w *Write) error {
		return c.Set(context.WithoutCancel(ctx), w.Key, w.Value(), 0).Err()
	}
}

// Options configure a writer.
type Options struct {
	// Prefix begins every key. Writers that share a server need different prefixes.
	Prefix string
	// Workers is the number of concurrent writes. Zero means one.
	Workers int
	// Interval is each worker's pause between two writes.
	Interval time.Duration
	// Pause replaces Interval if it is not nil. It is called after each write, and returns the
	// pause before the next one.
	Pause func() time.Duration
	// Period makes each worker write at a fixed rate instead: the time that a write takes counts
	// towards the period.
	Period time.Duration
	// ValueSize is the minimum length of a value.
	ValueSize int
	// StopOnError makes a worker exit at its first failed write.
	StopOnError bool
}

// Failure is a write that was not acknowledged. The server may still have executed it.
type Failure struct {
	Write
	Err error
}

// Writer is a running client. Its methods are safe for concurrent use.
type Writer struct {
	options Options
	send    Send
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu          sync.Mutex
	acked       []Write
	latest      Write
	count       int
	failures    int
	first, last Failure
}

// Start starts a writer, which runs until it is stopped or ctx is cancelled.
func Start(ctx context.Context, o Options, send Send) *Writer {
	ctx, cancel := context.WithCancel(ctx)
	w := &Writer{options: o, send: send, cancel: cancel}
	for worker := range max(1, o.Workers) {
		w.workers.Go(func() { w.work(ctx, worker) })
	}
	return w
}

func (w *Writer) work(ctx context.Context, worker int) {
	pause, stop := w.pacer()
	defer stop()
	for seq := 0; ctx.Err() == nil; seq++ {
		write := Write{
			Key: fmt.Sprintf("%s:%d:%d", w.options.Prefix, worker, seq), Worker: worker, Seq: seq, Sent: time.Now(),
			size: w.options.ValueSize,
		}
		err := w.send(ctx, &write)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return
		}
		w.record(write, err)
		if err != nil && w.options.StopOnError {
			return
		}
		pause(ctx)
	}
}

// pacer returns the function that one worker calls between two writes.
func (w *Writer) pacer() (pause func(context.Context), stop func()) {
	if w.options.Period > 0 {
		tick := time.NewTicker(w.options.Period)
		return func(ctx context.Context) {
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}, tick.Stop
	}
	return func(ctx context.Context) {
		d := w.options.Interval
		if w.options.Pause != nil {
			d = w.options.Pause()
		}
		if d > 0 {
			wait.Sleep(ctx, d)
		}
	}, func() {}
}

func (w *Writer) record(write Write, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		write.Acked = time.Now()
		w.acked, w.latest = append(w.acked, write), write
		w.count++
		return
	}
	w.last = Failure{write, err}
	if w.failures++; w.failures == 1 {
		w.first = w.last
	}
}

// Stop stops the writer and waits for the writes in progress. It may be called more than once.
func (w *Writer) Stop() {
	w.cancel()
	w.workers.Wait()
}

// Wait waits until all workers have exited because of [Options.StopOnError].
func (w *Writer) Wait() { w.workers.Wait() }

// Acknowledged returns the acknowledged writes, in the order of their acknowledgements.
func (w *Writer) Acknowledged() []Write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.acked)
}

// Take is like [Writer.Acknowledged], but also forgets the writes, so that a long run needs
// constant memory.
func (w *Writer) Take() []Write {
	w.mu.Lock()
	defer w.mu.Unlock()
	taken := w.acked
	w.acked = nil
	return taken
}

// Latest returns the most recent acknowledged write and the most recent failure. Each is zero if
// there was none.
func (w *Writer) Latest() (Write, Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest, w.last
}

// Count returns the number of acknowledged writes.
func (w *Writer) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count
}

// Failures returns the number of failed writes, and the first of them.
func (w *Writer) Failures() (n int, first Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures, w.first
}

// Progress returns a check, for a poller, that n more writes have been acknowledged since this
// call.
func (w *Writer) Progress(n int) func(context.Context) error {
	before := w.Count()
	return func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if got := w.count - before; got < n {
			return errors.Join(fmt.Errorf("%d of %d writes were acknowledged", got, n), w.last.Err)
		}
		return nil
	}
}
