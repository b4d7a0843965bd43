package procedure

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// barrierWait is how long one step waits for proxies to rename or close their barrier
	// connections, or for a joining replica to catch up. Each normally takes a few milliseconds.
	barrierWait = 100 * time.Millisecond
	// barrierPollInterval is the interval between two readings during that wait.
	barrierPollInterval = time.Millisecond
)

// changeSyncSet commits a new in-sync set. Down votes take down-after to appear, so before it
// removes a member, it asks the nodes whether a majority reaches the master now. If not, the member
// may be on their side of a partition, and must stay promotable.
func (x *execution) changeSyncSet(ctx context.Context, m *raftfsm.Master, step steps.ChangeSyncSet) error {
	next := raftfsm.SyncSet{Replicas: step.Replicas}
	if step.Base.HasMemberOutside(&next) && !x.checkReach(ctx, m.Address) {
		x.result.syncRetryAt = x.clock.Now().Add(fence.AckCheckInterval)
		x.log.Debug("the in-sync set keeps its members, because most nodes cannot reach the master",
			"master", m.Name)
		return nil
	}
	return x.commitSyncSet(ctx, m, step)
}

// commitSyncSet proposes a change of the in-sync set. The change is refused if the set is no longer
// the one that it was based on.
func (x *execution) commitSyncSet(ctx context.Context, m *raftfsm.Master, change steps.ChangeSyncSet) error {
	if m.Sync != change.Base {
		return errChanged
	}
	c := &raftlogv1.SyncSet{
		Master: m.Name, Generation: m.Generation, Version: change.Base.Version,
		MasterRunId: sanitize(change.MasterRunID),
	}
	for _, r := range change.Replicas {
		c.Replicas = append(c.Replicas, r.Proto())
	}
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_SyncSet{SyncSet: c}})
	return err
}

// admit makes joining replicas members of the in-sync set. The order is what makes this safe:
//
//  1. No barrier connection of an earlier version of the set is left on the master. From then on,
//     no proxy can release a reply without the replica.
//  2. The master's offset is read. It covers every reply that was released without the replica.
//  3. The replica reaches that offset, and has no barrier connection from a time as the master.
//
// If a condition is not met yet, admit returns nil and the step is repeated later.
func (x *execution) admit(ctx context.Context, m *raftfsm.Master, step steps.Admit) error {
	x.result.admitAt = x.clock.Now().Add(fence.AckCheckInterval)
	master, err := x.lockOutProxies(ctx, m, step)
	if err != nil {
		x.result.admitAt = x.clock.Now().Add(limitsRetry)
		return fmt.Errorf("lock outdated proxies out of %s: %w", m.Address, err)
	}
	if master == nil || master.RunID != step.Set.MasterRunID || master.Role != raftfsm.RoleMaster {
		return nil
	}
	replicas := slices.Clone(step.Set.Replicas)
	for i, r := range replicas {
		if slices.Contains(step.Replicas, r) && x.prepareMember(ctx, m, r, master) {
			replicas[i].Joining = false
		}
	}
	if slices.Equal(replicas, step.Set.Replicas) {
		return nil
	}
	return x.commitSyncSet(ctx, m, steps.ChangeSyncSet{Base: step.Set, MasterRunID: master.RunID, Replicas: replicas})
}

// lockOutProxies makes sure that every barrier connection on the master uses the step's version of
// the in-sync set, and returns an INFO that was read afterwards. It closes the other barrier
// connections if the step says so, which disconnects the clients of their proxies. Otherwise it
// returns nil while there are any.
func (x *execution) lockOutProxies(ctx context.Context, m *raftfsm.Master, step steps.Admit) (*detector.Info, error) {
	c, _, err := x.openControl(ctx, m, m.Address)
	if err != nil {
		return nil, err
	}
	defer x.group.keepConn(m.Address, c)
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(m.Address))
	defer cancel()
	outdated, err := x.awaitBarriersGone(ctx, c, barrierWait, func(name string) bool {
		return !redisconn.IsBarrierOf(name, step.Set.Version)
	})
	if err != nil || len(outdated) > 0 && !step.LockOut {
		return nil, err
	}
	if err := x.closeBarriers(ctx, m, c, outdated); err != nil {
		return nil, err
	}
	return c.Info(ctx)
}

