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
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// raftServer is the local Raft server: the hashicorp/raft instance, its transport and its state machine. It makes no decisions about the cluster. The other parts of a [Node] are built on it.
type raftServer struct {
	o       *Options
	log     *slog.Logger
	storage *storage

	id   *identity.Identity
	self raft.ServerID
	fsm  *fsm
	acks *ackTracker

	// raft is nil until this node has joined a cluster, and again after Raft has been shut down. The three transport fields are set before raft is.
	raft           atomic.Pointer[raft.Raft]
	trans          atomic.Pointer[raftTransport]
	commitNotifier atomic.Pointer[commitNotifier]
	liveness       atomic.Pointer[livenessTransport]
	// mainLoop observes Raft's main loop, which counts as busy from the start of a liveness probe until it responds.
	mainLoop watchdog.Loop
	// pendingCalls counts the goroutines that are waiting for a response from Raft or from the leader.
	pendingCalls pendingCounter
	// leaderChanged is signaled when the known leader changes, and when a leadership of this node begins or ends.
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

// onPublished is called after each publication, by its goroutine.
func (rs *raftServer) onPublished(b stateChange) {
	if c := rs.commitNotifier.Load(); c != nil {
		c.notifyAll()
	}
	if isMember(b.before, rs.self) && !isMember(b.after, rs.self) {
		rs.markRemoved()
	}
}

func isMember(s *raftfsm.State, id raft.ServerID) bool {
	return slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.ID == string(id) })
}

// markRemoved ends this node's membership, for good.
func (rs *raftServer) markRemoved() {
	rs.removeOnce.Do(func() {
		rs.log.Warn("removed from the cluster; to join again, empty this node's data directory", "raft_id", rs.self)
		close(rs.removed)
	})
}

func (rs *raftServer) isRemoved() bool {
	select {
	case <-rs.removed:
		return true
	default:
		return false
	}
}

func (rs *raftServer) markStopping() { rs.stopOnce.Do(func() { close(rs.stopping) }) }

// shutdown ends Raft after the calls that are under way. It does not wait for a log store that hangs.
func (rs *raftServer) shutdown(ctx context.Context, r *raft.Raft) {
	limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), pendingCallsTimeout)
	defer cancel()
	_ = rs.pendingCalls.wait(limit)
	rs.raft.Store(nil)
	end := r.Shutdown()
	// Raft waits for exchanges with other nodes, and one may not answer: closing the transport ends them.
	if trans := rs.trans.Load(); trans != nil {
		_ = (*trans).Close()
	}
	notified, cancelNotified := context.WithTimeout(context.WithoutCancel(ctx), pendingCallsTimeout)
	defer cancelNotified()
	_ = rs.commitNotifier.Load().inFlight.wait(notified) // notifications have ended with the transport
	ended, cancelEnded := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancelEnded()
	if err := runWithTimeout(shutdownTimeout, end.Error); err != nil {
		rs.log.Warn("raft did not shut down", "error", err)
	}
	// A heartbeat of a new term writes that term in a goroutine of the transport, which Raft does not wait for.
	_ = rs.storage.disk.calls.wait(ended)
}

// recordHasState records in the identity, once, that this node has entries, so that an empty log is known to be a loss.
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

// commitIndexInTerm returns the commit index where this node leads in a term, and 0 where it does not. The index is read first: terms only rise, so
// that a node which leads in the term afterwards led in it then, and the index is not from a later leader.
func (rs *raftServer) commitIndexInTerm(term uint64) uint64 {
	r := rs.raft.Load()
	if r == nil {
		return 0
	}
	committed := r.CommitIndex()
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return 0
	}
	return committed
}

// goTracked runs f in a goroutine that the end of this node waits for.
func (rs *raftServer) goTracked(f func()) {
	rs.pendingCalls.add()
	go func() {
		defer rs.pendingCalls.done()
		f()
	}()
}

// encode completes a command and returns it with its log entry.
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

// completeHeader completes and returns the header of a command.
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

// retryUntilLeader repeats a call that found no leader, until one is found, ctx ends, or [leaderSearchTimeout] is over.
func (rs *raftServer) retryUntilLeader(ctx context.Context, try func(context.Context) error) error {
	until := time.Now().Add(leaderSearchTimeout)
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

// commit appends an entry and waits until it is applied here. Raft's future takes no context, and Raft may not answer it when it is shut down, so
// that a goroutine waits for it, which [Node.futures] counts.
func (rs *raftServer) commit(ctx context.Context, r *raft.Raft, data []byte) (raftfsm.Result, error) {
	type answer struct {
		response any
		err      error
	}
	got := make(chan answer, 1)
	rs.goTracked(func() {
		f := r.Apply(data, enqueueTimeout)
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
		return raftfsm.Result{}, fmt.Errorf("%w: not committed in time: %w", ErrUnknownOutcome, context.Cause(ctx))
	}
}

// classifyRaftError turns an error of Raft into ErrNotLeader where nothing was appended, and into ErrUnknownOutcome where the entry may still be committed.
func classifyRaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// cancelOnNewLeader returns a context that ends when another leader is known: one that hangs does not answer, and its successor can be asked. It must be
// cancelled.
func (rs *raftServer) cancelOnNewLeader(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r := rs.raft.Load()
	if r == nil {
		return ctx, cancel
	}
	_, asked := r.LeaderWithID()
	rs.goTracked(func() {
		for {
			next := rs.leaderChanged.next()
			if _, id := r.LeaderWithID(); id != asked && id != "" {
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

// waitApplied returns when the state includes index.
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

// awaitCall waits for an answer from Raft, which takes no context. Where ctx ends first the outcome is unknown.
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

func (rs *raftServer) isPromotable(id raft.ServerID, r *raft.Raft) bool {
	return rs.hasRecentLog(id, r) && time.Since(rs.acks.latest(id).at) <= rs.o.Timing.Heartbeat
}

// hasRecentLog reports whether a member's log is known to lack a few entries at most.
func (rs *raftServer) hasRecentLog(id raft.ServerID, r *raft.Raft) bool {
	a := rs.acks.latest(id)
	return a.term == r.CurrentTerm() && a.match != 0 && a.match+maxCaughtUpLag >= r.CommitIndex()
}

// isReachable reports whether a member has acknowledged this leader lately.
func (rs *raftServer) isReachable(id raft.ServerID, r *raft.Raft) bool {
	a := rs.acks.latest(id)
	return a.term == r.CurrentTerm() && time.Since(a.at) <= rs.o.Timing.HeardWithin()
}

// replicatesTo reports whether this node leads in a term and sends entries to a member at an address.
func (rs *raftServer) replicatesTo(id raft.ServerID, target raft.ServerAddress, term uint64) bool {
	r := rs.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term &&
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
	_, id := r.LeaderWithID()
	return string(id)
}
