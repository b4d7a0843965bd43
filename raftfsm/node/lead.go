package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// leadership begins when this node has applied its own Mark of a term: from then on its state includes everything that was committed before. It
// ends with the term, or earlier.
type leadership struct {
	term   uint64
	since  time.Time
	ctx    context.Context
	end    context.CancelCauseFunc
	quorum confirmer

	absences absences

	// confirmed is when this node last confirmed all of its votes; confirming guards it.
	confirming sync.Mutex
	confirmed  time.Time

	mu      sync.Mutex
	renewed map[string]Renewal
	probes  map[string]reportedProbes
}

// dutyPause is the pause before failed duties run again in the same leadership.
const dutyPause = time.Second

// establishPause separates two tries to commit a Mark.
const establishPause = 10 * time.Millisecond

// Lead runs duties whenever this node leads, after its Mark is applied here. Their context ends with leadership, with the cause. New duties start
// only after the old ones have returned. Duties that return nil have nothing more to do in this leadership; an error is logged, and they run
// again after a second.
// Lead returns ctx's error when ctx ends.
func (n *Node) Lead(ctx context.Context, duties func(ctx context.Context, term uint64) error) error {
	var served *leadership
	for {
		next := n.leaderChanged.next()
		if l := n.leads.get(); l != nil && l != served && n.leads.enter(l) {
			again := n.serveTerm(ctx, l, duties)
			if !again {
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

// serveTerm runs duties once. again means that they failed and may run again in the same leadership.
func (n *Node) serveTerm(ctx context.Context, l *leadership, duties func(context.Context, uint64) error) (again bool) {
	scope, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })
	err := func() error {
		defer n.leads.duties.done()
		defer cancel(nil)
		defer stop()
		return duties(scope, l.term)
	}()
	if err == nil || l.ctx.Err() != nil || ctx.Err() != nil {
		return false
	}
	n.log.Warn("leader tasks failed; restarting them", "term", l.term, "error", err)
	select {
	case <-time.After(dutyPause):
	case <-l.ctx.Done():
	case <-ctx.Done():
	}
	return true
}

// watchLeadership turns Raft's leadership into scopes. Raft's channel holds only the latest change, and a second true means that leadership was
// lost and regained, so that the present state counts. A leadership whose log store hangs is over, whatever Raft reports. Where the store
// answers again before another node leads, a new scope begins.
func (n *Node) watchLeadership(ctx context.Context, r *raft.Raft, again <-chan struct{}) {
	look := time.NewTicker(n.o.StallLimit / 4)
	defer look.Stop()
	hung := false
	for {
		select {
		case <-ctx.Done():
			n.leads.end(context.Cause(ctx))
			return
		case <-r.LeaderCh():
		case <-again:
		case <-look.C:
			if n.disk.stalled() == hung {
				continue
			}
			hung = !hung
		}
		if n.leads.end(ErrLeadershipLost) {
			n.log.Info("leadership ended")
		}
		n.leaderChanged.wake()
		for r.State() == raft.Leader && ctx.Err() == nil && !n.disk.stalled() {
			err := n.establish(ctx, r)
			if err == nil || errors.Is(err, errStopping) {
				break
			}
			n.log.Debug("leadership not established", "error", err)
			select {
			case <-time.After(establishPause):
			case <-ctx.Done():
			}
		}
	}
}

// establish commits this leadership's Mark and begins its scope. In a cluster that has no identity yet it commits that too.
func (n *Node) establish(ctx context.Context, r *raft.Raft) error {
	ctx, cancel := context.WithTimeout(ctx, n.o.Timing.Election+time.Second)
	defer cancel()
	if n.State().Cluster().ID == "" {
		found := &raftlogv1.FoundCluster{ClusterId: n.id.Get().ClusterID, ClusterName: n.o.ClusterName}
		_, data, err := n.encode(&raftlogv1.Command{Op: &raftlogv1.Command_FoundCluster{FoundCluster: found}})
		if err != nil {
			return err
		}
		if _, err := n.commit(ctx, r, data); err != nil {
			return fmt.Errorf("bootstrap cluster: %w", err)
		}
	}
	res, err := n.mark(ctx, r, r.CurrentTerm())
	if err != nil {
		return err
	}
	l := &leadership{term: res.Term, since: time.Now(), renewed: map[string]Renewal{}, probes: map[string]reportedProbes{}}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	// From here on the commit index is always that of an entry that the FSM sees: Raft's own no-op of the term is before the Mark, and nothing
	// here appends a barrier.
	l.quorum.ask = func() (uint64, error) {
		committed := r.CommitIndex()
		return committed, n.askQuorum(r, l)
	}
	if !n.leads.set(l) {
		l.end(errStopping)
		return errStopping
	}
	n.log.Info("leading", "term", l.term, "index", res.Index)
	n.leaderChanged.wake()
	return nil
}

// committedIn returns the commit index where this node leads in a term, and 0 where it does not. The index is read first: terms only rise, so
// that a node which leads in the term afterwards led in it then, and the index is not from a later leader.
func (n *Node) committedIn(term uint64) uint64 {
	r := n.raft.Load()
	if r == nil {
		return 0
	}
	committed := r.CommitIndex()
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return 0
	}
	return committed
}

// mark commits a Mark with the cluster's feature level in its header. A node that does not support that level stops there, even if it could
// apply all entries before.
func (n *Node) mark(ctx context.Context, r *raft.Raft, term uint64) (raftfsm.Result, error) {
	_, data, err := n.encode(&raftlogv1.Command{
		Header: &raftlogv1.Header{Level: n.State().FeatureLevel()},
		Op:     &raftlogv1.Command_Mark{Mark: &raftlogv1.Mark{Node: string(n.self), Term: term}},
	})
	if err != nil {
		return raftfsm.Result{}, err
	}
	res, err := n.commit(ctx, r, data)
	if err != nil {
		return res, fmt.Errorf("commit the first entry of the term: %w", err)
	}
	return res, nil
}

// ready waits until this node's leadership has begun. It returns ErrNotLeader where Raft does not lead.
func (n *Node) ready(ctx context.Context) (*leadership, error) {
	for {
		next := n.leaderChanged.next()
		if l := n.leads.get(); l != nil {
			return l, nil
		}
		r := n.raft.Load()
		if r == nil || r.State() != raft.Leader || n.disk.stalled() {
			return nil, ErrNotLeader
		}
		select {
		case <-next:
		case <-n.stopping:
			return nil, ErrNotLeader
		case <-ctx.Done():
			return nil, fmt.Errorf("this leader has not committed the first entry of its term yet: %w", ErrNotLeader)
		}
	}
}

// askQuorum confirms with a majority, by requests that are sent from now on, that no node leads a later term.
func (n *Node) askQuorum(r *raft.Raft, l *leadership) error {
	ctx, cancel := context.WithTimeoutCause(l.ctx, confirmLimit, errors.New("a majority of voters did not respond in time"))
	defer cancel()
	question := n.acks.ask()
	// The call makes Raft send heartbeats at once. Its answer is not used.
	r.VerifyLeader()
	config := func() raft.Configuration { return r.GetConfiguration().Configuration() }
	if err := n.acks.majority(ctx, n.self, l.term, question, config); err != nil {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return nil
}

// confirmLimit is the time limit of a confirmation by a majority.
const confirmLimit = time.Second

// confirm returns when a majority has confirmed l after the call began, with an index at or above what was committed then.
func (n *Node) confirm(ctx context.Context, l *leadership) (uint64, error) {
	committed, err := l.quorum.confirm(ctx, n.future)
	if err != nil {
		return 0, err
	}
	if n.leads.get() != l {
		return 0, fmt.Errorf("term %d has ended: %w", l.term, ErrNotLeader)
	}
	return committed, nil
}

// future runs f in a goroutine that the end of this node waits for.
func (n *Node) future(f func()) {
	n.futures.add()
	go func() {
		defer n.futures.done()
		f()
	}()
}

// Verify confirms with a quorum that this node still leads in the given term.
func (n *Node) Verify(ctx context.Context, term uint64) error {
	l := n.leads.get()
	if l == nil || l.term != term {
		return fmt.Errorf("term %d has ended: %w", term, ErrNotLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, confirmLimit)
	defer cancel()
	_, err := n.confirm(ctx, l)
	return err
}