// closeBarriers closes barrier connections, which are given as names by client ID.
func (x *execution) closeBarriers(ctx context.Context, m *raftfsm.Master, c Conn, barriers map[int64]string) error {
	for _, id := range slices.Sorted(maps.Keys(barriers)) {
		if err := c.KillClient(ctx, id); err != nil {
			return err
		}
		x.log.Warn("closed the barrier connection of a proxy with an outdated in-sync set", "master", m.Name,
			"client", barriers[id])
	}
	return nil
}

// closeLeftoverBarriers closes all barrier connections on a replica. A frozen proxy keeps its barrier
// connection if the instance was demoted without CLIENT KILL. After the instance's next promotion,
// that barrier would release replies to writes that a resync has discarded.
func (x *execution) closeLeftoverBarriers(ctx context.Context, m *raftfsm.Master, c Conn) error {
	leftover, err := c.ControlClients(ctx, redisconn.BarrierPrefix)
	if err != nil {
		return err
	}
	return x.closeBarriers(ctx, m, c, leftover)
}

// awaitBarriersGone waits up to limit until the instance behind c has no barrier connection
// whose name matches. It returns the names of those that are left, by client ID.
func (x *execution) awaitBarriersGone(
	ctx context.Context,
	c Conn,
	limit time.Duration,
	matches func(name string) bool,
) (map[int64]string, error) {
	until := x.clock.Now().Add(limit)
	for {
		began := x.clock.Now()
		left, err := c.ControlClients(ctx, redisconn.BarrierPrefix)
		maps.DeleteFunc(left, func(_ int64, name string) bool { return !matches(name) })
		if err != nil || len(left) == 0 || !x.clock.Now().Before(until) {
			return left, err
		}
		// CLIENT LIST blocks a master with many clients, so leave it at least half of the time.
		x.clock.Sleep(max(barrierPollInterval, x.since(began)))
	}
}

// prepareMember closes the barrier connections on a joining replica, and reports whether the process
// that r describes reaches the offset of the given INFO of the master within [barrierWait].
func (x *execution) prepareMember(
	ctx context.Context,
	m *raftfsm.Master,
	r raftfsm.SyncReplica,
	master *detector.Info,
) bool {
	c, info, err := x.openControl(ctx, m, r.Addr)
	if err != nil {
		return false
	}
	defer x.group.keepConn(r.Addr, c)
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(r.Addr))
	defer cancel()
	if err := x.closeLeftoverBarriers(ctx, m, c); err != nil {
		x.result.admitAt = x.clock.Now().Add(limitsRetry)
		x.log.Warn("a replica cannot join the in-sync set until its barrier connections are listed and closed",
			"master", m.Name, "instance", r.Addr.String(), "error", err)
		return false
	}
	until := x.clock.Now().Add(barrierWait)
	for err == nil && info.RunID == r.RunID && info.InSync() {
		if candidates.CaughtUp(master, info) {
			return true
		}
		if !x.clock.Now().Before(until) {
			break
		}
		x.clock.Sleep(barrierPollInterval)
		info, err = c.Info(ctx)
	}
	return false
}

// prepareNonMember closes the barrier connections on a candidate that is not a member of the in-sync
// set. Those of a member were closed when it joined.
func (h *handover) prepareNonMember(ctx context.Context) error {
	if h.m.Sync == nil || h.m.Sync.HasMember(h.f.To) {
		return nil
	}
	ctx, cancel := h.clock.WithTimeout(ctx, h.limits.CandidateExchange)
	defer cancel()
	if err := h.closeLeftoverBarriers(ctx, h.m, h.cand); err != nil {
		return fmt.Errorf("cannot close the barrier connections on candidate %s: %w", h.f.To, err)
	}
	return nil
}
