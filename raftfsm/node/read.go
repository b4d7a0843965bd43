package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// reader decides whether the local state is recent enough for clients, and brings it up to date if
// it is not.
type reader struct {
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole

	// minIndex is the lowest state index that may be served to clients. It is indexUnknown until the
	// state has been loaded, and also if the applied index was lost, until the node has caught up.
	minIndex atomic.Uint64
	// knownLeaderIndex is the index that the leader's state had at least a second ago. While a
	// leader is known, an older state is not served to clients.
	knownLeaderIndex atomic.Uint64
	// unconfirmed is set while [Node.confirmStoredState] withholds the state from clients.
	unconfirmed atomic.Bool
	// readIndexes batches a follower's requests for the leader's read index.
	readIndexes readIndexBatcher
}

// Local returns the local state without contacting the leader, together with [Node.LastContact].
// The state is at least as new as any state served before a restart and, while a leader is known,
// not much older than the leader's. Otherwise Local returns ErrLoading. It returns ErrUntrusted if the
// node needs a repair, ErrClone if it is a clone, and ErrRemoved if it was removed.
func (n *Node) Local() (*raftfsm.State, time.Duration, error) {
	if err := n.server.integrity.check(); err != nil {
		return nil, 0, err
	}
	if n.server.isRemoved() {
		return nil, 0, ErrRemoved
	}
	s := n.State()
	if !n.reader.canServe(s) {
		return nil, 0, ErrLoading
	}
	return s, n.LastContact(), nil
}

// canServe reports whether s may be served to clients. This node must be a member in s, s must be
// at least as new as any state served before a restart, and s must neither lag behind a known leader
// nor be untrusted.
func (rd *reader) canServe(s *raftfsm.State) bool {
	if !rd.server.integrity.isTrusted() {
		return false
	}
	if rd.unconfirmed.Load() || s.Index() < rd.knownLeaderIndex.Load() && rd.server.leaderID() != "" {
		return false
	}
	return s.Index() >= rd.minIndex.Load() && s.Cluster().ID != "" && isMember(s, rd.server.self)
}

// confirmRetryDelay is the time between two attempts to confirm the stored state.
const confirmRetryDelay = 50 * time.Millisecond

// confirmStoredState lets a node with a zone serve clients once it has caught up with a leader, or has
// found none for five seconds. Such a node often starts together with its whole site, and its stored state
// would send the site's clients to a former master that has just restarted too.
func (n *Node) confirmStoredState(ctx context.Context) {
	defer n.reader.unconfirmed.Store(false) // Without a leader, the stored state is better than none.
	ctx, cancel := n.server.withDefaultTimeout(ctx)
	defer cancel()
	for n.reader.unconfirmed.Load() {
		if _, err := n.Read(ctx); err == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(confirmRetryDelay):
		}
	}
}

// replaceLostIndex lets a node whose applied index was lost serve clients once it has caught up with a
// leader. Until then, it cannot tell whether it has served a newer state before.
func (n *Node) replaceLostIndex(ctx context.Context) {
	for n.reader.minIndex.Load() == indexUnknown {
		if s, err := n.Read(ctx); err == nil {
			n.server.fsm.markCaughtUp()
			n.reader.minIndex.Store(s.Index())
			n.server.fsm.changed.signal()
		} else if !sleep(ctx, confirmRetryDelay) {
			return
		}
	}
}

// LastContact returns the time since this node's last contact with a leader. It returns 0 on the
// leader unless its log store is stalled, and -1 if there has been no contact since the start or
// Raft is not running.
func (n *Node) LastContact() time.Duration {
	r := n.server.raft.Load()
	if r == nil {
		return -1
	}
	if n.server.raftState(r) == raft.Leader && !n.storage.disk.stalled() {
		return 0
	}
	last := n.server.lastContact(r)
	if last.IsZero() {
		return -1
	}
	return time.Since(last)
}

// Read performs a linearizable read: it returns a state that includes every command committed
// before the call (Ongaro's thesis, section 6.4). It returns ErrNoLeader, ErrNotLeader, ErrRemoved,
// ErrUntrusted, ErrClone or ctx's error. If ctx has no deadline, [timing.Request] applies.
func (n *Node) Read(ctx context.Context) (*raftfsm.State, error) {
	if err := n.server.integrity.check(); err != nil {
		return nil, err
	}
	ctx, cancel := n.server.withDefaultTimeout(ctx)
	defer cancel()
	var s *raftfsm.State
	err := n.server.retryUntilLeader(ctx, func(ctx context.Context) error {
		index, err := n.reader.readIndex(ctx)
		if err != nil {
			return err
		}
		if err := n.server.waitApplied(ctx, index); err != nil {
			return fmt.Errorf("%w: index %d is not applied on this node yet: %w", ErrNoLeader, index, err)
		}
		s = n.State()
		// While it caught up, the node may have found that its state includes entries that the cluster has lost.
		return n.server.integrity.check()
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// readIndex returns the log index that this node must have applied to serve a linearizable read
// that begins now. The leader confirms its leadership with a majority, and any other node asks the
// leader.
func (rd *reader) readIndex(ctx context.Context) (uint64, error) {
	if r := rd.server.raft.Load(); r != nil && rd.server.raftState(r) == raft.Leader {
		return rd.leader.readIndexAsLeader(ctx)
	}
	return rd.readIndexes.await(ctx, rd.server.goTracked)
}

// fetchReadIndex requests the read index from the leader, on behalf of a batch of concurrent reads
// on a follower.
func (rd *reader) fetchReadIndex() (uint64, error) {
	// Do not use a caller's context: one caller giving up must not fail the whole batch.
	ctx, stop := rd.server.cancelOnNewLeader(context.Background())
	defer stop()
	client, err := rd.client.leaderClient(ctx)
	if err != nil {
		return 0, err
	}
	// Time out early in case the leader has just died. A read is safe to retry.
	ctx, cancel := context.WithTimeout(ctx, rd.server.delays().ForChange(confirmTimeout))
	defer cancel()
	resp, err := client.ReadIndex(ctx, &peerv1.ReadIndexRequest{})
	if err != nil {
		err = fromStatus(err)
		if errors.Is(err, ErrUnknownOutcome) {
			err = fmt.Errorf("%w: %w", ErrNoLeader, err)
		}
		return 0, err
	}
	return resp.GetIndex(), nil
}
