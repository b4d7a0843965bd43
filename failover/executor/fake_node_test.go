package executor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/probe"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// member is one node of the harness.
type member struct {
	w     *harness
	id    string
	fleet *probe.Fleet
	stop  context.CancelFunc
}

// leadership is one term as its executor sees it. It does not notice on its own that it has ended.
type leadership struct {
	*member
	term uint64
	// cut is the last state that the node received before it was partitioned, or nil if it is not
	// partitioned.
	cut *raftfsm.State
	e   *Executor
	// hold, if set, blocks callers of Heard.
	hold atomic.Pointer[chan struct{}]
	// interrupt ends the current call of Duties, and a new one begins.
	interrupt atomic.Pointer[context.CancelFunc]
}

// loseQuorum partitions the leader, which keeps its current state and has no quorum.
func (o *leadership) loseQuorum() {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.cut = o.w.raft.State()
}

func (o *leadership) State() *raftfsm.State {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	if o.cut != nil {
		return o.cut
	}
	return o.w.raft.State()
}

func (n *member) State() *raftfsm.State { return n.w.raft.State() }

func (n *member) Changed() <-chan struct{} { return n.w.raft.Changed() }

func (n *member) RaftID() string { return n.id }
func (n *member) Self() string   { return n.id }

func (n *member) Removed() <-chan struct{} { return nil }

func (n *member) Leading() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.w.leader == n.id
}

// commitTime is how long a commit takes.
const commitTime = 2 * time.Millisecond

// Propose commits through whichever node leads.
func (n *member) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	select {
	case <-ctx.Done():
		return raftfsm.Result{}, ctx.Err()
	case <-time.After(commitTime):
	}
	n.w.mu.Lock()
	lost := n.w.leader == "" || n.w.dead[n.id]
	n.w.mu.Unlock()
	if lost {
		return raftfsm.Result{}, errDeposed
	}
	return n.w.apply(n.id, c), nil
}

// ProposeIn commits through this leader. The state machine refuses the command if another leader
// has taken over.
func (o *leadership) ProposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error) {
	if err := o.Verify(ctx, term); err != nil {
		return raftfsm.Result{}, err
	}
	if c.Header == nil {
		c.Header = &raftlogv1.Header{}
	}
	c.Header.Term = term
	if hook := o.w.proposing.Load(); hook != nil {
		if err := (*hook)(c); err != nil {
			return raftfsm.Result{}, err
		}
	}
	return o.member.Propose(ctx, c)
}

func (o *leadership) Verify(ctx context.Context, term uint64) error {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	if o.w.leader != o.id || o.w.term != term {
		return errDeposed
	}
	return ctx.Err()
}

// Renewed returns the nodes whose observations still support all of their votes.
func (o *leadership) Renewed() map[string]bool {
	o.w.mu.Lock()
	st, up := o.w.raft.State(), map[string]*member{}
	for id, n := range o.w.nodes {
		if !o.w.silent[id] && !o.w.dead[id] {
			up[id] = n
		}
	}
	o.w.mu.Unlock()
	out := map[string]bool{}
	for id, n := range up {
		out[id] = true
		for m := range st.Masters() {
			for _, v := range m.Votes {
				out[id] = out[id] && (v.Node != id || n.fleet.StandsBy(v))
			}
		}
	}
	return out
}

func (o *leadership) NotProbing(master string) (out []string) {
	o.w.views.Add(1)
	o.w.mu.Lock()
	st, nodes := o.w.raft.State(), maps.Clone(o.w.nodes)
	o.w.mu.Unlock()
	m, ok := st.Master(master)
	if !ok {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		// Fleet.Unjudged applies the same rule to all masters, which is too slow for every decision
		// about hundreds of them.
		if seen, ok := nodes[id].fleet.Observe(m.Address); id != o.id && (!ok || !seen.HasEvidence()) {
			out = append(out, id)
		}
	}
	return out
}

func (o *leadership) Behind(uint64) []string {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	return o.w.behind
}

func (*leadership) Refuses(string) bool { return false }

func (o *leadership) Heard() (out []string) {
	if hold := o.hold.Load(); hold != nil {
		<-*hold
	}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	for id := range o.w.nodes {
		if !o.w.dead[id] {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

func (n *member) Leader() string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.w.leader
}

func (o *leadership) TransferLeadership(_ context.Context, id string) error {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.transfers = append(o.w.transfers, id)
	switch {
	case o.w.dead[id]:
		return errors.New("it does not respond")
	case o.w.unelectable[id]:
		(*o.interrupt.Load())() // this node keeps leading, with a new call of Duties
		return errors.New("it was not elected")
	}
	o.w.leader = ""
	return nil
}

// lender is a fleet that lends connections only if the harness allows it, and counts observations.
type lender struct {
	*probe.Fleet
	w *harness
}

func (l lender) Observe(a raftfsm.Addr) (detector.Observation, bool) {
	l.w.observations.Add(1)
	return l.Fleet.Observe(a)
}

func (l lender) Lend(ctx context.Context, a raftfsm.Addr) (*redisconn.Conn, func(), error) {
	l.w.mu.Lock()
	lendingOff := l.w.lendingOff
	l.w.mu.Unlock()
	if lendingOff {
		return nil, nil, errNoRoute
	}
	return l.Fleet.Lend(ctx, a)
}
