package executor

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Errors of the package.
var (
	errOptions = errors.New("executor: Cluster, Fleet, Dial, LookupHost and Log must be set")
	// errChanged: the group changed between a decision and its execution; it is decided anew.
	errChanged = errors.New("the group changed in the meantime")
	// errNotLockedOut says that an earlier leader may still hold a connection to the candidate.
	errNotLockedOut = errors.New("the failover stays open until previous leaders are locked out of the candidate")
	// errOtherProcess: another process has the instance's address by now, or it was restarted and the group does not know it yet.
	errOtherProcess = errors.New("the instance has a different run ID on record")
)

// Cluster is the replicated log as the executor needs it.
type Cluster interface {
	// Self is this node's Raft server id.
	Self() string
	State() *raftfsm.State
	// Changed is closed when the state after the one that State gave is applied. Take the channel first, then the state.
	Changed() <-chan struct{}
	// Propose commits a command and returns after it is applied on this node. It completes the header, all but the actor.
	// Where this node does not lead any more, another leader may commit it.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	// ProposeIn commits what was decided in a leadership: nobody else does, and not after the term.
	ProposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error)
	// Verify confirms with a quorum that this node still leads in the given term.
	Verify(ctx context.Context, term uint64) error
	// Renewed holds the nodes that stood by their reports in this leadership, this node included.
	Renewed() map[string]bool
	// Heard are the Raft server ids of the members that the leader heard lately; nil where this node does not lead.
	Heard() []string
	// Refuses reports, on the leader, whether a member that is heard takes no entries.
	Refuses(id string) bool
	// NotProbing are, on the leader, the Raft server ids of the other voters that have neither an answer from a master nor a verdict on it.
	NotProbing(master string) []string
	// Behind are, on the leader, the Raft server ids of the members that it hears and that may not know yet that an entry is committed.
	Behind(index uint64) []string
	// Leader is the Raft server id of the leader that this node hears; "" for none.
	Leader() string
	// TransferLeadership hands leadership to a voter.
	TransferLeadership(ctx context.Context, raftID string) error
}

// Fleet is what this node sees of the instances.
type Fleet interface {
	Observe(a raftfsm.Addr) (detector.Observation, bool)
	// Refresh asks for a fresh INFO without waiting for it.
	Refresh(a raftfsm.Addr)
	// Changed is closed when any verdict or INFO changes. Take the channel first, then observe.
	Changed() <-chan struct{}
	// News are the groups of which that was reported since the last call.
	News() []string
	// Braked is why this node withholds its verdicts; "" where it does not.
	Braked() string
	// Lend gives the connection over which an instance is probed until giveBack is called.
	Lend(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error)
}

// Conn is a control connection to one instance; internal/redisconn describes each method.
type Conn interface {
	SetName(ctx context.Context, name string) error
	Info(ctx context.Context) (*detector.Info, error)
	Promote(ctx context.Context) (*detector.Info, error)
	SaveConfig(ctx context.Context) error
	WriteLimits(ctx context.Context) (raftfsm.WriteLimits, error)
	SetWriteLimits(ctx context.Context, l raftfsm.WriteLimits) error
	Follow(ctx context.Context, a raftfsm.Addr, disconnect bool) (had int64, rewriteErr error, err error)
	ControlClients(ctx context.Context, prefix string) (map[int64]string, error)
	KillClient(ctx context.Context, id int64) error
	KillUser(ctx context.Context, user string) (int64, error)
	Demote(ctx context.Context, a raftfsm.Addr) (had int64, err error)
	PauseWrites(ctx context.Context, lease time.Duration) error
	Unpause(ctx context.Context) error
	Applications(ctx context.Context) ([]int64, error)
	KillClients(ctx context.Context, ids []int64, pause time.Duration) (int, error)
	KillAll(ctx context.Context) (int, error)
	MarkDatabase(ctx context.Context, database int) error
	ReadWrites(ctx context.Context, p redisconn.Place, out, deletions io.Writer) (redisconn.Writes, error)
	Close() error
}

