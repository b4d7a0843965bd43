package executor

import (
	"context"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// duties is one leadership. Its loop decides what is to be done about each group; a worker performs one step of one group, and no group
// has two workers.
type duties struct {
	e    *Executor
	term uint64
	// since is the index of the state with which this leadership began.
	since  uint64
	groups map[string]*group
	due    due
	// agenda are the groups that are due at a time, whether or not the state changes.
	agenda agenda
	// done brings back the group of a worker that has finished.
	done    chan *group
	running int
	seen    uint64 // index of the state last looked at
	workers sync.WaitGroup
}

// Duties does the leader's work until ctx ends, and returns after its last goroutine has. The term is that of the
// leadership, whose Mark is applied here.
func (e *Executor) Duties(ctx context.Context, term uint64) error {
	d := &duties{
		e: e, term: term, since: e.o.Cluster.State().Index(), groups: map[string]*group{},
		due: due{first: map[string]bool{}, others: map[string]bool{}}, done: make(chan *group),
	}
	e.lead(true)
	defer e.lead(false)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for ; d.running > 0; d.running-- {
			<-d.done
		}
		d.workers.Wait()
		for _, s := range d.groups {
			s.hangUp()
			e.forget(s.name)
		}
	}()
	e.o.Log.Info("leading", "term", term)
	d.workers.Go(func() { d.resolve(ctx) })
	tick := time.NewTicker(slowTick)
	defer tick.Stop()
	d.all(e.o.Cluster.State())
	for {
		e.loop.Step()
		state, seen := e.o.Cluster.Changed(), e.o.Fleet.Changed()
		d.markNews(time.Now())
		d.look(ctx)
		timer := time.NewTimer(d.agenda.wait(time.Now()))
		e.loop.Rest()
		select {
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		case <-state:
		case <-seen:
		case s := <-d.done:
			d.finished(s)
		case <-timer.C:
		case <-tick.C:
			d.all(e.o.Cluster.State())
		}
		timer.Stop()
	}
}

// due are the groups to be looked at: those that have no master before the others.
type due struct{ first, others map[string]bool }

// mark makes a group due. Whether it has a master changes only with the state, and then it is marked again.
func (d *duties) mark(st *raftfsm.State, name string) {
	delete(d.due.first, name)
	delete(d.due.others, name)
	if m, ok := st.Master(name); ok && hasNoMaster(m) {
		d.due.first[name] = true
	} else {
		d.due.others[name] = true
	}
}

// hasNoMaster: its master is objectively down, or about to be replaced.
func hasNoMaster(m *raftfsm.Master) bool {
	return m.IsODown() || m.Failover != nil && !m.Failover.Switched
}

// all makes every group due.
func (d *duties) all(st *raftfsm.State) {
	for m := range st.Masters() {
		d.mark(st, m.Name)
	}
}

// markNews makes those due of which something was observed, where their next step depends on it, or their master has not answered
// this node for half of down-after: the replicas are asked for INFO then, which is news. So does another process in the master's place.
func (d *duties) markNews(now time.Time) {
	st := d.e.o.Cluster.State()
	for _, name := range d.e.o.Fleet.News() {
		s := d.groups[name]
		if s == nil || s.busy { // a busy one is looked at when its worker is done
			continue
		}
		if m, ok := st.Master(name); s.cared || ok && (d.isSilent(m, now) || d.isRestarted(m)) {
			d.mark(st, name)
		}
	}
}

// isSilent reports whether the master of a group that is not resting has not answered this node for half of down-after.
func (d *duties) isSilent(m *raftfsm.Master, now time.Time) bool {
	o, ok := d.e.o.Fleet.Observe(m.Address)
	return ok && !m.Resting() && !o.AuthRejected && !o.LastReply.IsZero() && now.Sub(o.LastReply) >= m.Options.DownAfter/2
}

// isRestarted reports whether the master answers as another process than the state knows.
func (d *duties) isRestarted(m *raftfsm.Master) bool {
	o, ok := d.e.o.Fleet.Observe(m.Address)
	return ok && o.Info != nil && o.Info.Restarted(m.Record(m.Address).RunID)
}

func (d *duties) finished(s *group) {
	d.running--
	s.busy = false
	d.mark(d.e.o.Cluster.State(), s.name)
}

// look decides about the groups that are due, as long as there are workers to be had, and starts one for each that has something to do.
func (d *duties) look(ctx context.Context) {
	st := d.e.o.Cluster.State()
	if st.Index() < d.seen {
		d.all(st) // another history: restored
	} else {
		for name := range st.ChangedSince(d.seen) {
			d.mark(st, name)
		}
	}
	d.seen = st.Index()
	now := time.Now()
	for s := d.agenda.take(now); s != nil; s = d.agenda.take(now) {
		d.mark(st, s.name)
	}
	for _, names := range []map[string]bool{d.due.first, d.due.others} {
		for name := range names {
			if d.running >= d.e.o.Parallel {
				return // the rest stays due until a worker is done
			}
			delete(names, name)
			d.consider(ctx, st, name)
		}
	}
}

// consider decides about one group that is due. There is a worker to be had.
func (d *duties) consider(ctx context.Context, st *raftfsm.State, name string) {
	s := d.groups[name]
	if s != nil && s.busy {
		return // looked at again when its worker is done
	}
	if s != nil {
		d.agenda.drop(s)
	}
	if _, ok := st.Master(name); !ok {
		if s != nil {
			s.hangUp()
		}
		d.e.forget(name)
		delete(d.groups, name)
		return
	}
	if s == nil {
		s = newGroup(name)
		d.groups[name] = s
	}
	if step := d.decide(s); step != nil {
		d.start(ctx, s, step)
	} else {
		d.agenda.put(s)
	}
}

// start has a worker perform one step of a group, for stepLimit at most.
func (d *duties) start(ctx context.Context, s *group, step steps.Step) {
	s.busy = true
	d.running++
	d.e.working(s, time.Now())
	d.workers.Go(func() {
		within, cancel := context.WithTimeout(ctx, stepLimit)
		defer cancel()
		if err := d.perform(within, s, step); err == nil {
			s.failures = 0
		} else if ctx.Err() == nil {
			d.failed(s, step, err)
		}
		d.e.working(s, time.Time{})
		d.done <- s
	})
}

// failed makes the group wait a little longer after each failure in a row.
func (d *duties) failed(s *group, step steps.Step, err error) {
	s.failures++
	wait := backoff(s.failures)
	s.notBefore = time.Now().Add(wait)
	d.e.o.Log.Warn("step failed; retrying", "master", s.name, "step", stepName(step), "error", err, "wait_ms", wait.Milliseconds())
}

// backoff is 10 ms, doubling up to 2 s.
func backoff(failures int) time.Duration {
	return min(10*time.Millisecond<<min(failures-1, 8), 2*time.Second)
}
