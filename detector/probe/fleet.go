package probe

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Cluster is the part of the Raft node that a [Fleet] uses.
type Cluster interface {
	// State returns the latest state applied on this node. Changed returns a channel that is closed
	// when a later state is applied. To miss no change, call Changed before State.
	State() *raftfsm.State
	Changed() <-chan struct{}
	// Propose commits a command and returns after this node has applied it.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	// RaftID returns this node's Raft server ID, or "" if it has none yet.
	RaftID() string
	// Leading reports whether this node is the leader.
	Leading() bool
	// Removed returns a channel that is closed once this node is permanently removed from its
	// cluster.
	Removed() <-chan struct{}
}

// Options configure a [Fleet].
type Options struct {
	Cluster Cluster
	Dialer  redisconn.Dialer
	// Observer disables probing and voting.
	Observer bool
	// CheckpointPath is the path of the [CheckpointFile]. If it is empty, no reading outlasts a restart.
	CheckpointPath string
	// OnMassFailure, if set, is called soon after [Fleet.InMassFailure] has changed. Calls do not overlap.
	OnMassFailure func(ongoing bool)
	Log           *slog.Logger
}

// Fleet probes every instance of every group. Observations may be read at any time, from any
// goroutine.
type Fleet struct {
	opts Options
	// origin is a multiple of gridStep on the wall clock, at or before the start of Run.
	origin time.Time
	phase  atomic.Int64 // phase is the offset of this node's grid from origin, in nanoseconds.

	// demand is the total probe rate that the plans request, in probes per 1000 seconds. Only the
	// goroutine that runs [Fleet.followState] uses it.
	demand int64
	// shortestDownAfter is the shortest down-after of any plan so far.
	shortestDownAfter atomic.Int64
	// stretch is the factor by which the demand exceeds the probe budget, in thousandths. It is at
	// least 1000.
	stretch atomic.Int64
	// unreachable counts the instances that are unreachable or are loading as a master.
	unreachable atomic.Int64
	// overdue counts the probers that are waiting for an overdue reply.
	overdue     atomic.Int64
	downMasters downMasters
	// routine and urgent wake the idle probers. A routine probe is in both, and is urgent once it has waited too long.
	routine, urgent probeQueue
	// checkpoints are those of this node's previous process. They do not change after the start of Run.
	checkpoints checkpoints

	loop             watchdog.Loop // loop monitors the goroutine that runs [Fleet.followState].
	probers          proberSet
	proberGoroutines sync.WaitGroup
	// dials is a semaphore with one slot per dial in flight. It is not an errgroup limit, because a
	// slow dial gives its slot back after [maxDialSlotTime], before the dial has finished.
	dials chan struct{}
	pulse struct {
		sync.Mutex
		detector.Pulse
	}

	changes struct {
		sync.Mutex
		changed chan struct{}
		// groups names the groups that changed since the last call to [Fleet.TakeChangedMasters].
		groups map[string]bool
	}
	// brakeReason is why down votes are withheld, or nil if they are not.
	brakeReason  atomic.Pointer[string]
	voteReporter *voteReporter
	factReporter *factReporter
	// allTried is set once every instance has been dialed at least once.
	allTried atomic.Bool
}

// errOptions indicates a programming error in the caller of [New].
var errOptions = errors.New("probe: options need a cluster and a log")

// New validates the options and returns a fleet. Probing starts with [Fleet.Run].
func New(o Options) (*Fleet, error) {
	if o.Cluster == nil || o.Log == nil {
		return nil, errOptions
	}
	o.Dialer.DirectIO = true
	f := &Fleet{opts: o, dials: make(chan struct{}, maxConcurrentDials)}
	f.pulse.Every = gridStep
	f.changes.changed, f.changes.groups = make(chan struct{}), map[string]bool{}
	f.shortestDownAfter.Store(math.MaxInt64)
	f.stretch.Store(1000)
	f.voteReporter = newVoteReporter(f)
	f.factReporter = newFactReporter(f)
	return f, nil
}

// Run probes the instances and proposes votes and facts until ctx is canceled. It returns nil after
// all of its goroutines have exited. On an observer, it only waits.
func (f *Fleet) Run(ctx context.Context) error {
	if f.opts.Observer {
		<-ctx.Done()
		return nil
	}
	now := time.Now()
	f.origin = now.Add(-time.Duration(now.UnixNano() % int64(gridStep)))
	var duties sync.WaitGroup
	if f.opts.CheckpointPath != "" {
		f.loadCheckpoints()
		duties.Go(func() { f.saveCheckpoints(ctx) })
	}
	duties.Go(func() { f.detectPauses(ctx) })
	duties.Go(func() { f.runRoutineProbes(ctx) })
	duties.Go(func() { f.runUrgentProbes(ctx) })
	duties.Go(func() { f.voteReporter.run(ctx) })
	duties.Go(func() { f.factReporter.run(ctx) })
	duties.Go(func() { f.runInspections(ctx) })
	if f.opts.OnMassFailure != nil {
		duties.Go(func() { f.announceMassFailures(ctx) })
	}
	f.followState(ctx)
	for _, pr := range f.probers.all() {
		pr.stop()
	}
	f.proberGoroutines.Wait()
	duties.Wait()
	return nil
}