// Options of an Executor. Cluster, Fleet, Dial, LookupHost and Log must be set.
type Options struct {
	Cluster Cluster
	Fleet   Fleet
	// Dial connects to the instance a of the group m and names the connection. The connection must never dial again by itself
	// and never repeat a command.
	Dial func(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, clientName string) (Conn, error)
	// LookupHost gives the IP addresses of a host name.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Find looks for the master of an unverified group. nil takes it to be at its address.
	Find func(ctx context.Context, m *raftfsm.Master) Found
	// Keep makes a file of what write gives it, whole or not at all, and returns its path. An error of write is returned. nil keeps no lost writes.
	Keep func(name string, write func(io.Writer) error) (path string, err error)
	// Parallel is how many groups are worked on at the same time; 0 = 256.
	Parallel int
	// Deadline bounds each dial, each exchange with Redis and each confirmation of leadership; 0 = 1 s.
	Deadline time.Duration
	// OnPoint is called at each point that is passed, before anything follows upon it; nil is nobody.
	OnPoint func(Point)
	Log     *slog.Logger
}

const (
	// defaultParallel lets hundreds of failovers run side by side: a worker does little but wait for Redis and for disks.
	defaultParallel = 256
	defaultDeadline = time.Second
	// proposeDeadline bounds a proposal. It is only a guard: while this node leads, a commit takes milliseconds.
	proposeDeadline = 5 * time.Second
	// stepTimeout bounds a whole step. It is only a guard: each dial, exchange and proposal has a deadline of its own, and most steps take milliseconds.
	// Letting go of 10,000 clients takes seconds.
	stepTimeout = 30 * time.Second
	// fullScanInterval looks at every group, lest a change be missed: a link that went down shows in no committed fact.
	fullScanInterval = 5 * time.Second
	// transferInterval bounds how often this node gives leadership away for the sake of Redis.
	transferInterval = 30 * time.Second
	// transferRetryDelay is for how long a voter that did not take leadership over is not offered it again. Each attempt interrupts all duties.
	transferRetryDelay = time.Minute
	// orderRetention is for how long the moment of an order is kept until the duties take it on. After it the failover is continued like another leadership's.
	orderRetention = time.Minute
)

// Executor carries out what package failover decides. It does so only inside [Executor.Duties].
type Executor struct {
	o    Options
	loop watchdog.Loop // of the duties; it rests where there are none

	mu sync.Mutex
	// stepStarts is when the present step of each group with a worker was begun.
	stepStarts   map[*group]time.Time
	lastTransfer time.Time
	// failedTransfers is when each voter last did not take leadership over. It outlasts the duties, which end with each attempt.
	failedTransfers map[string]time.Time
	// pendingOrders is when the orders of this leadership were proposed, until its duties take them on; nil while there are no duties.
	pendingOrders map[operation]time.Time
	// lastInputs are how the duties looked at each group last; none where they are not at work.
	lastInputs map[string]decisionInputs
}

// decisionInputs is what a leadership goes by beside the state.
type decisionInputs struct {
	memory     observed.Memory
	startIndex uint64
	observe    observer
}

// operation is an order for a group.
type operation struct{ master, id string }

// New validates the options and starts nothing.
func New(o Options) (*Executor, error) {
	if o.Cluster == nil || o.Fleet == nil || o.Dial == nil || o.LookupHost == nil || o.Log == nil {
		return nil, errOptions
	}
	if o.Parallel <= 0 {
		o.Parallel = defaultParallel
	}
	if o.Deadline <= 0 {
		o.Deadline = defaultDeadline
	}
	return &Executor{o: o, lastInputs: map[string]decisionInputs{}, failedTransfers: map[string]time.Time{}, stepStarts: map[*group]time.Time{}}, nil
}

// Stuck returns for how long the duties have been looking at what is due without coming to an end, or a worker has been at one step beyond stepLimit.
func (e *Executor) Stuck() time.Duration {
	stuck := e.loop.Stuck()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, began := range e.stepStarts {
		stuck = max(stuck, time.Since(began)-stepTimeout)
	}
	return stuck
}

// setStepStart notes when a worker began a step of a group; the zero time is its end.
func (e *Executor) setStepStart(s *group, began time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if began.IsZero() {
		delete(e.stepStarts, s)
	} else {
		e.stepStarts[s] = began
	}
}

// passPoint passes a failpoint.
func (e *Executor) passPoint(p Point) {
	if e.o.OnPoint != nil {
		e.o.OnPoint(p)
	}
	hit(p)
}

// reserveTransfer reports whether leadership may be given away now, and counts it.
func (e *Executor) reserveTransfer(now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.lastTransfer.IsZero() && now.Sub(e.lastTransfer) < transferInterval {
		return false
	}
	e.lastTransfer = now
	return true
}

// noteFailedTransfer notes that a voter did not take leadership over. Another one may be offered it at once.
func (e *Executor) noteFailedTransfer(voter string) {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastTransfer = time.Time{}
	maps.DeleteFunc(e.failedTransfers, func(_ string, at time.Time) bool { return now.Sub(at) >= transferRetryDelay })
	e.failedTransfers[voter] = now
}

