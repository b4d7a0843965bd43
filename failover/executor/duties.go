package executor

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// duties is the executor's state for one term of leadership. A single loop decides the next step of
// each group, and a worker goroutine performs one step of one group. A group never has two workers.
type duties struct {
	e      *Executor
	leader *procedure.Leader
	// startIndex is the log index at which this leadership began.
	startIndex uint64
	groups     map[string]*group
	due        dueGroups
	// agenda holds the groups that become due at a given time, even if nothing changes.
	agenda agenda
	// done receives the group of each worker that has finished.
	done      chan *group
	admission admission
	seenIndex uint64 // index of the last state that the loop examined
	scanTurn  int    // see [group.scanTurn]
	workers   workers
	// lastFailback is the group that last proposed a failback, or nil.
	lastFailback *group
	// countSlots has one element for each running count of live keys, and counted receives each finished count.
	countSlots chan struct{}
	counted    chan *countJob
}

func (e *Executor) newDuties(term uint64) *duties {
	d := &duties{
		e: e, startIndex: e.o.Cluster.State().Index(), groups: map[string]*group{},
		due: dueGroups{masterless: map[string]bool{}, others: map[string]bool{}}, done: make(chan *group),
		countSlots: make(chan struct{}, maxCounts), counted: make(chan *countJob),
		admission: admission{parallel: e.o.Parallel},
	}
	d.leader = d.newLeader(term)
	return d
}

// Duties does the leader's work in the given term until ctx is done. It returns the cause of ctx
// after all of its goroutines have exited. The term's Mark entry must already be applied on this
// node.
func (e *Executor) Duties(ctx context.Context, term uint64) error {
	d := e.newDuties(term)
	e.resetOrders(true)
	defer e.resetOrders(false)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range d.admission.workers() {
			<-d.done
		}
		d.workers.Wait()
		for _, s := range d.groups {
			s.CloseConns()
			e.forgetInputs(s.name)
		}
	}()
	e.o.Log.Info("leading", "term", term)
	d.workers.Go(func() { d.runResolver(ctx) })
	tick := time.NewTicker(scanInterval)
	defer tick.Stop()
	overdue := time.NewTicker(overdueInterval)
	defer overdue.Stop()
	d.markAllDue(e.o.Cluster.State())
	for ctx.Err() == nil { // select alone may keep choosing other cases that are ready
		e.loop.Step()
		state, seen := e.o.Cluster.Changed(), e.o.Fleet.Changed()
		d.collectWorkers()
		d.markObserved()
		d.dispatchDue(ctx)
		timer := time.NewTimer(d.timeToNextPass())
		e.loop.Rest()
		select {
		case <-ctx.Done():
		case <-state:
		case <-seen:
		case s := <-d.done:
			d.workerDone(s)
		case job := <-d.counted:
			d.countDone(job)
		case <-timer.C:
		case <-tick.C:
			d.scan()
		case <-overdue.C:
			d.markOverdue()
		}
		timer.Stop()
	}
	return context.Cause(ctx)
}

// dueGroups holds the names of the groups that must be evaluated. Groups without a master go first.
type dueGroups struct{ masterless, others map[string]bool }

// markDue queues a group for evaluation, with priority if it has no master. The priority cannot
// become outdated, because every change of the group's state queues the group again.
func (d *duties) markDue(st *raftfsm.State, name string) {
	delete(d.due.masterless, name)
	delete(d.due.others, name)
	if m, ok := st.Master(name); ok && hasNoMaster(m) {
		d.due.masterless[name] = true
	} else {
		d.due.others[name] = true
	}
}

// hasNoMaster reports whether the master is objectively down, or is being replaced.
func hasNoMaster(m *raftfsm.Master) bool {
	return m.IsODown() || m.Failover != nil && !m.Failover.Switched
}

// markAllDue queues every group for evaluation.
func (d *duties) markAllDue(st *raftfsm.State) {
	for m := range st.Masters() {
		d.markDue(st, m.Name)
	}
}

// scan queues every group for evaluation, except those that perform or wait for a step, and most settled ones.
func (d *duties) scan() {
	d.scanTurn = (d.scanTurn + 1) % scansPerSettledScan
	st := d.e.o.Cluster.State()
	for name, s := range d.groups {
		if s.turn == (turn{}) && (!s.settled || s.scanTurn == d.scanTurn || d.masterUnresponsive(st, name)) {
			d.markDue(st, name)
		}
	}
}

// masterUnresponsive reports whether a group's master has stopped responding. The probes announce that
// only when the master is down, but the leader must also remember a shorter absence.
func (d *duties) masterUnresponsive(st *raftfsm.State, name string) bool {
	m, ok := st.Master(name)
	if !ok {
		return false
	}
	v := observed.View{Master: m, Observe: observed.Memoize(d.e.o.Fleet.Observe, 1), Now: time.Now()}
	return v.Unresponsive(m.Address)
}

