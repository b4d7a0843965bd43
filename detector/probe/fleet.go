package probe

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Cluster is the replicated state as the fleet needs it.
type Cluster interface {
	// State is the latest state applied here; Changed is closed when a later one is. Take the channel first.
	State() *raftfsm.State
	Changed() <-chan struct{}
	// Propose commits a command and returns after it is applied here.
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	// RaftID is this node's Raft server id; "" while it has none.
	RaftID() string
	// Leading reports whether this node leads.
	Leading() bool
	// Removed is closed once this node is out of its cluster for good.
	Removed() <-chan struct{}
}

// Options of a fleet.
type Options struct {
	Cluster Cluster
	Dialer  redisconn.Dialer
	// Observer: this node probes nothing and votes on nothing.
	Observer bool
	Log      *slog.Logger
}

// Fleet probes every instance of every group. Observations may be read at any time, from any goroutine.
type Fleet struct {
	o      Options
	origin time.Time    // a step of the clock, before Run began
	phase  atomic.Int64 // nanoseconds from there to the grid of this node

	// demand is how many probes a second all plans ask for, in thousandths; the goroutine's that follows the state.
	demand int64
	// level is the state's feature level; the same goroutine's.
	level uint32
	// shortestDownAfter is the shortest down-after of any plan so far.
	shortestDownAfter atomic.Int64
	// stretch is how many times as many probes are asked for as are sent, in thousandths, at least 1000.
	stretch atomic.Int64
	// lost is how many instances do not answer at present.
	lost atomic.Int64

	loop    watchdog.Loop // of the goroutine that follows the state
	watches sync.Map      // raftfsm.Addr -> *watch
	members sync.WaitGroup
	dials   chan struct{} // a slot per dial in flight
	pulse   struct {
		sync.Mutex
		detector.Pulse
	}

	news struct {
		sync.Mutex
		changed chan struct{}
		groups  map[string]bool // of which something changed, until News takes them
	}
	// braked is why verdicts are withheld; nil where they are not.
	braked       atomic.Pointer[string]
	reporter     *reporter
	factReporter *factReporter
	// allTried: every instance was tried once since the start.
	allTried atomic.Bool
}

// errOptions is a mistake of the composition root.
var errOptions = errors.New("probe: options need a cluster and a log")

// New validates the options and starts nothing.
func New(o Options) (*Fleet, error) {
	if o.Cluster == nil || o.Log == nil {
		return nil, errOptions
	}
	f := &Fleet{o: o, dials: make(chan struct{}, dialsInFlight)}
	f.pulse.Every = gridStep
	f.news.changed, f.news.groups = make(chan struct{}), map[string]bool{}
	f.shortestDownAfter.Store(math.MaxInt64)
	f.stretch.Store(1000)
	f.reporter = newReporter(f)
	f.factReporter = newFactReporter(f)
	return f, nil
}

// Run probes until ctx ends, and returns after the last goroutine has ended.
func (f *Fleet) Run(ctx context.Context) error {
	if f.o.Observer {
		<-ctx.Done()
		return nil
	}
	now := time.Now()
	f.origin = now.Add(-time.Duration(now.UnixNano() % int64(gridStep)))
	var duties sync.WaitGroup
	duties.Go(func() { f.watchPulse(ctx) })
	duties.Go(func() { f.reporter.run(ctx) })
	duties.Go(func() { f.factReporter.run(ctx) })
	duties.Go(func() { f.watchRights(ctx) })
	f.follow(ctx)
	f.members.Wait()
	duties.Wait()
	return nil
}

// Observe is what this node last saw of the instance at a; ok is false where it is not probed.
func (f *Fleet) Observe(a raftfsm.Addr) (o detector.Observation, ok bool) {
	w, ok := f.watch(a)
	if !ok {
		return detector.Observation{}, false
	}
	return w.snapshot.Load().obs, true
}

// Probed counts the instances that are probed.
func (f *Fleet) Probed() int {
	n := 0
	for range f.all() {
		n++
	}
	return n
}

// StandsBy reports whether what this node sees agrees with a vote that it holds in the state.
func (f *Fleet) StandsBy(v raftfsm.Vote) bool {
	o, ok := f.Observe(v.Instance)
	if raftfsm.Counts(v.Cause) {
		return ok && stanceOf(o) == stanceDown
	}
	return ok && stanceOf(o) == stanceAuth
}

// Refresh asks for a fresh INFO of the instance at a now; its arrival is seen in [detector.Observation.InfoAt]. It does
// nothing where a is not probed.
func (f *Fleet) Refresh(a raftfsm.Addr) {
	if w, ok := f.watch(a); ok {
		w.refresh()
	}
}

// Changed is closed when after the call any verdict changes, or an INFO comes that was asked for off its turn or that
// differs from the last one in more than offsets and ages; many changes may be reported at once. Take the channel first, then observe.
func (f *Fleet) Changed() <-chan struct{} {
	f.news.Lock()
	defer f.news.Unlock()
	return f.news.changed
}

// News are the groups of which something was reported by [Fleet.Changed] since the last call. It is for one caller.
func (f *Fleet) News() []string {
	f.news.Lock()
	defer f.news.Unlock()
	groups := slices.Sorted(maps.Keys(f.news.groups))
	clear(f.news.groups)
	return groups
}

func (f *Fleet) addNews(master string) {
	f.news.Lock()
	defer f.news.Unlock()
	f.news.groups[master] = true
	close(f.news.changed)
	f.news.changed = make(chan struct{})
}

// dropNews drops the news of a group that is removed: on a node that does not lead nobody takes them.
func (f *Fleet) dropNews(master string) {
	f.news.Lock()
	defer f.news.Unlock()
	delete(f.news.groups, master)
}

func (f *Fleet) watch(a raftfsm.Addr) (*watch, bool) {
	w, ok := f.watches.Load(a)
	if !ok {
		return nil, false
	}
	return w.(*watch), true
}

// all returns every watch.
func (f *Fleet) all() iter.Seq[*watch] {
	return func(yield func(*watch) bool) {
		f.watches.Range(func(_, w any) bool { return yield(w.(*watch)) })
	}
}

// watchPulse notices pauses of the process, and makes every instance that was silent meanwhile be counted afresh.
func (f *Fleet) watchPulse(ctx context.Context) {
	tick := time.NewTicker(gridStep)
	defer tick.Stop()
	for {
		f.pulse.Lock()
		late := f.pulse.Beat(time.Now())
		f.pulse.Unlock()
		if detector.Doubts(late, time.Duration(f.shortestDownAfter.Load())) {
			for w := range f.all() {
				w.paused(late)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Overdue is how long the process's own beat is missing.
func (f *Fleet) Overdue(now time.Time) time.Duration {
	f.pulse.Lock()
	defer f.pulse.Unlock()
	return f.pulse.Late(now)
}

// Stuck is for how long a part of the fleet, any one of its loops, has made no progress although it has something to do. What
// waits for the network is not stuck; a node that can look at no instance, for a reason of its own, is.
func (f *Fleet) Stuck() time.Duration {
	stuck := max(f.Overdue(time.Now()), f.loop.Stuck(), f.reporter.loop.Stuck(), f.factReporter.loop.Stuck(), f.countUnseen().allFor(time.Now()))
	for w := range f.all() {
		stuck = max(stuck, w.loop.Stuck())
	}
	return stuck
}

func header(c Cluster) *raftlogv1.Header {
	return &raftlogv1.Header{Level: 1, Proposer: c.RaftID(), ProposedAtMs: time.Now().UnixMilli()}
}