// transferFailedRecently reports whether a voter did not take leadership over lately.
func (e *Executor) transferFailedRecently(voter string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok := e.failedTransfers[voter]
	return ok && now.Sub(at) < transferRetryDelay
}

// resetOrders begins or ends a leadership: what was ordered in another one is continued like any failover.
func (e *Executor) resetOrders(leads bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pendingOrders = nil
	if leads {
		e.pendingOrders = map[operation]time.Time{}
	}
}

// noteOrder keeps the moment of an order that is about to be proposed, and reports whether it did. One that has its failover already may
// be another leadership's; the state is looked at under the lock, so that it is none older than this leadership.
func (e *Executor) noteOrder(o operation) bool {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	m, ok := e.o.Cluster.State().Master(o.master)
	if _, twice := e.pendingOrders[o]; twice || e.pendingOrders == nil || !ok || hasOperation(m, o.id) {
		return false
	}
	// One whose failover was called off before the duties came to it is taken by nobody.
	maps.DeleteFunc(e.pendingOrders, func(_ operation, at time.Time) bool { return now.Sub(at) >= orderRetention })
	e.pendingOrders[o] = now
	return true
}

// takeOrder gives when an order was proposed in this leadership, if it was, and forgets it.
func (e *Executor) takeOrder(o operation) (at time.Time, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok = e.pendingOrders[o]
	delete(e.pendingOrders, o)
	return at, ok
}

// baseView returns what a decision looks at when nothing is remembered.
func (e *Executor) baseView(s *raftfsm.State, m *raftfsm.Master) observed.View {
	v := observed.View{
		State: s, Master: m, Observe: memoize(e.o.Fleet.Observe), Now: time.Now(), Self: e.o.Cluster.Self(), Renewed: e.o.Cluster.Renewed(),
		Reachable: e.usableNodes(s), NotProbing: e.o.Cluster.NotProbing(m.Name), Leader: e.o.Cluster.Leader(), BrakeReason: e.o.Fleet.Braked(),
	}
	if f := m.Failover; f != nil && f.Switched {
		v.UnawareOfSwitch = e.o.Cluster.Behind(f.SwitchedIndex)
	}
	if o, ok := v.Observe(m.Address); !ok || !o.Judged() {
		v.NotProbing = append(v.NotProbing, v.Self)
	}
	return v
}

// observer gives what is seen of an instance.
type observer = func(raftfsm.Addr) (detector.Observation, bool)

// memoize returns what an observer gives, the same for as long as one decision asks: a reading that came between two of its questions
// would make it one about two different moments. It is for one goroutine.
func memoize(observe observer) observer {
	type seen struct {
		of raftfsm.Addr
		o  detector.Observation
		ok bool
	}
	var all []seen
	return func(a raftfsm.Addr) (detector.Observation, bool) {
		for i := range all {
			if all[i].of == a {
				return all[i].o, all[i].ok
			}
		}
		o, ok := observe(a)
		all = append(all, seen{a, o, ok})
		return o, ok
	}
}

// saveInputs keeps how the duties looked at a group, for whoever asks what they would do.
func (e *Executor) saveInputs(name string, v observed.View, observe observer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastInputs[name] = decisionInputs{memory: v.Memory, startIndex: v.LeadershipIndex, observe: observe}
}

func (e *Executor) forgetInputs(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.lastInputs, name)
}

// explainView returns what an explanation looks at: what the duties would, where they are at work, so that it says what they do.
func (e *Executor) explainView(s *raftfsm.State, m *raftfsm.Master) observed.View {
	v := e.baseView(s, m)
	e.mu.Lock()
	defer e.mu.Unlock()
	if l, ok := e.lastInputs[m.Name]; ok {
		v.Memory, v.LeadershipIndex, v.Observe = l.memory, l.startIndex, memoize(l.observe)
	}
	return v
}

// usableNodes returns the members that a failover can count on. One that takes no entries still has its vote, as long as the others can commit it.
func (e *Executor) usableNodes(s *raftfsm.State) []string {
	heard := e.o.Cluster.Heard()
	if !slices.ContainsFunc(heard, e.o.Cluster.Refuses) {
		return heard
	}
	writing := slices.DeleteFunc(slices.Clone(heard), func(id string) bool { return e.o.Cluster.Refuses(id) || !s.IsVoter(id) })
	if len(writing) <= s.Voters()/2 {
		return writing
	}
	return heard
}
