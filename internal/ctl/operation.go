package ctl

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// askAgain is the pause between two looks at something that is awaited.
	askAgain = 50 * time.Millisecond
	// restsAfter is how long a failover may wait for nothing but what is down before it is reported as done.
	restsAfter = time.Second
)

func (a *app) operationCmd() *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "operation ID",
		Short: "Show the progress or outcome of a failover or switchover",
		Long: `Show the progress or outcome of a failover or switchover, given its operation ID. The exit code is
4 if the operation does not exist.

With --wait, the command prints each step and waits for the operation to finish. The exit code is
then the same as for the failover or switchover command that started the operation.`,
		Example:           `  sentinelctl operation 3f9c2a7e5b1d48c6a0e4f7b29d6c8135 --wait`,
		Args:              args(1, 1),
		ValidArgsFunction: a.completeOperation,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !wait {
				return a.operation(cmd.Context(), args[0])
			}
			return a.awaitOperation(cmd.Context(), args[0])
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "print each step and wait for the operation to finish")
	return cmd
}

// operation prints how far an operation has come.
func (a *app) operation(ctx context.Context, id string) error {
	r := a.reading()
	all, err := r.failovers(ctx, &sentinelv1.ListFailoversRequest{OperationId: id}, 1)
	if err != nil {
		return err
	}
	if len(all.GetFailovers()) == 0 {
		r.mark()
		return &exitError{exitRefused, fmt.Errorf("no failover or switchover has the ID %q, or its record is no longer kept", id)}
	}
	f := all.GetFailovers()[0]
	return r.print(&sentinelv1.WatchOperationResponse{ClusterId: all.GetClusterId(), Revision: all.GetRevision(), Failover: f},
		func() *render.Table { return render.Failover(f) })
}

// awaitOperation prints the steps of an operation until its end.
func (a *app) awaitOperation(ctx context.Context, id string) error {
	last, err := a.follow(ctx, id, nil, 0)
	if err != nil {
		return err
	}
	f := last.GetFailover()
	if err := a.print(last, func() *render.Table { return render.Failover(f) }); err != nil {
		return err
	}
	return howItEnded(f)
}

// awaitEnd follows an operation that was just begun. Whatever keeps its end from being heard leaves the outcome unknown.
func (a *app) awaitEnd(ctx context.Context, f *sentinelv1.Failover, limit time.Duration) (*sentinelv1.Failover, error) {
	last, err := a.follow(ctx, f.GetOperationId(), &sentinelv1.WatchOperationResponse{Failover: f}, limit)
	if _, known := errors.AsType[*exitError](err); err != nil && !known && ctx.Err() == nil {
		err = &exitError{exitUnknown, errors.New(words(err))}
	}
	return last.GetFailover(), err
}

