package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// checkerLimit limits the check of one history. A check that reaches the limit fails the run.
const checkerLimit = time.Minute

// releaseScript frees a lock if it has the given holder, and returns the previous holder.
const releaseScript = `local holder = redis.call('GET', KEYS[1])
if holder == ARGV[1] then redis.call('DEL', KEYS[1]) end
return holder`

// objectSet is one register, one counter and one lock with their histories. Each step has a new set,
// which keeps the histories short.
type objectSet struct {
	number int
	began  time.Time
	// inFlight counts the operations that have been called and are not recorded yet.
	inFlight sync.WaitGroup

	mu        sync.Mutex
	histories [numObjects][]operation
}

func (s *objectSet) key(o object) string { return fmt.Sprintf("linear:%d:%s", s.number, o) }

// objectLog holds a group's current objects, and the results of the checks.
type objectLog struct {
	// lastArg makes the arguments unique.
	lastArg atomic.Int64
	// counts belongs to the goroutine that checks the group.
	counts [numObjects]historyCount

	mu      sync.Mutex
	current *objectSet
}

// historyCount counts the checked histories of one kind of object, and their operations.
type historyCount struct{ histories, illegal, excused, completed, unknown int }

// enter returns the current set. The caller must call inFlight.Done after its operation.
func (l *objectLog) enter() *objectSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil {
		l.current = &objectSet{began: time.Now()}
	}
	l.current.inFlight.Add(1)
	return l.current
}

// rotate starts a new set, and returns the previous one once its histories are complete.
func (l *objectLog) rotate() *objectSet {
	l.mu.Lock()
	previous := l.current
	l.current = &objectSet{number: previous.number + 1, began: time.Now()}
	l.mu.Unlock()
	previous.inFlight.Wait()
	return previous
}

// objectClient runs operations on a group's objects through one proxy, and records them.
type objectClient struct {
	log   *objectLog
	node  *node
	redis *redis.Client
}

func newObjectClient(n *node, g *group) *objectClient {
	return &objectClient{log: &g.objects, node: n, redis: n.connectToProxy(g)}
}

func (c *objectClient) close() { _ = c.redis.Close() }

// do runs one operation. A command that Redis rejects has no effect, and is not recorded. After any
// other error, the outcome is unknown.
func (c *objectClient) do(ctx context.Context, o object, a action, arg string) (string, error) {
	objects := c.log.enter()
	defer objects.inFlight.Done()
	op := operation{action: a, arg: arg, through: c.node.host, called: time.Since(objects.began)}
	result, err := c.redis.Do(ctx, op.command(objects.key(o))...).Result()
	op.returned = time.Since(objects.began)
	_, rejected := errors.AsType[redis.Error](err)
	switch {
	case errors.Is(err, redis.Nil):
		err = nil
	case rejected:
		return "", err
	case err != nil:
		op.unknown = true
	case a != set:
		op.result = fmt.Sprint(result)
	}
	objects.mu.Lock()
	defer objects.mu.Unlock()
	objects.histories[o] = append(objects.histories[o], op)
	return op.result, err
}

// command returns the Redis command of an operation.
func (op operation) command(key string) []any {
	switch op.action {
	case set:
		return []any{"SET", key, op.arg}
	case increment:
		return []any{"INCR", key}
	case acquire:
		return []any{"SET", key, op.arg, "NX", "GET"}
	case release:
		return []any{"EVAL", releaseScript, 1, key, op.arg}
	default:
		return []any{"GET", key}
	}
}

func (c *objectClient) read(ctx context.Context, o object) error {
	_, err := c.do(ctx, o, get, "")
	return err
}

// change gives an object another value. If the lock is taken, change releases it for its holder, so
// that the lock does not stay with a client that never got its reply.
func (c *objectClient) change(ctx context.Context, o object) (err error) {
	unique := fmt.Sprint("v", c.log.lastArg.Add(1))
	switch o {
	case register:
		_, err = c.do(ctx, o, set, unique)
	case counter:
		_, err = c.do(ctx, o, increment, "")
	default:
		var holder string
		if holder, err = c.do(ctx, o, acquire, unique); holder != "" {
			_, err = c.do(ctx, o, release, holder)
		}
	}
	return err
}

