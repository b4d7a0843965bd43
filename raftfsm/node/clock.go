package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// clockCheckInterval is how often the leader reads the members' clocks.
const clockCheckInterval = 30 * time.Second

// clockMonitor compares the members' clocks with the leader's.
type clockMonitor struct {
	log    *slog.Logger
	server *raftServer
	client *peerClient
	now    func() time.Time

	// skewedClocks is the result of the last comparison. It is nil unless this node is the leader.
	skewedClocks atomic.Pointer[map[string]time.Duration]
}

// SkewedClocks returns the members whose clocks differ from the leader's by more than five minutes.
// It maps each Raft ID to how far that clock is ahead, and is nil unless this node is the leader.
// The caller must not modify the map. Such members keep working, because neither failure detection
// nor the order of the log depends on wall clocks.
func (n *Node) SkewedClocks() map[string]time.Duration {
	return n.clocks.skewed()
}

// skewed implements [Node.SkewedClocks].
func (cm *clockMonitor) skewed() map[string]time.Duration {
	if skewed := cm.skewedClocks.Load(); skewed != nil {
		return *skewed
	}
	return nil
}

// watchClocks periodically reads the members' clocks until ctx is done, and then clears the result.
func (cm *clockMonitor) watchClocks(ctx context.Context) error {
	defer cm.skewedClocks.Store(nil)
	cm.readClocks(ctx)
	runEvery(ctx, clockCheckInterval, func() { cm.readClocks(ctx) })
	return nil
}

// readClocks reads the clocks of all members concurrently, updates skewedClocks and logs each
// change. A member that does not respond keeps its previous result.
func (cm *clockMonitor) readClocks(ctx context.Context) {
	s, skewed := cm.server.state(), map[string]time.Duration{}
	for id, ahead := range cm.skewed() {
		if isMember(s, raft.ServerID(id)) {
			skewed[id] = ahead
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for v := range s.Nodes() {
		id := v.RaftID
		if id == string(cm.server.self) {
			continue
		}
		wg.Go(func() {
			there, here, err := cm.readClock(ctx, v)
			if err != nil {
				return
			}
			ahead, tooLarge := formation.ClockSkew(there, here)
			mu.Lock()
			defer mu.Unlock()
			before, wasSkewed := skewed[id]
			switch {
			case tooLarge && !wasSkewed:
				cm.log.Warn("a node's clock differs too much from the leader's", "node", v.NodeID, "raft_id", id,
					"its_time", there.UTC(), "leader_time", here.UTC(), "ahead", ahead.Round(time.Second))
			case !tooLarge && wasSkewed:
				cm.log.Info("a node's clock is back in sync with the leader's", "node", v.NodeID, "raft_id", id,
					"was_ahead", before.Round(time.Second))
			}
			delete(skewed, id)
			if tooLarge {
				skewed[id] = ahead
			}
		})
	}
	wg.Wait()
	cm.skewedClocks.Store(&skewed)
}

// readClock returns the time that a member reports, and the local time at the midpoint of the call.
func (cm *clockMonitor) readClock(ctx context.Context, v *raftfsm.Node) (there, here time.Time, err error) {
	begun := cm.now()
	d, err := cm.client.describe(ctx, v.GRPC.String())
	if err == nil && d.GetRaftId() != v.RaftID {
		err = fmt.Errorf("a different node, %s, is running at %s", sparselog.Quote(d.GetRaftId()), v.GRPC)
	}
	if err != nil {
		return time.Time{}, time.Time{}, err
	}
	return formation.ReportedClock(d.GetNowMs()), begun.Add(cm.now().Sub(begun) / 2), nil
}
