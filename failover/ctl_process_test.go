package failover_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
)

const (
	// requestTimeout is the default of sentinelctl --timeout.
	requestTimeout = 5 * time.Second
	// longestRun exceeds all time limits of a restore together.
	longestRun = 15 * time.Minute
)

// process is a run of sentinelctl. It is a coroutine that yields before each request to Redis or the cluster,
// so that other events can fall between any two requests. It is also the clock and the console of its code.
type process struct {
	c    *cluster
	name string
	// next is the request that it is about to send, and sent lists the earlier ones.
	next string
	sent []string
	// loss applies to the next request.
	loss loss
	// elapsed omits the time in which it was suspended, so that a slow schedule causes no timeout.
	elapsed time.Duration
	exited  bool

	yield  func(request string) bool
	resume func() (request string, running bool)
	// stop is SIGKILL, and interrupt is SIGINT.
	stop, interrupt func()
}

// loss is the part of an exchange that the network drops.
type loss int

const (
	losesNothing loss = iota
	losesRequest
	losesReply
)

// killed is the panic that unwinds a killed process.
type killed struct{}

// spawn starts a process, and runs it until its first request.
func (c *cluster) spawn(name string, main func(context.Context, *process) error) *process {
	ctx, interrupt := context.WithCancel(context.Background())
	p := &process{c: c, name: name, interrupt: interrupt}
	p.resume, p.stop = iter.Pull(func(yield func(string) bool) {
		defer func() {
			p.exited = true
			if cause := recover(); cause != nil && cause != (killed{}) {
				panic(cause)
			}
		}()
		p.yield = yield
		if err := main(ctx, p); err != nil {
			c.logf("%s exits with code %d: %s", name, exit.Code(err, true, ctx.Err() != nil), p.Describe(err))
		}
	})
	if t, isScenario := c.t.(*testing.T); isScenario { // A schedule calls [restoreCommands.close].
		t.Cleanup(p.kill)
	}
	p.next, _ = p.resume()
	return p
}

// isRunning reports whether p, which may be nil, has been started and has not exited.
func (p *process) isRunning() bool { return p != nil && !p.exited }

func (p *process) kill() {
	if p.isRunning() {
		p.stop()
	}
}

// runUntil lets the process send requests until a condition is true, or until it exits.
func (p *process) runUntil(condition func() bool) {
	for p.isRunning() && !condition() {
		p.next, _ = p.resume()
	}
}

func (p *process) finish() { p.runUntil(func() bool { return false }) }

func (p *process) sendRequests(n int) {
	total := len(p.sent) + n
	p.runUntil(func() bool { return len(p.sent) == total })
}

// runToRequest suspends the process before its next request with the given prefix.
func (p *process) runToRequest(prefix string) {
	p.runUntil(func() bool { return strings.HasPrefix(p.next, prefix) })
}

// runPastRequest suspends the process once it has sent a request.
func (p *process) runPastRequest(request string) {
	p.runUntil(func() bool { return slices.Contains(p.sent, request) })
}

// exchange waits until the process is resumed, and then lets handle respond to a request. If the request or
// its reply is lost, it returns the error timeout.
func exchange[R any](
	ctx context.Context, p *process, request string, timeout error, handle func() (R, error),
) (R, error) {
	if !p.yield(request) {
		panic(killed{})
	}
	p.sent = append(p.sent, request)
	lost := p.loss
	p.loss = losesNothing

	var none R
	switch {
	case ctx.Err() != nil:
		return none, ctx.Err()
	case lost == losesNothing:
		return handle()
	case lost == losesReply:
		_, _ = handle()
	}
	p.wait(requestTimeout)
	return none, timeout
}

// wait lets the cluster run while the process is blocked.
func (p *process) wait(d time.Duration) {
	p.c.pass(d)
	if p.elapsed += d; p.elapsed > longestRun {
		p.c.t.Fatalf("%s never exits", p.name)
	}
}

func (p *process) Now() time.Time { return start.Add(p.elapsed) }

func (p *process) Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() == nil {
		p.wait(d)
	}
	return ctx.Err()
}

func (p *process) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return virtualDeadline{ctx, p, p.Now().Add(d)}, func() {}
}

// virtualDeadline is a context that expires in the time of a process. Only Err shows that, because a process
// never blocks on a channel.
type virtualDeadline struct {
	context.Context
	clock poll.Clock
	at    time.Time
}

func (d virtualDeadline) Err() error {
	if d.clock.Now().Before(d.at) {
		return d.Context.Err()
	}
	return context.DeadlineExceeded
}

func (p *process) Progressf(string, ...any) {}

func (p *process) Noticef(format string, args ...any) {
	p.c.logf("%s reports: %s", p.name, fmt.Sprintf(format, args...))
}

func (p *process) Describe(err error) string { return exit.Message(err) }
