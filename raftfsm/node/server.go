package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// raftServer is the local Raft server: the hashicorp/raft instance, its transport and its state
// machine. It makes no decisions about the cluster. The other parts of a [Node] are built on it.
type raftServer struct {
	o       *Options
	log     *slog.Logger
	storage *storage
	// integrity tracks whether the state can be trusted.
	integrity *integrity

	id   *identity.Identity
	self raft.ServerID
	// processID distinguishes this node from a clone that announces the same address.
	processID string
	fsm       *fsm
	acks      *ackTracker
	// rivals records the other candidates in an election.
	rivals rivalTracker
	pace   electionPace
	// reportedDelays is the latest measurement that a leader has reported, or nil.
	reportedDelays atomic.Pointer[timing.Delays]
	// lastLedTerm is the latest term in which this process was the Raft leader, or 0.
	lastLedTerm atomic.Uint64
	// lastHeartbeat is when [heartbeatTransport] last acknowledged a heartbeat, or nil.
	lastHeartbeat atomic.Pointer[time.Time]
	// announcedTerm is the highest term of a heartbeat that was ahead of Raft's term, or 0.
	announcedTerm atomic.Uint64

	// raft is nil until this node has joined a cluster, and again after Raft has been shut down.
	// The three transport fields are set before raft is.
	raft           atomic.Pointer[raft.Raft]
	trans          atomic.Pointer[raftTransport]
	commitNotifier atomic.Pointer[commitNotifier]
	liveness       atomic.Pointer[livenessTransport]
	// mainLoop observes Raft's main loop, which counts as busy from the start of a liveness probe
	// until it responds.
	mainLoop watchdog.Loop
	// pendingCalls counts the goroutines that are waiting for a response from Raft or from the
	// leader.
	pendingCalls pendingCounter
	// leaderChanged is signaled when the known leader changes, and when a leadership of this node
	// begins or ends.
	leaderChanged broadcast

	// stopping is closed when [Node.Run] begins to stop.
	stopping chan struct{}
	stopOnce sync.Once
	// removed is closed when this node learns that it is no longer a member.
	removed    chan struct{}
	removeOnce sync.Once
}

// state returns the latest published state.
func (rs *raftServer) state() *raftfsm.State { return rs.fsm.State() }

// changed returns a channel that is closed when the next state is published.
func (rs *raftServer) changed() <-chan struct{} { return rs.fsm.Changed() }

// onPublished runs after each state is published, in the publishing goroutine. It notifies the
// followers of the commit index, and detects this node's own removal.
func (rs *raftServer) onPublished(b stateChange) {
	if c := rs.commitNotifier.Load(); c != nil {
		c.notifyAll()
	}
	if isMember(b.before, rs.self) && !isMember(b.after, rs.self) {
		rs.markRemoved()
	}
}

// isMember reports whether the Raft configuration in s contains id, as a voter or a non-voter.
func isMember(s *raftfsm.State, id raft.ServerID) bool {
	return slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.ID == string(id) })
}

// clusterOfLog returns the ID of the cluster whose entries this node has applied, or "" if it has never
// applied any. If the applied index was lost, the state is empty until a leader is found.
func (rs *raftServer) clusterOfLog() string {
	id := rs.state().Cluster().ID
	if record := rs.id.Get(); id == "" && record.HasState {
		return record.ClusterID
	}
	return id
}

// member returns the message that identifies a member of this node's cluster.
func (rs *raftServer) member(id raft.ServerID) *peerv1.Member {
	return &peerv1.Member{ClusterId: rs.id.Get().ClusterID, RaftId: string(id)}
}

// isFitToLead reports whether this node may act as the leader if Raft has elected it. It may not while
// its log store is stalled, or its state cannot be trusted.
func (rs *raftServer) isFitToLead() bool {
	return !rs.storage.disk.stalled() && rs.integrity.isTrusted()
}

// servers returns the members in Raft's latest configuration, or nil before Raft has started.
func (rs *raftServer) servers() []raft.Server {
	if r := rs.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// markRemoved logs that this node is no longer a member and closes removed. It cannot be undone.
func (rs *raftServer) markRemoved() {
	rs.removeOnce.Do(func() {
		if !rs.integrity.isRepairPending() {
			rs.log.Warn("removed from the cluster; to join again, empty this node's data directory", "raft_id", rs.self)
		}
		close(rs.removed)
	})
}

// isRemoved reports whether this node has learned that it was removed from its cluster.
func (rs *raftServer) isRemoved() bool {
	select {
	case <-rs.removed:
		return true
	default:
		return false
	}
}

// markStopping closes stopping. It may be called more than once.
func (rs *raftServer) markStopping() { rs.stopOnce.Do(func() { close(rs.stopping) }) }

// shutdown briefly waits for pending calls, and then stops Raft and its transport. Every wait has a
// timeout, so a stalled log store does not block it.
func (rs *raftServer) shutdown(ctx context.Context, r *raft.Raft) {
	limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), pendingCallsTimeout)
	defer cancel()
	_ = rs.pendingCalls.wait(limit)
	rs.raft.Store(nil)
	end := r.Shutdown()
	// Raft waits for its requests to other nodes, which may never respond. Closing the transport
	// aborts those requests.
	if trans := rs.trans.Load(); trans != nil {
		_ = (*trans).Close()
	}
	notified, cancelNotified := context.WithTimeout(context.WithoutCancel(ctx), pendingCallsTimeout)
	defer cancelNotified()
	// Closing the transport has aborted the notifications.
	_ = rs.commitNotifier.Load().inFlight.wait(notified)
	if err := runWithTimeout(shutdownTimeout, end.Error); err != nil {
		rs.log.Warn("raft did not shut down", "error", err)
	}
}

