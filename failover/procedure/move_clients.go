package procedure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// movePause is the delay between two batches of closed client connections.
	movePause = 10 * time.Millisecond
	// moveTimePerConn is the time allowed for closing each client connection. One takes a third of
	// a millisecond on a busy machine.
	moveTimePerConn = time.Millisecond
	// connsPerRoundTrip is how many client connections [Conn.KillClients] closes in one exchange.
	connsPerRoundTrip = 100
)

// maxMoveAttempts limits the attempts of one pass of [execution.moveClients]. The delays between them add
// up to about 5 s.
const maxMoveAttempts = 10

// moveClients disconnects the clients of the old master, so that they reconnect to the new one, and
// records that step. If a connection fails, it notes in the memory when to try again. A refusal by
// Redis, or the failure of the last attempt, is recorded in the step and is not returned as an error.
// If some nodes did not know of the switch yet and may have sent clients back, moveClients notes in
// the memory that a second pass is needed.
func (x *execution) moveClients(ctx context.Context, m *raftfsm.Master, f *raftfsm.Failover) error {
	mem := x.group.memory.Move
	again := mem.Epoch == f.Epoch
	if !again {
		x.group.lastClient = 0
	}
	t, began := &stepLog{x: x, f: f}, x.clock.Now()
	x.o.OnPoint(BeforeMove)
	closed, err := x.disconnectClients(ctx, m, f.From, again)
	x.o.OnPoint(AfterMove)
	if _, failed := splitRefusal(err); failed != nil && mem.Failures+1 < maxMoveAttempts {
		mem.Failures++
		mem.RetryAt = x.clock.Now().Add(stepBackoff.Delay(mem.Failures))
		x.result.move = &mem
		x.log.Warn("cannot disconnect the clients from the old master; retrying", "master", m.Name,
			"epoch", f.Epoch, "instance", f.From.String(), "closed", closed, "error", err)
		return nil
	}
	x.result.move = &observed.Move{Epoch: f.Epoch, Early: !again && len(x.cluster.Behind(f.SwitchedIndex)) > 0}
	if _, failed := splitRefusal(err); again && closed == 0 && failed == nil {
		return nil
	}
	detail := fmt.Sprintf("%d connections closed", closed)
	if err != nil {
		detail += "; " + err.Error()
		x.log.Warn("cannot disconnect all clients from the old master", "master", m.Name, "epoch", f.Epoch,
			"instance", f.From.String(), "closed", closed, "error", err)
	}
	return x.recordStep(ctx, f, t.newStep(raftfsm.StepMove, f.From, began, detail))
}

// disconnectClients lifts the write pause on a former master, which rejects the waiting writes, and
// closes its application connections in batches. The first pass also saves the configuration. A
// second pass, with again set, closes only the connections opened since the first. If the instance
// refuses to list its clients, the nodes' connections are closed too. It does nothing if the
// instance is not a replica.
func (x *execution) disconnectClients(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	again bool,
) (closed int, err error) {
	c, info, err := x.openControl(ctx, m, a)
	if err != nil {
		return 0, err
	}
	defer x.group.keepConn(a, c)
	if info.Role != raftfsm.RoleReplica {
		return 0, nil // its demotion will disconnect the clients
	}
	within, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	if err := c.Unpause(within); err != nil {
		x.log.Debug("not unpaused", "master", m.Name, "instance", a.String(), "error", err)
	}
	ids, err := c.Applications(within)
	ids = slices.DeleteFunc(ids, func(id int64) bool { return id <= x.group.lastClient })
	// without a client list, close the nodes' connections too; they reconnect
	if refused, _ := splitRefusal(err); refused != nil {
		closed, err = c.KillAll(within)
	} else if err == nil {
		perConn := moveTimePerConn + x.allowance(a)/connsPerRoundTrip
		all, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a)+time.Duration(len(ids))*perConn)
		defer cancel()
		if closed, err = c.KillClients(all, ids, movePause); err == nil {
			x.group.lastClient = slices.Max(append(ids, x.group.lastClient)) // client IDs only increase
		}
	}
	if _, failed := splitRefusal(err); again || failed != nil {
		return closed, err
	}
	return closed, errors.Join(err, x.saveConfig(ctx, a, c))
}
