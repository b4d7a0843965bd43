package procedure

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
func (x *execution) pauseWrites(ctx context.Context, m *raftfsm.Master, step steps.PauseWrites) {
	x.sendToMaster(ctx, m, func(ctx context.Context, c Conn) error { return c.PauseWrites(ctx, step.For) })
	x.result.writePause = &observed.WritePause{RunID: step.RunID, PausedAt: x.clock.Now()}
}

// unpauseWrites lifts the pause that pauseWrites has set. If this fails, the pause expires.
func (x *execution) unpauseWrites(ctx context.Context, m *raftfsm.Master) {
	x.sendToMaster(ctx, m, func(ctx context.Context, c Conn) error { return c.Unpause(ctx) })
	x.result.writePause = &observed.WritePause{}
}

// sendToMaster runs send on a new connection to the master, and only logs a failure. The command
// must not change a role, because leadership is not confirmed.
func (x *execution) sendToMaster(ctx context.Context, m *raftfsm.Master, send func(context.Context, Conn) error) {
	ctx, cancel := x.clock.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	c, err := x.Dial(ctx, m, m.Address)
	if err == nil {
		err = send(ctx, c)
		_ = c.Close() // the reply has been read
	}
	if err != nil {
		x.log.Debug("cannot pause or unpause writes on a restarted master", "master", x.group.name, "error", err)
	}
}