// recordHasState waits until this node has applied an entry, and then records that in the identity
// file. From then on, an empty log is recognized as data loss. A failed write is retried until ctx
// is done.
func (rs *raftServer) recordHasState(ctx context.Context) {
	log := sparselog.New(rs.log)
	for {
		changed, wait := rs.changed(), (<-chan time.Time)(nil)
		if rs.state().Index() > 0 {
			err := rs.id.MarkState()
			if err == nil {
				return
			}
			log.Warn("", "identity not written", "error", err)
			changed, wait = nil, time.After(diskFullRetryDelay)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-wait:
		}
	}
}

// commitIndexInTerm returns the commit index if this node is the leader in term, and 0 otherwise.
// The index must be read before the term is checked. Terms only increase, so if the check succeeds,
// the index cannot come from a later leader.
func (rs *raftServer) commitIndexInTerm(term uint64) uint64 {
	r := rs.raft.Load()
	if r == nil {
		return 0
	}
	committed := r.CommitIndex()
	if rs.raftState(r) != raft.Leader || r.CurrentTerm() != term {
		return 0
	}
	return committed
}

// goTracked runs f in a goroutine that is counted in pendingCalls, so that shutdown and leadership
// transfers wait for it.
func (rs *raftServer) goTracked(f func()) {
	rs.pendingCalls.add()
	go func() {
		defer rs.pendingCalls.done()
		f()
	}()
}

// encode returns a copy of c with a complete header, and its encoding as a log entry. It fails if
// the cluster's feature level does not allow the command, or if [storage.checkDiskSpace] refuses
// it.
func (rs *raftServer) encode(c *raftlogv1.Command) (*raftlogv1.Command, []byte, error) {
	c = proto.CloneOf(c)
	rs.completeHeader(c)
	data, err := raftfsm.Encode(c)
	if err != nil {
		return nil, nil, fmt.Errorf("propose: %w", err)
	}
	if err := rs.state().CheckLevel(c); err != nil {
		return nil, nil, err
	}
	return c, data, rs.storage.checkDiskSpace(c)
}

// completeHeader fills in the feature level, proposer and time in the header of c, and returns the
// header. It keeps a proposer, a time or a higher level that is already set.
func (rs *raftServer) completeHeader(c *raftlogv1.Command) *raftlogv1.Header {
	if c.Header == nil {
		c.Header = &raftlogv1.Header{}
	}
	h := c.GetHeader()
	h.Level = max(h.GetLevel(), raftfsm.LevelOf(c))
	if h.Proposer == "" {
		h.Proposer = string(rs.self)
	}
	if h.ProposedAtMs == 0 {
		h.ProposedAtMs = time.Now().UnixMilli()
	}
	return h
}

// retryUntilLeader calls try, and repeats it while it fails with ErrNoLeader or ErrNotLeader. It
// gives up with the last error after [timing.LeaderSearch], when ctx is done, or when the node
// stops. If the node was removed, it returns ErrRemoved.
func (rs *raftServer) retryUntilLeader(ctx context.Context, try func(context.Context) error) error {
	until := time.Now().Add(rs.delays().ForChange(timing.LeaderSearch))
	for {
		next := rs.leaderChanged.next()
		if rs.isRemoved() {
			return ErrRemoved
		}
		err := try(ctx)
		if err == nil || (!errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader)) || !time.Now().Before(until) {
			return err
		}
		select {
		case <-next:
		case <-time.After(leaderSearchInterval):
		case <-rs.removed:
		case <-rs.stopping:
			return fmt.Errorf("%w: %w", errStopping, err)
		case <-ctx.Done():
			return err
		}
	}
}

