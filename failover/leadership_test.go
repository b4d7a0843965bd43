package failover_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// leadership is one term of one node. Like package executor, it provides the log, the instances, the clock and
// the workers to package procedure, which performs the steps.
type leadership struct {
	c      *cluster
	node   *node
	term   uint64
	group  *procedure.Group
	counts map[raftfsm.Addr]observed.Count
	// step is the step in progress, or nil. index is the state's index as far as that step can know it.
	step      steps.Step
	index     uint64
	stepBegan time.Time
	// lastState is the state at the end of the term, or nil before then. A step in progress continues with it.
	lastState *raftfsm.State
	crashed   bool
	fault     callFault
}

var errNotLeader = errors.New("the node is not the leader")

// leads makes a node the leader, with an empty memory.
func (c *cluster) leads(n *node) {
	l := &leadership{c: c, node: n, term: 1}
	if former := c.leadership; former != nil {
		former.lastState, l.term = c.st, former.term+1
	}
	l.group = procedure.NewLeader(l, l, l, slog.New(slog.DiscardHandler), procedure.Options{
		Term: l.term, Workers: l, View: l.view, Find: c.find, Keep: l.keep, VotersReaching: l.votersReaching,
		SyncUsers: l.syncUsers, OnPoint: l.passPoint,
	}).NewGroup("m")
	c.newLeader()
	c.leadership, c.settled, c.ledSince = l, nil, c.now
	c.leader, c.obs, c.v.Self, c.v.Leader, c.observing = n, n.obs, n.id, n.id, true
}

// view returns the leader's view of the group. It does not change the leader's memory.
func (c *cluster) view() observed.View {
	v := c.leadership.group.View(c.st, c.master())
	v.Memory.Counts = c.leadership.counts
	v.Memory = failover.Remember(v)
	return v
}

// perform runs the procedure of a step that was chosen from the view v.
func (l *leadership) perform(step steps.Step, v observed.View) error {
	l.step, l.index, l.stepBegan = step, v.State.Index(), v.Now
	err := l.group.Perform(context.Background(), step)
	l.step = nil
	if errors.Is(err, procedure.ErrUnknownStep) {
		l.c.t.Fatal(err)
	}
	if p, promotes := step.(steps.Promote); promotes && !l.crashed {
		to, attempts := p.Failover.To, l.group.View(v.State, v.Master).Memory.Attempts
		if attempts.Failed[to] > v.Memory.Attempts.Failed[to] {
			l.c.logf("the promotion fails: %s", attempts.LastError)
		}
	}
	return err
}

func (l *leadership) view(st *raftfsm.State, m *raftfsm.Master, observe procedure.Observer) observed.View {
	v := l.c.v
	v.State, v.Master, v.Now, v.Observe = st, m, l.c.now, observed.Memoize(observe, len(m.Instances))
	v.Self, v.TransferredAt = l.node.id, l.node.transferredAt
	v.ReadingDelay = observed.ReadingDelay(m, l.Observe)
	return v
}

func (l *leadership) isCurrent() bool { return l == l.c.leadership && !l.crashed && l.c.hasLeader() }

func (l *leadership) votersReaching(_ context.Context, a raftfsm.Addr, _ []string) []string {
	return l.c.nodesReaching(l.c.server(a))
}

func (l *leadership) syncUsers(_ context.Context, m *raftfsm.Master, candidate raftfsm.Addr) error {
	if !l.isCurrent() {
		return errNotLeader
	}
	if why := l.c.syncUsers(l.c.server(m.Address), l.c.server(candidate)); why != "" {
		return errors.New(why)
	}
	return nil
}

// keep saves a file with the names of lost writes, one per line.
func (l *leadership) keep(name string, write func(io.Writer) error) (string, error) {
	var file strings.Builder
	if err := write(&file); err != nil {
		return "", err
	}
	return name, l.call(func() error {
		l.c.ledger.saved = append(l.c.ledger.saved, strings.Split(file.String(), "\n")...)
		return nil
	})
}

// The following methods implement [procedure.Cluster].

func (l *leadership) Self() string { return l.node.id }

