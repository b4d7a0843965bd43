package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/singleflight"
	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// leadership is one period in which this node acts as the leader. It begins when the node has
// applied its own Mark entry, because its state then includes everything that was committed
// earlier. It ends with the Raft term, or earlier if the node becomes unfit to lead or a transfer
// begins. A term can therefore contain several leaderships.
type leadership struct {
	term   uint64
	since  time.Time
	ctx    context.Context
	cancel context.CancelCauseFunc
	quorum readIndexBatcher

	absences absences
	// pendingFacts is keyed by the encoded facts; see [leaderRole.commitFactsOnce].
	pendingFacts singleflight.Group

	mu      sync.Mutex
	renewed map[string]Renewal
	probes  map[string]reportedProbes
}

// dutyRestartDelay is the delay before failed duties are restarted within the same leadership.
const dutyRestartDelay = time.Second

// establishRetryDelay is the delay between two attempts to commit a Mark.
const establishRetryDelay = 10 * time.Millisecond

// leaderRole turns Raft's leader state into a sequence of [leadership] periods, and runs the
// operations that are only valid within one: duties, proposals and quorum checks.
type leaderRole struct {
	o      *Options
	log    *slog.Logger
	server *raftServer

	slot leadershipSlot
	// reestablish requests a new leadership if this node is still Raft's leader after a failed
	// transfer.
	reestablish chan struct{}
}

// Lead runs duties each time this node becomes the leader, after it has applied its Mark entry. The
// context of duties is canceled, with a cause, when the leadership ends. A new call of duties
// starts only after the previous one has returned.
//
// If duties returns nil, it is not called again in the same leadership. If it returns an error, the
// error is logged and duties is restarted after a second. Lead returns ctx's error when ctx is
// done.
func (n *Node) Lead(ctx context.Context, duties func(ctx context.Context, term uint64) error) error {
	return n.leader.lead(ctx, duties)
}

// lead implements [Node.Lead].
func (lr *leaderRole) lead(ctx context.Context, duties func(ctx context.Context, term uint64) error) error {
	var served *leadership
	for {
		next := lr.server.leaderChanged.next()
		if l := lr.slot.get(); l != nil && l != served && lr.slot.enter(l) {
			restart := lr.runDutiesOnce(ctx, l, duties)
			if !restart {
				served = l
			}
			if ctx.Err() == nil {
				continue
			}
		}
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// runDutiesOnce calls duties with a context that is canceled when l ends. The caller must have
// registered the task with [leadershipSlot.enter], and runDutiesOnce marks it as done. If duties
// fails while l is still current, runDutiesOnce waits for dutyRestartDelay and returns true to
// request a restart.
func (lr *leaderRole) runDutiesOnce(
	ctx context.Context,
	l *leadership,
	duties func(context.Context, uint64) error,
) (restart bool) {
	dutyCtx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })
	err := func() error {
		defer lr.slot.tasks.done()
		defer cancel(nil)
		defer stop()
		return duties(dutyCtx, l.term)
	}()
	if err == nil || l.ctx.Err() != nil || ctx.Err() != nil {
		return false
	}
	lr.log.Warn("leader tasks failed; restarting them", "term", l.term, "error", err)
	select {
	case <-time.After(dutyRestartDelay):
	case <-l.ctx.Done():
	case <-ctx.Done():
	}
	return true
}

// watchLeadership begins and ends leaderships as Raft's state changes, until ctx is done.
//
// Raft's channel holds only the latest change, so a second true means that leadership was lost and
// regained. Every signal therefore ends the current leadership, and Raft's present state decides
// whether a new one begins. The leadership also ends if the node is no longer fit to lead, whatever
// Raft reports. If it becomes fit again before another node is elected, a new leadership begins.
func (lr *leaderRole) watchLeadership(ctx context.Context, r *raft.Raft, reestablish <-chan struct{}) {
	fitnessCheck := time.NewTicker(stallLimit / 4)
	defer fitnessCheck.Stop()
	fit := lr.server.isFitToLead()
	for {
		select {
		case <-ctx.Done():
			lr.slot.end(context.Cause(ctx))
			return
		case <-r.LeaderCh():
		case <-reestablish:
		case <-fitnessCheck.C:
			if lr.server.isFitToLead() == fit {
				continue
			}
			fit = !fit
		}
		if lr.slot.end(ErrLeadershipLost) {
			lr.log.Info("leadership ended")
		}
		lr.server.leaderChanged.signal()
		if term := r.CurrentTerm(); lr.server.raftState(r) == raft.Leader {
			lr.server.lastLedTerm.Store(term)
		}
		for lr.server.raftState(r) == raft.Leader && ctx.Err() == nil && lr.server.isFitToLead() {
			err := lr.establish(ctx, r)
			if err == nil || errors.Is(err, errStopping) {
				break
			}
			lr.log.Debug("leadership not established", "error", err)
			select {
			case <-time.After(establishRetryDelay):
			case <-ctx.Done():
			}
		}
	}
}

