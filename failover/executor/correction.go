package executor

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maxCorrectionAttempts limits the proposals of one correction.
	maxCorrectionAttempts = 6
	// correctionRetry is the delay after the first failed proposal. It doubles with each further one.
	correctionRetry = time.Second
)

// correction reports a change that has already been made to an instance. The rules cannot derive it
// again, so the group keeps it until it is committed.
type correction struct {
	command *raftlogv1.Correct
	// baseIndex is the index of the state before the first proposal.
	baseIndex uint64
	failures  int
	retryAt   time.Time
}

// retryCorrection is the step that proposes the group's oldest uncommitted correction again. It
// replaces an idle step, so it never delays a step of the rules that is already due.
type retryCorrection struct{ steps.Rest }

// recordCorrection completes the command c, and commits that the instance at address a was
// reconfigured. If that fails, the commit is retried later. Further corrections of the instance are
// not recorded until it is seen to replicate from the master, or the master changes.
func (d *duties) recordCorrection(
	ctx context.Context,
	s *group,
	m *raftfsm.Master,
	a raftfsm.Addr,
	c *raftlogv1.Correct,
) {
	if s.corrected[a] == m.Address {
		return
	}
	s.corrected[a] = m.Address
	c.Master, c.Generation, c.Instance = s.name, m.Generation, a.Proto()
	d.commitCorrection(ctx, s, correction{command: c, baseIndex: d.e.o.Cluster.State().Index()})
}

// commitCorrection proposes a correction once, and queues it for a retry if that fails. A refusal by
// the state machine, because the group has changed or the cluster is not upgraded yet, is final.
func (d *duties) commitCorrection(ctx context.Context, s *group, c correction) {
	a := raftfsm.AddrOf(c.command.GetInstance())
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Correct{Correct: c.command}})
	switch {
	case err == nil:
	case errors.Is(err, errChanged):
		d.e.o.Log.Debug("correction not recorded", "master", s.name, "instance", a.String(), "error", err)
	case c.failures+1 < maxCorrectionAttempts:
		d.e.o.Log.Warn("cannot record the correction; retrying", "master", s.name, "instance", a.String(), "error", err)
		c.retryAt = time.Now().Add(correctionRetry << c.failures)
		c.failures++
		s.uncommitted = append(s.uncommitted, c)
	default:
		d.e.o.Log.Error("cannot record the correction", "master", s.name, "instance", a.String(),
			"detail", c.command.GetDetail(), "error", err)
		delete(s.corrected, a)
	}
}

// retryCorrection proposes the oldest uncommitted correction again, unless an earlier proposal has
// been committed in spite of its error.
func (d *duties) retryCorrection(ctx context.Context, s *group) {
	c := s.uncommitted[0]
	s.uncommitted = s.uncommitted[1:]
	events, _ := d.e.o.Cluster.State().EventsSince(raftfsm.Cursor{Index: c.baseIndex, Ordinal: math.MaxUint32})
	for e := range events {
		if (e.Kind == raftfsm.EventConvert || e.Kind == raftfsm.EventFix) &&
			e.Instance == raftfsm.AddrOf(c.command.GetInstance()) {
			return
		}
	}
	d.commitCorrection(ctx, s, c)
}

// dueCorrection returns the step for an idle group whose oldest uncommitted correction is due.
// Otherwise it returns nil, and makes sure that the group wakes up in time.
func (s *group) dueCorrection(now time.Time) steps.Step {
	if len(s.uncommitted) == 0 {
		return nil
	}
	at := s.uncommitted[0].retryAt
	if !now.Before(at) {
		return retryCorrection{}
	}
	if s.wakeAt.IsZero() || at.Before(s.wakeAt) {
		s.wakeAt = at
	}
	return nil
}