// commit appends an entry on the leader and waits until it is applied on this node. It returns
// ErrNotLeader if nothing was appended, and ErrUnknownOutcome if ctx is done first. A separate
// goroutine waits for Raft's future, because the future takes no context and may never complete if
// Raft is shut down.
func (rs *raftServer) commit(ctx context.Context, r *raft.Raft, data []byte) (raftfsm.Result, error) {
	type answer struct {
		response any
		err      error
	}
	got := make(chan answer, 1)
	rs.goTracked(func() {
		// Raft accepts no entry during a write.
		f := r.Apply(data, enqueueTimeout+2*rs.storage.disk.writeTime(1))
		err := f.Error()
		if err != nil {
			got <- answer{nil, err}
			return
		}
		got <- answer{f.Response(), nil}
	})
	select {
	case a := <-got:
		if a.err != nil {
			return raftfsm.Result{}, classifyRaftError(a.err)
		}
		switch v := a.response.(type) {
		case raftfsm.Result:
			return v, nil
		case error:
			return raftfsm.Result{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, v)
		}
		return raftfsm.Result{}, fmt.Errorf("%w: raft returned %T", ErrUnknownOutcome, a.response)
	case <-ctx.Done():
		return raftfsm.Result{}, notCommittedInTime(ctx)
	}
}

// notCommittedInTime returns the error for a command whose context is done before its result is known.
func notCommittedInTime(ctx context.Context) error {
	return fmt.Errorf("%w: not committed in time: %w", ErrUnknownOutcome, context.Cause(ctx))
}

// classifyRaftError wraps an error from Raft in ErrNotLeader if nothing was appended, and in
// ErrUnknownOutcome if the entry may still be committed.
func classifyRaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// cancelOnNewLeader returns a context that is canceled when a different leader becomes known. This
// aborts calls to an unresponsive leader as soon as its successor can be asked. The caller must
// call the cancel function.
func (rs *raftServer) cancelOnNewLeader(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r := rs.raft.Load()
	if r == nil {
		return ctx, cancel
	}
	_, asked := rs.leader(r)
	rs.goTracked(func() {
		for {
			next := rs.leaderChanged.next()
			if _, id := rs.leader(r); id != asked && id != "" {
				cancel()
			}
			select {
			case <-next:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, cancel
}

// waitApplied waits until the local state has reached index. It returns an error if ctx is done
// first, or if the node is removed, fails or stops.
func (rs *raftServer) waitApplied(ctx context.Context, index uint64) error {
	for rs.state().Index() < index {
		changed := rs.changed()
		if rs.state().Index() >= index {
			return nil
		}
		select {
		case <-changed:
		case <-rs.removed:
			return ErrRemoved
		case <-rs.fsm.Failed():
			return rs.fsm.Err()
		case <-rs.stopping:
			return errStopping
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// awaitCall runs a blocking Raft call, which takes no context, in a tracked goroutine and returns
// its error. If ctx is done first, it returns ErrUnknownOutcome and the call continues.
func (rs *raftServer) awaitCall(ctx context.Context, call func() error) error {
	got := make(chan error, 1)
	rs.pendingCalls.add()
	go func() {
		defer rs.pendingCalls.done()
		got <- call()
	}()
	select {
	case err := <-got:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: no response in time: %w", ErrUnknownOutcome, context.Cause(ctx))
	}
}

// isPromotable reports whether a member has caught up with the log, and has responded within the
// last heartbeat timeout.
func (rs *raftServer) isPromotable(id raft.ServerID, r *raft.Raft) bool {
	return rs.hasRecentLog(id, r) && time.Since(rs.acks.latest(id).at) <= rs.o.Timing.Heartbeat
}

// hasRecentLog reports whether a member's acknowledgements in this term show that it trails the
// commit index by at most maxCaughtUpLag entries.
func (rs *raftServer) hasRecentLog(id raft.ServerID, r *raft.Raft) bool {
	a := rs.acks.latest(id)
	return a.term == r.CurrentTerm() && a.match != 0 && a.match+maxCaughtUpLag >= r.CommitIndex()
}

// isReachable reports whether a member has acknowledged the current term within
// [timing.Profile.Response].
func (rs *raftServer) isReachable(id raft.ServerID, r *raft.Raft) bool {
	a := rs.acks.latest(id)
	return a.term == r.CurrentTerm() && time.Since(a.at) <= rs.o.Timing.Response()
}

// isUp reports whether a member is this node, or is reachable from this node as the leader.
func (rs *raftServer) isUp(id raft.ServerID, r *raft.Raft) bool {
	return id == rs.self || rs.isReachable(id, r)
}

// replicatesTo reports whether this node is the leader in term, and its configuration has the given
// member at target.
func (rs *raftServer) replicatesTo(id raft.ServerID, target raft.ServerAddress, term uint64) bool {
	r := rs.raft.Load()
	return r != nil && rs.raftState(r) == raft.Leader && r.CurrentTerm() == term &&
		slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
			return s.ID == id && s.Address == target
		})
}

// leaderID implements [Node.Leader].
func (rs *raftServer) leaderID() string {
	r := rs.raft.Load()
	if r == nil {
		return ""
	}
	_, id := rs.leader(r)
	return string(id)
}
