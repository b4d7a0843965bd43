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
)

const (
	// stateCompareInterval is how often a node compares its state with the leader's, and for how long its log may be behind.
	stateCompareInterval = time.Second
	// readStateTimeout is the time limit for reading the leader's state.
	readStateTimeout = 5 * time.Second
	// maxStateSize is the largest snapshot that is read, in bytes. One of 10,000 masters has 17 MiB.
	maxStateSize = 1 << 30
)

var errOtherCluster = errors.New("the leader has the state of another cluster")

// syncWithLeader replaces this node's state by the leader's while its log stays behind: its disk is full or hangs, or entries do not reach it. Where the
// leader's state cannot be read either, clients get ErrLoading.
func (rd *reader) syncWithLeader(ctx context.Context) {
	log := sparselog.New(rd.log)
	for told, pause := uint64(0), stateCompareInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if rd.server.state().Cluster().ID == "" {
			continue // it is joining, and Raft brings the state
		}
		began := time.Now()
		rd.knownLeaderIndex.Store(told)
		index, err := rd.adoptLeaderStateIfBehind(ctx, told)
		if err != nil && rd.server.state().Index() < told {
			log.Warn("", "this node's log is behind, and the leader's state cannot be read", "index", rd.server.state().Index(), "leader_index", told, "error", err)
		}
		told, pause = max(told, index), stateCompareInterval
		if err == nil {
			pause = max(pause, 10*time.Since(began)) // a large state is work for both
		}
	}
}

// adoptLeaderStateIfBehind returns the index of the leader's state. Where this node's is older than at the index told, it adopts the leader's.
func (rd *reader) adoptLeaderStateIfBehind(ctx context.Context, told uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, readStateTimeout)
	defer cancel()
	client, err := rd.client.leaderClient(ctx)
	if err != nil {
		return 0, err
	}
	req := &peerv1.ReadStateRequest{}
	if own := rd.server.state().Index(); own < told {
		req.NewerThan = max(own, 1)
	}
	resp, err := client.ReadState(ctx, req, grpc.MaxCallRecvMsgSize(maxStateSize))
	if err != nil || len(resp.GetSnapshot()) == 0 {
		return resp.GetIndex(), err
	}
	s, err := raftfsm.ReadSnapshot(bytes.NewReader(resp.GetSnapshot()))
	if err != nil {
		return 0, fmt.Errorf("the leader's state: %w", err)
	}
	if s.Cluster().ID != rd.server.state().Cluster().ID {
		return 0, errOtherCluster
	}
	rd.server.fsm.adopt(s)
	return s.Index(), nil
}
