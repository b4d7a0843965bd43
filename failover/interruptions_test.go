package failover_test

import (
	"errors"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
)

// interruption is an event that is going to happen in the middle of a step.
type interruption struct {
	event string
	at    procedure.Point
}

func (c *cluster) interruptAt(p procedure.Point, event string) {
	c.interruption = interruption{event: event, at: p}
}

func (l *leadership) passPoint(p procedure.Point) {
	if c := l.c; l.isCurrent() && c.interruption.at == p {
		event := c.interruption.event
		c.interruption = interruption{}
		c.logf("%s", event)
		c.play(event)
	}
}

// call performs one action of the leader on an instance, the log or the disk.
func (l *leadership) call(action func() error) error {
	if l.crashed {
		return errors.New("the node has crashed")
	}
	return action()
}