// markOverdue queues the settled groups whose master's reply is overdue. The leader's own link may have broken, and
// the restart guard cannot wait for the next scan.
func (d *duties) markOverdue() {
	st, now := d.e.o.Cluster.State(), time.Now()
	for name, s := range d.groups {
		m, ok := st.Master(name)
		if !ok || s.busy || !s.settled {
			continue
		}
		if o, _ := d.e.o.Fleet.Observe(m.Address); o.IsOverdue(now) {
			d.markDue(st, name)
		}
	}
}

// markObserved queues the groups whose observations have changed. It consumes the fleet's list of
// changed groups.
func (d *duties) markObserved() {
	st := d.e.o.Cluster.State()
	for _, name := range d.e.o.Fleet.TakeChangedMasters() {
		d.markDue(st, name)
	}
}

// collectWorkers takes back the groups of all workers that have finished, so that a busy loop frees their slots
// together, and evaluates each group once for its commit and for the end of its step.
func (d *duties) collectWorkers() {
	for {
		select {
		case s := <-d.done:
			d.workerDone(s)
		default:
			return
		}
	}
}

// workerDone returns a group to the loop, and queues it for its next step.
func (d *duties) workerDone(s *group) {
	d.admission.running[s.turn.urgency]--
	s.busy, s.turn = false, turn{}
	d.markDue(d.e.o.Cluster.State(), s.name)
}

// dispatchDue evaluates the groups whose state has changed or whose time has come, and those whose turn it is. It
// evaluates every such group even if no worker is free, because only the step shows how urgent it is.
func (d *duties) dispatchDue(ctx context.Context) {
	st := d.e.o.Cluster.State()
	if st.Index() < d.seenIndex {
		d.markAllDue(st) // the index went back, so the state was restored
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
	d.dispatchSome(ctx, st, d.due.masterless, len(d.due.masterless))
	for _, name := range d.admission.next() {
		d.dispatch(ctx, st, name)
	}
	d.dispatchSome(ctx, st, d.due.others, maxOthersPerPass)
}

// maxOthersPerPass limits the groups with a master that one pass of the loop evaluates. A new leader evaluates every
// group, which can take seconds, and its failovers must not wait for that between their steps.
const maxOthersPerPass = 256

// dispatchSome dispatches up to limit of the named groups, and removes them from the set.
func (d *duties) dispatchSome(ctx context.Context, st *raftfsm.State, names map[string]bool, limit int) {
	for name := range names {
		if limit--; limit < 0 {
			return
		}
		delete(names, name)
		d.dispatch(ctx, st, name)
	}
}

// timeToNextPass returns how long the loop may wait if nothing changes.
func (d *duties) timeToNextPass() time.Duration {
	wait := d.agenda.timeToNext(time.Now())
	switch {
	case len(d.due.others) > 0:
		return 0
	case len(d.admission.next()) > 0:
		return min(wait, unusedTurnDelay)
	}
	return wait
}

// dispatch evaluates one group, and either starts a worker for its next step or puts it on the
// agenda. It drops a group that is no longer monitored.
func (d *duties) dispatch(ctx context.Context, st *raftfsm.State, name string) {
	s := d.groups[name]
	if s != nil && s.busy {
		return // it is evaluated again when its worker is done
	}
	if s != nil {
		d.agenda.remove(s)
		d.admission.withdraw(s.turn)
	}
	if _, ok := st.Master(name); !ok {
		if s != nil {
			s.CloseConns()
			s.stopCounts()
		}
		d.e.forgetInputs(name)
		delete(d.groups, name)
		return
	}
	if s == nil {
		s = d.newGroup(name)
		s.scanTurn = len(d.groups) % scansPerSettledScan
		d.groups[name] = s
	}
	if step := d.decide(ctx, s); step != nil {
		d.startWorker(ctx, s, step)
	} else {
		d.agenda.add(s)
	}
}

// startWorker marks a group as busy and performs one step in a new goroutine, which finally sends the
// group to d.done.
func (d *duties) startWorker(ctx context.Context, s *group, step steps.Step) {
	s.busy, s.waitReason = true, ""
	d.admission.running[s.turn.urgency]++
	d.e.setStepStart(s, time.Now())
	d.workers.Go(func() {
		d.claimOrder(s)
		err := s.Perform(ctx, step)
		if transfer, ok := step.(steps.Transfer); ok && err != nil {
			d.e.noteFailedTransfer(transfer.To)
		}
		d.e.setStepStart(s, time.Time{})
		d.done <- s
	})
}

// claimOrder marks the open failover as opened by this leader if it comes from an operator's
// request in this leadership.
func (d *duties) claimOrder(s *group) {
	m, ok := d.e.o.Cluster.State().Master(s.name)
	if !ok || m.Failover == nil {
		return
	}
	if at, ours := d.e.takeOrder(operation{m.Name, m.Failover.OperationID}); ours {
		s.ClaimFailover(m.Failover.Epoch, at)
	}
}
