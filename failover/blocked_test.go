package failover_test

import (
	"math/rand/v2"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
)

const noFailover, failoverInProgress = "no-failover", "failover-in-progress"

var errFailingOver = redisconn.ReplyError{Text: "ERR REPLICAOF not allowed while failing over."}

// failOverToHanging is FAILOVER TO ... FORCE with a target that hangs just after the request has reached it.
func (r *redis) failOverToHanging(target *redis) {
	target.hangs, target.askedToTakeOver = true, true
	r.follow(target.addr)
	r.moves = failoverInProgress
}

// abortFailover is FAILOVER ABORT.
func (r *redis) abortFailover() {
	r.moves = noFailover
	r.promote()
}

// continueFailoverCommands lets the target of a FAILOVER command take over once it wakes up, even if the command
// was aborted. If the target has exited, Redis aborts the command.
func (c *cluster) continueFailoverCommands() {
	for _, r := range c.servers {
		if r.moves != failoverInProgress || !r.up {
			continue
		}
		switch target := c.server(r.of); {
		case !target.up || !target.askedToTakeOver:
			r.abortFailover()
		case !target.hangs:
			r.moves, c.overruled = noFailover, true // The operator's command has chosen the master.
		}
	}
	for _, r := range c.servers {
		if r.askedToTakeOver && r.up && !r.hangs {
			r.askedToTakeOver = false
			r.promote()
		}
	}
}

// blockingChances are the events that keep a master from serving while it still responds.
var blockingChances = withPatterns([]chance{
	{1, "I cannot save", isMaster, nil},
	{1, "I runs FAILOVER FORCE to I, which hangs", func(c *cluster, w eventArgs) bool {
		return isMaster(c, w) && detector.IsRedis7OrLater(w.redis(0).version) && c.replicates(w.redis(1), w.redis(0))
	}, nil},
})

// withBlockedMaster adds one of the [blockingChances] early in one schedule of ten, from its own random stream.
func withBlockedMaster(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 21))}
	if s.ordinary || d.IntN(10) > 0 {
		return s
	}
	earliest := slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) })
	s.events = slices.Insert(s.events, earliest+d.IntN(4),
		d.pick("A cannot save", "A runs FAILOVER FORCE to B, which hangs"), d.pick("1s", "5s", "40s")+" later")
	return s
}
