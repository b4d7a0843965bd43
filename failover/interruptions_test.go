package failover_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
)

// interruption is an event that is going to happen in the middle of a step: at a failpoint, or else after a
// number of calls. A call is a dial, a command, a confirmation of leadership, a commit or the write of a file.
type interruption struct {
	event string
	at    procedure.Point
	calls int64
}

// callFault is what goes wrong with the leader's next call.
type callFault int

const (
	noFault callFault = iota
	requestLost
	replyLost
)

var errInterrupted = errors.New("i/o timeout")

// interruptionEvents are the events that disturb a step. The first two schedule any other event.
var interruptionEvents = []event{
	{form("at W, (.+)"), func(c *cluster, w eventArgs) { c.interruptAt(procedure.Point(w.text[0]), w.text[1]) }},
	{form("after N calls, (.+)"), func(c *cluster, w eventArgs) {
		c.interruptions = append(c.interruptions, interruption{calls: w.number(0), event: w.text[1]})
	}},
	{form("the leader's next request is lost"), func(c *cluster, _ eventArgs) { c.leadership.fault = requestLost }},
	{form("the leader's next reply is lost"), func(c *cluster, _ eventArgs) { c.leadership.fault = replyLost }},
	{form("another node becomes the leader"), func(c *cluster, _ eventArgs) { c.elect() }},
	{form("the leader freezes for T"), func(c *cluster, w eventArgs) { c.freezeLeader(w.duration(0)) }},
	{form("no more steps are interrupted"), func(c *cluster, _ eventArgs) { c.interruptions = nil }},
}

func (c *cluster) interruptAt(p procedure.Point, event string) {
	if !slices.Contains(procedure.Points(), p) {
		c.t.Fatalf("there is no failpoint %q", p)
	}
	if x := (interruption{event: event, at: p}); !slices.Contains(c.interruptions, x) {
		c.interruptions = append(c.interruptions, x)
	}
}

// interrupt plays the interruptions that are due, in the order in which they were scheduled.
func (c *cluster) interrupt(isDue func(interruption) bool) {
	all := c.interruptions
	c.interruptions = slices.DeleteFunc(slices.Clone(all), isDue)
	for _, x := range all {
		if isDue(x) && c.can(x.event) {
			c.logf("%s", x.event)
			c.play(x.event)
			c.ledger.interruptedAt = c.now
		}
	}
}

func (l *leadership) passPoint(p procedure.Point) {
	if l.isCurrent() {
		l.c.interrupt(func(x interruption) bool { return x.at == p })
	}
}

// call performs one action of the leader, unless an interruption prevents that.
func (l *leadership) call(action func() error) error {
	if c := l.c; l.isCurrent() && l.step != nil {
		for i, x := range c.interruptions {
			if x.at == "" {
				c.interruptions[i].calls--
			}
		}
		c.interrupt(func(x interruption) bool { return x.calls < 0 })
	}
	fault := l.fault
	l.fault = noFault
	if l.crashed || fault == requestLost {
		return errInterrupted
	}
	err := action()
	if fault == replyLost {
		return errInterrupted
	}
	return err
}

// freezeLeader stops the leader's process for a while, and another node takes over. A step in progress then
// continues as if nothing had happened.
func (c *cluster) freezeLeader(d time.Duration) {
	frozen := c.leader
	frozen.up = false
	c.elect()
	c.pass(d)
	frozen.up = true
	if !c.leader.up {
		c.leads(frozen)
	}
}

// stepFaults are the events with which random schedules interrupt a step.
var stepFaults = []string{
	"the leader's next request is lost", "the leader's next request is lost",
	"the leader's next reply is lost", "the leader's next reply is lost",
	"the leader crashes", "another node becomes the leader", "the leader freezes for T",
	"I crashes", "I hangs", "I restarts", "replication to I stalls",
	"I receives N writes", "a client writes through proxy Q",
}

// stepCauses are sequences of events that make the leader take steps. Each line is one event.
var stepCauses = []string{
	"T later",
	"an operator requests a switchover\nT later",
	"an operator forces a failover\nT later",
	"I crashes\n5s later\nI starts\nT later",
	"I restarts\nT later",
}

// withInterruptions interrupts steps in half of the schedules. It has its own random stream, so that the other
// draws of a seed do not depend on it.
func withInterruptions(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 7))}
	if s.ordinary || d.IntN(2) == 0 {
		return s
	}
	for _, line := range s.instances {
		d.instances = append(d.instances, line[:1])
	}
	for range 1 + d.IntN(4) {
		// A switchover has about 20 calls up to the switch, and as many again for each replica.
		calls := d.IntN([]int{10, 25, 80}[d.IntN(3)])
		text := fmt.Sprintf("after %d calls, %s\n%s", calls, d.pick(stepFaults...), d.pick(stepCauses...))
		lines := strings.Split(blanks.ReplaceAllStringFunc(text, d.fill), "\n")
		earliest := slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) })
		s.events = slices.Insert(s.events, earliest+d.IntN(len(s.events)-earliest+1), lines...)
	}
	return s
}