// establish commits a Mark entry and begins a new leadership. If the state has no cluster ID yet,
// it commits that first. It has no time limit, because a further Mark would only queue behind the first.
func (lr *leaderRole) establish(ctx context.Context, r *raft.Raft) error {
	if lr.server.state().Cluster().ID == "" {
		found := &raftlogv1.FoundCluster{ClusterId: lr.server.id.Get().ClusterID, ClusterName: lr.o.ClusterName}
		_, data, err := lr.server.encode(&raftlogv1.Command{Op: &raftlogv1.Command_FoundCluster{FoundCluster: found}})
		if err != nil {
			return err
		}
		if _, err := lr.server.commit(ctx, r, data); err != nil {
			return fmt.Errorf("bootstrap cluster: %w", err)
		}
	}
	res, err := lr.commitMark(ctx, r, r.CurrentTerm())
	if err != nil {
		return err
	}
	l := &leadership{
		term: res.Term, since: time.Now(), renewed: map[string]Renewal{}, probes: map[string]reportedProbes{},
	}
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	// From here on, the commit index always refers to an entry that the FSM sees. Raft's own no-op
	// entry of the term precedes the Mark, and this package appends no barriers.
	l.quorum.fetch = func() (uint64, error) {
		committed := r.CommitIndex()
		return committed, lr.checkQuorum(r, l)
	}
	if !lr.slot.begin(l) {
		l.cancel(errStopping)
		return errStopping
	}
	lr.log.Info("leading", "term", l.term, "index", res.Index)
	lr.server.leaderChanged.signal()
	return nil
}

// commitMark commits a Mark entry with the cluster's feature level in its header. A node that does
// not support that level stops at this entry, even if it could apply all earlier ones.
func (lr *leaderRole) commitMark(ctx context.Context, r *raft.Raft, term uint64) (raftfsm.Result, error) {
	_, data, err := lr.server.encode(&raftlogv1.Command{
		Header: &raftlogv1.Header{Level: lr.server.state().FeatureLevel()},
		Op:     &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{Node: string(lr.server.self), Term: term}},
	})
	if err != nil {
		return raftfsm.Result{}, err
	}
	res, err := lr.server.commit(ctx, r, data)
	if err != nil {
		return res, fmt.Errorf("commit the first entry of the term: %w", err)
	}
	return res, nil
}

// awaitLeadership returns the current leadership. If Raft is the leader but the Mark has not been
// applied yet, it waits. It returns ErrNotLeader if Raft is not the leader, the node is not fit to
// lead or is stopping, or ctx is done first.
func (lr *leaderRole) awaitLeadership(ctx context.Context) (*leadership, error) {
	for {
		next := lr.server.leaderChanged.next()
		if l := lr.slot.get(); l != nil {
			return l, nil
		}
		r := lr.server.raft.Load()
		if r == nil || lr.server.raftState(r) != raft.Leader || !lr.server.isFitToLead() {
			return nil, ErrNotLeader
		}
		select {
		case <-next:
		case <-lr.server.stopping:
			return nil, ErrNotLeader
		case <-ctx.Done():
			return nil, fmt.Errorf("this leader has not committed the first entry of its term yet: %w", ErrNotLeader)
		}
	}
}

