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
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var errOptions = errors.New("executor: Cluster, Fleet, Dial, LookupHost, VotersReaching and Log must be set")

// Cluster is the executor's interface to the Raft node.
type Cluster interface {
	procedure.Cluster
	// Changed returns a channel that is closed when the next state is applied. To miss no change,
	// call Changed before State.
	Changed() <-chan struct{}
	// Propose commits a command and returns after this node has applied it. It fills in the header,
	// except for the actor. If this node loses leadership, another leader may commit the command.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	// Renewed returns the nodes, including this one, that have renewed their reports in this
	// leadership.
	Renewed() map[string]bool
	// Refuses reports whether a reachable node rejects log entries. Only the leader knows.
	Refuses(id string) bool
	// NotProbing returns the Raft server IDs of the other voters that have no reply from a master
	// but do not consider it down either. Only the leader knows.
	NotProbing(master string) []string
	// Leader returns the Raft server ID of the leader, or "" if this node has no contact with one.
	Leader() string
}

// Fleet is the executor's interface to this node's probes.
type Fleet interface {
	Observe(a raftfsm.Addr) (detector.Observation, bool)
	// Refresh requests a new INFO and does not wait for it.
	Refresh(a raftfsm.Addr)
	// RefreshProfile requests a new [detector.Profile] and does not wait for it.
	RefreshProfile(a raftfsm.Addr)
	// Changed returns a channel that is closed when the down status or the INFO of any instance
	// changes. To miss no change, call Changed before Observe.
	Changed() <-chan struct{}
	// TakeChangedMasters returns the groups that have had such a change since the last call.
	TakeChangedMasters() []string
	// Braked returns why this node withholds its down votes, or "" if it does not.
	Braked() string
	// Stalled returns for how long, in total, this process has been stopped or starved of CPU time.
	Stalled() time.Duration
	// Lend returns the probe's connection to an instance, for use until giveBack is called.
	Lend(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error)
}

// Options configures an Executor. Cluster, Fleet, Dial, LookupHost, VotersReaching and Log must be set.
type Options struct {
	Cluster Cluster
	Fleet   Fleet
	// Dial connects to instance a of group m and names the connection. The connection must never
	// redial or repeat a command.
	Dial func(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, clientName string) (procedure.Conn, error)
	// LookupHost returns the IP addresses of a host name.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// UseKnownIP reports whether the committed IP address must replace a host name, because DNS is
	// failing. It may be nil.
	UseKnownIP func(ctx context.Context, host, ip string) bool
	// Find, Keep and VotersReaching are those of [procedure.Options].
	Find           func(ctx context.Context, m *raftfsm.Master) procedure.Found
	Keep           func(name string, write func(io.Writer) error) (path string, err error)
	VotersReaching func(ctx context.Context, instance raftfsm.Addr, among []string) []string
	// SyncUsers brings the latest changes to the ACL users of a master to its replicas. It fails unless that has
	// succeeded for the given instance, which may be zero. It may be nil.
	SyncUsers func(ctx context.Context, master string, instance raftfsm.Addr) error
	// Parallel is the maximum number of concurrent steps of each [failover.Urgency]. The default is 256.
	Parallel int
	// Deadline limits each dial and each exchange with Redis. The default is [detector.ExchangeTimeout].
	// It is extended for a distant instance: see [Executor.timeoutFor].
	Deadline time.Duration
	// OnPoint, if set, is called synchronously at each [procedure.Point].
	OnPoint func(procedure.Point)
	Log     *slog.Logger
}

const (
	// defaultParallel is large, because a worker mostly waits for Redis and for disks.
	defaultParallel = 256
	// scanInterval is how often a group is evaluated even if nothing has changed, because its next
	// step may depend on the time. For a group that [failover.IsSettled], the scan is only a
	// safeguard, and one in scansPerSettledScan is enough.
	scanInterval        = 5 * time.Second
	scansPerSettledScan = 12
	// overdueInterval is how often the masters of settled groups are checked for an overdue reply.
	overdueInterval = time.Second
	// transferRetryDelay is how long a voter that failed to take over leadership is not offered it
	// again. Each attempt interrupts all of the leader's work.
	transferRetryDelay = time.Minute
	// orderRetention is how long the time of an operator's request is kept for the loop to claim.
	// After that, the failover is continued as if another leader had opened it.
	orderRetention = time.Minute
)

