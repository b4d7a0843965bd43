package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Begin commits the failover or switchover that an operator has requested, and returns without
// waiting for [Executor.Duties] to perform it. Call it on the leader. It first waits for a new INFO
// from the instances: see [Executor.planOrder]. If the rules or the state machine refuse the
// request, the error is a [raftfsm.Refusal].
func (e *Executor) Begin(ctx context.Context, o failover.Order) (raftfsm.Result, error) {
	_, b, err := e.planOrder(ctx, o)
	if err != nil {
		return raftfsm.Result{}, err
	}
	e.o.Log.Info("manual failover requested", "master", o.Master, "from", b.From.String(), "to", b.To.String(),
		"actor", o.Actor,
		"operation", o.OperationID, "candidates", procedure.DescribeCandidates(b.Candidates))
	e.passPoint(procedure.BeforeBegin)
	op := operation{o.Master, o.OperationID}
	noted := e.noteOrder(op)
	res, err := e.o.Cluster.Propose(ctx, procedure.BeginCommand(o.Master, o.OperationID, o.Actor, b))
	if noted && (err != nil || res.Err() != nil) {
		e.takeOrder(op)
	}
	if err != nil {
		return res, fmt.Errorf("failover of %s: %w", o.Master, err)
	}
	e.passPoint(procedure.AfterBegin)
	return res, res.Err()
}

// DryRun returns the failover that [Executor.Begin] would commit, or the same refusal. It waits for
// a new INFO from the instances, but commits nothing.
func (e *Executor) DryRun(ctx context.Context, o failover.Order) (*raftfsm.Failover, error) {
	st, b, err := e.planOrder(ctx, o)
	if err != nil {
		return nil, err
	}
	next, res := raftfsm.Apply(st, st.Index()+1, procedure.BeginCommand(o.Master, o.OperationID, o.Actor, b))
	if err := res.Err(); err != nil {
		return nil, err
	}
	m, _ := next.Master(o.Master)
	return m.Failover, nil
}

// planOrder measures the group and plans the failover for an operator's request. It also returns
// the state that the plan is based on.
//
// With a short down-after, a reading expires within milliseconds, so one slow response can leave
// the group without a valid one. If measuring was slow and the request would be refused for the
// state of an instance, planOrder measures again, until the executor's deadline. If a failover
// begins meanwhile, the refusal stands: the request was meant for the former master.
func (e *Executor) planOrder(ctx context.Context, o failover.Order) (*raftfsm.State, steps.Begin, error) {
	first, monitored := e.o.Cluster.State().Master(o.Master)
	if monitored && o.Kind == raftfsm.KindPlanned {
		// A user that was just added must not count as a harm. The handover repeats this, and reports a failure.
		_ = e.syncUsers(ctx, first, raftfsm.Addr{})
		e.readProfiles(ctx, first, o)
	}
	began := time.Now()
	deadline := began.Add(e.o.Deadline)
	st, b, err := e.planOrderOnce(ctx, o)
	for monitored && dependsOnReadings(err) && time.Since(began) >= detector.ProbePeriod(first.Options.DownAfter) &&
		time.Now().Before(deadline) {
		refusal := err
		began = time.Now()
		st, b, err = e.planOrderOnce(ctx, o)
		if m, ok := e.o.Cluster.State().Master(o.Master); !ok || m.Generation != first.Generation ||
			m.Failover != nil && first.Failover == nil {
			return nil, steps.Begin{}, refusal
		}
	}
	return st, b, err
}

// dependsOnReadings reports whether err is a refusal that a newer reading of the instances could
// lift.
func dependsOnReadings(err error) bool {
	refusal, ok := errors.AsType[raftfsm.Refusal](err)
	return ok && (refusal.Code == raftfsm.BadCandidate || refusal.Code == raftfsm.MasterDown)
}

// planOrderOnce is one attempt of [Executor.planOrder].
func (e *Executor) planOrderOnce(ctx context.Context, o failover.Order) (*raftfsm.State, steps.Begin, error) {
	v, err := e.measure(ctx, o.Master)
	if err != nil {
		return nil, steps.Begin{}, err
	}
	b, err := procedure.PlanOrder(v, o)
	return v.State, b, err
}

// Explain predicts what a failover of the group would do now, from this node's observations. Like a
// real failover, it first reads the instances, for at most the executor's deadline.
func (e *Executor) Explain(ctx context.Context, s *raftfsm.State, m *raftfsm.Master) (failover.Explanation, error) {
	e.readProfiles(ctx, m, failover.Order{})
	if _, err := e.measure(ctx, m.Name); err != nil {
		return failover.Explanation{}, err
	}
	return failover.Explain(e.explainView(s, m)), nil
}

// Ready reports whether a failover of the group would succeed, from the latest observations and
// without contacting any instance.
func (e *Executor) Ready(s *raftfsm.State, m *raftfsm.Master) failover.Readiness {
	v := e.explainView(s, m)
	v.AllowOldInfo = true
	return failover.Ready(v)
}

// ExplainCached is [Executor.Explain] without contacting any instance, which suits metrics. It uses
// the latest observations.
func (e *Executor) ExplainCached(s *raftfsm.State, m *raftfsm.Master) failover.Explanation {
	v := e.explainView(s, m)
	v.AllowOldInfo = true
	return failover.Explain(v)
}

// measure requests a new INFO from every responding instance of a group, and waits for the replies
// for at most the executor's deadline plus the network latency. A timeout is not an error. It then
// returns the group's [Executor.baseView]. It fails if ctx is done or the group is not monitored.
func (e *Executor) measure(ctx context.Context, name string) (observed.View, error) {
	began := time.Now()
	wait := e.o.Deadline
	// a long wait for a dead instance would make the other readings stale
	if m, ok := e.o.Cluster.State().Master(name); ok {
		wait = min(wait, 3*detector.ProbePeriod(m.Options.DownAfter)/2) + e.readingDelay(m)
	}
	limit := time.NewTimer(wait)
	defer limit.Stop()
	for late := false; ; {
		changed := e.o.Fleet.Changed()
		st := e.o.Cluster.State()
		m, ok := st.Master(name)
		if !ok {
			return observed.View{},
				raftfsm.Refusal{Code: raftfsm.NotFound, Detail: fmt.Sprintf("no master named %q", name)}
		}
		missing, since := false, began
		// read the replicas after the master, or its newer writes would look like lag
		if o, ok := e.o.Fleet.Observe(m.Address); ok && o.InfoAt.After(since) {
			since = o.InfoAt
		}
		for _, in := range m.Instances {
			if o, ok := e.o.Fleet.Observe(in.Addr); ok && !o.Down && !o.AuthRejected && o.InfoAt.Before(since) {
				missing = true
				e.o.Fleet.Refresh(in.Addr)
			}
		}
		if !missing || late {
			return e.baseView(st, m, e.o.Fleet.Observe), nil
		}
		select {
		case <-ctx.Done():
			return observed.View{}, ctx.Err()
		case <-changed:
		case <-limit.C:
			late = true
		}
	}
}
