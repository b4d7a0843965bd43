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
	// startIndex is the index of the state with which this leadership began.
	startIndex uint64
	groups     map[string]*group
	due        dueGroups
	// agenda are the groups that are due at a time, whether or not the state changes.
	agenda agenda
	// done brings back the group of a worker that has finished.
	done      chan *group
	running   int
	seenIndex uint64 // index of the state last looked at
	workers   sync.WaitGroup
}

// Duties does the leader's work until ctx ends, and returns after its last goroutine has. The term is that of the
// leadership, whose Mark is applied here.
func (e *Executor) Duties(ctx context.Context, term uint64) error {
	d := &duties{
		e: e, term: term, startIndex: e.o.Cluster.State().Index(), groups: map[string]*group{},
		due: dueGroups{masterless: map[string]bool{}, others: map[string]bool{}}, done: make(chan *group),
	}
	e.resetOrders(true)
	defer e.resetOrders(false)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for ; d.running > 0; d.running-- {
			<-d.done
		}
		d.workers.Wait()
		for _, s := range d.groups {
			s.closeConns()
			e.forgetInputs(s.name)
		}
	}()
	e.o.Log.Info("leading", "term", term)
	d.workers.Go(func() { d.runResolver(ctx) })
	tick := time.NewTicker(fullScanInterval)
	defer tick.Stop()
	d.markAllDue(e.o.Cluster.State())
	for {
		e.loop.Step()
		state, seen := e.o.Cluster.Changed(), e.o.Fleet.Changed()
		d.markObserved(time.Now())
		d.dispatchDue(ctx)
		timer := time.NewTimer(d.agenda.timeToNext(time.Now()))
		e.loop.Rest()
		select {
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		case <-state:
		case <-seen:
		case s := <-d.done:
			d.workerDone(s)
		case <-timer.C:
		case <-tick.C:
			d.markAllDue(e.o.Cluster.State())
		}
		timer.Stop()
	}
}

// dueGroups are the groups to be looked at: those that have no master before the others.
type dueGroups struct{ masterless, others map[string]bool }

// markDue makes a group due. Whether it has a master changes only with the state, and then it is marked again.
func (d *duties) markDue(st *raftfsm.State, name string) {
	delete(d.due.masterless, name)
	delete(d.due.others, name)
	if m, ok := st.Master(name); ok && hasNoMaster(m) {
		d.due.masterless[name] = true
	} else {
		d.due.others[name] = true
	}
}

// hasNoMaster: its master is objectively down, or about to be replaced.
func hasNoMaster(m *raftfsm.Master) bool {
	return m.IsODown() || m.Failover != nil && !m.Failover.Switched
}

// markAllDue makes every group due.
func (d *duties) markAllDue(st *raftfsm.State) {
	for m := range st.Masters() {
		d.markDue(st, m.Name)
	}
}

// markObserved makes those due of which something was observed, where their next step depends on it, or their master has not answered
// this node for half of down-after: the replicas are asked for INFO then, which is news. So does another process in the master's place.
func (d *duties) markObserved(now time.Time) {
	st := d.e.o.Cluster.State()
	for _, name := range d.e.o.Fleet.News() {
		s := d.groups[name]
		if s == nil || s.busy { // a busy one is looked at when its worker is done
			continue
		}
		if m, ok := st.Master(name); s.dependsOnObservations || ok && (d.masterUnresponsive(m, now) || d.masterRestarted(m)) {
			d.markDue(st, name)
		}
	}
}

// masterUnresponsive reports whether the master of a group that is not resting has not answered this node for half of down-after.
func (d *duties) masterUnresponsive(m *raftfsm.Master, now time.Time) bool {
	o, ok := d.e.o.Fleet.Observe(m.Address)
	return ok && !m.Resting() && !o.AuthRejected && !o.LastReply.IsZero() && now.Sub(o.LastReply) >= m.Options.DownAfter/2
}

// masterRestarted reports whether the master answers as another process than the state knows.
func (d *duties) masterRestarted(m *raftfsm.Master) bool {
	o, ok := d.e.o.Fleet.Observe(m.Address)
	return ok && o.Info != nil && o.Info.Restarted(m.Record(m.Address).RunID)
}

func (d *duties) workerDone(s *group) {
	d.running--
	s.busy = false
	d.markDue(d.e.o.Cluster.State(), s.name)
}

// dispatchDue decides about the groups that are due, as long as there are workers to be had, and starts one for each that has something to do.
func (d *duties) dispatchDue(ctx context.Context) {
	st := d.e.o.Cluster.State()
	if st.Index() < d.seenIndex {
		d.markAllDue(st) // another history: restored
	} else {
		for name := range st.ChangedSince(d.seenIndex) {
			d.markDue(st, name)
		}
	}
	d.seenIndex = st.Index()
	now := time.Now()
	for s := d.agenda.popDue(now); s != nil; s = d.agenda.popDue(now) {
		d.markDue(st, s.name)
	}
	for _, names := range []map[string]bool{d.due.masterless, d.due.others} {
		for name := range names {
			if d.running >= d.e.o.Parallel {
				return // the rest stays due until a worker is done
			}
			delete(names, name)
			d.dispatch(ctx, st, name)
		}
	}
}

// dispatch decides about one group that is due. There is a worker to be had.
func (d *duties) dispatch(ctx context.Context, st *raftfsm.State, name string) {
	s := d.groups[name]
	if s != nil && s.busy {
		return // looked at again when its worker is done
	}
	if s != nil {
		d.agenda.remove(s)
	}
	if _, ok := st.Master(name); !ok {
		if s != nil {
			s.closeConns()
		}
		d.e.forgetInputs(name)
		delete(d.groups, name)
		return
	}
	if s == nil {
		s = newGroup(name)
		d.groups[name] = s
	}
	if step := d.decide(s); step != nil {
		d.startWorker(ctx, s, step)
	} else {
		d.agenda.add(s)
	}
}

// startWorker has a worker perform one step of a group, for stepLimit at most.
func (d *duties) startWorker(ctx context.Context, s *group, step steps.Step) {
	s.busy = true
	d.running++
	d.e.setStepStart(s, time.Now())
	d.workers.Go(func() {
		within, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		if err := d.perform(within, s, step); err == nil {
			s.failures = 0
		} else if ctx.Err() == nil {
			d.backOffAfterFailure(s, step, err)
		}
		d.e.setStepStart(s, time.Time{})
		d.done <- s
	})
}

// backOffAfterFailure makes the group wait a little longer after each failure in a row.
func (d *duties) backOffAfterFailure(s *group, step steps.Step, err error) {
	s.failures++
	wait := backoff(s.failures)
	s.notBefore = time.Now().Add(wait)
	d.e.o.Log.Warn("step failed; retrying", "master", s.name, "step", stepName(step), "error", err, "wait_ms", wait.Milliseconds())
}

// backoff is 10 ms, doubling up to 2 s.
func backoff(failures int) time.Duration {
	return min(10*time.Millisecond<<min(failures-1, 8), 2*time.Second)
}