// Executor performs the steps that package failover chooses. It acts only while [Executor.Duties]
// runs.
type Executor struct {
	o    Options
	loop watchdog.Loop // monitors the loop in Duties, and is idle otherwise

	mu sync.Mutex
	// stepStarts is when each running worker began its step.
	stepStarts   map[*group]time.Time
	lastTransfer time.Time
	// failedTransfers is when each voter last failed to take over leadership. It is not part of
	// duties, because every attempt ends the duties.
	failedTransfers map[string]time.Time
	// pendingOrders is when each operator request of this leadership was proposed, until the loop
	// claims it. It is nil while Duties is not running.
	pendingOrders map[operation]time.Time
	// lastInputs holds the inputs of the last decision about each group. It is empty while Duties
	// is not running.
	lastInputs map[string]decisionInputs
}

// decisionInputs are the inputs of a decision that only the running leader has.
type decisionInputs struct {
	memory     observed.Memory
	startIndex uint64
	observe    procedure.Observer
}

// operation identifies an operator's request for a group.
type operation struct{ master, id string }

// New returns an Executor, with defaults for Parallel and Deadline if they are not positive. It
// fails if a required option is missing. It starts no goroutine.
func New(o Options) (*Executor, error) {
	if o.Cluster == nil || o.Fleet == nil || o.Dial == nil || o.LookupHost == nil || o.VotersReaching == nil ||
		o.Log == nil {
		return nil, errOptions
	}
	if o.Parallel <= 0 {
		o.Parallel = defaultParallel
	}
	if o.Deadline <= 0 {
		o.Deadline = detector.ExchangeTimeout
	}
	return &Executor{
		o: o, lastInputs: map[string]decisionInputs{}, failedTransfers: map[string]time.Time{},
		stepStarts: map[*group]time.Time{},
	}, nil
}

// Stuck returns how long the current iteration of the loop has been running, or by how much a
// worker has exceeded [procedure.StepTimeout], whichever is longer.
func (e *Executor) Stuck() time.Duration {
	stuck := e.loop.Stuck()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, began := range e.stepStarts {
		stuck = max(stuck, time.Since(began)-procedure.StepTimeout)
	}
	return stuck
}

// setStepStart records when a worker began a step of a group. The zero time marks the end of the
// step.
func (e *Executor) setStepStart(s *group, began time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if began.IsZero() {
		delete(e.stepStarts, s)
	} else {
		e.stepStarts[s] = began
	}
}

// passPoint calls the OnPoint hook, and triggers the failpoint if it is armed.
func (e *Executor) passPoint(p procedure.Point) {
	if e.o.OnPoint != nil {
		e.o.OnPoint(p)
	}
	hit(p)
}

// reserveTransfer reports whether leadership may be transferred now. If so, it records the attempt,
// and returns false for the next [failover.MinTransferInterval], whichever group asks.
func (e *Executor) reserveTransfer(now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now.Sub(e.lastTransfer) < failover.MinTransferInterval {
		return false
	}
	e.lastTransfer = now
	return true
}

// transferredAt returns the time of the last attempt that [Executor.reserveTransfer] has allowed, or zero.
func (e *Executor) transferredAt() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lastTransfer
}

// noteFailedTransfer records that a voter did not take over leadership. It clears the reservation
// of [Executor.reserveTransfer], so that another voter may be tried immediately.
func (e *Executor) noteFailedTransfer(voter string) {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastTransfer = time.Time{}
	maps.DeleteFunc(e.failedTransfers, func(_ string, at time.Time) bool { return now.Sub(at) >= transferRetryDelay })
	e.failedTransfers[voter] = now
}

// transferFailedRecently reports whether a voter failed to take over leadership within
// transferRetryDelay.
func (e *Executor) transferFailedRecently(voter string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok := e.failedTransfers[voter]
	return ok && now.Sub(at) < transferRetryDelay
}

