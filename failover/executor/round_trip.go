package executor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// timeoutFor returns a time limit for a LAN, extended for the round trip to an instance.
func (e *Executor) timeoutFor(a raftfsm.Addr, inLAN time.Duration) time.Duration {
	o, _ := e.o.Fleet.Observe(a)
	return o.Timeout(inLAN)
}

// readingDelay returns the [observed.View.ReadingDelay] of a group.
func (e *Executor) readingDelay(m *raftfsm.Master) time.Duration {
	return observed.ReadingDelay(m, e.o.Fleet.Observe)
}
