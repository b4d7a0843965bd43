package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// stateCompareInterval is how often a node compares its state with the leader's, and therefore
	// how long its log may lag before it adopts the leader's state.
	stateCompareInterval = time.Second
	// maxStateComparePause limits the pause after a slow copy of the state, in which the node does not notice a lag.
	maxStateComparePause = 50 * time.Second
	// maxStateSize is the size in bytes of the largest state that is accepted from the leader. A
	// state with 10,000 masters takes 17 MiB.
	maxStateSize = 1 << 30
)

var errOtherCluster = errors.New("the leader has the state of another cluster")

// syncWithLeader runs until ctx is done. If the local state has not reached the index that the
// leader reported in the previous round, it is replaced with the leader's state. That happens if
// the disk is full or stalled, or if entries do not reach this node. If the leader's state cannot
// be fetched either, clients get ErrLoading.
//
// In a mass failure, a node whose log is advancing is only short of CPU time. Copying the state would add to the load
// on both nodes, so its clients get ErrLoading until the log has caught up.
func (rd *reader) syncWithLeader(ctx context.Context) {
	log := sparselog.New(rd.log)
	for known, pause := uint64(0), stateCompareInterval; ; {
		before := rd.server.lastLogIndex()
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if rd.server.state().Cluster().ID == "" {
			continue // the node is still joining, and Raft will deliver the state
		}
		began := time.Now()
		rd.knownLeaderIndex.Store(known)
		required := known
		if rd.server.lastLogIndex() > before && rd.server.o.InMassFailure() {
			required = 0
		}
		index, err := rd.adoptLeaderStateIfBehind(ctx, required)
		if err != nil && rd.server.state().Index() < known {
			log.Warn("", "this node's log is behind, and the leader's state cannot be read", "index",
				rd.server.state().Index(), "leader_index", known, "error", err)
		}
		known, pause = max(known, index), stateCompareInterval
		if err == nil {
			// A large state is expensive for both nodes.
			pause = min(max(pause, 10*time.Since(began)), maxStateComparePause)
			rd.checkLeadersIndex(ctx, index, known)
		}
	}
}

// lastLogIndex returns the index of the last entry in this node's log, or 0 if Raft is not running.
func (rs *raftServer) lastLogIndex() uint64 {
	if r := rs.raft.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}

// adoptLeaderStateIfBehind returns the index of the leader's state. If the local state is older
// than known, an index that the leader reported earlier, it also fetches and publishes the leader's
// state. On the leader itself, it returns ErrNoLeader.
//
// A copy can take minutes on a slow link, so it has no time limit. It ends if another node becomes the leader, or if
// gRPC's keepalive finds the connection dead.
func (rd *reader) adoptLeaderStateIfBehind(ctx context.Context, known uint64) (uint64, error) {
	ctx, cancel := rd.server.cancelOnNewLeader(ctx)
	defer cancel()
	client, err := rd.client.leaderClient(ctx)
	if err != nil {
		return 0, err
	}
	req := &peerv1.ReadStateRequest{}
	if own := rd.server.state().Index(); own < known {
		req.NewerThan = max(own, 1)
	} else {
		ctx, cancel = rd.server.withDefaultTimeout(ctx)
		defer cancel()
	}
	resp, err := client.ReadState(ctx, req, grpc.MaxCallRecvMsgSize(maxStateSize))
	if err != nil {
		return 0, err
	}
	rd.server.reportedDelays.Store(&timing.Delays{
		RoundTrip: time.Duration(resp.GetRoundTripMs()) * time.Millisecond,
		Write:     time.Duration(resp.GetWriteMs()) * time.Millisecond,
	})
	if len(resp.GetSnapshot()) == 0 {
		return resp.GetIndex(), nil
	}
	s, err := raftfsm.ReadSnapshot(bytes.NewReader(resp.GetSnapshot()))
	if err != nil {
		return 0, fmt.Errorf("the leader's state: %w", err)
	}
	if s.Cluster().ID != rd.server.state().Cluster().ID {
		return 0, errOtherCluster
	}
	rd.server.integrity.recordSource(resp.GetRaftId(), s.Index())
	rd.server.fsm.adopt(s)
	return s.Index(), nil
}