// operateThrough reads and changes a group's objects through a node's proxy until ctx is done.
func (w *world) operateThrough(ctx context.Context, n *node, g *group) {
	c := newObjectClient(n, g)
	defer c.close()
	for w.awaitActivity(ctx); ctx.Err() == nil; w.awaitActivity(ctx) {
		run := c.read
		if rand.IntN(2) == 0 {
			run = c.change
		}
		if run(ctx, object(rand.IntN(int(numObjects)))) == nil && w.busy.Load() {
			wait.Sleep(ctx, rand.N(2*busyPause))
		} else {
			wait.Sleep(ctx, rand.N(2*idlePause))
		}
	}
}

// onEveryObject repeats an operation through a node's proxy until it has succeeded on each object.
func onEveryObject(
	ctx context.Context,
	n *node,
	g *group,
	run func(*objectClient, context.Context, object) error,
) error {
	c := newObjectClient(n, g)
	defer c.close()
	for o := range numObjects {
		if err := until(ctx, fmt.Sprint("an operation on the ", o, " succeeds"), func() error {
			return run(c, ctx, o)
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkLinearizability finishes the histories of a stable group with a read, and checks them. An illegal
// history of a synchronous group is a violation unless the step's losses are excused.
func (s *step) checkLinearizability(ctx context.Context, g *group, excused bool) error {
	if err := onEveryObject(ctx, s.nodes[0], g, (*objectClient).read); err != nil {
		return err
	}
	objects := g.objects.rotate()
	for o := range numObjects {
		ops, count := objects.histories[o], &g.objects.counts[o]
		result, detail := checkHistory(ops)
		switch {
		case result == porcupine.Unknown:
			return fmt.Errorf("the check of %d operations on %s did not finish within %v", len(ops), objects.key(o),
				checkerLimit)
		case result == porcupine.Ok:
		case excused:
			count.excused++
		default:
			count.illegal++
			if g.guards.synchronous() {
				s.reportViolations(g, violation{
					notLinearizable,
					fmt.Sprintf("%s, since %s: %s", objects.key(o), formatTime(objects.began), detail),
				})
			}
		}
		count.add(ops)
		g.master.client.Del(ctx, objects.key(o)) // A leftover key is harmless.
	}
	return nil
}

func (c *historyCount) add(ops []operation) {
	c.histories++
	for _, op := range ops {
		if op.unknown {
			c.unknown++
		} else {
			c.completed++
		}
	}
}

// checkControl returns an error unless the checker has rejected a history of each object of an
// asynchronous group. Otherwise the run does not show that it would notice a violation.
func (g *group) checkControl() error {
	i := slices.IndexFunc(g.objects.counts[:], func(c historyCount) bool { return c.illegal == 0 })
	if i >= 0 && !g.guards.synchronous() {
		return fmt.Errorf("all histories of the %s in the asynchronous group are linearizable; want one that is not",
			object(i))
	}
	return nil
}

// writeLinearizabilityTable writes the results of each group as a Markdown table.
func writeLinearizabilityTable(out io.Writer, groups []*group) {
	writeTableHeader(
		out,
		"group",
		"server",
		"sync-replication",
		"completed operations",
		"unknown outcomes",
		"histories",
		"not linearizable: registers",
		"counters",
		"locks",
		"not linearizable when all servers were killed",
	)
	for _, g := range groups {
		var sum historyCount
		counts := g.objects.counts
		for _, c := range counts {
			sum.completed += c.completed
			sum.unknown += c.unknown
			sum.histories += c.histories
			sum.excused += c.excused
		}
		writeTableRow(out, g.Name, g.program.version, g.guards.syncMode(), sum.completed, sum.unknown, sum.histories,
			counts[register].illegal, counts[counter].illegal, counts[lock].illegal, sum.excused)
	}
}