// follow prints the steps of an operation, of which first is the first answer, if any, until it is closed or only waits for what cannot be
// reached. One whose master was not switched within the limit is given up, and one that was is returned as it is then; 0 is no limit. Without an answer at all it waits no longer than a request.
func (a *app) follow(ctx context.Context, id string, first *sentinelv1.WatchOperationResponse, limit time.Duration) (*sentinelv1.WatchOperationResponse, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var pump sync.WaitGroup
	defer pump.Wait()
	defer cancel()
	updates := make(chan operationUpdate)
	pump.Go(func() {
		for m, err := range c.WatchOperation(ctx, id) {
			select {
			case updates <- operationUpdate{m, err}:
			case <-ctx.Done():
				return
			}
		}
	})
	answered, late := time.After(a.set.timeout), (<-chan time.Time)(nil)
	if limit > 0 {
		late = time.After(limit)
	}
	p := stepPrinter{a: a}
	for last := first; ; {
		if last != nil {
			answered = nil
			if p.print(ctx, last.GetFailover()) {
				return last, nil
			}
		}
		select {
		case r := <-updates:
			if r.err != nil {
				return nil, endedBy(ctx, r.err)
			}
			last = r.m
		case <-p.again():
		case <-answered:
			return nil, context.DeadlineExceeded
		case <-late:
			if last.GetFailover().GetSwitched() {
				a.progress("some replicas do not replicate from the new master yet")
				return last, nil
			}
			return nil, errStillOpen
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// operationUpdate is what a watch yields.
type operationUpdate struct {
	m   *sentinelv1.WatchOperationResponse
	err error
}

// stepPrinter prints each step of a failover once.
type stepPrinter struct {
	a     *app
	begun bool
	steps int
	// switched: the failover is at the stage at which what cannot be reached does not hold it up; idle is since when it waits
	// for nothing else, zero while there is more.
	switched bool
	idle     time.Time
}

// print prints what is new of a failover, and reports whether there will be no more.
func (p *stepPrinter) print(ctx context.Context, f *sentinelv1.Failover) (all bool) {
	if !p.begun && !p.a.brief {
		p.begun = true
		p.a.progress("%s to %s, epoch %d", f.GetMaster(), client.HostPort(f.GetTo()), f.GetEpoch())
	}
	for ; p.steps < len(f.GetSteps()) && !p.a.brief; p.steps++ {
		p.a.progress("%s", render.Step(f.GetSteps()[p.steps]))
	}
	if f.GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED {
		return true
	}
	if p.switched = f.GetSwitched(); !p.switched {
		return false
	}
	away, busy := p.a.unreached(ctx, f)
	switch {
	case busy:
		p.idle = time.Time{}
	case p.idle.IsZero():
		p.idle = time.Now()
	case time.Since(p.idle) > restsAfter:
		p.a.progress("unresponsive instances will be reconfigured when they return: %s", text.Few(away, ", "))
		return true
	}
	return false
}

// again is when to look once more whether the rest can be reached.
func (p *stepPrinter) again() <-chan time.Time {
	if !p.switched {
		return nil
	}
	return time.After(askAgain)
}

// progress writes a line about what goes on.
func (a *app) progress(format string, args ...any) {
	_, _ = fmt.Fprintf(a.stderr, "  %s\n", render.Printable(fmt.Sprintf(format, args...)))
}

// unreached are the instances that an open failover still waits for though they are down. busy: there is more to
// wait for than these.
func (a *app) unreached(ctx context.Context, f *sentinelv1.Failover) (away []string, busy bool) {
	answer, err := a.reading().master(ctx, f.GetMaster())
	if err != nil {
		return nil, true
	}
	for _, in := range answer.GetMaster().GetInstances() {
		o, name := in.GetObservation(), client.HostPort(in.GetAddress())
		switch {
		case proto.Equal(in.GetAddress(), f.GetTo()), in.GetQuarantine() != nil, o.GetLinkUp() && proto.Equal(o.GetFollows(), f.GetTo()):
		case o != nil && (o.GetDown() || !o.GetConnected()):
			away = append(away, name)
		default:
			return nil, true
		}
	}
	return away, len(away) == 0
}

var errStillOpen = &exitError{exitUnknown, errors.New("the failover is still in progress")}

// endedBy is the caller's own end, where that is why a watch has ended.
func endedBy(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// howItEnded is how an operation ended, as an exit code.
func howItEnded(f *sentinelv1.Failover) error {
	planned := f.GetKind() == sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED
	switch {
	case f.GetSwitched():
		return nil
	case planned && f.GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED:
		return &exitError{exitRefused, fmt.Errorf("rolled back, nothing was changed: %s", f.GetEndReason())}
	case planned:
		return failedf("the switchover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()), f.GetEndReason())
	}
	return failedf("the failover of %s ended as %s: %s", f.GetMaster(), render.Outcome(f.GetOutcome()), f.GetEndReason())
}

// ordered prints how to ask for an operation whose end is not known.
func (a *app) ordered(ctx context.Context, err error, id string) error {
	switch exitStatus(err, true, ctx.Err() != nil) {
	case exitUnknown, exitInterrupted:
		a.say("the operation ID is %s; to check the outcome, run: sentinelctl operation %s", id, text.Args(id, "--wait"))
	}
	return err
}