// Observe returns the latest observation of the instance at a. ok is false if the instance is not
// probed.
func (f *Fleet) Observe(a raftfsm.Addr) (o detector.Observation, ok bool) {
	pr, ok := f.probers.lookup(a)
	if !ok {
		return detector.Observation{}, false
	}
	pr.published.mu.Lock()
	o, stalledAtProbe := pr.published.obs, pr.published.stalledAtProbe
	pr.published.mu.Unlock()
	if o.Connected && !o.LastPingSent.IsZero() {
		o.PendingStall = f.stallSince(stalledAtProbe)
	}
	return o, true
}

// Probed returns the number of Redis instances that this node currently probes, including those
// that are down.
func (f *Fleet) Probed() int { return len(f.probers.all()) }

// StandsBy reports whether this node would still cast its committed vote v: the instance is still
// SDOWN or, for an authentication vote, still rejects sentineld. It returns false if the instance
// is not probed.
func (f *Fleet) StandsBy(v raftfsm.Vote) bool {
	o, ok := f.Observe(v.Instance)
	if raftfsm.CountsAsDown(v.Cause) {
		return ok && stanceOf(&o) == stanceDown
	}
	return ok && stanceOf(&o) == stanceAuth
}

// Refresh requests an immediate INFO from the instance at a, without waiting for the reply.
// [detector.Observation.InfoAt] shows when the reading has been updated. Refresh does nothing if
// the instance is not probed.
func (f *Fleet) Refresh(a raftfsm.Addr) {
	if pr, ok := f.probers.lookup(a); ok {
		pr.refresh()
	}
}

// Changed returns a channel that is closed at the next significant change: an instance's down state
// changes, an INFO arrives that was requested out of schedule, or an INFO differs from the previous
// one in more than offsets and ages. Several changes may be reported together. To miss no change,
// call Changed before [Fleet.Observe].
func (f *Fleet) Changed() <-chan struct{} {
	f.changes.Lock()
	defer f.changes.Unlock()
	return f.changes.changed
}

// TakeChangedMasters returns the sorted names of the groups for which [Fleet.Changed] has fired
// since the last call, and clears the list. There must be only one caller.
func (f *Fleet) TakeChangedMasters() []string {
	f.changes.Lock()
	defer f.changes.Unlock()
	groups := slices.Sorted(maps.Keys(f.changes.groups))
	clear(f.changes.groups)
	return groups
}

// notifyChange records a change in a group and wakes the callers of [Fleet.Changed].
func (f *Fleet) notifyChange(master string) {
	f.changes.Lock()
	defer f.changes.Unlock()
	f.changes.groups[master] = true
	close(f.changes.changed)
	f.changes.changed = make(chan struct{})
}

// forgetChanges drops a removed group from the list that [Fleet.TakeChangedMasters] returns. On a
// follower, nothing else would clear the entry.
func (f *Fleet) forgetChanges(master string) {
	f.changes.Lock()
	defer f.changes.Unlock()
	delete(f.changes.groups, master)
}

// detectPauses detects pauses of this process until ctx is canceled. After a pause, it restarts the
// timers of all instances that the pause may have affected.
func (f *Fleet) detectPauses(ctx context.Context) {
	f.onEveryGridStep(ctx, func() {
		f.pulse.Lock()
		late := f.pulse.Beat(time.Now())
		f.pulse.Unlock()
		if detector.IsSignificantPause(late, time.Duration(f.shortestDownAfter.Load())) {
			for _, pr := range f.probers.all() {
				pr.handleProcessPause(late)
			}
		}
	})
}

// Overdue returns how long this process's own heartbeat is overdue. A large value means that the
// process has just been paused.
func (f *Fleet) Overdue(now time.Time) time.Duration {
	f.pulse.Lock()
	defer f.pulse.Unlock()
	return f.pulse.Late(now)
}

// Stalled returns for how long, in total, this process has been stopped or starved of CPU time.
func (f *Fleet) Stalled() time.Duration {
	f.pulse.Lock()
	defer f.pulse.Unlock()
	return f.pulse.Total(time.Now())
}

// stallSince returns for how long this process may have been stalled since [Fleet.Stalled] returned before. A stall is
// measured from the next heartbeat, so it may have begun up to one grid step earlier.
func (f *Fleet) stallSince(before time.Duration) time.Duration {
	const timerJitter = gridStep / 4
	if stall := f.Stalled() - before; stall > timerJitter {
		return stall + gridStep
	}
	return 0
}

// Stuck returns the longest time for which one of the fleet's loops has had work but made no
// progress. Waiting for the network does not count. Time during which local errors prevent the
// probing of all instances does count.
func (f *Fleet) Stuck() time.Duration {
	stuck := max(f.Overdue(time.Now()), f.loop.Stuck(), f.voteReporter.loop.Stuck(), f.factReporter.loop.Stuck(),
		f.countLocalErrors().allAffectedFor(time.Now()))
	for _, pr := range f.probers.all() {
		stuck = max(stuck, pr.loop.Stuck())
	}
	return stuck
}

func newHeader(c Cluster) *raftlogv1.Header {
	return &raftlogv1.Header{Proposer: c.RaftID(), ProposedAtMs: time.Now().UnixMilli()}
}
