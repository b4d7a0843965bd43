// Package replicator schedules the rounds of package round on the leader, for each group with the option
// replicate-users. It connects them to the Raft node and the network.
package replicator

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/failover/users/round"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// pollInterval is how often the users of each instance are read.
const pollInterval = time.Second

// Cluster is the replicator's interface to the Raft node.
type Cluster interface {
	State() *raftfsm.State
	// Changed returns a channel that is closed when the next state is applied.
	Changed() <-chan struct{}
	// ProposeIn commits a command only if this node still leads in the given term.
	ProposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error)
	// Verify confirms with a quorum that this node still leads in the given term.
	Verify(ctx context.Context, term uint64) error
}

// Replicator replicates users while [Replicator.Duties] runs.
type Replicator struct {
	cluster Cluster
	network network
	log     *slog.Logger
	// requests passes the calls of [Replicator.Sync] to the duties.
	requests chan request

	mu       sync.Mutex
	problems map[string][]users.Problem
}

// request asks for an immediate round, whose result for an instance is sent to done.
type request struct {
	master   string
	instance raftfsm.Addr
	done     chan error
}

// New returns a Replicator that uses observe to ask this node's probes. It starts nothing.
func New(
	c Cluster, observe func(raftfsm.Addr) (detector.Observation, bool), d *redisconn.Dialer, log *slog.Logger,
) *Replicator {
	return &Replicator{
		cluster: c, network: network{observe, d}, log: log, requests: make(chan request),
		problems: map[string][]users.Problem{},
	}
}

// Problems returns the problems of the last round of each group, by master name. Only the leader has any.
func (r *Replicator) Problems() map[string][]users.Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.problems)
}

func (r *Replicator) setProblems(master string, problems []users.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problems[master] = problems; len(problems) == 0 {
		delete(r.problems, master)
	}
}

// Sync commits the changes that have been made on a master, and writes them to its replicas. It fails unless
// that has succeeded for the given instance, which may be zero. Call it on the leader, with a deadline.
func (r *Replicator) Sync(ctx context.Context, master string, instance raftfsm.Addr) error {
	req := request{master, instance, make(chan error, 1)}
	select {
	case r.requests <- req:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-req.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// duties is the replicator's state for one term of leadership.
type duties struct {
	*Replicator
	env round.Env
	// workers has a worker for each group with the option, as of the log index seenIndex.
	workers   map[string]*worker
	seenIndex uint64
	// switchIndex is the log index up to which new masters have been looked for.
	switchIndex uint64
	rounds      sync.WaitGroup
}

// Duties replicates users in the given term until ctx is done. It returns after all of its goroutines have exited.
func (r *Replicator) Duties(ctx context.Context, term uint64) error {
	env := round.Env{Log: termLog{r.cluster, term}, Instances: r.network, Scheduler: realScheduler{}, Logger: r.log}
	d := &duties{Replicator: r, env: env, workers: map[string]*worker{}}
	defer func() {
		d.rounds.Wait()
		for _, w := range d.workers {
			d.closeGroup(w)
		}
	}()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		var changed <-chan struct{}
		if len(d.workers) > 0 {
			changed = d.cluster.Changed()
			d.startRoundsForNewMasters(ctx)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-tick.C:
			d.trackGroups()
			for _, w := range d.workers {
				d.startRoundIfIdle(ctx, w)
			}
		case req := <-r.requests:
			d.trackGroups()
			d.startRequestedRound(ctx, req)
		}
	}
}

// trackGroups adds and removes the groups whose option has changed. It does not visit unchanged masters.
func (d *duties) trackGroups() {
	st := d.cluster.State()
	hasOption := func(name string) bool {
		m, ok := st.Master(name)
		return ok && m.Options.ReplicateUsers
	}
	for name := range st.ChangedSince(d.seenIndex) {
		if d.workers[name] == nil && hasOption(name) {
			d.workers[name] = newWorker(d.env, name)
		}
	}
	d.seenIndex = st.Index()
	for name, w := range d.workers {
		if !hasOption(name) && w.tryAcquire() { // A busy group is removed at a later tick.
			d.closeGroup(w)
			w.release()
			delete(d.workers, name)
		}
	}
}

// startRoundsForNewMasters makes a new master the source without waiting for the next tick. Until then, the changes
// that its clients make are reverted.
func (d *duties) startRoundsForNewMasters(ctx context.Context) {
	st := d.cluster.State()
	for name := range st.ChangedSince(d.switchIndex) {
		m, ok := st.Master(name)
		if w := d.workers[name]; ok && w != nil && m.RedisUsers != nil && m.RedisUsers.SourceEpoch != m.Epoch &&
			w.hastenedEpoch != m.Epoch {
			w.hastenedEpoch = m.Epoch
			d.startRequestedRound(ctx, request{master: name, done: make(chan error, 1)})
		}
	}
	d.switchIndex = st.Index()
}

func (d *duties) startRoundIfIdle(ctx context.Context, w *worker) {
	if w.tryAcquire() {
		d.rounds.Go(func() {
			defer w.release()
			d.runRound(ctx, w)
		})
	}
}

// startRequestedRound begins a round after the running one, which may have read the master too early.
func (d *duties) startRequestedRound(ctx context.Context, req request) {
	w := d.workers[req.master]
	if w == nil {
		req.done <- nil
		return
	}
	d.rounds.Go(func() {
		w.acquire()
		defer w.release()
		d.runRound(ctx, w)
		req.done <- w.group.Failure(req.instance)
	})
}

// runRound runs a round with an acquired worker, and publishes its problems.
func (d *duties) runRound(ctx context.Context, w *worker) {
	w.group.Run(ctx)
	d.setProblems(w.name, w.group.Problems())
}

// closeGroup closes the connections of a worker's group, and withdraws its problems.
func (d *duties) closeGroup(w *worker) {
	w.group.Close()
	d.setProblems(w.name, nil)
}
