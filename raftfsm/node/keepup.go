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
	// compareEvery is how often a node compares its state with the leader's, and for how long its log may be behind.
	compareEvery = time.Second
	// stateLimit is the time limit for reading the leader's state.
	stateLimit = 5 * time.Second
	// maxState is the largest snapshot that is read, in bytes. One of 10,000 masters has 17 MiB.
	maxState = 1 << 30
)

var errOtherCluster = errors.New("the leader has the state of another cluster")

// keepUp replaces this node's state by the leader's while its log stays behind: its disk is full or hangs, or entries do not reach it. Where the
// leader's state cannot be read either, clients get ErrLoading.
func (n *Node) keepUp(ctx context.Context) {
	log := sparselog.New(n.log)
	for told, pause := uint64(0), compareEvery; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if n.State().Cluster().ID == "" {
			continue // it is joining, and Raft brings the state
		}
		began := time.Now()
		n.leaderHad.Store(told)
		index, err := n.compareState(ctx, told)
		if err != nil && n.State().Index() < told {
			log.Warn("", "this node's log is behind, and the leader's state cannot be read", "index", n.State().Index(), "leader_index", told, "error", err)
		}
		told, pause = max(told, index), compareEvery
		if err == nil {
			pause = max(pause, 10*time.Since(began)) // a large state is work for both
		}
	}
}

// compareState returns the index of the leader's state. Where this node's is older than at the index told, it adopts the leader's.
func (n *Node) compareState(ctx context.Context, told uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	client, err := n.leaderClient(ctx)
	if err != nil {
		return 0, err
	}
	req := &peerv1.ReadStateRequest{}
	if own := n.State().Index(); own < told {
		req.NewerThan = max(own, 1)
	}
	resp, err := client.ReadState(ctx, req, grpc.MaxCallRecvMsgSize(maxState))
	if err != nil || len(resp.GetSnapshot()) == 0 {
		return resp.GetIndex(), err
	}
	s, err := raftfsm.ReadSnapshot(bytes.NewReader(resp.GetSnapshot()))
	if err != nil {
		return 0, fmt.Errorf("the leader's state: %w", err)
	}
	if s.Cluster().ID != n.State().Cluster().ID {
		return 0, errOtherCluster
	}
	n.fsm.adopt(s)
	return s.Index(), nil
}

// ReadState returns this node's state to one whose log is behind.
func (p peerService) ReadState(ctx context.Context, req *peerv1.ReadStateRequest) (*peerv1.ReadStateResponse, error) {
	if err := p.caller(ctx, ""); err != nil {
		return nil, err
	}
	if p.n.isRemoved() {
		return nil, toStatus(ErrRemoved)
	}
	s := p.n.State()
	resp := &peerv1.ReadStateResponse{Index: s.Index()}
	if req.GetNewerThan() == 0 || s.Index() <= req.GetNewerThan() {
		return resp, nil
	}
	var b bytes.Buffer
	if err := raftfsm.WriteSnapshot(&b, s); err != nil {
		return nil, toStatus(err)
	}
	resp.Snapshot = b.Bytes()
	return resp, nil
}