// resetOrders discards the pending operator requests when a leadership begins or ends. A request
// from another leadership is continued like any other failover.
func (e *Executor) resetOrders(leads bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pendingOrders = nil
	if leads {
		e.pendingOrders = map[operation]time.Time{}
	}
}

// noteOrder records the time of an operator's request that is about to be proposed, and reports
// whether it did. It skips a request that already has a failover, because another leader may have
// opened that. The state is read under the lock, so that it is not older than this leadership.
func (e *Executor) noteOrder(o operation) bool {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	m, ok := e.o.Cluster.State().Master(o.master)
	if _, twice := e.pendingOrders[o]; twice || e.pendingOrders == nil || !ok || procedure.HasOperation(m, o.id) {
		return false
	}
	// If a failover is aborted before the loop sees it, its entry is never claimed.
	maps.DeleteFunc(e.pendingOrders, func(_ operation, at time.Time) bool { return now.Sub(at) >= orderRetention })
	e.pendingOrders[o] = now
	return true
}

// takeOrder removes an operator's request, and returns when it was proposed. It returns false if
// the request is not pending in this leadership.
func (e *Executor) takeOrder(o operation) (at time.Time, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at, ok = e.pendingOrders[o]
	delete(e.pendingOrders, o)
	return at, ok
}

// baseView returns the view of a group without the leader's memory.
func (e *Executor) baseView(s *raftfsm.State, m *raftfsm.Master, observe procedure.Observer) observed.View {
	v := observed.View{
		State: s, Master: m, Observe: observed.Memoize(observe, len(m.Instances)), Now: time.Now(),
		Self: e.o.Cluster.Self(), Renewed: e.o.Cluster.Renewed(),
		Reachable: e.usableNodes(s), NotProbing: e.o.Cluster.NotProbing(m.Name), Leader: e.o.Cluster.Leader(),
		BrakeReason: e.o.Fleet.Braked(), ReadingDelay: e.readingDelay(m),
	}
	if f := m.Failover; f != nil && f.Switched {
		v.UnawareOfSwitch = e.o.Cluster.Behind(f.SwitchedIndex)
	}
	if o, ok := v.Observe(m.Address); !ok || !o.HasEvidence() {
		v.NotProbing = append(v.NotProbing, v.Self)
	}
	return v
}

// saveInputs stores the inputs of the last decision about a group, for [Executor.explainView].
func (e *Executor) saveInputs(name string, v observed.View, observe procedure.Observer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastInputs[name] = decisionInputs{memory: v.Memory, startIndex: v.LeadershipIndex, observe: observe}
}

// forgetInputs drops the inputs that [Executor.saveInputs] stored for the named group. Predictions
// for that group then use only the probes' observations, without the leader's memory.
func (e *Executor) forgetInputs(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.lastInputs, name)
}

// explainView returns the view for a prediction. On the leader it includes the inputs of the last
// decision, so that the prediction matches what the loop does.
func (e *Executor) explainView(s *raftfsm.State, m *raftfsm.Master) observed.View {
	e.mu.Lock()
	last, decided := e.lastInputs[m.Name]
	e.mu.Unlock()
	if !decided {
		return e.baseView(s, m, e.o.Fleet.Observe)
	}
	v := e.baseView(s, m, last.observe)
	v.Memory, v.LeadershipIndex = last.memory, last.startIndex
	return v
}

// usableNodes returns the reachable nodes that a failover can rely on, or nil if this node is not
// the leader. A node that rejects log entries still counts, as long as the other voters form a
// majority that can commit its vote.
func (e *Executor) usableNodes(s *raftfsm.State) []string {
	heard := e.o.Cluster.Heard()
	if !slices.ContainsFunc(heard, e.o.Cluster.Refuses) {
		return heard
	}
	writing := slices.DeleteFunc(slices.Clone(heard), func(id string) bool {
		return e.o.Cluster.Refuses(id) || !s.IsVoter(id)
	})
	if len(writing) <= s.Voters()/2 {
		return writing
	}
	return heard
}