func (l *leadership) State() *raftfsm.State { return cmp.Or(l.lastState, l.c.st) }

func (l *leadership) Heard() []string { return l.c.v.Reachable }

func (l *leadership) Behind(uint64) []string { return l.c.v.UnawareOfSwitch }

func (l *leadership) Verify(context.Context, uint64) error { return l.callRaft(func() {}) }

func (l *leadership) ProposeIn(_ context.Context, _ uint64, c *raftlogv1.Command) (res raftfsm.Result, err error) {
	err = l.callRaft(func() { res = l.commit(c) })
	return res, err
}

func (l *leadership) TransferLeadership(_ context.Context, id string) error {
	return l.callRaft(func() {
		l.node.transferredAt = l.c.now
		l.c.logf("node %s takes over leadership: %s", id, l.step.(steps.Transfer).Reason)
		l.c.leads(l.c.node(id))
	})
}

// callRaft is [leadership.call] for an action that only the current leader can take.
func (l *leadership) callRaft(action func()) error {
	return l.call(func() error {
		if !l.isCurrent() {
			return errNotLeader
		}
		action()
		return nil
	})
}

// commit applies a command of the step in progress, and checks the invariants. The state machine may refuse the
// command only if it merely adds to the history, or if the state has changed since the decision.
func (l *leadership) commit(command *raftlogv1.Command) raftfsm.Result {
	c, was := l.c, l.c.master()
	mayBeRefused := command.GetCorrect() != nil || command.GetRecordStep() != nil || l.index != c.st.Index()
	command.Header = &raftlogv1.Header{
		Level: raftfsm.LevelOf(command), Proposer: l.node.id, ProposedAtMs: c.now.UnixMilli(),
	}
	next, res := raftfsm.Apply(c.st, c.st.Index()+1, command)
	if res.Code != raftfsm.OK {
		if !mayBeRefused {
			c.t.Fatalf("%v: got %s; want it accepted", command, res.Detail)
		}
		return res
	}
	c.checkProposal(command)
	c.st, l.index = next, l.index+1
	if m := c.master(); was.Quarantined(m.Address) && m.Failover != nil && m.Failover.Kind != raftfsm.KindAutomatic {
		c.recordChosenMaster() // An operator has promoted a quarantined instance.
	}
	c.narrate(l.step, command, was)
	c.checkPromise(was)
	c.rememberMembers(was)
	c.updateProxies()
	return res
}

// The following methods implement [procedure.Instances]. An exchange takes no time, even if it fails.

func (l *leadership) Observe(a raftfsm.Addr) (detector.Observation, bool) {
	o, ok := l.node.obs[a]
	return o, ok
}

func (l *leadership) Dial(_ context.Context, _ *raftfsm.Master, a raftfsm.Addr, name string) (procedure.Conn, error) {
	conn := &controlConn{l: l, r: l.c.server(a), name: name}
	return conn, l.call(conn.open)
}

func (*leadership) Borrow(context.Context, raftfsm.Addr) (procedure.Conn, func(), error) {
	return nil, nil, errors.New("its probe has no connection")
}

func (*leadership) Deadline(raftfsm.Addr) time.Duration { return time.Second }

func (*leadership) ReplicaOfAddr(_ context.Context, _ *raftfsm.Master, a raftfsm.Addr) raftfsm.Addr {
	return a
}

// The following methods implement [procedure.Clock] and [procedure.Workers].

func (l *leadership) Now() time.Time { return l.c.now }

func (*leadership) Stalled() time.Duration { return 0 }

// shortestSleep keeps a procedure that polls from slowing the simulation down.
const shortestSleep = 25 * time.Millisecond

func (l *leadership) Sleep(d time.Duration) {
	l.c.now = l.c.now.Add(max(d, shortestSleep))
	l.c.observeAll()
}

// WithTimeout sets no deadline, so the command of a frozen leader arrives however late it is.
func (*leadership) WithTimeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (*leadership) All(tasks ...func()) {
	for _, task := range tasks {
		task()
	}
}

func (*leadership) Go(task func()) { task() }