// checkQuorum confirms that no node is the leader of a later term. It waits until a majority of the
// voters has acknowledged requests that were sent after the call began. It returns ErrNotLeader if
// confirmTimeout passes or l ends first.
func (lr *leaderRole) checkQuorum(r *raft.Raft, l *leadership) error {
	ctx, cancel := context.WithTimeoutCause(l.ctx, lr.server.delays().ForQuery(confirmTimeout),
		errors.New("a majority of voters did not respond in time"))
	defer cancel()
	check := lr.server.acks.beginCheck()
	// VerifyLeader is called only to make Raft send heartbeats immediately. Its result is not used. During a
	// log write, the entries that follow have the same effect, and the calls would pile up in Raft's queue
	// until they block its heartbeats.
	if !lr.server.storage.disk.isWriting() {
		r.VerifyLeader()
	}
	config := func() raft.Configuration { return r.GetConfiguration().Configuration() }
	if err := lr.server.acks.awaitConfirmation(ctx, lr.server.self, l.term, check, config); err != nil {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return nil
}

// confirmTimeout limits how long a majority may take to confirm the leader.
const confirmTimeout = time.Second

// confirmLeadership waits until a majority has confirmed l after the start of the call. It returns
// an index that is at least the commit index at the start of the call. Concurrent callers share one
// quorum check.
func (lr *leaderRole) confirmLeadership(ctx context.Context, l *leadership) (uint64, error) {
	committed, err := l.quorum.await(ctx, lr.server.goTracked)
	if err != nil {
		return 0, err
	}
	if lr.slot.get() != l {
		return 0, fmt.Errorf("term %d has ended: %w", l.term, ErrNotLeader)
	}
	return committed, nil
}

// Verify confirms with a majority of the voters that this node is still the leader in the given
// term. Without a confirmation within confirmTimeout, it returns ErrNotLeader or a context error.
func (n *Node) Verify(ctx context.Context, term uint64) error {
	l := n.leader.slot.get()
	if l == nil || l.term != term {
		return fmt.Errorf("term %d has ended: %w", term, ErrNotLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, n.server.delays().ForQuery(confirmTimeout))
	defer cancel()
	_, err := n.leader.confirmLeadership(ctx, l)
	return err
}

// ProposeIn commits a command that the leader decided on in the given term. The command is never
// forwarded to another leader, and the state machine refuses it once a leader of a later term has
// taken over. A deposed leader's decisions therefore have no effect. The errors are those of
// [Node.Propose].
func (n *Node) ProposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error) {
	return n.leader.proposeIn(ctx, term, c)
}

// proposeIn implements [Node.ProposeIn].
func (lr *leaderRole) proposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error) {
	ctx, cancel := lr.server.withDefaultTimeout(ctx)
	defer cancel()
	c = proto.CloneOf(c)
	lr.server.completeHeader(c).Term = term
	c, data, err := lr.server.encode(c)
	if err != nil {
		return refusalResult(lr.server.state(), err)
	}
	if l := lr.slot.get(); l == nil || l.term != term {
		return raftfsm.Result{}, fmt.Errorf("term %d has ended: %w", term, ErrNotLeader)
	}
	return lr.proposeAsLeader(ctx, c, data)
}

// proposeAsLeader commits command c, encoded as data, in the current leadership. If there is none,
// it returns ErrNotLeader instead of forwarding c. A successful Report also counts as a renewal of
// the reporting node's votes.
func (lr *leaderRole) proposeAsLeader(ctx context.Context, c *raftlogv1.Command, data []byte) (raftfsm.Result, error) {
	l, err := lr.awaitLeadership(ctx)
	if err != nil {
		return raftfsm.Result{}, err
	}
	if isObservedFacts(c) {
		return lr.commitFactsOnce(ctx, l, c, data)
	}
	res, err := lr.commitIn(ctx, l, data)
	if err != nil {
		return res, err
	}
	if rep := c.GetReport(); rep != nil && res.Code == raftfsm.OK && res.Term == l.term {
		l.recordRenewal(rep.GetNode(), res.Index)
	}
	return res, nil
}

// commitIn commits an encoded command as a task of l. It returns ErrNotLeader if l has ended.
func (lr *leaderRole) commitIn(ctx context.Context, l *leadership, data []byte) (raftfsm.Result, error) {
	r := lr.server.raft.Load()
	if r == nil || !lr.slot.enter(l) {
		return raftfsm.Result{}, ErrNotLeader
	}
	defer lr.slot.tasks.done()
	return lr.server.commit(ctx, r, data)
}

// readIndexAsLeader confirms the leadership with a majority, waits until the commit index is
// applied locally, and returns that index.
func (lr *leaderRole) readIndexAsLeader(ctx context.Context) (uint64, error) {
	l, err := lr.awaitLeadership(ctx)
	if err != nil {
		return 0, err
	}
	committed, err := lr.confirmLeadership(ctx, l)
	if err != nil {
		return 0, err
	}
	if err := lr.server.waitApplied(ctx, committed); err != nil {
		return 0, fmt.Errorf("%w: index %d is not applied on the leader yet: %w", ErrNotLeader, committed, err)
	}
	return committed, nil
}
