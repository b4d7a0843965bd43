package executor

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// pauseTimeout limits one attempt to pause or unpause writes. A master that is loading may be slow
// to respond, and must not delay its own failover.
const pauseTimeout = 250 * time.Millisecond

// pauseWrites pauses the writes of a master that is loading. It records the pause in the memory
// even if the command fails, because the restart guard works without the pause.
func (d *duties) pauseWrites(ctx context.Context, s *group, m *raftfsm.Master, step steps.PauseWrites) {
	d.sendToMaster(ctx, s, m, func(ctx context.Context, c Conn) error { return c.PauseWrites(ctx, step.For) })
	s.memory.WritePause = observed.WritePause{RunID: step.RunID, PausedAt: time.Now()}
}

// unpauseWrites lifts the pause that pauseWrites has set. If this fails, the pause expires.
func (d *duties) unpauseWrites(ctx context.Context, s *group, m *raftfsm.Master) {
	d.sendToMaster(ctx, s, m, func(ctx context.Context, c Conn) error { return c.Unpause(ctx) })
	s.memory.WritePause = observed.WritePause{}
}

// sendToMaster runs send on a new connection to the master, and only logs a failure. The command
// must not change a role, because leadership is not confirmed.
func (d *duties) sendToMaster(
	ctx context.Context,
	s *group,
	m *raftfsm.Master,
	send func(context.Context, Conn) error,
) {
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	c, err := d.dial(ctx, m, m.Address)
	if err == nil {
		err = send(ctx, c)
		_ = c.Close() // the reply has been read
	}
	if err != nil {
		d.e.o.Log.Debug("cannot pause or unpause writes on a restarted master", "master", s.name, "error", err)
	}
}
